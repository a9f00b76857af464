//! Fast failover: a leader whose process has exited is replaced immediately instead of after the election timeout.
//!
//! When the leader's replication connection breaks, a follower probes the leader's address. *Connection refused* comes
//! from the leader's own kernel and shows that nothing listens there any more. The follower then releases openraft's
//! leader lease. (Here the lease only keeps elections from disrupting a working leader; reads always consult a quorum.)
//! Followers then start elections with a pre-vote, in order of their ids. The other nodes have either observed the same
//! or reject the pre-vote.
//!
//! A leader that is asked to stop transfers leadership first ([`transfer_leadership`]): the most up-to-date follower
//! receives the rest of the Raft log and is elected immediately.
//!
//! If the leader hangs, or its host or network is down, the probe is not refused, and the normal election timeout
//! applies. A false positive costs a pre-vote and changes nothing.

use std::io::ErrorKind;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::raft::TransferLeaderRequest;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::Raft;
use crate::environment::Net;
use crate::transport::peers::Peers;
use crate::types::{TypeConfig, Vote};

/// Timeout for a probe, in addition to the round-trip time.
const PROBE_TIMEOUT: Duration = Duration::from_millis(100);
/// Delay before each probe, in milliseconds.
const PROBE_DELAYS_MS: [u64; 10] = [0, 3, 6, 12, 24, 48, 96, 192, 384, 768];
/// Delay before the first follower starts an election, so that the others can detect the failure too.
const FIRST_ELECTION_DELAY: Duration = Duration::from_millis(15);
/// Additional delay for each further follower. A successful election takes less.
const ELECTION_SLOT: Duration = Duration::from_millis(60);
/// Maximum number of election attempts per follower. An attempt fails if the candidate's Raft log is behind or another
/// follower has not detected the failure yet.
const ROUNDS_MAX: u32 = 10;

/// Timeout for the first leadership transfer attempt. It doubles with each retry, because the follower may be far away.
const TRANSFER_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(500);

/// If this node is the leader, transfers leadership to the given voter or else to the most up-to-date one. Returns the
/// new leader, or `None` if no other node leads yet.
pub(crate) async fn transfer_leadership(
    raft: &Raft,
    own: u64,
    to: Option<u64>,
    max_wait: Duration,
) -> Option<u64> {
    let attempts = async {
        let (mut time, mut has_transferred) = (TRANSFER_ATTEMPT_TIMEOUT, false);
        loop {
            let mut metrics = raft.metrics();
            let (leader, best_follower) = {
                let now = metrics.borrow_watched();
                let voters: Vec<u64> = now.membership_config.membership().voter_ids().collect();
                let others = now.replication.iter().flatten();
                let others = others.filter(|(id, _)| **id != own && voters.contains(id));
                let others = others.filter(|(id, _)| to.is_none_or(|to| to == **id));
                (now.current_leader, others.max_by_key(|(_, matched)| **matched).map(|(id, _)| *id))
            };
            match (leader, best_follower) {
                (Some(leader), _) if leader != own => return Some(leader),
                (Some(_), Some(to)) => {
                    tracing::info!(to, "transferring leadership");
                    raft.trigger().transfer_leader(to).await.ok()?;
                    has_transferred = true;
                }
                // The election that an earlier attempt has caused is still under way.
                (None, _) if has_transferred => {}
                // There is no suitable voter or no leader, so there is nothing to transfer.
                _ => return None,
            }
            let succeeded = async {
                while metrics.borrow_watched().current_leader.is_none_or(|leader| leader == own) {
                    if metrics.changed().await.is_err() {
                        return;
                    }
                }
            };
            let _ = timeout(time, succeeded).await;
            time *= 2;
        }
    };
    timeout(max_wait, attempts).await.ok().flatten()
}

/// Releases the lease that this node granted to a leader with this vote.
pub(crate) async fn release_lease(
    raft: &Raft,
    leader: u64,
    vote: Vote,
) -> Result<(), Fatal<TypeConfig>> {
    // This transfer names no successor, so its only local effect is to end the lease.
    let release = TransferLeaderRequest::new(vote, leader, None);
    raft.handle_transfer_leader(release).await.map(drop)
}

/// Detects that the leader's process has exited and starts an election.
pub(crate) struct Failover {
    raft: Raft,
    peers: Peers,
    /// The last vote whose lease was released. It avoids duplicate failovers, because a leader uses several
    /// connections.
    released: Mutex<Option<Vote>>,
}

impl Failover {
    pub(crate) fn new(raft: Raft, peers: Peers) -> Self {
        Self { raft, peers, released: Mutex::default() }
    }

    /// Handles the loss of a connection over which this node received entries.
    pub(crate) async fn connection_lost(&self, node: u64) {
        let Some(vote) = self.vote_of(node) else { return };
        // Another leader may have been elected during the probes.
        let is_vacant = self.has_exited(node).await && self.vote_of(node) == Some(vote);
        if !is_vacant || self.released.lock().replace(vote) == Some(vote) {
            return;
        }
        tracing::info!(node, "the leader's process has exited");
        let stopped = match release_lease(&self.raft, node, vote).await {
            Ok(()) => self.campaign(node, vote).await.err(),
            Err(fatal) => Some(fatal),
        };
        if let Some(fatal) = stopped {
            tracing::debug!(%fatal, "consensus has stopped");
        }
    }

    /// Starts an election in each of this node's time slots, until there is a new leader.
    async fn campaign(&self, old_leader: u64, vote: Vote) -> Result<(), Fatal<TypeConfig>> {
        let successors: Vec<u64> = self.raft.voter_ids().filter(|id| *id != old_leader).collect();
        if !successors.contains(&self.peers.own.node) {
            // A learner waits for the voters to elect a leader.
            return Ok(());
        }
        let before = successors.iter().filter(|id| **id < self.peers.own.node).count();
        // Allow for a pre-vote and a vote, each of which may need a new connection.
        let rtts = &self.peers.own.rtts;
        let slot = ELECTION_SLOT + 4 * rtts.max_rtt(successors.iter().copied());
        let slots = |count: usize| slot.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX));
        sleep(FIRST_ELECTION_DELAY + slots(before)).await;
        for _ in 0..ROUNDS_MAX {
            if self.vote_of(old_leader) != Some(vote) {
                break;
            }
            self.raft.trigger().elect(true).await?;
            sleep(slots(successors.len())).await;
        }
        Ok(())
    }

    /// Returns the current vote if `node` is the leader.
    fn vote_of(&self, node: u64) -> Option<Vote> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        (metrics.current_leader == Some(node)).then_some(metrics.vote)
    }

    async fn has_exited(&self, node: u64) -> bool {
        let Some(address) = self.peers.address(node) else { return false };
        let max_wait = PROBE_TIMEOUT + self.peers.own.rtts.rtt(node);
        is_refused(&*self.peers.own.net, &address, max_wait).await
    }
}

/// Returns whether the address refuses connections. Probes several times, because an exiting process closes its sockets
/// one by one. On a busy host, its listener may accept or reset connections for a while.
async fn is_refused(net: &dyn Net, address: &str, max_wait: Duration) -> bool {
    for pause in PROBE_DELAYS_MS.map(Duration::from_millis) {
        sleep(pause).await;
        if refuses_once(net, address, max_wait).await {
            return true;
        }
    }
    false
}

async fn refuses_once(net: &dyn Net, address: &str, max_wait: Duration) -> bool {
    let result = timeout(max_wait, net.connect(address)).await;
    matches!(result, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
}

/// Returns whether nothing listens on a node's port now.
pub(crate) async fn is_port_closed(peers: &Peers, node: u64) -> bool {
    let Some(address) = peers.address(node) else { return false };
    refuses_once(&*peers.own.net, &address, PROBE_TIMEOUT + peers.own.rtts.rtt(node)).await
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::environment::Tcp;

    #[tokio::test]
    async fn exit_is_detected_although_the_listener_closes_late() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            for _ in 0..6 {
                listener.accept().await.unwrap();
            }
        });
        assert!(is_refused(&Tcp, &address, PROBE_TIMEOUT).await);
    }
}
