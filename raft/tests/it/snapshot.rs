//! Snapshots: creation, log purging, restart from a snapshot, and rejection of corrupt ones.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serverv2_machine::Tick;
use serverv2_raft::{Cluster, NodeConfig, NodeStatus};

use crate::common::{DEADLINE, config, connect, create, join, start};

fn frequent_snapshot_config(dir: &Path) -> NodeConfig {
    let mut config = config(dir);
    config.snapshot_entries = 40;
    config.keep_entries = 10;
    config
}

async fn wait_for(
    cluster: &Cluster,
    what: &str,
    condition: impl Fn(&NodeStatus) -> bool,
) -> NodeStatus {
    let waited = tokio::time::timeout(DEADLINE, async {
        loop {
            let status = cluster.status();
            if condition(&status) {
                return status;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
    waited.await.unwrap_or_else(|_| panic!("{what}: {:?}", cluster.status()))
}

/// Proposes commands until the node has taken a snapshot and purged its log, then adds one more entry.
async fn propose_until_purged(cluster: &Cluster) {
    for number in 1..=3 {
        cluster.propose(create(number), None).await.unwrap();
        cluster.propose(connect(number), None).await.unwrap();
        cluster.propose(join(number), None).await.unwrap();
    }
    for _ in 0..60 {
        cluster.propose(Tick, None).await.unwrap();
    }
    wait_for(cluster, "a snapshot and a purge", |status| status.purged > 0).await;
    cluster.propose(create(9), None).await.unwrap();
}

fn snapshot_file(dir: &Path) -> PathBuf {
    let files = fs::read_dir(dir.join("snapshots")).unwrap().map(|item| item.unwrap().path());
    let snapshots: Vec<_> = files.filter(|path| path.extension().is_some()).collect();
    let [only] = &snapshots[..] else { panic!("{snapshots:?}") };
    only.clone()
}

#[tokio::test]
async fn node_restarts_from_a_snapshot_and_the_log_after_it() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, feed) = start(&frequent_snapshot_config(dir.path())).await;
    propose_until_purged(&cluster).await;
    drop((cluster, feed));
    let (cluster, _feed) = start(&frequent_snapshot_config(dir.path())).await;
    let status = cluster.status();
    assert!(status.snapshot > 0 && status.purged > 0, "{status:?}");
    let read = cluster.read(|machine, records| (records.players().count(), machine.counts().rooms));
    assert_eq!(read.value, (4, 1));
}

fn flip_a_bit(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(path, bytes).unwrap();
}

async fn assert_start_fails(config: &NodeConfig, expected: &str) {
    // A second start fails in the same way.
    for _ in 0..2 {
        let error = Cluster::start(config.clone()).await.err().unwrap().to_string();
        assert!(error.contains(expected), "{error}");
        assert!(error.contains("restore the newest backup"), "{error}");
    }
}

#[tokio::test]
async fn corrupt_or_missing_snapshot_fails_startup_once_log_is_purged() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, _feed) = start(&frequent_snapshot_config(dir.path())).await;
    propose_until_purged(&cluster).await;
    cluster.shutdown().await;
    flip_a_bit(&snapshot_file(dir.path()));
    assert_start_fails(&frequent_snapshot_config(dir.path()), ".snap: checksum mismatch").await;
    fs::remove_dir_all(dir.path().join("snapshots")).unwrap();
    assert_start_fails(
        &frequent_snapshot_config(dir.path()),
        "the snapshot that covers those entries is missing",
    )
    .await;
}

#[tokio::test]
async fn records_older_than_the_snapshot_range_fail_startup() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, _feed) = start(&frequent_snapshot_config(dir.path())).await;
    propose_until_purged(&cluster).await;
    cluster.shutdown().await;
    let old = tempfile::tempdir().unwrap();
    let (records, old) = (dir.path().join("records"), old.path().join("records"));
    assert!(
        std::process::Command::new("cp")
            .arg("-R")
            .args([&records, &old])
            .status()
            .unwrap()
            .success()
    );
    for number in 10..12 {
        let (cluster, _feed) = start(&frequent_snapshot_config(dir.path())).await;
        let before = cluster.status().snapshot;
        cluster.propose(create(number), None).await.unwrap();
        for _ in 0..60 {
            cluster.propose(Tick, None).await.unwrap();
        }
        wait_for(&cluster, "the next snapshot", |status| status.snapshot > before).await;
        cluster.shutdown().await;
    }
    fs::remove_dir_all(&records).unwrap();
    fs::rename(&old, &records).unwrap();
    assert_start_fails(&frequent_snapshot_config(dir.path()), "the records are at position").await;
}

#[tokio::test]
async fn corrupt_state_is_rebuilt_from_a_complete_log() {
    type Damage = fn(&Path);
    let damages: [Damage; 4] = [
        |dir| flip_a_bit(&snapshot_file(dir)),
        |dir| fs::remove_dir_all(dir.join("snapshots")).unwrap(),
        |dir| fs::write(dir.join("records/0/current"), "").unwrap(),
        |dir| fs::remove_dir_all(dir.join("records")).unwrap(),
    ];
    let dir = tempfile::tempdir().unwrap();
    let config = NodeConfig { keep_entries: 100_000, ..frequent_snapshot_config(dir.path()) };
    let (cluster, _feed) = start(&config).await;
    cluster.propose(create(1), None).await.unwrap();
    for _ in 0..60 {
        cluster.propose(Tick, None).await.unwrap();
    }
    wait_for(&cluster, "a snapshot", |status| status.snapshot > 0).await;
    cluster.propose(create(2), None).await.unwrap();
    cluster.shutdown().await;
    for damage in damages {
        damage(dir.path());
        let (cluster, _feed) = start(&config).await;
        assert_eq!(cluster.read(|_, records| records.players().count()).value, 2);
        // Take a new snapshot for the next round to corrupt.
        let before = cluster.status().snapshot;
        for _ in 0..60 {
            cluster.propose(Tick, None).await.unwrap();
        }
        wait_for(&cluster, "a snapshot", |status| status.snapshot > before).await;
        cluster.shutdown().await;
    }
}
