//! Tests of recovery, observed before the new process announces itself. No entry has been added by then, so the state
//! must be identical.

use std::path::Path;

use openraft::async_runtime::WatchReceiver as _;
use serverv2_machine::{CreatePlayer, Digest, NanoId, PackRef, PlayerId, Tick};

use super::*;
use crate::state::SharedState;

/// Timeout for a snapshot to be taken and the Raft log to be purged.
const DEADLINE: Duration = Duration::from_secs(30);

fn config(dir: &Path) -> NodeConfig {
    NodeConfig {
        snapshot_entries: 40,
        keep_entries: 10,
        packs: vec![PackRef { engine: "builtin/test".into(), digest: Digest([7; 32]) }],
        waiting_proposals_max: 100,
        ..NodeConfig::new(NodeId(1), dir.to_path_buf())
    }
}

fn digest(shared_state: &SharedState) -> Digest {
    let state = shared_state.read();
    state.machine.digest(&state.records)
}

#[tokio::test]
async fn restart_from_snapshot_and_purged_log_gives_equal_digest() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, _feed) = Cluster::start(config(dir.path())).await.unwrap();
    for number in 0..100 {
        let player = PlayerId(NanoId::from_entropy(&[number; 32]));
        let _ = cluster.propose(CreatePlayer { player, name: "someone".into() }, None).await;
    }
    let deadline = Instant::now() + DEADLINE;
    while cluster.status().purged == 0 {
        assert!(Instant::now() < deadline, "the Raft log was not purged: {:?}", cluster.status());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    cluster.propose(Tick, None).await.unwrap();
    let before = cluster.read(|machine, records| machine.digest(records)).value;
    cluster.shutdown().await;

    let (node, _gate) = RaftNode::start(&config(dir.path())).await.unwrap();
    assert_eq!(digest(&node.shared_state), before);
    let metrics = node.raft.metrics();
    let (snapshot, purged) = {
        let metrics = metrics.borrow_watched();
        (metrics.snapshot, metrics.purged)
    };
    assert!(snapshot.is_some() && purged.is_some(), "expected recovery from a snapshot");
    assert!(purged < snapshot);
}

#[tokio::test]
async fn restart_from_log_alone_gives_equal_digest() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, _feed) = Cluster::start(config(dir.path())).await.unwrap();
    cluster.propose(Tick, None).await.unwrap();
    let before = cluster.read(|machine, records| machine.digest(records)).value;
    cluster.shutdown().await;
    let (node, _gate) = RaftNode::start(&config(dir.path())).await.unwrap();
    assert_eq!(digest(&node.shared_state), before);
}
