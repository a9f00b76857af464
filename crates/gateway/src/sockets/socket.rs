//! One connected client of this node.
//!
//! The library keeps one bounded queue per connection, drained by one task, so messages arrive in the order in which
//! they were emitted. A full queue means that the client reads too slowly, and its transport is closed. It then
//! reconnects and requests the state.

use std::any::Any;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use serde::Serialize;
use serverv2_base::events::Push;
use serverv2_base::language::Language;
use serverv2_machine::RecordRoundTrip;
use serverv2_service::sockets::{Client, Socket};
use socketioxide::extract::SocketRef;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::any_event::AnyEvent;
use super::disconnector::Disconnector;
use super::send_queue::SendQueue;
use super::steps::KnownClocks;
use super::traffic::Traffic;
use crate::secret_id::Alias;

/// A socket held by this node.
pub(crate) struct LocalSocket {
    client: Client,
    /// The secret id by which the client has named its player.
    pub(crate) alias: Option<Alias>,
    /// The language that the client asked for.
    pub(crate) language: Language,
    /// Whether the last request to join the queue came from a newer client, which listens for a match only after its queue ack.
    pub(super) listens_late: AtomicBool,
    /// The seat whose battle credits the round trip time, with the time that was last recorded.
    pub(crate) credited: Mutex<Option<RecordRoundTrip>>,
    /// Locked while a step is sent, because the next one builds on it.
    pub(super) known_clocks: Mutex<KnownClocks>,
    pub(super) send_queue: Arc<SendQueue>,
}

impl Deref for LocalSocket {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl LocalSocket {
    /// Wraps a connected socket.
    pub(crate) fn new(
        io: SocketRef,
        (client, language): (Client, Language),
        traffic: Arc<Traffic>,
        disconnector: Disconnector,
        closed: CancellationToken,
    ) -> Self {
        let (id, player) = (client.id.clone(), client.session.player);
        let alias = client.secret.map(|secret| Alias { secret, player });
        let send_queue = SendQueue::new(id, (player, alias), io, traffic, disconnector, closed);
        let (listens_late, credited, known_clocks) = Default::default();
        Self { client, alias, language, listens_late, credited, known_clocks, send_queue }
    }

    /// Returns a socket of the node, if it is a Socket.IO socket.
    pub(crate) fn of(socket: &Arc<dyn Socket>) -> Option<&Self> {
        (&**socket as &dyn Any).downcast_ref()
    }

    /// Records whether the client that is joining the queue listens for a match only after its queue ack.
    pub(crate) fn set_listens_late(&self, listens_late: bool) {
        self.listens_late.store(listens_late, Ordering::Release);
    }

    /// Returns the state of the socket's transport.
    pub(crate) fn traffic(&self) -> &Traffic {
        &self.send_queue.traffic
    }

    /// Sends an event with one argument. A newer client's match is delayed until shortly after its queue ack.
    pub(crate) fn push<T: Serialize>(&self, push: Push, argument: &T) {
        if push == Push::MatchSuccess {
            self.send_queue.pause();
        }
        self.send_queue.emit(push.name(), argument);
        debug!(player.id = %self.session.player, socket.id = %self.id, event = push.name(), "sent an event");
    }

    /// Sends an event of the extended protocol, if the client has asked for those.
    pub(crate) fn push_extended<T: Serialize>(&self, push: Push, argument: &T) {
        if self.is_extended {
            self.push(push, argument);
        }
    }

    /// Sends an event outside the game.
    pub(crate) fn announce(&self, event: &Arc<AnyEvent>) {
        self.send_queue.emit_any(event);
    }

    /// Sends the heartbeat, which has no argument.
    pub(crate) fn ping(&self) {
        static PING: LazyLock<Arc<AnyEvent>> =
            LazyLock::new(|| AnyEvent::new(Push::Ping.name(), Vec::new()).into());
        self.send_queue.emit_any(&PING);
    }
}
