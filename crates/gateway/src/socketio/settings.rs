//! The gateway's settings, and those of the Socket.IO library.

use std::time::Duration;

use axum::Router;
use serverv2_base::events::Event;
use serverv2_config::{GuestAuth, TrustedProxies};
use socketioxide::service::SocketIoService;
use socketioxide::{ParserConfig, SocketIo, TransportType};

use super::{CONNECT_TIMEOUT, EventRate, UNSENT_MESSAGES_MAX};

/// Size of a WebSocket's read buffer, which stays allocated while the socket is idle. It is filled from the stream's
/// own buffer (`replay_stream.rs`).
const READ_BUFFER_BYTES: usize = 128;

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

impl GatewaySettings {
    /// Creates an instance of the library with this ping interval and ping timeout.
    pub(super) fn library(
        &self,
        ping: (Duration, Duration),
    ) -> (SocketIoService<Router>, SocketIo) {
        let parser = ParserConfig::common()
            .max_incoming_binaries(0)
            .max_incoming_binary_buf_size(0)
            .packet_completion_timeout(Duration::from_secs(1));
        SocketIo::builder()
            .with_parser(parser)
            .transports([TransportType::Polling, TransportType::Websocket])
            .ping_interval(ping.0)
            .ping_timeout(ping.1)
            .connect_timeout(CONNECT_TIMEOUT)
            .max_payload(self.payload_bytes_max as u64)
            .ws_max_message_size(self.payload_bytes_max)
            .ws_max_frame_size(self.payload_bytes_max)
            .ws_read_buffer_size(READ_BUFFER_BYTES)
            .max_buffer_size(UNSENT_MESSAGES_MAX)
            .build_with_inner_svc(Router::new())
    }
}
