//! Configures the Socket.IO library and mounts it in front of the node's HTTP routes.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::middleware::{from_fn_with_state, map_request};
use socketioxide::{ParserConfig, SocketIo, TransportType};
use tokio::task::JoinHandle;

use super::interceptor::{self, TransportFrontend};
use super::{CONNECT_TIMEOUT, Gateway, UNSENT_MESSAGES_MAX, connect, polling_utf8, transport};

/// Size of a WebSocket's read buffer, which stays allocated while the socket is idle. It is filled from the stream's
/// own buffer (`replay_stream.rs`).
const READ_BUFFER_BYTES: usize = 128;
/// Engine.IO's ping interval and ping timeout (docs/protocol §3.1).
const ENGINE_PING: (Duration, Duration) = (Duration::from_secs(25), Duration::from_secs(60));

impl Gateway {
    /// Wraps the given routes so that `/socket.io/` is served by this gateway.
    pub fn wrap_routes(self: &Arc<Self>, routes: Router) -> Router {
        let parser = ParserConfig::common()
            .max_incoming_binaries(0)
            .max_incoming_binary_buf_size(0)
            .packet_completion_timeout(Duration::from_secs(1));
        let (library, io) = SocketIo::builder()
            .with_parser(parser)
            .transports([TransportType::Polling, TransportType::Websocket])
            .ping_interval(ENGINE_PING.0)
            .ping_timeout(ENGINE_PING.1)
            .connect_timeout(CONNECT_TIMEOUT)
            .max_payload(self.settings.payload_bytes_max as u64)
            .ws_max_message_size(self.settings.payload_bytes_max)
            .ws_max_frame_size(self.settings.payload_bytes_max)
            .ws_read_buffer_size(READ_BUFFER_BYTES)
            .max_buffer_size(UNSENT_MESSAGES_MAX)
            .build_with_inner_svc(Router::new());
        connect::serve(self, &io);
        let refuse_when_stopping = from_fn_with_state(self.clone(), transport::refuse_new_sessions);
        let frontend = TransportFrontend::new(library, self.disconnector.clone(), &self.settings);
        let routes = routes.layer(from_fn_with_state(frontend, interceptor::serve));
        routes.layer(map_request(polling_utf8::replace_invalid_utf8)).layer(refuse_when_stopping)
    }

    /// Spawns the task that closes polling sessions through the service that serves them. It runs until it is aborted.
    pub fn spawn_polling_closer(&self, service: Router) -> Option<JoinHandle<()>> {
        let to_close = self.to_close.lock().take()?;
        Some(tokio::spawn(transport::close_polling(to_close, service)))
    }
}
