//! The gateway's settings and its dependencies for authentication.

use std::sync::Arc;
use std::time::Duration;

use serverv2_base::events::Event;
use serverv2_config::TrustedProxies;
use serverv2_machine::Clocks;
use serverv2_stores::accounts::Accounts;
use serverv2_stores::credentials::{CodeKey, TokenKeys};
use serverv2_stores::redis::blacklist::Blacklist;

use super::EventRate;

/// Settings of the gateway.
#[derive(Clone, Debug)]
pub struct GatewaySettings {
    /// Grace period in milliseconds for a player to reconnect to a battle. With 0, they lose immediately.
    pub grace_ms: u64,
    /// Clock limits for clients that do not support rule sets. They apply to battles whose older ticket joined on this
    /// node.
    pub clocks: Clocks,
    /// Whether the operator set these limits, in which case they override those of every live rule set.
    pub clocks_override: bool,
    /// The spectator delay for matchmaking battles, or `None` if they are not open to spectators.
    pub public_battles: Option<Duration>,
    /// How long a persistent room waits for a host who is away, in milliseconds.
    pub host_wait_ms: u64,
    /// Number of bots that this node sends to players who wait alone in a queue.
    pub queue_bots: usize,
    /// How long such a player waits for a bot.
    pub bots_after: Duration,
    /// Whether the host of a private room may ask for a bot.
    pub has_room_bots: bool,
    /// Rate limit for one socket.
    pub event_rate: EventRate,
    /// Rate limit shared by all of a player's sockets and REST requests.
    pub player_rate: EventRate,
    /// Rate limit shared by all sockets and REST requests from one IP address.
    pub address_rate: EventRate,
    /// Per-player rate limits for individual events.
    pub per_event_rates: Vec<(Event, EventRate)>,
    /// Maximum size of a message or a polling body, in bytes.
    pub payload_bytes_max: usize,
    /// Whether guests must also authenticate with a token.
    pub guests_need_tokens: bool,
    /// Whether only players with an email address or an external id may connect.
    pub refuses_guests: bool,
    /// Proxies that are trusted to report the client's IP address.
    pub trusted_proxies: TrustedProxies,
    /// Maximum number of sockets that are open or whose close is not yet in the Raft log, as happens while there is no
    /// quorum. New clients are refused at this limit.
    pub sockets_max: usize,
}

impl GatewaySettings {
    /// Returns a rule set's clocks, with the operator's limits applied if they are set.
    pub(super) fn effective_clocks(&self, rule_set_clocks: Clocks) -> Clocks {
        let Clocks { turn_s, total_s, .. } = self.clocks;
        if self.clocks_override && !rule_set_clocks.is_correspondence() {
            Clocks { turn_s, total_s, ..rule_set_clocks }
        } else {
            rule_set_clocks
        }
    }
}

/// The gateway's dependencies for authenticating clients.
pub struct GatewayAuth {
    /// Keys for verifying tokens.
    pub tokens: Arc<TokenKeys>,
    /// Account storage.
    pub accounts: Arc<dyn Accounts>,
    /// Revocations by other services, if Redis is configured.
    pub blacklist: Option<Arc<Blacklist>>,
    /// Key for hashing the passwords of private rooms.
    pub codes: Arc<CodeKey>,
}
