//! Executes notices on this node's sockets. A single task processes them in arrival order, whichever path they took.
//!
//! This code never waits for another node or for Redis. The queue holds at most [`QUEUED_MAX`] notices, within their
//! share of the memory. Further ones are dropped and counted, because senders must not block either.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use serverv2_base::events::Push;
use serverv2_machine::{NanoId, PlayerId, RoomId};
use serverv2_platform::shares::{self, Charge};
use serverv2_raft::{Cluster, NOTICE_BYTES_MAX};
use serverv2_service::sessions::LocalSessions;
use serverv2_service::sockets::{DisconnectReason, Socket};
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tracing::{debug, info};

use super::metrics::{AnnounceMetrics, NoticeOutcome};
use super::node::{NodeJsBroadcast, Room};
use super::notice::{Announcement, Notice, NoticeCommand, To};
use crate::health::LocalCondition;
use crate::sockets::any_event::AnyEvent;
use crate::sockets::extended::SessionClosing;
use crate::sockets::socket::LocalSocket;

/// Capacity of the queue. Each notice has at most [`NOTICE_BYTES_MAX`] bytes.
pub const QUEUED_MAX: usize = 512;
/// Number of recent notice ids kept for deduplication. Both delivery paths complete within seconds.
const RECENT_IDS_MAX: usize = 1_024;
/// Number of sockets to emit to before yielding to other tasks.
const EMIT_BATCH_SIZE: usize = 128;

/// An encoded incoming message, by source.
pub(super) enum IncomingMessage {
    /// From a node of this cluster.
    Notice(Vec<u8>),
    /// From a Node.js process.
    NodeJs(Vec<u8>),
}

/// Handle for sending messages to the delivery task.
#[derive(Clone)]
pub(super) struct LocalQueue {
    queue: mpsc::Sender<(IncomingMessage, Charge)>,
    metrics: Arc<AnnounceMetrics>,
}

impl LocalQueue {
    /// Enqueues a message. Returns `false` if it was dropped.
    pub(super) fn push(&self, incoming: IncomingMessage) -> bool {
        let (IncomingMessage::Notice(bytes) | IncomingMessage::NodeJs(bytes)) = &incoming;
        if bytes.len() > NOTICE_BYTES_MAX {
            self.metrics.add(NoticeOutcome::Malformed, 1);
            return false;
        }
        let mut charge = shares::NOTICES.charge(0);
        let accepted =
            charge.try_grow(bytes.len()) && self.queue.try_send((incoming, charge)).is_ok();
        if !accepted {
            self.metrics.add(NoticeOutcome::Dropped, 1);
        }
        accepted
    }
}

/// State of the delivery task.
pub(super) struct LocalDelivery {
    pub(super) cluster: Cluster,
    pub(super) sessions: Arc<LocalSessions>,
    pub(super) condition: Arc<LocalCondition>,
    pub(super) metrics: Arc<AnnounceMetrics>,
    /// This cluster's sender id in Node.js broadcasts. Broadcasts with this id are ignored, because they also arrive as
    /// notices.
    pub(super) uid: String,
    /// Events that Node.js processes may emit.
    pub(super) node_events: Vec<String>,
}

/// Bounded set of notice ids that evicts the oldest.
#[derive(Default)]
struct RecentIds {
    ids: HashSet<NanoId>,
    order: VecDeque<NanoId>,
}

impl RecentIds {
    /// Inserts an id and returns whether it was new.
    fn add(&mut self, id: NanoId) -> bool {
        if !self.ids.insert(id) {
            return false;
        }
        self.order.push_back(id);
        if self.order.len() > RECENT_IDS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.ids.remove(&oldest);
        }
        true
    }
}

impl LocalDelivery {
    /// Spawns the delivery task. It exits when the last queue handle is dropped.
    pub(super) fn start(self) -> LocalQueue {
        let (queue, mut receiver) = mpsc::channel(QUEUED_MAX);
        let metrics = self.metrics.clone();
        tokio::spawn(async move {
            let mut recent = RecentIds::default();
            while let Some((incoming, _charge)) = receiver.recv().await {
                match incoming {
                    IncomingMessage::Notice(bytes) => self.notice(&bytes, &mut recent).await,
                    IncomingMessage::NodeJs(bytes) => self.broadcast(&bytes).await,
                }
            }
        });
        LocalQueue { queue, metrics }
    }

    async fn notice(&self, bytes: &[u8], recent: &mut RecentIds) {
        let Some(Notice { id, command }) = Notice::decode(bytes) else {
            self.metrics.add(NoticeOutcome::Malformed, 1);
            return;
        };
        if !recent.add(id) {
            self.metrics.add(NoticeOutcome::Repeated, 1);
            return;
        }
        self.metrics.add(NoticeOutcome::Done, 1);
        match command {
            NoticeCommand::Announce(Announcement { to, event, data }) => {
                let mut sockets = match to {
                    To::All => self.sessions.all_current(),
                    To::Player(player) => self.player_sockets(player),
                    To::Room(room) => self.room_sockets(room),
                };
                // A peer signal contains the id of its target session, which is a secret from the player's other ones.
                if event == Push::PrivateRoomEvent.name()
                    && let Some(target) = data["data"]["to"]["sessionId"].as_str()
                {
                    sockets.retain(|socket| socket.session.session.as_str() == target);
                }
                if event == Push::SessionClosing.name() {
                    sockets.retain(|socket| socket.is_extended);
                }
                // Every JSON value is one of `MessagePack` too.
                let data = serde_json::from_value(data).unwrap_or(rmpv::Value::Nil);
                self.emit(sockets, &event, vec![data]).await;
            }
            NoticeCommand::Disconnect(player) => {
                let sockets = self.sessions.all().into_iter().map(|(socket, _)| socket);
                for socket in sockets.filter(|socket| socket.session.player == player) {
                    if let Some(socket) = LocalSocket::of(&socket) {
                        socket.push_extended(Push::SessionClosing, &SessionClosing::kicked(""));
                    }
                    socket.dismiss(DisconnectReason::Disconnected);
                }
            }
            NoticeCommand::Drain(node) if node == self.cluster.node() => {
                self.condition.request_drain();
            }
            NoticeCommand::Drain(_) => {}
        }
    }

    async fn broadcast(&self, bytes: &[u8]) {
        let Some(message) = NodeJsBroadcast::decode(bytes) else {
            debug!(bytes = bytes.len(), "cannot decode a broadcast from a Node process");
            self.metrics.add(NoticeOutcome::Malformed, 1);
            return;
        };
        if message.uid == self.uid {
            return;
        }
        if !self.node_events.contains(&message.event) {
            debug!(
                event = message.event,
                "ignoring an event that Node processes are not allowed to emit"
            );
            self.metrics.add(NoticeOutcome::NotAllowed, 1);
            return;
        }
        self.metrics.add(NoticeOutcome::Done, 1);
        let mut sockets = if message.rooms.is_empty() {
            self.sessions.all_current()
        } else {
            self.in_rooms(&message.rooms)
        };
        let except: HashSet<_> =
            self.in_rooms(&message.except).into_iter().map(|socket| socket.id.clone()).collect();
        sockets.retain(|socket| !except.contains(&socket.id));
        self.emit(sockets, &message.event, message.arguments).await;
    }

    async fn emit(&self, sockets: Vec<Arc<dyn Socket>>, event: &str, arguments: Vec<rmpv::Value>) {
        info!(event, sockets = sockets.len(), "emitting an announcement");
        let event = Arc::new(AnyEvent::new(event, arguments));
        for batch in sockets.chunks(EMIT_BATCH_SIZE) {
            batch.iter().filter_map(LocalSocket::of).for_each(|socket| socket.announce(&event));
            yield_now().await;
        }
    }

    fn player_sockets(&self, player: PlayerId) -> Vec<Arc<dyn Socket>> {
        let mut sockets = self.sessions.all_current();
        sockets.retain(|socket| socket.session.player == player);
        sockets
    }

    fn room_sockets(&self, room: RoomId) -> Vec<Arc<dyn Socket>> {
        let seats = self.cluster.read(|machine, _| {
            machine.room(room).map(|room| room.seats.map(|seat| seat.session.clone()))
        });
        let seats = seats.value.into_iter().flatten();
        seats.filter_map(|session| self.sessions.current(&session)).collect()
    }

    /// Returns the sockets in any of `rooms`, without duplicates.
    fn in_rooms(&self, rooms: &[Room]) -> Vec<Arc<dyn Socket>> {
        let (mut found, mut players) = (Vec::new(), HashSet::new());
        for room in rooms {
            if let Room::Player(id) | Room::Either(id) = room {
                players.insert(PlayerId(*id));
            }
            if let Room::Room(id) | Room::Either(id) = room {
                found.extend(self.room_sockets(RoomId(*id)));
            }
        }
        // One pass over the sockets, because a broadcast can name thousands of players.
        if !players.is_empty() {
            let all = self.sessions.all_current().into_iter();
            found.extend(all.filter(|socket| players.contains(&socket.session.player)));
        }
        let mut seen = HashSet::new();
        found.retain(|socket| seen.insert(socket.id.clone()));
        found
    }
}

#[cfg(test)]
mod tests {
    use serverv2_base::system::random;

    use super::*;

    #[test]
    fn recent_ids_detect_duplicates_and_evict_oldest() {
        let mut recent = RecentIds::default();
        let first = random::nano_id();
        assert!(recent.add(first) && !recent.add(first));
        for _ in 0..RECENT_IDS_MAX {
            assert!(recent.add(random::nano_id()));
        }
        assert_eq!((recent.ids.len(), recent.order.len()), (RECENT_IDS_MAX, RECENT_IDS_MAX));
        assert!(recent.add(first), "the oldest id was evicted");
    }

    #[test]
    fn oversized_and_excess_messages_are_dropped_and_counted() {
        let (queue, _waiting) = mpsc::channel(QUEUED_MAX);
        let queue = LocalQueue { queue, metrics: Arc::default() };
        assert!(!queue.push(IncomingMessage::NodeJs(vec![0; NOTICE_BYTES_MAX + 1])));
        for _ in 0..QUEUED_MAX {
            assert!(queue.push(IncomingMessage::Notice(vec![0; NOTICE_BYTES_MAX])));
        }
        assert!(!queue.push(IncomingMessage::Notice(Vec::new())));
        let counted: Vec<_> = queue.metrics.read().filter(|(_, count)| *count > 0).collect();
        assert_eq!(counted.len(), 2, "{counted:?}");
    }
}
