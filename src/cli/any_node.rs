//! Picks one of several running nodes, as under `dev --nodes 3`, for a command that any member can answer.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::join_all;
use hyper::Method;
use serverv2_node::control::ClusterState;
use serverv2_node::control::client::ControlClient;

/// Timeout for a node to report its cluster.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the data directory of a node, preferably a ready one. Returns `None` unless all nodes belong to one cluster.
pub(super) async fn pick(running: &[PathBuf]) -> Option<PathBuf> {
    let states = join_all(running.iter().map(|dir| cluster_state(dir))).await;
    let known = running.iter().zip(&states).filter_map(|(dir, state)| Some((dir, state.as_ref()?)));
    let (chosen, chosen_state) = known.min_by_key(|(_, state)| !state.waits_for.is_empty())?;
    let is_one_cluster = running.iter().zip(&states).all(|(dir, state)| match state {
        Some(other_state) => {
            // The ids of data directories are random, so no two clusters have one in common.
            let mut members = other_state.view.members.iter();
            members.any(|it| chosen_state.view.members.iter().any(|own| own.dir_id == it.dir_id))
        }
        // A node that is paused or starting is recognised by the name that `dev` gives its directory.
        None => {
            chosen_state.view.members.iter().any(|it| dir.ends_with(format!("node-{}", it.node)))
        }
    });
    is_one_cluster.then(|| chosen.clone())
}

async fn cluster_state(dir: &Path) -> Option<ClusterState> {
    let mut node = ControlClient::connect(dir).await.ok()?;
    let state: ClusterState = node.request(Method::GET, "/v1/cluster", &(), TIMEOUT).await.ok()?;
    (!state.view.members.is_empty()).then_some(state)
}
