//! Disconnects a client on any transport. The transport is closed without a Socket.IO disconnect packet, so that the
//! client reconnects automatically.
//!
//! A WebSocket is closed on its current connection, which may differ from the one on which it started polling. A
//! polling session has no connection of its own. It is closed by injecting the request that its client would send to
//! close it, which works even if its queue is full. The client's next request then finds no session.

use std::sync::Arc;

use socketioxide::TransportType;
use socketioxide::extract::SocketRef;
use tokio::sync::mpsc;

use super::counters::{Counters, Cut};
use crate::net::Connection;

/// Maximum number of polling sessions waiting to be closed. Further ones get a disconnect packet instead, and do not
/// reconnect.
const WAITING_MAX: usize = 1_024;
/// Disconnects clients and counts the reasons.
#[derive(Clone)]
pub(crate) struct Cutter {
    to_close: mpsc::Sender<String>,
    counters: Arc<Counters>,
}

/// Receives the IDs of the polling sessions to close.
pub(crate) type ToClose = mpsc::Receiver<String>;

impl Cutter {
    /// Returns a disconnector, and the receiver of the polling sessions that the gateway must close for it.
    pub(crate) fn new(counters: Arc<Counters>) -> (Self, ToClose) {
        let (to_close, receiver) = mpsc::channel(WAITING_MAX);
        (Self { to_close, counters }, receiver)
    }

    /// Closes this client's transport. If it is already closed, only the counter changes.
    pub(crate) fn cut(&self, io: &SocketRef, why: Cut) {
        self.counters.cut(why);
        self.close(io);
    }

    /// Closes a polling session as its client would. If the queue is full, the library's own heartbeat closes it.
    pub(crate) fn close_polling(&self, session: String) {
        let _ = self.to_close.try_send(session);
    }

    /// Sends this client a disconnect packet, after which it does not reconnect. If that fails, closes its transport.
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
                    // The socket's queue may be full too, in which case the library's own heartbeat closes it.
                    let _ = io.clone().disconnect();
                }
            }
        }
    }
}
