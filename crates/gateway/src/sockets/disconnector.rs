//! Disconnects a client on any transport. The transport is closed without a Socket.IO disconnect packet, so that the
//! client reconnects automatically.
//!
//! A WebSocket is closed on its current connection, which may differ from the one on which it started polling. A
//! polling session has no connection of its own. It is closed by injecting the request that its client would send to
//! close it, which works even if its queue is full. The client's next request then finds no session.

use std::sync::Arc;

use serverv2_service::sockets::DisconnectReason;
use socketioxide::TransportType;
use socketioxide::extract::SocketRef;
use tokio::sync::mpsc;

use super::counters::SocketCounters;
use crate::net::Connection;

/// Maximum number of polling sessions waiting to be closed. Further ones get a disconnect packet instead, and do not
/// reconnect.
const CLOSE_QUEUE_MAX: usize = 1_024;
/// Disconnects clients and counts the reasons.
#[derive(Clone)]
pub(crate) struct Disconnector {
    to_close: mpsc::Sender<String>,
    counters: Arc<SocketCounters>,
}

/// Receives the IDs of the polling sessions to close.
pub(crate) type PollingCloseQueue = mpsc::Receiver<String>;

impl Disconnector {
    /// Returns a disconnector, and the receiver of the polling sessions that the gateway must close for it.
    pub(crate) fn new(counters: Arc<SocketCounters>) -> (Self, PollingCloseQueue) {
        let (to_close, receiver) = mpsc::channel(CLOSE_QUEUE_MAX);
        (Self { to_close, counters }, receiver)
    }

    /// Closes this client's transport. If it is already closed, only the counter changes.
    pub(crate) fn disconnect(&self, io: &SocketRef, reason: DisconnectReason) {
        self.counters.disconnected(reason);
        self.close(io);
    }

    /// Closes a polling session as its client would. If the queue is full, the library's own heartbeat closes it.
    pub(crate) fn close_polling(&self, session: String) {
        let _ = self.to_close.try_send(session);
    }

    /// Sends this client a disconnect packet, after which it does not reconnect. If that fails, closes its transport.
    pub(crate) fn dismiss(&self, io: &SocketRef, reason: DisconnectReason) {
        self.counters.disconnected(reason);
        if io.clone().disconnect().is_err() {
            self.close(io);
        }
    }

    fn close(&self, io: &SocketRef) {
        let session = io.id.to_string();
        match (io.transport_type(), Connection::from_request(io.req_parts())) {
            (TransportType::Websocket, Some(connection)) => {
                connection.close_upgraded(&session);
                connection.close();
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
