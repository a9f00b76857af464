//! Idle and read timeouts of client connections.
//!
//! | Connection state | Timeout |
//! |---|---|
//! | idle, before or between requests | `HTTP_IDLE_TIMEOUT`; by default [`IDLE`], or [`PROXY_IDLE`] for a proxy |
//! | receiving request headers | [`HEAD_PATIENCE`] for all of them |
//! | handling a request, or a WebSocket | decided by the handler |
//!
//! A proxy reuses idle connections for other players' requests, and cannot retry a POST that races with this server
//! closing the connection. The proxy must therefore close first: nginx and AWS do so after 60 s, Google after 600 s,
//! and Cloudflare after 900 s. A proxy keeps a few hundred connections at most, whereas every player's browser leaves
//! one open, so those time out sooner. TCP keep-alive detects hosts that have disappeared ([`watch`]).

use std::time::Duration;

use axum::http::HeaderMap;
use parking_lot::Mutex;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// Idle timeout for a client that sends no proxy headers. It may still be a proxy.
pub const IDLE: Duration = Duration::from_secs(75);
/// Idle timeout for a client that sends proxy headers.
const PROXY_IDLE: Duration = Duration::from_secs(920);
/// Timeout for receiving the headers of a request.
pub const HEAD_PATIENCE: Duration = Duration::from_secs(30);
/// TCP keep-alive settings: idle time before the first probe, interval between probes, and number of probes.
const KEEPALIVE: Duration = Duration::from_secs(45);
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(10);
const KEEPALIVE_TRIES: u32 = 4;
/// Headers that proxies add to the requests that they forward.
const OF_PROXIES: [&str; 6] =
    ["forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip"];

/// Makes the kernel close the connection about 85 s after the remote host disappears, even with unacknowledged data in
/// flight.
pub fn watch(stream: &TcpStream) -> std::io::Result<()> {
    let socket = SockRef::from(stream);
    let asking = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE_PERIOD);
    socket.set_tcp_keepalive(&asking.with_retries(KEEPALIVE_TRIES))?;
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(KEEPALIVE + KEEPALIVE_PERIOD * KEEPALIVE_TRIES))?;
    Ok(())
}

/// Tracks a connection's read deadline. It has a lock, because the HTTP layer and the stream both update it.
pub(super) struct Silence(Mutex<Heard>);

struct Heard {
    about: About,
    /// Configured idle timeout.
    idle: Option<Duration>,
    is_proxy: bool,
}

/// State of a connection, with its deadline.
enum About {
    Nothing(Instant),
    Head(Instant),
    Request,
}

impl Silence {
    /// Creates the timer for a new connection.
    pub(super) fn new(idle: Option<Duration>) -> Self {
        let about = About::Nothing(Instant::now() + idle.unwrap_or(IDLE));
        Self(Mutex::new(Heard { about, idle, is_proxy: false }))
    }

    /// Records that bytes were received.
    pub(super) fn break_off(&self) {
        let about = &mut self.0.lock().about;
        if let About::Nothing(_) = about {
            *about = About::Head(Instant::now() + HEAD_PATIENCE);
        }
    }

    /// Records that the headers of a request are complete.
    pub(super) fn ask(&self, headers: &HeaderMap) {
        let mut heard = self.0.lock();
        heard.about = About::Request;
        heard.is_proxy |= OF_PROXIES.iter().any(|name| headers.contains_key(*name));
    }

    /// Records that the response is ready. It may still be in transit.
    pub(super) fn answered(&self) {
        self.0.lock().begin();
    }

    /// Records that part of a response was written. Returns `true` if that restarted the idle timeout.
    pub(super) fn took(&self) -> bool {
        let mut heard = self.0.lock();
        let is_idle = matches!(heard.about, About::Nothing(_));
        if is_idle {
            heard.begin();
        }
        is_idle
    }

    /// Returns the current read deadline, if there is one.
    pub(super) fn until(&self) -> Option<Instant> {
        match self.0.lock().about {
            About::Nothing(until) | About::Head(until) => Some(until),
            About::Request => None,
        }
    }
}

impl Heard {
    fn begin(&mut self) {
        let usual = if self.is_proxy { PROXY_IDLE } else { IDLE };
        self.about = About::Nothing(Instant::now() + self.idle.unwrap_or(usual));
    }
}
