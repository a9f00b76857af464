//! Membership changes in a running cluster.
//!
//! A change can be requested on any node, and the leader makes it in small steps: a new node starts as a learner, a
//! voter is demoted to learner before it is removed, and each step is one Raft membership change that runs to
//! completion (including its joint configuration). Every change is idempotent: one that is already in effect succeeds
//! and reports that. A change interrupted by a leader change is therefore simply retried, and a caller that has timed
//! out may retry too.
//!
//! A change is rejected if it would leave too few live voters for a quorum, if the node is unreachable or has a
//! different identity, or if it would promote a learner that has not caught up. Rejections have stable codes
//! ([`code`]).
//!
//! **Node ids are never reused.** A node that has announced itself in the Raft log and is no longer a member is
//! permanently removed ([`RemovalFlag`]), because its log may lack entries that it acknowledged under that id. A
//! removed node is notified during the handshake, with proof that the notice comes from its cluster.
//!
//! [`code`]: crate::types::members::code
//! [`RemovalFlag`]: crate::transport::removal::RemovalFlag

mod addresses;
mod changer;

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::consensus::Raft;
use crate::consensus::forward::leader;
use crate::transport::message::{PeerRequest, PeerResponse};
use crate::transport::peers::Peers;
use crate::types::members::{ChangeApplied, ChangeError, ChangeResponse, MembershipChange, code};

pub(crate) use self::addresses::report_address_if_moved;
pub(crate) use self::changer::MembershipChanger;

/// Delay before a change is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Allowance for the round trip to the leader, on top of the change's own timeout.
const ROUND_TRIP_ALLOWANCE: Duration = Duration::from_secs(2);

/// Sends a change to the current leader, retrying until there is a result or the deadline passes.
pub(crate) async fn request_change(
    changer: MembershipChanger,
    change: MembershipChange,
    until: Instant,
) -> Result<ChangeApplied, ChangeError> {
    let mut sent = false;
    changer.remember_reported_address(&change);
    loop {
        // A node that requests its own removal gets no reply, because the leader has closed the connection.
        if change == MembershipChange::Remove(changer.peers.own.node)
            && changer.peers.own.is_self_removed()
        {
            let message = "this node has been removed: stop it, and do not reuse its id".to_owned();
            return Ok(ChangeApplied { already: !sent, message });
        }
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(timeout_error(&changer.raft, &change, sent));
        }
        let response = match leader(&changer.raft) {
            None => ChangeResponse::NotLeader,
            Some(leader) if leader == changer.peers.own.node => {
                sent = true;
                changer.change(change.clone(), left).await
            }
            Some(leader) => {
                let reply = request_from_peer(&changer.peers, leader, &change, left).await;
                sent |= reply.is_some();
                reply.unwrap_or(ChangeResponse::NotLeader)
            }
        };
        match response {
            ChangeResponse::Done(done) => return Ok(done),
            ChangeResponse::Failed(rejection) => return Err(rejection),
            ChangeResponse::NotLeader => sleep(RETRY_DELAY).await,
        }
    }
}

/// Sends a change to a peer that may be the leader.
async fn request_from_peer(
    peers: &Peers,
    leader: u64,
    change: &MembershipChange,
    timeout: Duration,
) -> Option<ChangeResponse> {
    let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
    let request = PeerRequest::Change { change: change.clone(), timeout_ms };
    match peers.client(leader)?.call(&request, timeout + ROUND_TRIP_ALLOWANCE).await {
        Ok(PeerResponse::Change(response)) => Some(response),
        Ok(_) => None,
        Err(error) => {
            tracing::debug!(%error, "no reply from the leader to a membership change");
            None
        }
    }
}

fn timeout_error(raft: &Raft, change: &MembershipChange, sent: bool) -> ChangeError {
    let outcome = if sent {
        "it may have been applied, fully or partly"
    } else if leader(raft).is_none() {
        "this node has no known leader, so it was not applied"
    } else {
        "the leader was unreachable, so it was not applied"
    };
    let text = format!("{change}: timed out; {outcome}. Check the status and try again");
    ChangeError::retryable(code::UNKNOWN, text)
}
