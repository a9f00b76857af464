//! Node liveness. The leader marks nodes dead that do not respond, or that have battles and commit nothing. A process that is marked dead while still running rejoins
//! under its next incarnation.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use serverv2_machine::limits::SERVING_INTERVAL_MS;
use serverv2_machine::{Incarnation, LogTime, NodeGone, NodeId, ReassignBattles};
use tokio::time::Instant;

use super::{NodeConfig, RaftNode};
use crate::consensus::failover::is_port_closed;
use crate::environment::next_poll;
use crate::types::error::ProposeError;

/// Interval between the leader's liveness checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A sleep that takes longer than this means that the process was paused.
const PAUSE_THRESHOLD: Duration = Duration::from_secs(1);

/// Least time for which a `Serving` may be late. A busy node commits later than it answers heartbeats.
const SERVING_TIMEOUT_MIN: Duration = Duration::from_secs(3);
/// Further time that nodes get if half of them are late, as under overload.
const OVERLOAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Time that a new process has for its first `Serving`, because it is live before it serves.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(15);

/// For each live process: the log time of its last `Serving`, and the deadline for the next.
#[derive(Default)]
struct Servings(BTreeMap<(NodeId, Incarnation), Expected>);

struct Expected {
    served_at: LogTime,
    by: Instant,
}

impl Servings {
    /// Returns the processes that have duties and have not shown that they serve.
    fn late(&mut self, leader: &RaftNode, timeout: Duration) -> Vec<(NodeId, Incarnation)> {
        let Some(state) = leader.shared_state.try_read() else { return Vec::new() };
        let (machine, now) = (&state.machine, Instant::now());
        let next =
            now + Duration::from_millis(SERVING_INTERVAL_MS) + timeout.max(SERVING_TIMEOUT_MIN);
        let mut earlier = std::mem::take(&mut self.0);
        for node in machine.nodes().filter(|it| it.live) {
            let key = (node.id, node.incarnation);
            let by = match earlier.remove(&key) {
                None => now + STARTUP_TIMEOUT,
                Some(it) if it.served_at != node.served_at => next,
                Some(it) if machine.has_duties(node.id) => it.by,
                Some(it) => it.by.max(next),
            };
            self.0.insert(key, Expected { served_at: node.served_at, by });
        }
        self.overdue(leader.id(), now)
    }

    /// Marking nodes dead under overload would add to the others' load. So unless a majority is on time, only a leader
    /// that is on time itself does that, and later.
    fn overdue(&self, leader: NodeId, now: Instant) -> Vec<(NodeId, Incarnation)> {
        let late_by = |time: Duration| -> Vec<_> {
            self.0.iter().filter(|(_, it)| it.by + time < now).map(|(key, _)| *key).collect()
        };
        match late_by(Duration::ZERO) {
            late if 2 * late.len() < self.0.len() => late,
            late if late.iter().any(|(node, _)| *node == leader) => Vec::new(),
            _ => late_by(OVERLOAD_TIMEOUT),
        }
    }
}

/// While this node is the leader, proposes `NodeGone` for unresponsive nodes.
pub(crate) async fn monitor_liveness(node: Weak<RaftNode>, config: NodeConfig) {
    let timeout = Duration::from_millis(config.node_gone_after_ms);
    let heartbeat = Duration::from_millis(config.heartbeat_ms);
    // For each process: its last acknowledgement, or when this leader started tracking it.
    let mut last_seen: BTreeMap<(u64, Incarnation), Instant> = BTreeMap::new();
    let mut servings = Servings::default();
    loop {
        let slept = Instant::now();
        next_poll(CHECK_INTERVAL).await;
        if slept.elapsed() > PAUSE_THRESHOLD {
            // This process was paused, so it could not have received any acknowledgements.
            last_seen.clear();
            servings.0.values_mut().for_each(|it| it.by += slept.elapsed());
        }
        let Some(node) = node.upgrade() else { return };
        let Some(acked) = ack_ages(&node) else {
            last_seen.clear();
            servings.0.clear();
            continue;
        };
        let now = Instant::now();
        let roster = node.shared_state.roster();
        let live = roster.nodes.iter().filter(|node| node.live);
        let live: Vec<_> = live.map(|node| (node.id, node.incarnation)).collect();
        last_seen.retain(|(id, incarnation), _| live.contains(&(NodeId(*id), *incarnation)));
        for (id, incarnation) in live {
            // A new incarnation gets a full timeout, however long the previous one was unresponsive.
            let at = last_seen.entry((id.0, incarnation)).or_insert(now);
            let age = acked.get(&id.0).copied().flatten();
            *at = age.and_then(|age| now.checked_sub(age)).map_or(*at, |acked| acked.max(*at));
            if id != node.id() && now.duration_since(*at) > timeout {
                let gone = NodeGone { node: id, incarnation, grace_ms: config.grace_ms };
                match node.propose(gone, None).await {
                    Ok(_) => tracing::warn!(node = id.0, "marked an unresponsive node dead"),
                    Err(ProposeError::Stopped) => return,
                    Err(error) => tracing::debug!(%error, "could not mark the node dead yet"),
                }
            } else if id != node.id() && age.is_none_or(|age| age > 2 * heartbeat) {
                reassign_if_exited(&node, id, incarnation).await;
            }
        }
        for (id, incarnation) in servings.late(&node, timeout) {
            let gone = NodeGone { node: id, incarnation, grace_ms: config.grace_ms };
            if node.propose(gone, None).await.is_ok() {
                tracing::warn!(
                    node = id.0,
                    "marked a node dead that commits nothing; check that it can reach the other nodes"
                );
            }
        }
    }
}

/// Gives a silent node's battles to other owners if its process has exited. Their players would otherwise wait until it
/// is marked dead.
async fn reassign_if_exited(leader: &RaftNode, node: NodeId, incarnation: Incarnation) {
    if let Some(peers) = &leader.peers
        && is_port_closed(peers, node.0).await
        && leader
            .shared_state
            .try_read()
            .is_some_and(|it| it.machine.battles_owned_by(node).next().is_some())
        && let Err(error) = leader.propose(ReassignBattles { node, incarnation }, None).await
    {
        tracing::debug!(%error, "could not reassign the battles of a node that has exited");
    }
}

/// Returns the time since each other member last acknowledged this leader, or `None` if this node is not the leader.
fn ack_ages(node: &RaftNode) -> Option<BTreeMap<u64, Option<Duration>>> {
    let metrics = node.raft.metrics();
    let metrics = metrics.borrow_watched();
    let heartbeat = metrics.heartbeat.as_ref()?;
    Some(heartbeat.iter().map(|(id, at)| (*id, at.as_ref().map(|at| at.elapsed()))).collect())
}

/// Rejoins under the next incarnation whenever this process is marked dead. Its pending requests are rejected; the
/// server layer is notified by the effect and reconnects its clients.
pub(crate) async fn rejoin_when_marked_dead(node: Weak<RaftNode>, config: NodeConfig) {
    loop {
        let Some(strong) = node.upgrade() else { return };
        let marked_dead = strong.marked_dead.clone();
        drop(strong);
        marked_dead.notified().await;
        let Some(node) = node.upgrade() else { return };
        if node.leaving.load(Ordering::Acquire) {
            return;
        }
        let incarnation = node.requests.next_incarnation();
        tracing::warn!(incarnation = incarnation.0, "this process was marked dead; rejoining");
        if let Err(error) = node.submit_with_retry(config.node_up().into()).await {
            tracing::error!(node = %NodeId(config.node.0), %error, "failed to rejoin the cluster");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_majority_is_marked_dead_only_later_and_by_a_leader_on_time() {
        let now = Instant::now() + Duration::from_secs(60);
        for (late_s, expected) in [
            ([0, 1, 0], &[2][..]),
            ([1, 0, 0], &[1]),
            ([0, 9, 9], &[]),
            ([0, 11, 9], &[2]),
            ([11, 11, 0], &[]),
        ] {
            let entry = |(node, late_s)| {
                let by = now - Duration::from_secs(late_s);
                ((NodeId(node), Incarnation(1)), Expected { served_at: LogTime(0), by })
            };
            let overdue = Servings((1..).zip(late_s).map(entry).collect()).overdue(NodeId(1), now);
            assert_eq!(Vec::from_iter(overdue.iter().map(|(node, _)| node.0)), expected);
        }
    }
}
