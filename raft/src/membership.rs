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
//! permanently removed ([`Removal`]), because its log may lack entries that it acknowledged under that id. A removed
//! node is notified during the handshake, with proof that the notice comes from its cluster.
//!
//! [`code`]: crate::types::members::code
//! [`Removal`]: crate::transport::removal::Removal

mod leading;
mod moving;

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::consensus::Raft;
use crate::consensus::forward::leader;
use crate::transport::message::{Request, Response};
use crate::transport::peers::Peers;
use crate::types::members::{Change, Changed, Unchanged, Verdict, code};

pub(crate) use self::leading::Leading;
pub(crate) use self::moving::stay_found;

/// Delay before a change is retried.
const RETRY: Duration = Duration::from_millis(100);
/// Allowance for the round trip to the leader, on top of the change's own timeout.
const WAY: Duration = Duration::from_secs(2);

/// Sends a change to the current leader, retrying until there is a result or the deadline passes.
pub(crate) async fn ask(
    leading: Leading,
    change: Change,
    until: Instant,
) -> Result<Changed, Unchanged> {
    let mut sent = false;
    leading.hear_of(&change);
    loop {
        // A node that requests its own removal gets no reply, because the leader has closed the connection.
        if change == Change::Remove(leading.peers.own.node) && leading.peers.own.has_removed_me() {
            let message = "this node has been removed: stop it, and do not reuse its id".to_owned();
            return Ok(Changed { already: !sent, message });
        }
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(late(&leading.raft, &change, sent));
        }
        let verdict = match leader(&leading.raft) {
            None => Verdict::NotLeading,
            Some(leader) if leader == leading.peers.own.node => {
                sent = true;
                leading.change(change.clone(), left).await
            }
            Some(leader) => {
                let answer = ask_peer(&leading.peers, leader, &change, left).await;
                sent |= answer.is_some();
                answer.unwrap_or(Verdict::NotLeading)
            }
        };
        match verdict {
            Verdict::Done(done) => return Ok(done),
            Verdict::Not(not) => return Err(not),
            Verdict::NotLeading => sleep(RETRY).await,
        }
    }
}

/// Sends a change to a peer that may be the leader.
async fn ask_peer(
    peers: &Peers,
    leader: u64,
    change: &Change,
    patience: Duration,
) -> Option<Verdict> {
    let patience_ms = u64::try_from(patience.as_millis()).unwrap_or(u64::MAX);
    let request = Request::Change { change: change.clone(), patience_ms };
    match peers.link(leader)?.call(&request, patience + WAY).await {
        Ok(Response::Change(verdict)) => Some(verdict),
        Ok(_) => None,
        Err(error) => {
            tracing::debug!(%error, "no reply from the leader to a membership change");
            None
        }
    }
}

fn late(raft: &Raft, change: &Change, sent: bool) -> Unchanged {
    let known = if sent {
        "it may have been applied, fully or partly"
    } else if leader(raft).is_none() {
        "this node has no known leader, so it was not applied"
    } else {
        "the leader was unreachable, so it was not applied"
    };
    let text = format!("{change}: timed out; {known}. Check the status and try again");
    Unchanged::for_now(code::UNKNOWN, text)
}
