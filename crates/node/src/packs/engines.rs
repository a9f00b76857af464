//! Keeps the engines that this node has announced in step with its executables of Node.js, so that a deployment is
//! refused if one has been removed or replaced since the start.

use std::collections::BTreeSet;
use std::time::Duration;

use serverv2_machine::{PackRef, SetEngines};
use serverv2_raft::{Cluster, next_poll};
use serverv2_rules::nodejs::{self, Nodejs};
use tracing::{info, warn};

const INTERVAL: Duration = Duration::from_millis(500);

/// Runs for as long as the node does, if it has any such executable.
pub(crate) async fn watch(cluster: Cluster) {
    let usable = if nodejs::is_in_use() { &nodejs::installed().usable[..] } else { &[] };
    while !usable.is_empty() {
        next_poll(INTERVAL).await;
        let reader = cluster.clone();
        if let Ok(Some(change)) = tokio::task::spawn_blocking(move || change(&reader, usable)).await
        {
            // A failure is retried after the next interval.
            let _ = cluster.propose(change, None).await;
        }
    }
}

/// Probes the executables that have changed. Returns the command that corrects the announcement, if it is outdated.
fn change(cluster: &Cluster, usable: &[Nodejs]) -> Option<SetEngines> {
    for executable @ Nodejs { engine, version, .. } in usable {
        match executable.probe_if_changed() {
            Some(Ok(())) => info!(engine, version, "found Node.js"),
            Some(Err(problem)) => warn!(problem, "an executable in NODEJS_PATHS cannot be used"),
            None => {}
        }
    }
    let available = usable.iter().filter(|it| !it.is_lost());
    let engines: Vec<_> =
        available.map(|it| PackRef::for_nodejs(&it.engine, &it.version)).collect();
    let is_outdated = cluster.read(|machine, _| {
        let own = machine.nodes().find(|it| it.id == cluster.node() && it.live)?;
        let announced = own.packs.iter().filter(|it| it.nodejs_version().is_some());
        let differs = announced.collect::<BTreeSet<_>>() != engines.iter().collect();
        differs.then_some(())
    });
    is_outdated.value.map(|()| SetEngines { engines })
}
