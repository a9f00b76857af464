//! Idle and read timeouts of client connections.
//!
//! | Connection state | Timeout |
//! |---|---|
//! | idle, before or between requests | `HTTP_IDLE_TIMEOUT`; by default [`IDLE_TIMEOUT`], or [`PROXY_IDLE_TIMEOUT`] for a proxy |
//! | receiving request headers | [`HEADERS_TIMEOUT`] for all of them |
//! | handling a request, or a WebSocket | decided by the handler |
//!
//! A proxy reuses idle connections for other players' requests, and cannot retry a POST that races with this server
//! closing the connection. The proxy must therefore close first: nginx and AWS do so after 60 s, Google after 600 s,
//! and Cloudflare after 900 s. A proxy keeps a few hundred connections at most, whereas every player's browser leaves
//! one open, so those time out sooner. TCP keep-alive detects hosts that have disappeared ([`enable_keepalive`]).

use std::time::Duration;

use axum::http::HeaderMap;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::Instant;

/// Idle timeout for a client that sends no proxy headers. It may still be a proxy.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// Idle timeout for a client that sends proxy headers.
const PROXY_IDLE_TIMEOUT: Duration = Duration::from_secs(920);
/// Timeout for receiving the headers of a request.
pub const HEADERS_TIMEOUT: Duration = Duration::from_secs(30);
/// TCP keep-alive settings: idle time before the first probe, interval between probes, and number of probes.
const KEEPALIVE: Duration = Duration::from_secs(45);
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(10);
const KEEPALIVE_TRIES: u32 = 4;
/// Headers that proxies add to the requests that they forward.
const PROXY_HEADERS: [&str; 6] =
    ["forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip"];

/// Makes the kernel close the connection about 85 s after the remote host disappears, even with unacknowledged data in
/// flight.
pub fn enable_keepalive(stream: &TcpStream) -> std::io::Result<()> {
    serverv2_platform::net::enable_keepalive(stream, KEEPALIVE, KEEPALIVE_PERIOD, KEEPALIVE_TRIES)
}

/// Tracks a connection's read deadline. It has a lock, because the HTTP layer and the stream both update it.
pub(super) struct IdleTimer(Mutex<IdleState>);

struct IdleState {
    phase: ConnectionPhase,
    /// Configured idle timeout.
    idle: Option<Duration>,
    is_proxy: bool,
}

/// State of a connection, with its deadline.
enum ConnectionPhase {
    Idle(Instant),
    Headers(Instant),
    Request,
}

impl IdleTimer {
    /// Creates the timer for a new connection.
    pub(super) fn new(idle: Option<Duration>) -> Self {
        let phase = ConnectionPhase::Idle(Instant::now() + idle.unwrap_or(IDLE_TIMEOUT));
        Self(Mutex::new(IdleState { phase, idle, is_proxy: false }))
    }

    /// Records that bytes were received.
    pub(super) fn on_read(&self) {
        let phase = &mut self.0.lock().phase;
        if let ConnectionPhase::Idle(_) = phase {
            *phase = ConnectionPhase::Headers(Instant::now() + HEADERS_TIMEOUT);
        }
    }

    /// Records that the headers of a request are complete.
    pub(super) fn on_request(&self, headers: &HeaderMap) {
        let mut state = self.0.lock();
        state.phase = ConnectionPhase::Request;
        state.is_proxy |= PROXY_HEADERS.iter().any(|name| headers.contains_key(*name));
    }

    /// Records that the response is ready. It may still be in transit.
    pub(super) fn on_response(&self) {
        self.0.lock().start_idle();
    }

    /// Records that part of a response was written. Returns `true` if that restarted the idle timeout.
    pub(super) fn on_write(&self) -> bool {
        let mut state = self.0.lock();
        let is_idle = matches!(state.phase, ConnectionPhase::Idle(_));
        if is_idle {
            state.start_idle();
        }
        is_idle
    }

    /// Returns the current read deadline, if there is one.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.0.lock().phase {
            ConnectionPhase::Idle(deadline) | ConnectionPhase::Headers(deadline) => Some(deadline),
            ConnectionPhase::Request => None,
        }
    }
}

impl IdleState {
    fn start_idle(&mut self) {
        let default_timeout = if self.is_proxy { PROXY_IDLE_TIMEOUT } else { IDLE_TIMEOUT };
        self.phase = ConnectionPhase::Idle(Instant::now() + self.idle.unwrap_or(default_timeout));
    }
}
