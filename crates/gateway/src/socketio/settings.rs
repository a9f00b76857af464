//! What the gateway is given: by the operator, and to say who is let in.

use std::sync::Arc;
use std::time::Duration;

use serverv2_base::events::Event;
use serverv2_config::Network;
use serverv2_machine::Clocks;
use serverv2_stores::credentials::{CodeKey, TokenKeys};
use serverv2_stores::records::Records;
use serverv2_stores::redis::blacklist::Blacklist;

use super::EventRate;

/// What the gateway can be told by settings.
#[derive(Clone, Debug)]
pub struct GatewaySettings {
    /// Time a player has to come back to a battle, milliseconds; 0 loses it at once.
    pub grace_ms: u64,
    /// Clock limits of battles whose older ticket joins here, for clients that know no rule sets.
    pub clocks: Clocks,
    /// Whether they count in every rule set: the operator has set them.
    pub clocks_count: bool,
    /// Whether anybody may watch battles of matched players, and how much later than they.
    pub public_battles: Option<Duration>,
    /// Events a client may send.
    pub event_rate: EventRate,
    /// What all sockets of a player may send, and his requests by REST with them.
    pub player_rate: EventRate,
    /// The same of an address.
    pub address_rate: EventRate,
    /// What a player may send of single events.
    pub rates_of_events: Vec<(Event, EventRate)>,
    /// Largest message or polling body, bytes.
    pub payload_bytes_max: usize,
    /// Whether a guest, too, proves by token to be himself.
    pub guests_need_tokens: bool,
    /// Proxies whose word on the client's address counts.
    pub trusted_proxies: Vec<Network>,
    /// Sockets that are open or whose goodbye is not in the log yet, as it may stay for as long as
    /// there is no majority. Nobody else is let in then.
    pub sockets_max: usize,
}

impl GatewaySettings {
    /// The clocks of a rule set, or those that the operator has set for all.
    pub(super) fn clocks_of(&self, own: Clocks) -> Clocks {
        let Clocks { turn_s, total_s, .. } = self.clocks;
        if self.clocks_count { Clocks { turn_s, total_s, ..own } } else { own }
    }
}

/// What says who is let in.
pub struct Door {
    /// Reads tokens.
    pub tokens: Arc<TokenKeys>,
    /// Knows accounts.
    pub records: Arc<dyn Records>,
    /// Revocations of other services, where there is a Redis.
    pub blacklist: Option<Arc<Blacklist>>,
    /// Makes hashes of private rooms' passwords.
    pub codes: Arc<CodeKey>,
}
