//! Linearizable reads, and read freshness: the time since this node last confirmed that it had applied everything
//! acknowledged by any node.
//!
//! Freshness is measured from when this node *sent* its read index request, by its own clock. An unsolicited message
//! from the leader may have waited in a socket while this process was paused, but a reply cannot be older than its
//! request.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use openraft::ReadPolicy;
use openraft::errors::RaftError;
use parking_lot::Mutex;
use serverv2_machine::NodeId;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout, timeout_at};

use super::Raft;
use super::forward::{self, Forwarder};
use super::whole::whole;
use crate::state::Replica;
use crate::transport::message::{Request, Response};
use crate::transport::peers::Peers;

/// Maximum staleness at which a node may treat its state as current, for example to accept a token.
pub const SURE_FOR: Duration = Duration::from_secs(1);
/// A node that has had no contact with a quorum for this long stops serving, even if it still knows a leader. Elections
/// finish sooner, including those that replace a hung leader.
pub const MAJORITY_SILENT_MAX: Duration = Duration::from_secs(3);
/// How long callers wait for the state to become fresh again, measured from the first waiting caller. An election or a
/// disk stall is over by then.
const DOUBT_MAX: Duration = MAJORITY_SILENT_MAX.saturating_sub(SURE_FOR);
/// Delay before retrying a failed request.
const RETRY: Duration = Duration::from_millis(20);
/// Interval between freshness checks. A check does not wait for the previous one, which can take a while if the leader
/// and the quorum are far away.
const PERIOD: Duration = Duration::from_millis(200);
/// Maximum number of checks in flight. The reply to an older one would already be stale.
const ASKING_MAX: usize = 5;
/// Maximum number of idle readers kept, with their connections, for later checks.
const IDLE_MAX: usize = 8;

/// Gets the read index from the leader and waits until it is applied locally.
pub(crate) struct Reader {
    raft: Raft,
    forwarder: Forwarder,
    replica: Replica,
}

impl Reader {
    /// Waits until everything acknowledged by any node before this call is applied here. Returns `false` if consensus
    /// has stopped.
    pub(crate) async fn catch_up(&self) -> bool {
        loop {
            if let Some(leader) = self.forwarder.other_leader(&self.raft) {
                if let Some(index) = self.forwarder.read_index(leader).await {
                    self.replica.applied_at_least(index).await;
                    return true;
                }
                tokio::time::sleep(RETRY).await;
                continue;
            }
            // Detach the call, because the reader may time out and drop this future at any time.
            let raft = self.raft.clone();
            let asking =
                whole(async move { raft.ensure_linearizable(ReadPolicy::ReadIndex).await }).await;
            match asking {
                Some(Ok(_)) => return true,
                Some(Err(RaftError::APIError(_))) => tokio::time::sleep(RETRY).await,
                Some(Err(RaftError::Fatal(_))) | None => return false,
            }
        }
    }
}

/// Tracks how fresh this node's state is. Owned only by the node and dropped with it.
pub(crate) struct Certainty {
    raft: Raft,
    node: u64,
    peers: Option<Peers>,
    replica: Replica,
    answered: Arc<Answered>,
}

/// State shared by the freshness checks.
#[derive(Default)]
struct Answered {
    /// Start time of the latest successful check.
    asked: watch::Sender<Option<Instant>>,
    /// Time since which callers have been waiting for the next successful check.
    doubted: Mutex<Option<Instant>>,
    idle: Mutex<Vec<Reader>>,
}

impl Certainty {
    /// Creates a tracker that has not run a check yet.
    pub(crate) fn new(raft: Raft, node: u64, peers: Option<Peers>, replica: Replica) -> Self {
        Self { raft, node, peers, replica, answered: Arc::default() }
    }

    /// Returns the time since the latest successful check started.
    pub(crate) fn age(&self) -> Option<Duration> {
        self.answered.asked.borrow().map(|asked| asked.elapsed())
    }

    /// Waits until the staleness is below [`SURE_FOR`]. Returns `false` after [`DOUBT_MAX`] without a successful check,
    /// and immediately from then on until one succeeds.
    pub(crate) async fn regained(&self) -> bool {
        let doubted = *self.answered.doubted.lock().get_or_insert_with(Instant::now);
        let mut asked = self.answered.asked.subscribe();
        let sure = asked.wait_for(|asked| asked.is_some_and(|asked| asked.elapsed() < SURE_FOR));
        timeout_at(doubted + DOUBT_MAX, sure).await.is_ok_and(|sure| sure.is_ok())
    }

    fn reader(&self) -> Reader {
        let forwarder = Forwarder::new(self.node, self.peers.clone());
        Reader { raft: self.raft.clone(), forwarder, replica: self.replica.clone() }
    }

    /// Runs one check. Returns `false` if consensus has stopped.
    pub(crate) async fn ask(self: Arc<Self>) -> bool {
        let answered = self.answered.clone();
        let idle = answered.idle.lock().pop();
        let reader = idle.unwrap_or_else(|| self.reader());
        // A long wait must not keep the tracker alive after the node is dropped.
        drop(self);
        let asked = Instant::now();
        let caught_up = reader.catch_up().await;
        let mut idle = answered.idle.lock();
        if idle.len() < IDLE_MAX {
            idle.push(reader);
        }
        if caught_up {
            *answered.doubted.lock() = None;
            answered.asked.send_modify(|last| *last = (*last).max(Some(asked)));
        }
        caught_up
    }
}

/// Runs periodic freshness checks until the node is dropped or consensus stops.
pub(crate) async fn stay_certain(certainty: Weak<Certainty>) {
    let mut asking = JoinSet::new();
    let mut times = interval(PERIOD);
    times.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = times.tick() => {
                let Some(certainty) = certainty.upgrade() else { return };
                if asking.len() < ASKING_MAX {
                    // A reply after `SURE_FOR` is already stale, but waiting longer keeps the connection to a distant
                    // leader.
                    let way = certainty.peers.as_ref().zip(forward::leader(&certainty.raft));
                    let way = way.map(|(peers, to)| peers.own.distances.there_and_back(to));
                    let patience = SURE_FOR + 4 * way.unwrap_or_default();
                    asking.spawn(timeout(patience, certainty.ask()));
                }
            }
            Some(answer) = asking.join_next() => if let Ok(Ok(false)) = answer {
                return;
            },
        }
    }
}

/// Waits up to `patience` for these nodes to apply the entry at this index. Returns those that did.
///
/// An unreachable node is also waited for until the timeout, because a missing reply does not prove that it is down. It
/// may briefly keep serving from its old state, for example if its disk has failed or only its outgoing connections
/// work.
pub(crate) async fn applied_by(
    peers: Option<Peers>,
    nodes: Vec<NodeId>,
    index: u64,
    patience: Duration,
) -> Vec<NodeId> {
    let deadline = Instant::now() + patience;
    let asked = nodes.into_iter().map(|node| {
        let peers = peers.as_ref();
        async move {
            loop {
                if says_applied(peers, node, index, deadline).await {
                    return Some(node);
                }
                let left = deadline.saturating_duration_since(Instant::now());
                if left.is_zero() {
                    return None;
                }
                tokio::time::sleep(RETRY.min(left)).await;
            }
        }
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Queries a node once, waiting at most until the deadline.
async fn says_applied(peers: Option<&Peers>, node: NodeId, index: u64, deadline: Instant) -> bool {
    let Some(mut link) = peers.and_then(|peers| peers.link(node.0)) else { return false };
    let left = deadline.saturating_duration_since(Instant::now());
    match link.call(&Request::AwaitApplied(index), left).await {
        Ok(Response::Applied(applied)) => applied,
        Ok(_) => false,
        Err(error) => {
            tracing::debug!(%error, "a peer did not report its applied index");
            false
        }
    }
}
