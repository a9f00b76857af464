//! How a client is cut, whatever carries its session: its transport ends without a goodbye, so that it
//! reconnects by itself.
//!
//! A websocket is cut where it is now: it may have begun as polling, on another connection. A polling
//! session has no connection of its own. It is closed by what its client would send to close it,
//! which works however full its queue is; the client's next request is told that there is no such
//! session.

use std::sync::Arc;

use socketioxide::TransportType;
use socketioxide::extract::SocketRef;
use tokio::sync::mpsc;

use super::counters::{Counters, Cut};
use crate::net::Connection;

/// Polling sessions that may wait for being closed. One more is told to leave instead, and stays away.
const WAITING_MAX: usize = 1_024;
/// Cuts clients, and counts why.
#[derive(Clone)]
pub(crate) struct Cutter {
    to_close: mpsc::Sender<String>,
    counters: Arc<Counters>,
}

/// Ids of the polling sessions that are to be closed.
pub(crate) type ToClose = mpsc::Receiver<String>;

impl Cutter {
    /// A cutter, and the sessions that the gateway has to close for it.
    pub(crate) fn new(counters: Arc<Counters>) -> (Self, ToClose) {
        let (to_close, receiver) = mpsc::channel(WAITING_MAX);
        (Self { to_close, counters }, receiver)
    }

    /// Cuts this client. Doing it twice, or after it left, does nothing more than count.
    pub(crate) fn cut(&self, io: &SocketRef, why: Cut) {
        self.counters.cut(why);
        self.close(io);
    }

    /// Ends a polling session as its client would. If too many wait for that, the library's own heartbeat
    /// ends it.
    pub(crate) fn close_polling(&self, session: String) {
        let _ = self.to_close.try_send(session);
    }

    /// Tells this client to leave: it hears that the server wants it gone, and stays away. One that
    /// can't be told is cut.
    pub(crate) fn dismiss(&self, io: &SocketRef, why: Cut) {
        self.counters.cut(why);
        if io.clone().disconnect().is_err() {
            self.close(io);
        }
    }

    fn close(&self, io: &SocketRef) {
        let session = io.id.to_string();
        match (io.transport_type(), Connection::of(io.req_parts())) {
            (TransportType::Websocket, Some(began_on)) => {
                began_on.close_carriers(&session);
                began_on.close();
            }
            _ => {
                if self.to_close.try_send(session).is_err() {
                    // Its queue may be full, too; then the library's own heartbeat ends it.
                    let _ = io.clone().disconnect();
                }
            }
        }
    }
}
