//! Socket-related messages between nodes that bypass the Raft log: announcements, player disconnects and socket counts.
//! They are not part of the game state, and game events never use this path.
//!
//! The sending node delivers a notice to its own sockets first, then to the other nodes. It publishes through Redis, if
//! configured. Unless Redis reports at least as many receivers as there are nodes, it also sends the notice over the
//! peer connections. Each notice has an id and is executed once per node. A node reached by neither path is counted as
//! lost, and the caller gets the number of nodes reached. Notices are never resent, because a late announcement is
//! useless.
//!
//! With `NODE_INTEROP`, Node.js processes take part for the events listed in `NODE_INTEROP_EVENTS`: their broadcasts
//! through the same Redis are emitted here, and announcements made here are broadcast to them. Each node receives those
//! broadcasts directly, and recognises and ignores its own cluster's by their sender id.

pub mod local;
mod metrics;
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

use self::local::{IncomingMessage, LocalDelivery, LocalQueue};
pub use self::metrics::AnnounceMetrics;
use self::metrics::NoticeOutcome;
pub use self::notice::condition_request;
pub use self::notice::{Announcement, DATA_BYTES_MAX, To};
use serverv2_config::AnnounceSettings;
use serverv2_service::sessions::LocalSessions;
use serverv2_stores::redis::subscriber::{self, SubscribedChannels};
use serverv2_stores::redis::{Operation, Redis, keys};

use self::notice::{Notice, NoticeCommand, PeerRequestKind, count_request, request_kind};
use crate::health::{LocalCondition, NodeChecks};

/// Maximum number of in-flight notices from this node. Further ones are rejected.
const SENDING_MAX: usize = 32;
/// Timeout for a peer's reply.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// Replies by which a peer accepts or rejects a notice.
const ACCEPTED: &[u8] = b"+";
const REJECTED: &[u8] = b"-";

/// Error returned when an announcement is not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AnnounceError {
    /// Too many notices are in flight.
    #[error("too many announcements are in flight")]
    Busy,
    /// The data exceeds [`DATA_BYTES_MAX`].
    #[error("the announcement is too large")]
    TooLarge,
}

/// Number of nodes that a notice reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoticeReach {
    /// Nodes that received the notice, including this one.
    pub nodes: usize,
    /// Total number of nodes that should have received it.
    pub total: usize,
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
    node_js: Option<NodeJsInterop>,
    local: LocalQueue,
    sending: Arc<Semaphore>,
    metrics: Arc<AnnounceMetrics>,
}

/// Settings for broadcasting to Node.js processes.
struct NodeJsInterop {
    uid: String,
    key: String,
    events: Vec<String>,
}

impl Announcer {
    /// Starts receiving notices from other nodes and, if enabled, broadcasts from Node.js processes. Also serves peers'
    /// requests for this node's condition (health and load) and its checks.
    pub fn start(
        cluster: &Cluster,
        sessions: &Arc<LocalSessions>,
        redis: Option<Redis>,
        settings: &AnnounceSettings,
        condition: Arc<LocalCondition>,
        checks: Arc<NodeChecks>,
    ) -> Arc<Self> {
        let id = cluster.id().unwrap_or_default();
        let uid = keys::node_uid(id);
        let metrics = Arc::<AnnounceMetrics>::default();
        let node_js = settings.node_interop.then(|| NodeJsInterop {
            uid: uid.clone(),
            key: settings.node_key.clone(),
            events: settings.node_events.clone(),
        });
        let delivery = LocalDelivery {
            cluster: cluster.clone(),
            sessions: sessions.clone(),
            condition: condition.clone(),
            metrics: metrics.clone(),
            uid,
            node_events: settings.node_events.clone(),
        };
        let local = delivery.start();
        let channel = redis.as_ref().map_or_else(String::new, |it| keys::notices(it.prefix(), id));
        if let Some(redis) = redis.clone() {
            let wanted = SubscribedChannels {
                channel: channel.clone(),
                pattern: node_js.as_ref().map(|it| keys::node_broadcasts(&it.key)),
            };
            let (own, local) = (channel.clone(), local.clone());
            tokio::spawn(subscriber::run(redis, wanted, move |channel, bytes| {
                let is_own = channel == own;
                local.push(if is_own {
                    IncomingMessage::Notice(bytes)
                } else {
                    IncomingMessage::NodeJs(bytes)
                });
            }));
        }
        let (queue, local_sessions) = (local.clone(), sessions.clone());
        cluster.listen(Box::new(move |_, bytes| match request_kind(bytes) {
            Some(PeerRequestKind::Notice) => {
                let accepted = queue.push(IncomingMessage::Notice(bytes.to_vec()));
                if accepted { ACCEPTED } else { REJECTED }.to_vec()
            }
            Some(PeerRequestKind::Count) => local_sessions.count().to_string().into_bytes(),
            Some(PeerRequestKind::Condition) => condition.encoded_report(),
            Some(PeerRequestKind::Checks) => checks.encoded_report(),
            None => Vec::new(),
        }));
        Arc::new(Self {
            cluster: cluster.clone(),
            sessions: sessions.clone(),
            redis,
            channel,
            node_js,
            local,
            sending: Arc::new(Semaphore::new(SENDING_MAX)),
            metrics,
        })
    }

    /// Returns this node's notice counters.
    pub fn metrics(&self) -> &AnnounceMetrics {
        &self.metrics
    }

    /// Emits an event on all nodes. Delivery continues if the caller drops the future.
    pub async fn announce(
        self: &Arc<Self>,
        announcement: Announcement,
    ) -> Result<NoticeReach, AnnounceError> {
        let node_js_broadcast = self.node_js.as_ref().and_then(|interop| {
            let allowed = interop.events.contains(&announcement.event);
            allowed
                .then(|| node::encode(&interop.uid, &announcement))
                .flatten()
                .map(|(room, bytes)| (keys::node_channel(&interop.key, room.as_deref()), bytes))
        });
        self.send(NoticeCommand::Announce(announcement), node_js_broadcast).await
    }

    /// Disconnects a player's sockets on all nodes. The clients do not reconnect automatically.
    pub async fn disconnect(
        self: &Arc<Self>,
        player: PlayerId,
    ) -> Result<NoticeReach, AnnounceError> {
        self.send(NoticeCommand::Disconnect(player), None).await
    }

    /// Requests that a node drain and stop, as it would on a signal.
    pub async fn drain(self: &Arc<Self>, node: NodeId) -> Result<NoticeReach, AnnounceError> {
        self.send(NoticeCommand::Drain(node), None).await
    }

    /// Returns the socket count of each live node.
    pub async fn sockets(&self) -> SocketCounts {
        let others = self.cluster.other_live_nodes();
        let replies = self.cluster.send_notice(others.clone(), count_request(), PEER_TIMEOUT).await;
        let count = |node: &NodeId| {
            replies.get(node).and_then(|answer| std::str::from_utf8(answer).ok()?.parse().ok())
        };
        let mut counts = vec![(self.cluster.node(), Some(self.sessions.count()))];
        counts.extend(others.iter().map(|node| (*node, count(node))));
        counts.sort_by_key(|(node, _)| *node);
        counts
    }

    async fn send(
        self: &Arc<Self>,
        command: NoticeCommand,
        node_js_broadcast: Option<(String, Vec<u8>)>,
    ) -> Result<NoticeReach, AnnounceError> {
        let permit = self.sending.clone().try_acquire_owned().map_err(|_| AnnounceError::Busy)?;
        let notice = Notice::new(command).encode().ok_or(AnnounceError::TooLarge)?;
        if !self.local.push(IncomingMessage::Notice(notice.clone())) {
            return Err(AnnounceError::Busy);
        }
        self.metrics.add(NoticeOutcome::Sent, 1);
        let this = self.clone();
        let sending = tokio::spawn(async move {
            let _permit = permit;
            if let Some((channel, bytes)) = node_js_broadcast {
                this.publish(&channel, bytes).await;
            }
            this.send_to_peers(notice).await
        });
        let local_only = NoticeReach { nodes: 1, total: 1 + self.cluster.other_live_nodes().len() };
        Ok(sending.await.unwrap_or(local_only))
    }

    async fn send_to_peers(&self, notice: Vec<u8>) -> NoticeReach {
        let others = self.cluster.other_live_nodes();
        let total = 1 + others.len();
        if others.is_empty() {
            return NoticeReach { nodes: 1, total };
        }
        // The receiver count includes this node, which is also subscribed.
        let receivers = self.publish(&self.channel, notice.clone()).await;
        if receivers >= total {
            return NoticeReach { nodes: total, total };
        }
        let replies = self.cluster.send_notice(others, notice, PEER_TIMEOUT).await;
        let accepted = replies.values().filter(|answer| *answer == ACCEPTED).count();
        let lost = total - 1 - accepted;
        if lost > 0 {
            debug!(lost, "a notice did not reach all nodes");
            self.metrics.add(NoticeOutcome::Lost, lost);
        }
        NoticeReach { nodes: total - lost, total }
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
