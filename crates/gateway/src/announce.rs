//! Socket-related messages between nodes that bypass the Raft log: announcements, player disconnects and socket counts.
//! They are not part of the game state, and game events never use this path.
//!
//! The sending node delivers a notice to its own sockets first, then to the other nodes. It publishes through Redis, if
//! configured. Unless Redis reports at least as many receivers as there are nodes, it also sends the notice over the
//! peer connections. Each notice has an id and is executed once per node. A node reached by neither path is counted as
//! lost, and the caller gets the number of nodes reached. Notices are never resent, because a late announcement is
//! useless.
//!
//! With `NODE_INTEROP`, Node processes take part for the events listed in `NODE_INTEROP_EVENTS`: their broadcasts
//! through the same Redis are emitted here, and announcements made here are broadcast to them. Each node receives those
//! broadcasts directly, and recognises and ignores its own cluster's by their sender id.

mod figures;
pub mod local;
pub mod node;
mod notice;
mod plain;

use std::sync::Arc;
use std::time::Duration;

use redis::cmd;
use serverv2_machine::{NodeId, PlayerId};
use serverv2_raft::Cluster;
use tokio::sync::Semaphore;
use tracing::debug;

use self::figures::Count;
pub use self::figures::Figures;
use self::local::{Incoming, LocalDelivery, LocalQueue};
pub use self::notice::condition_question;
pub use self::notice::{Announcement, DATA_BYTES_MAX, To};
use serverv2_config::AnnounceSettings;
use serverv2_stores::redis::subscriber::{self, Wanted};
use serverv2_stores::redis::{Operation, Redis, keys};

use self::notice::{Asked, Notice, Order, asked, count_question};
use crate::health::LocalCondition;
use crate::sockets::sessions::LocalSessions;

/// Maximum number of in-flight notices from this node. Further ones are rejected.
const SENDING_MAX: usize = 32;
/// Timeout for a peer's reply.
const PEER_PATIENCE: Duration = Duration::from_secs(1);
/// Replies by which a peer accepts or rejects a notice.
const TAKEN: &[u8] = b"+";
const NOT_TAKEN: &[u8] = b"-";

/// Error returned when an announcement is not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotSent {
    /// Too many notices are in flight.
    #[error("too many announcements are in flight")]
    Busy,
    /// The data exceeds [`DATA_BYTES_MAX`].
    #[error("the announcement is too large")]
    TooLarge,
}

/// Number of nodes that a notice reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heard {
    /// Nodes that received the notice, including this one.
    pub nodes: usize,
    /// Total number of nodes that should have received it.
    pub of: usize,
}

/// Socket count of each node, or `None` if the node did not reply.
pub type SocketCounts = Vec<(NodeId, Option<usize>)>;

/// Sends notices to all nodes and receives theirs.
pub struct Announcer {
    cluster: Cluster,
    sessions: Arc<LocalSessions>,
    redis: Option<Redis>,
    /// Redis pub/sub channel for this cluster's notices.
    channel: String,
    node: Option<NodeInterop>,
    local: LocalQueue,
    sending: Arc<Semaphore>,
    figures: Arc<Figures>,
}

/// Settings for broadcasting to Node servers.
struct NodeInterop {
    uid: String,
    key: String,
    events: Vec<String>,
}

impl Announcer {
    /// Starts receiving notices from other nodes and, if enabled, broadcasts from Node processes. Also serves peers'
    /// requests for this node's condition.
    pub fn start(
        cluster: &Cluster,
        sessions: &Arc<LocalSessions>,
        redis: Option<Redis>,
        settings: &AnnounceSettings,
        condition: Arc<LocalCondition>,
    ) -> Arc<Self> {
        let id = cluster.id().unwrap_or_default();
        let uid = keys::node_uid(id);
        let figures = Arc::<Figures>::default();
        let node = settings.node_interop.then(|| NodeInterop {
            uid: uid.clone(),
            key: settings.node_key.clone(),
            events: settings.node_events.clone(),
        });
        let delivery = LocalDelivery {
            cluster: cluster.clone(),
            sessions: sessions.clone(),
            condition: condition.clone(),
            figures: figures.clone(),
            uid,
            node_events: settings.node_events.clone(),
        };
        let local = delivery.start();
        let channel = redis.as_ref().map_or_else(String::new, |it| keys::notices(it.prefix(), id));
        if let Some(redis) = redis.clone() {
            let wanted = Wanted {
                channel: channel.clone(),
                pattern: node.as_ref().map(|node| keys::node_broadcasts(&node.key)),
            };
            let (own, local) = (channel.clone(), local.clone());
            tokio::spawn(subscriber::keep(redis, wanted, move |channel, bytes| {
                let is_own = channel == own;
                local.put(if is_own { Incoming::Notice(bytes) } else { Incoming::Node(bytes) });
            }));
        }
        let (queue, counted) = (local.clone(), sessions.clone());
        cluster.listen(Box::new(move |_, bytes| match asked(bytes) {
            Some(Asked::Notice) => {
                let taken = queue.put(Incoming::Notice(bytes.to_vec()));
                if taken { TAKEN } else { NOT_TAKEN }.to_vec()
            }
            Some(Asked::Count) => counted.count().to_string().into_bytes(),
            Some(Asked::Condition) => condition.answer(),
            None => Vec::new(),
        }));
        Arc::new(Self {
            cluster: cluster.clone(),
            sessions: sessions.clone(),
            redis,
            channel,
            node,
            local,
            sending: Arc::new(Semaphore::new(SENDING_MAX)),
            figures,
        })
    }

    /// Returns this node's notice counters.
    pub fn figures(&self) -> &Figures {
        &self.figures
    }

    /// Emits an event on all nodes. Delivery continues if the caller drops the future.
    pub async fn announce(self: &Arc<Self>, it: Announcement) -> Result<Heard, NotSent> {
        let for_node = self.node.as_ref().and_then(|node| {
            let allowed = node.events.contains(&it.event);
            allowed
                .then(|| node::encode(&node.uid, &it))
                .flatten()
                .map(|(room, bytes)| (keys::node_channel(&node.key, room.as_deref()), bytes))
        });
        self.send(Order::Announce(it), for_node).await
    }

    /// Disconnects a player's sockets on all nodes. The clients do not reconnect automatically.
    pub async fn disconnect(self: &Arc<Self>, player: PlayerId) -> Result<Heard, NotSent> {
        self.send(Order::Disconnect(player), None).await
    }

    /// Requests that a node drain and stop, as it would on a signal.
    pub async fn drain(self: &Arc<Self>, node: NodeId) -> Result<Heard, NotSent> {
        self.send(Order::Drain(node), None).await
    }

    /// Returns the socket count of each live node.
    pub async fn sockets(&self) -> SocketCounts {
        let others = self.cluster.others();
        let told = self.cluster.tell(others.clone(), count_question(), PEER_PATIENCE).await;
        let count = |node: &NodeId| {
            told.get(node).and_then(|answer| std::str::from_utf8(answer).ok()?.parse().ok())
        };
        let mut counts = vec![(self.cluster.node(), Some(self.sessions.count()))];
        counts.extend(others.iter().map(|node| (*node, count(node))));
        counts.sort_by_key(|(node, _)| *node);
        counts
    }

    async fn send(
        self: &Arc<Self>,
        order: Order,
        for_node: Option<(String, Vec<u8>)>,
    ) -> Result<Heard, NotSent> {
        let place = self.sending.clone().try_acquire_owned().map_err(|_| NotSent::Busy)?;
        let notice = Notice::new(order).encode().ok_or(NotSent::TooLarge)?;
        if !self.local.put(Incoming::Notice(notice.clone())) {
            return Err(NotSent::Busy);
        }
        self.figures.add(Count::Sent, 1);
        let this = self.clone();
        let sending = tokio::spawn(async move {
            let _place = place;
            if let Some((channel, bytes)) = for_node {
                this.publish(&channel, bytes).await;
            }
            this.tell_others(notice).await
        });
        let alone = Heard { nodes: 1, of: 1 + self.cluster.others().len() };
        Ok(sending.await.unwrap_or(alone))
    }

    async fn tell_others(&self, notice: Vec<u8>) -> Heard {
        let others = self.cluster.others();
        let of = 1 + others.len();
        if others.is_empty() {
            return Heard { nodes: 1, of };
        }
        // The receiver count includes this node, which is also subscribed.
        let heard = self.publish(&self.channel, notice.clone()).await;
        if heard >= of {
            return Heard { nodes: of, of };
        }
        let told = self.cluster.tell(others, notice, PEER_PATIENCE).await;
        let taken = told.values().filter(|answer| *answer == TAKEN).count();
        let lost = of - 1 - taken;
        if lost > 0 {
            debug!(lost, "a notice did not reach all nodes");
            self.figures.add(Count::Lost, lost);
        }
        Heard { nodes: of - lost, of }
    }

    /// Publishes to Redis and returns the number of receivers. In a Redis Cluster, this only counts the subscribers of
    /// one server.
    async fn publish(&self, channel: &str, bytes: Vec<u8>) -> usize {
        let Some(redis) = &self.redis else { return 0 };
        let publish = redis.call(Operation::Publish, cmd("PUBLISH").arg(channel).arg(bytes)).await;
        publish.unwrap_or_else(|error| {
            debug!(%error, "failed to publish to Redis");
            0
        })
    }
}
