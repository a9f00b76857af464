//! Forwards a follower's proposals and read index requests to the leader.
//!
//! A batch is sent unchanged, with its request ids and the node's floor (`state/requests.rs`), and the leader's
//! sequencer writes it. The leader's reply only reports whether the entry was committed; callers get their results from
//! this node's own applier. If no reply arrives or the leader changes, the outcome is unknown and the same ids are sent
//! again. The state machine applies each only once.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use serverv2_machine::Entry;

use super::Raft;
use super::sequencer::WriteOutcome;
use crate::transport::client::PeerClient;
use crate::transport::message::{PeerRequest, PeerResponse};
use crate::transport::peers::Peers;

/// Timeout for the leader's reply, after which the batch is sent again.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for the leader's reply to a read index request.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of idle connections that are kept for later requests.
const IDLE_MAX: usize = 8;

/// Sends requests from this node to the current leader.
pub(crate) struct Forwarder {
    peers: Option<Peers>,
    node: u64,
    /// Idle connections. Each carries one request at a time.
    idle: Mutex<Vec<PeerClient>>,
}

impl Forwarder {
    /// Creates a forwarder. Without peers, no other node can be the leader.
    pub(crate) fn new(node: u64, peers: Option<Peers>) -> Self {
        Self { peers, node, idle: Mutex::default() }
    }

    /// Returns the leader if it is known and is another node.
    pub(crate) fn other_leader(&self, raft: &Raft) -> Option<u64> {
        let leader = leader(raft)?;
        (leader != self.node && self.peers.is_some()).then_some(leader)
    }

    /// Sends a batch to the leader.
    pub(crate) async fn forward(&self, leader: u64, entry: Entry) -> WriteOutcome {
        match self.call(leader, PeerRequest::Forward(entry), FORWARD_TIMEOUT).await {
            Some(PeerResponse::Forward(Some(index))) => WriteOutcome::Committed(index),
            Some(PeerResponse::Forward(None)) => WriteOutcome::Rejected,
            Some(_) | None => WriteOutcome::Unknown,
        }
    }

    /// Requests from the leader the index that a linearizable read must wait for.
    pub(crate) async fn read_index(&self, leader: u64) -> Option<u64> {
        match self.call(leader, PeerRequest::ReadIndex, READ_TIMEOUT).await {
            Some(PeerResponse::ReadIndex(index)) => index,
            Some(_) | None => None,
        }
    }

    async fn call(
        &self,
        leader: u64,
        request: PeerRequest,
        timeout: Duration,
    ) -> Option<PeerResponse> {
        let mut client = self.client(leader)?;
        let result = client.call(&request, timeout).await;
        let mut idle = self.idle.lock();
        if idle.len() < IDLE_MAX {
            // The client reconnects if necessary.
            idle.push(client);
        }
        match result {
            Ok(response) => Some(response),
            Err(error) => {
                tracing::debug!(%error, "no reply from the leader");
                None
            }
        }
    }

    /// Returns a connection to this leader and closes those to previous leaders.
    fn client(&self, leader: u64) -> Option<PeerClient> {
        let mut idle = self.idle.lock();
        idle.retain(|client| client.peer() == leader);
        idle.pop().or_else(|| self.peers.as_ref()?.client(leader))
    }
}

/// Returns the current leader, as far as this node knows.
pub(crate) fn leader(raft: &Raft) -> Option<u64> {
    raft.server_metrics().borrow_watched().current_leader
}
