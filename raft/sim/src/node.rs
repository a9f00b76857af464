//! The lifecycle of a simulated node, and the final check that all nodes converge.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::{KeyScope, ScopedKey, Tick};
use serverv2_raft_simulated::simulation::{self, Disk};
use serverv2_raft_simulated::{Cluster, NodeConfig};
use tokio::time::{sleep, timeout};

use crate::chaos::HEALED_MS;
use crate::net::{Partitions, SimListener, SimNet};
use crate::shared::Shared;
use crate::trace::{note, note_major};

/// Interval for polling a node's status and proposing due ticks.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Interval for polling nodes that have not converged yet.
const CONVERGENCE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time for which a transfer that must fail is tried, and the time that its leader then has for taking it back.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(200);
const TAKE_BACK_TIMEOUT: Duration = Duration::from_secs(10);

/// A simulated node's configuration and resources, which persist across restarts.
pub(crate) struct SimNode {
    pub(crate) config: NodeConfig,
    pub(crate) disk: Disk,
    pub(crate) partitions: Partitions,
    pub(crate) shared: Shared,
}

impl SimNode {
    /// Runs the node from start to stop.
    pub(crate) async fn run(self: Rc<Self>) -> turmoil::Result {
        let node = self.config.node.0;
        let net = Arc::new(SimNet { node, partitions: self.partitions.clone() });
        let listener = SimListener::bind(node).await?;
        let starting = simulation::start(self.config.clone(), self.disk.clone(), net, listener);
        let (cluster, mut feed) = starting.await?;
        note_major!("n{node} has started");
        tokio::spawn(async move { while feed.recv().await.is_some() {} });
        tokio::task::spawn_local(watch(cluster.clone(), self.shared.clone()));
        let mut tasks = self.shared.register(node);
        loop {
            tokio::select! {
                biased;
                reason = cluster.stopped() => return Err(reason.to_string().into()),
                task = tasks.recv() => match task {
                    Some(task) => drop(tokio::task::spawn_local(task(cluster.clone()))),
                    None => return Ok(()),
                },
            }
        }
    }
}

/// Reports a node's vote to the checker, and proposes due ticks while the node is the leader.
async fn watch(cluster: Cluster, shared: Shared) {
    let mut tick_task = None;
    loop {
        let status = cluster.status();
        shared.checker(|checker| checker.check_vote(status.node, status.vote));
        let due = cluster.read(|machine, records| machine.next_deadline(records)).value;
        let is_due = status.is_leader && due.is_some_and(|due| due <= cluster.log_time());
        if is_due && tick_task.as_ref().is_none_or(tokio::task::JoinHandle::is_finished) {
            let cluster = cluster.clone();
            tick_task = Some(tokio::task::spawn_local(async move {
                // On failure, the next leader proposes the tick again.
                let _ = cluster.propose(Tick, None).await;
            }));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits until a command with this key succeeds through a node.
async fn probe(shared: &Shared, node: u64, key: &str) {
    let scope = KeyScope::Address(node.to_string().into());
    let key = ScopedKey { scope, key: key.parse().expect("the key is valid") };
    loop {
        let client_key = key.clone();
        let submitted = shared.run_on(node, move |cluster| async move {
            cluster.submit(cluster.next_request(), Tick.into(), Some(client_key)).await
        });
        if let Some(Ok(response)) = submitted.await {
            note!("n{node} accepts a command at {}", response.index);
            shared.checker(|checker| checker.acknowledged(&key, &response));
            if response.outcome.is_ok() {
                return;
            }
        }
        sleep(CONVERGENCE_POLL_INTERVAL).await;
    }
}

/// Has the leader start a transfer while no other node can ask for votes. It must accept commands again by itself.
async fn fail_transfer(shared: &Shared, nodes: u64, partitions: &Partitions) {
    for node in 1..=nodes {
        let is_leader = shared.run_on(node, |cluster| async move { cluster.status().is_leader });
        if is_leader.await != Some(true) {
            continue;
        }
        note_major!("n{node} transfers its leadership while only it can call others");
        partitions.set_sole_caller(Some(node));
        let transfer = |it: Cluster| async move { it.transfer_leadership(TRANSFER_TIMEOUT).await };
        shared.run_on(node, transfer).await;
        if timeout(TAKE_BACK_TIMEOUT, probe(shared, node, "transfer")).await.is_err() {
            let message = format!("n{node} accepts no command after its transfer has failed");
            shared.checker(|checker| checker.report_violation(message));
        }
        return partitions.set_sole_caller(None);
    }
}

/// Waits until all faults are healed. A command must then succeed through each node, and all nodes must reach the same
/// index. With a `firewall`, a transfer of the leadership fails in between.
pub(crate) async fn converge(shared: &Shared, nodes: u64, firewall: Option<Partitions>) {
    sleep(Duration::from_millis(HEALED_MS)).await;
    for node in 1..=nodes {
        probe(shared, node, "probe").await;
    }
    if let Some(firewall) = firewall {
        fail_transfer(shared, nodes, &firewall).await;
    }
    loop {
        let (mut indexes, mut states) = (BTreeSet::new(), BTreeSet::new());
        for node in 1..=nodes {
            let read_digest = |cluster: Cluster| async move {
                cluster.read(|machine, records| machine.digest(records))
            };
            match shared.run_on(node, read_digest).await {
                Some(state) => {
                    indexes.insert(state.index);
                    states.insert(state.value);
                }
                None => drop(indexes.insert(0)),
            }
        }
        let last = shared.checker(|checker| checker.last_index());
        if indexes.iter().eq([&last]) {
            note_major!("all nodes are at {last}");
            shared.checker(|checker| checker.check_final(last, &states));
            return shared.set_converged();
        }
        sleep(CONVERGENCE_POLL_INTERVAL).await;
    }
}
