//! The gateway's settings and its dependencies for authentication.

use std::sync::Arc;
use std::time::Duration;

use serverv2_base::events::Event;
use serverv2_config::{GuestAuth, TrustedProxies};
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
    /// The clocks.
    pub clocks: ClockSettings,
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
    /// What a guest needs in order to connect.
    pub guests: GuestAuth,
    /// Proxies that are trusted to report the client's IP address.
    pub trusted_proxies: TrustedProxies,
    /// Maximum number of sockets that are open or whose close is not yet in the Raft log, as happens while there is no
    /// quorum. New clients are refused at this limit.
    pub sockets_max: usize,
}

/// What the operator's settings say about clocks.
#[derive(Clone, Copy, Debug)]
pub struct ClockSettings {
    /// The clocks for clients that know no rule sets.
    pub legacy: Clocks,
    /// Whether their limits apply to all live battles.
    pub overrides_limits: bool,
    /// Whether the server's grace period does.
    pub overrides_grace: bool,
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
