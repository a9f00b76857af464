//! Executes notices on this node's sockets. A single task processes them in arrival order, whichever path they took.
//!
//! This code never waits for another node or for Redis. The queue holds at most [`WAITING_MAX`] notices. Further ones
//! are dropped and counted, because senders must not block either.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use serde::ser::{Serialize, SerializeTuple, Serializer};
use serverv2_machine::{NanoId, PlayerId, RoomId};
use serverv2_raft::{Cluster, NOTICE_BYTES_MAX};
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tracing::{debug, info};

use super::figures::{Count, Figures};
use super::node::{Broadcast, Room};
use super::notice::{Announcement, Notice, Order, To};
use crate::health::LocalCondition;
use crate::sockets::counters::Cut;
use crate::sockets::sessions::LocalSessions;
use crate::sockets::socket::LocalSocket;

/// Capacity of the queue. Each notice has at most [`NOTICE_BYTES_MAX`] bytes.
pub const WAITING_MAX: usize = 512;
/// Number of recent notice ids kept for deduplication. Both delivery paths complete within seconds.
const KNOWN_MAX: usize = 1_024;
/// Number of sockets to emit to before yielding to other tasks.
const SOCKETS_AT_ONCE: usize = 128;

/// An encoded incoming message, by source.
pub(super) enum Incoming {
    /// From a node of this cluster.
    Notice(Vec<u8>),
    /// From a Node process.
    Node(Vec<u8>),
}

/// Handle for sending messages to the delivery task.
#[derive(Clone)]
pub(super) struct LocalQueue {
    queue: mpsc::Sender<Incoming>,
    figures: Arc<Figures>,
}

impl LocalQueue {
    /// Enqueues a message. Returns `false` if it was dropped.
    pub(super) fn put(&self, incoming: Incoming) -> bool {
        let (Incoming::Notice(bytes) | Incoming::Node(bytes)) = &incoming;
        if bytes.len() > NOTICE_BYTES_MAX {
            self.figures.add(Count::Malformed, 1);
            return false;
        }
        let taken = self.queue.try_send(incoming).is_ok();
        if !taken {
            self.figures.add(Count::Dropped, 1);
        }
        taken
    }
}

/// State of the delivery task.
pub(super) struct LocalDelivery {
    pub(super) cluster: Cluster,
    pub(super) sessions: Arc<LocalSessions>,
    pub(super) condition: Arc<LocalCondition>,
    pub(super) figures: Arc<Figures>,
    /// This cluster's sender id in Node broadcasts. Broadcasts with this id are ignored, because they also arrive as
    /// notices.
    pub(super) uid: String,
    /// Events that Node processes may emit.
    pub(super) node_events: Vec<String>,
}

/// Bounded set of notice ids that evicts the oldest.
#[derive(Default)]
struct Known {
    ids: HashSet<NanoId>,
    order: VecDeque<NanoId>,
}

impl Known {
    /// Inserts an id and returns whether it was new.
    fn add(&mut self, id: NanoId) -> bool {
        if !self.ids.insert(id) {
            return false;
        }
        self.order.push_back(id);
        if self.order.len() > KNOWN_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.ids.remove(&oldest);
        }
        true
    }
}

/// Event arguments, serialised as a tuple so that each is emitted as a separate argument.
enum Arguments {
    Json(serde_json::Value),
    Node(Vec<rmpv::Value>),
}

impl Serialize for Arguments {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Json(value) => (value,).serialize(serializer),
            Self::Node(values) => {
                let mut tuple = serializer.serialize_tuple(values.len())?;
                values.iter().try_for_each(|value| tuple.serialize_element(value))?;
                tuple.end()
            }
        }
    }
}

impl LocalDelivery {
    /// Spawns the delivery task. It exits when the last queue handle is dropped.
    pub(super) fn start(self) -> LocalQueue {
        let (queue, mut waiting) = mpsc::channel(WAITING_MAX);
        let figures = self.figures.clone();
        tokio::spawn(async move {
            let mut known = Known::default();
            while let Some(incoming) = waiting.recv().await {
                match incoming {
                    Incoming::Notice(bytes) => self.notice(&bytes, &mut known).await,
                    Incoming::Node(bytes) => self.broadcast(&bytes).await,
                }
            }
        });
        LocalQueue { queue, figures }
    }

    async fn notice(&self, bytes: &[u8], known: &mut Known) {
        let Some(Notice { id, order }) = Notice::decode(bytes) else {
            self.figures.add(Count::Malformed, 1);
            return;
        };
        if !known.add(id) {
            self.figures.add(Count::Repeated, 1);
            return;
        }
        self.figures.add(Count::Done, 1);
        match order {
            Order::Announce(Announcement { to, event, data }) => {
                let sockets = match to {
                    To::All => self.sessions.all_current(),
                    To::Player(player) => self.of_player(player),
                    To::Room(room) => self.of_room(room),
                };
                self.emit(sockets, &event, &Arguments::Json(data)).await;
            }
            Order::Disconnect(player) => {
                let sockets = self.sessions.all().into_iter().map(|(socket, _)| socket);
                for socket in sockets.filter(|socket| socket.session.player == player) {
                    socket.dismiss(Cut::Disconnected);
                }
            }
            Order::Drain(node) if node == self.cluster.node() => self.condition.leave(),
            Order::Drain(_) => {}
        }
    }

    async fn broadcast(&self, bytes: &[u8]) {
        let Some(it) = Broadcast::decode(bytes) else {
            debug!(bytes = bytes.len(), "cannot decode a broadcast from a Node process");
            self.figures.add(Count::Malformed, 1);
            return;
        };
        if it.uid == self.uid {
            return;
        }
        if !self.node_events.contains(&it.event) {
            debug!(event = it.event, "ignoring an event that Node processes are not allowed to emit");
            self.figures.add(Count::NotAllowed, 1);
            return;
        }
        self.figures.add(Count::Done, 1);
        let mut sockets = if it.rooms.is_empty() {
            self.sessions.all_current()
        } else {
            self.in_rooms(&it.rooms)
        };
        let except: HashSet<_> =
            self.in_rooms(&it.except).into_iter().map(|socket| socket.id.clone()).collect();
        sockets.retain(|socket| !except.contains(&socket.id));
        self.emit(sockets, &it.event, &Arguments::Node(it.arguments)).await;
    }

    async fn emit(&self, sockets: Vec<Arc<LocalSocket>>, event: &str, arguments: &Arguments) {
        info!(event, sockets = sockets.len(), "emitting an announcement");
        for some in sockets.chunks(SOCKETS_AT_ONCE) {
            some.iter().for_each(|socket| socket.announce(event, arguments));
            yield_now().await;
        }
    }

    fn of_player(&self, player: PlayerId) -> Vec<Arc<LocalSocket>> {
        let mut sockets = self.sessions.all_current();
        sockets.retain(|socket| socket.session.player == player);
        sockets
    }

    fn of_room(&self, room: RoomId) -> Vec<Arc<LocalSocket>> {
        let seats = self.cluster.read(|machine, _| {
            machine.room(room).map(|room| room.seats.map(|seat| seat.session.clone()))
        });
        let seats = seats.value.into_iter().flatten();
        seats.filter_map(|session| self.sessions.current(&session)).collect()
    }

    /// Returns the sockets in any of `rooms`, without duplicates.
    fn in_rooms(&self, rooms: &[Room]) -> Vec<Arc<LocalSocket>> {
        let mut found = Vec::new();
        for room in rooms {
            match room {
                Room::Player(id) => found.extend(self.of_player(PlayerId(*id))),
                Room::Room(id) => found.extend(self.of_room(RoomId(*id))),
                Room::Either(id) => {
                    found.extend(self.of_player(PlayerId(*id)));
                    found.extend(self.of_room(RoomId(*id)));
                }
                Room::Unknown => {}
            }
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
    fn an_id_is_new_once_and_the_oldest_are_forgotten() {
        let mut known = Known::default();
        let first = random::nano_id();
        assert!(known.add(first) && !known.add(first));
        for _ in 0..KNOWN_MAX {
            assert!(known.add(random::nano_id()));
        }
        assert_eq!((known.ids.len(), known.order.len()), (KNOWN_MAX, KNOWN_MAX));
        assert!(known.add(first), "the oldest id was evicted");
    }

    #[test]
    fn what_is_too_large_or_too_much_is_dropped_and_counted() {
        let (queue, _waiting) = mpsc::channel(WAITING_MAX);
        let queue = LocalQueue { queue, figures: Arc::default() };
        assert!(!queue.put(Incoming::Node(vec![0; NOTICE_BYTES_MAX + 1])));
        for _ in 0..WAITING_MAX {
            assert!(queue.put(Incoming::Notice(vec![0; NOTICE_BYTES_MAX])));
        }
        assert!(!queue.put(Incoming::Notice(Vec::new())));
        let counted: Vec<_> = queue.figures.read().filter(|(_, count)| *count > 0).collect();
        assert_eq!(counted.len(), 2, "{counted:?}");
    }

    #[test]
    fn arguments_are_told_one_by_one() {
        let one = Arguments::Json(serde_json::json!([1, 2]));
        let two = Arguments::Node(vec![1.into(), rmpv::Value::Map(vec![("a".into(), 2.into())])]);
        assert_eq!(serde_json::to_string(&one).unwrap(), "[[1,2]]");
        assert_eq!(serde_json::to_string(&two).unwrap(), r#"[1,{"a":2}]"#);
    }
}
