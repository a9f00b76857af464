//! The lifecycle of a simulated node, and the final check that all nodes converge.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::{CreatePlayer, KeyScope, NanoId, PlayerId, ScopedKey, Tick};
use serverv2_raft_simulated::simulation::{self, Disk};
use serverv2_raft_simulated::{Cluster, NodeConfig};
use tokio::time::sleep;

use crate::chaos::HEALED_MS;
use crate::net::{Cuts, Door, Ways};
use crate::shared::Shared;
use crate::trace::{note, note_change};

/// Interval for polling a node's status and proposing due ticks.
const LOOK: Duration = Duration::from_millis(25);
/// Interval for polling nodes that have not converged yet.
const SETTLE_LOOK: Duration = Duration::from_millis(50);

/// A simulated node's configuration and resources, which persist across restarts.
pub(crate) struct Node {
    pub(crate) config: NodeConfig,
    pub(crate) disk: Disk,
    pub(crate) cuts: Cuts,
    pub(crate) shared: Shared,
}

impl Node {
    /// Runs the node from start to stop.
    pub(crate) async fn live(self: Rc<Self>) -> turmoil::Result {
        let node = self.config.node.0;
        let ways = Arc::new(Ways { node, cuts: self.cuts.clone() });
        let door = Door::open(node).await?;
        let starting = simulation::start(self.config.clone(), self.disk.clone(), ways, door);
        let (cluster, mut feed) = starting.await?;
        note_change!("n{node} has started");
        tokio::spawn(async move { while feed.recv().await.is_some() {} });
        tokio::task::spawn_local(watch(cluster.clone(), self.shared.clone()));
        let mut errands = self.shared.open(node);
        loop {
            tokio::select! {
                biased;
                why = cluster.stopped() => return Err(why.to_string().into()),
                errand = errands.recv() => match errand {
                    Some(errand) => drop(tokio::task::spawn_local(errand(cluster.clone()))),
                    None => return Ok(()),
                },
            }
        }
    }
}

/// Reports a node's vote to the checker, and proposes due ticks while the node is the leader.
async fn watch(cluster: Cluster, shared: Shared) {
    let mut ticking = None;
    loop {
        let status = cluster.status();
        shared.judge(|judge| judge.votes(status.node, status.vote));
        let due = cluster.read(|machine, _| machine.next_deadline()).value;
        let is_due = status.is_leader && due.is_some_and(|due| due <= cluster.log_time());
        if is_due && ticking.as_ref().is_none_or(tokio::task::JoinHandle::is_finished) {
            let cluster = cluster.clone();
            ticking = Some(tokio::task::spawn_local(async move {
                // On failure, the next leader proposes the tick again.
                let _ = cluster.propose(Tick, None).await;
            }));
        }
        sleep(LOOK).await;
    }
}

/// Waits until all faults are healed. A command must then succeed through each node, and all nodes must reach the same
/// index.
pub(crate) async fn come_together(shared: &Shared, nodes: u64) {
    sleep(Duration::from_millis(HEALED_MS)).await;
    for node in 1..=nodes {
        let player = PlayerId(NanoId::from_entropy(&[u8::try_from(node).unwrap_or(0); 32]));
        let scope = KeyScope::Player(player);
        let key = ScopedKey { scope, key: "probe".parse().expect("the key is valid") };
        loop {
            let (probe, under) = (CreatePlayer { player, name: "probe".into() }, key.clone());
            let asked = shared.on(node, move |cluster| async move {
                cluster.submit(cluster.next_request(), probe.into(), Some(under)).await
            });
            if let Some(Ok(answer)) = asked.await {
                note!("n{node} accepts a command at {}", answer.index);
                shared.judge(|judge| judge.acknowledged(&key, &answer));
                if answer.outcome.is_ok() {
                    break;
                }
            }
            sleep(SETTLE_LOOK).await;
        }
    }
    loop {
        let (mut indexes, mut states) = (BTreeSet::new(), BTreeSet::new());
        for node in 1..=nodes {
            let look = |cluster: Cluster| async move {
                cluster.read(|machine, records| machine.digest(records))
            };
            match shared.on(node, look).await {
                Some(state) => {
                    indexes.insert(state.index);
                    states.insert(state.value);
                }
                None => drop(indexes.insert(0)),
            }
        }
        let last = shared.judge(|judge| judge.last_index());
        if indexes.iter().eq([&last]) {
            note_change!("all nodes are at {last}");
            shared.judge(|judge| judge.conclude(last, &states));
            return shared.settle();
        }
        sleep(SETTLE_LOOK).await;
    }
}
