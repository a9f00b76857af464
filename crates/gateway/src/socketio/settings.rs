//! The gateway's settings.

use serverv2_base::events::Event;
use serverv2_config::{GuestAuth, TrustedProxies};

use super::EventRate;

/// Settings of the gateway.
#[derive(Clone, Debug)]
pub struct GatewaySettings {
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
