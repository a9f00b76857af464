//! Knowing that nothing is missing: reads that see all that was acknowledged anywhere before, and how long
//! ago this node last knew as much.
//!
//! The moment that counts is the one at which this node *asked*, by its own clock. What a leader said
//! unasked may have waited in a socket while this process was paused; an answer can't be older than its
//! question.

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

/// How old a node's knowledge may be for it to say of anything that it still holds, such as that a token counts.
pub const SURE_FOR: Duration = Duration::from_secs(1);
/// A node that has had no word from a majority for so long serves nobody, whoever leads as far as it remembers: an
/// election is over sooner, also that of a leader that hangs.
pub const MAJORITY_SILENT_MAX: Duration = Duration::from_secs(3);
/// How long callers wait for a node to be sure again, counted from the first of them. An election or a stalled disk is over by then.
const DOUBT_MAX: Duration = MAJORITY_SILENT_MAX.saturating_sub(SURE_FOR);
/// Pause before a node that could not say is asked again.
const RETRY: Duration = Duration::from_millis(20);
/// How often a node makes sure that it knows all there is. It does not wait for the answer to the question before: to
/// a far leader and a far majority that takes a while.
const PERIOD: Duration = Duration::from_millis(200);
/// Questions that may be on their way: an older answer would be worth nothing.
const ASKING_MAX: usize = 5;
/// Readers that are kept for the next question, with their connections.
const IDLE_MAX: usize = 8;

/// Asks whoever leads what there is, and waits until it is here.
pub(crate) struct Reader {
    raft: Raft,
    forwarder: Forwarder,
    replica: Replica,
}

impl Reader {
    /// Waits until all that was acknowledged anywhere before this call is applied here; false if
    /// consensus has stopped.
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
            // Who reads may lose patience at any time.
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

/// How sure this node is that nothing is missing. Belongs to the node alone, and goes with it.
pub(crate) struct Certainty {
    raft: Raft,
    node: u64,
    peers: Option<Peers>,
    replica: Replica,
    answered: Arc<Answered>,
}

/// What came of its questions.
#[derive(Default)]
struct Answered {
    /// When it last asked for all there was, and got it.
    asked: watch::Sender<Option<Instant>>,
    /// Since when somebody waits for the next answer.
    doubted: Mutex<Option<Instant>>,
    idle: Mutex<Vec<Reader>>,
}

impl Certainty {
    /// That of a node which has asked nothing yet.
    pub(crate) fn new(raft: Raft, node: u64, peers: Option<Peers>, replica: Replica) -> Self {
        Self { raft, node, peers, replica, answered: Arc::default() }
    }

    /// How long ago this node last asked for all there was, and got it.
    pub(crate) fn age(&self) -> Option<Duration> {
        self.answered.asked.borrow().map(|asked| asked.elapsed())
    }

    /// Waits until that is less than [`SURE_FOR`]; false after [`DOUBT_MAX`] without an answer, and at once from then on.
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

    /// Asks once; false if consensus has stopped.
    pub(crate) async fn ask(self: Arc<Self>) -> bool {
        let answered = self.answered.clone();
        let idle = answered.idle.lock().pop();
        let reader = idle.unwrap_or_else(|| self.reader());
        // Whoever waits for long must not keep it: it ends with the node.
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

/// Keeps a node's certainty young, until the node is dropped or consensus stops.
pub(crate) async fn stay_certain(certainty: Weak<Certainty>) {
    let mut asking = JoinSet::new();
    let mut times = interval(PERIOD);
    times.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = times.tick() => {
                let Some(certainty) = certainty.upgrade() else { return };
                if asking.len() < ASKING_MAX {
                    // An answer that comes later is worth nothing, but the connection is, to a far leader.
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

/// Waits until these nodes have applied the entry of this index, each for as long as `patience`.
/// Tells who has.
///
/// One that can't be asked is waited for as long, too: that it does not answer is no proof that it is not
/// there. It may go on for a moment with what it knows (its disk has failed, or it can ask and not be asked).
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

/// Asks a node once, until the deadline at most.
async fn says_applied(peers: Option<&Peers>, node: NodeId, index: u64, deadline: Instant) -> bool {
    let Some(mut link) = peers.and_then(|peers| peers.link(node.0)) else { return false };
    let left = deadline.saturating_duration_since(Instant::now());
    match link.call(&Request::AwaitApplied(index), left).await {
        Ok(Response::Applied(applied)) => applied,
        Ok(_) => false,
        Err(error) => {
            tracing::debug!(%error, "a peer does not say what it has applied");
            false
        }
    }
}
