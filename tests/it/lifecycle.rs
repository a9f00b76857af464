//! Cluster lifecycle tests: backup and restore, recovery from one surviving node, and rolling upgrades.

mod backup;
mod files;
mod mixed;
mod packs;
mod recovery;

use std::process::Output;

use futures::future::join_all;

use crate::harness::Server;
use crate::harness::cluster::TestCluster;
use crate::harness::eventually;
use crate::harness::process::run_to_exit;
use crate::metrics::raft_index;

/// Runs a command on a data directory until it exits.
async fn run_on_dir(dir: &std::path::Path, command: &[&str]) -> Output {
    let dir = dir.to_str().expect("the temporary directory's path is valid UTF-8");
    run_to_exit(&[command, &["--data-dir", dir]].concat(), &[]).await
}

/// Waits until all nodes have the same applied index.
async fn wait_until_applied(nodes: &[Server]) {
    let applied = || join_all(nodes.iter().map(|node| raft_index(node, "applied")));
    eventually("the same applied index on all nodes", applied, |all| {
        all.windows(2).all(|two| two[0] == two[1])
    })
    .await;
}

/// Kills all nodes at once.
fn kill_all(cluster: &mut TestCluster) {
    cluster.nodes.iter_mut().for_each(Server::kill9);
}
