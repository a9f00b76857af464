//! How long a client may say nothing.
//!
//! | The client is about | It has |
//! |---|---|
//! | nothing: between two requests, or before its first | `HTTP_IDLE_TIMEOUT`; by default [`IDLE`], and a proxy [`PROXY_IDLE`] |
//! | the head of a request | [`HEAD_PATIENCE`] for all of it |
//! | a request that is being answered, or a websocket | what whoever answers gives it |
//!
//! A proxy sends the next player's request over a connection that was idle, and can't repeat a POST that met our closing
//! it. So it is the proxy who has to close first: nginx and AWS do after 60 s, Google after 600, Cloudflare after 900. A
//! proxy keeps some hundred connections at most, while each player's browser leaves one behind: those end sooner. Whose
//! machine vanished is found by the kernel, which asks it ([`watch`]).

use std::time::Duration;

use axum::http::HeaderMap;
use parking_lot::Mutex;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// Time between two requests of a client that tells of no proxy; it may be one all the same.
pub const IDLE: Duration = Duration::from_secs(75);
/// The same where a proxy tells of itself.
const PROXY_IDLE: Duration = Duration::from_secs(920);
/// Time for the head of a request to arrive.
pub const HEAD_PATIENCE: Duration = Duration::from_secs(30);
/// Silence after which the kernel asks whether the other machine is there, and how often it does.
const KEEPALIVE: Duration = Duration::from_secs(45);
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(10);
const KEEPALIVE_TRIES: u32 = 4;
/// What proxies add to the requests that they pass on.
const OF_PROXIES: [&str; 6] =
    ["forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip"];

/// Lets the kernel end the connection some 85 s after the other machine has vanished, also with something on its way.
pub fn watch(stream: &TcpStream) -> std::io::Result<()> {
    let socket = SockRef::from(stream);
    let asking = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE_PERIOD);
    socket.set_tcp_keepalive(&asking.with_retries(KEEPALIVE_TRIES))?;
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(KEEPALIVE + KEEPALIVE_PERIOD * KEEPALIVE_TRIES))?;
    Ok(())
}

/// What is heard of one client. Behind a lock, because its requests and its bytes are seen by different parts.
pub(super) struct Silence(Mutex<Heard>);

struct Heard {
    about: About,
    /// What the settings say.
    idle: Option<Duration>,
    is_proxy: bool,
}

/// What the client is about, and until when that may last.
enum About {
    Nothing(Instant),
    Head(Instant),
    Request,
}

impl Silence {
    /// Of a client that has just connected.
    pub(super) fn new(idle: Option<Duration>) -> Self {
        let about = About::Nothing(Instant::now() + idle.unwrap_or(IDLE));
        Self(Mutex::new(Heard { about, idle, is_proxy: false }))
    }

    /// Some bytes came.
    pub(super) fn break_off(&self) {
        let about = &mut self.0.lock().about;
        if let About::Nothing(_) = about {
            *about = About::Head(Instant::now() + HEAD_PATIENCE);
        }
    }

    /// A whole head of a request came.
    pub(super) fn ask(&self, headers: &HeaderMap) {
        let mut heard = self.0.lock();
        heard.about = About::Request;
        heard.is_proxy |= OF_PROXIES.iter().any(|name| headers.contains_key(*name));
    }

    /// The request has its answer, which may still be on its way.
    pub(super) fn answered(&self) {
        self.0.lock().begin();
    }

    /// The client took a part of an answer; true if its silence begins anew with that.
    pub(super) fn took(&self) -> bool {
        let mut heard = self.0.lock();
        let is_idle = matches!(heard.about, About::Nothing(_));
        if is_idle {
            heard.begin();
        }
        is_idle
    }

    /// When it has lasted too long.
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
