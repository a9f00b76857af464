//! Linearizable reads, and read freshness: the time since this node last confirmed that it had applied everything
//! acknowledged by any node.
//!
//! Freshness is measured from when this node *sent* its read index request, by its own clock. An unsolicited message
//! from the leader may have waited in a socket while this process was paused, but a reply cannot be older than its
//! request.

use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::errors::RaftError;
use parking_lot::Mutex;
use serverv2_machine::NodeId;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use super::Raft;
use super::forward::{self, Forwarder};
use crate::environment::next_poll;
use crate::state::SharedState;
use crate::state::liveness::STALE_AFTER;
use crate::transport::message::{PeerRequest, PeerResponse};
use crate::transport::peers::Peers;

/// Maximum staleness at which a node may treat its state as current, for example to accept a token.
pub const STALENESS_MAX: Duration = Duration::from_secs(1);
const _: () = assert!(STALE_AFTER.as_millis() > STALENESS_MAX.as_millis());
/// A node that has had no contact with a quorum for this long stops serving, even if it still knows a leader. Elections
/// finish sooner, including those that replace a hung leader.
pub const QUORUM_SILENCE_MAX: Duration = Duration::from_secs(3);
/// How long callers wait for the state to become fresh again, measured from the first waiting caller. An election or a
/// disk stall is over by then.
const FRESHNESS_WAIT_MAX: Duration = QUORUM_SILENCE_MAX.saturating_sub(STALENESS_MAX);
/// Delay before retrying a failed request.
const RETRY: Duration = Duration::from_millis(20);
/// Interval between freshness checks. A check does not wait for the previous one, which can take a while if the leader
/// and the quorum are far away.
const PERIOD: Duration = Duration::from_millis(200);
/// Maximum number of checks in flight. The reply to an older one would already be stale.
const CHECKS_IN_FLIGHT_MAX: usize = 5;

/// Gets the read index from the leader and waits until it is applied locally. All checks share one, so a check that is
/// abandoned during that wait takes no connection with it: a node that lags has no CPU time for handshakes.
struct IndexReader {
    raft: Raft,
    forwarder: Forwarder,
    shared_state: SharedState,
}

impl IndexReader {
    /// Waits until everything acknowledged by any node before this call is applied here. Returns `false` if consensus
    /// has stopped.
    async fn catch_up(&self) -> bool {
        loop {
            if let Some(leader) = self.forwarder.other_leader(&self.raft) {
                if let Some(index) = self.forwarder.read_index(leader).await {
                    self.shared_state.applied_at_least(index).await;
                    return true;
                }
                tokio::time::sleep(RETRY).await;
                continue;
            }
            match self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
                Ok(_) => return true,
                Err(RaftError::APIError(_)) => tokio::time::sleep(RETRY).await,
                Err(RaftError::Fatal(_)) => return false,
            }
        }
    }
}

/// Tracks how fresh this node's state is. Owned only by the node and dropped with it.
pub(crate) struct ReadFreshness {
    node: u64,
    peers: Option<Peers>,
    reader: Arc<IndexReader>,
    state: Arc<FreshnessState>,
}

/// State shared by the freshness checks.
#[derive(Default)]
struct FreshnessState {
    /// Start time of the latest successful check.
    confirmed_at: watch::Sender<Option<Instant>>,
    /// Time since which callers have been waiting for the next successful check.
    waiting_since: Mutex<Option<Instant>>,
}

impl ReadFreshness {
    /// Creates a tracker that has not run a check yet.
    pub(crate) fn new(
        raft: Raft,
        node: u64,
        peers: Option<Peers>,
        shared_state: SharedState,
    ) -> Self {
        let forwarder = Forwarder::new(node, peers.clone());
        let reader = Arc::new(IndexReader { raft, forwarder, shared_state });
        Self { node, peers, reader, state: Arc::default() }
    }

    /// Returns the time since the latest successful check started.
    pub(crate) fn age(&self) -> Option<Duration> {
        self.state.confirmed_at.borrow().map(|confirmed_at| confirmed_at.elapsed())
    }

    /// Waits until the staleness is below [`STALENESS_MAX`]. Returns `false` after [`FRESHNESS_WAIT_MAX`] without a
    /// successful check, and immediately from then on until one succeeds.
    pub(crate) async fn wait_until_fresh(&self) -> bool {
        let waiting_since = *self.state.waiting_since.lock().get_or_insert_with(Instant::now);
        let mut confirmed_at = self.state.confirmed_at.subscribe();
        let fresh = confirmed_at.wait_for(|confirmed_at| {
            confirmed_at.is_some_and(|confirmed_at| confirmed_at.elapsed() < STALENESS_MAX)
        });
        timeout_at(waiting_since + FRESHNESS_WAIT_MAX, fresh).await.is_ok_and(|fresh| fresh.is_ok())
    }

    /// Runs one check. Returns `false` if consensus has stopped.
    pub(crate) async fn check(self: Arc<Self>) -> bool {
        let (state, reader, node) = (self.state.clone(), self.reader.clone(), NodeId(self.node));
        // A long wait must not keep the tracker alive after the node is dropped.
        drop(self);
        let started = Instant::now();
        let caught_up = reader.catch_up().await;
        // Other nodes do not wait for a node that is marked dead, so it must not become fresh.
        let is_live = reader.shared_state.liveness().is_live(node);
        if caught_up && is_live {
            *state.waiting_since.lock() = None;
            state.confirmed_at.send_modify(|last| *last = (*last).max(Some(started)));
        }
        caught_up
    }
}

/// Runs periodic freshness checks until the node is dropped or consensus stops.
pub(crate) async fn keep_fresh(freshness: Weak<ReadFreshness>) {
    let mut checks = JoinSet::new();
    let mut tick = std::pin::pin!(tokio::time::sleep(Duration::ZERO));
    loop {
        tokio::select! {
            () = &mut tick => {
                tick.set(next_poll(PERIOD));
                let Some(freshness) = freshness.upgrade() else { return };
                if checks.len() < CHECKS_IN_FLIGHT_MAX {
                    // A reply after `STALENESS_MAX` is already stale, but waiting longer keeps the connection to a
                    // distant leader.
                    let leader = freshness.peers.as_ref().zip(forward::leader(&freshness.reader.raft));
                    let network = leader.map(|(peers, to)| peers.own.rtts.first_request(to));
                    let max_wait = STALENESS_MAX + network.unwrap_or_default();
                    checks.spawn(timeout(max_wait, freshness.check()));
                }
            }
            Some(result) = checks.join_next() => if let Ok(Ok(false)) = result {
                return;
            },
        }
    }
}

/// Waits up to `timeout` for a node to apply the entry at this index, and returns whether it did.
///
/// An unreachable node is also waited for until the timeout, because a missing reply does not prove that it is down. It
/// may briefly keep serving from its old state, for example if its disk has failed or only its outgoing connections
/// work.
pub(crate) async fn wait_until_applied(
    peers: Option<&Peers>,
    node: NodeId,
    index: u64,
    timeout: Duration,
) -> bool {
    let deadline = Instant::now() + timeout;
    while !has_applied(peers, node, index, deadline).await {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return false;
        }
        tokio::time::sleep(RETRY.min(left)).await;
    }
    true
}

/// Queries a node once, waiting at most until the deadline.
async fn has_applied(peers: Option<&Peers>, node: NodeId, index: u64, deadline: Instant) -> bool {
    let Some(mut client) = peers.and_then(|peers| peers.client(node.0)) else { return false };
    let left = deadline.saturating_duration_since(Instant::now());
    match client.call(&PeerRequest::AwaitApplied(index), left).await {
        Ok(PeerResponse::Applied(applied)) => applied,
        Ok(_) => false,
        Err(error) => {
            tracing::debug!(%error, "a peer did not report its applied index");
            false
        }
    }
}
