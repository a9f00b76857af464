//! Corrupted or foreign data directories. A node either refuses to start and logs advice, or rebuilds its state from
//! the Raft log.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::harness::cluster::TestCluster;
use crate::harness::guests::{GuestCreators, missing};
use crate::harness::process::Options;
use crate::harness::{Server, TestBattle, eventually, guest};

const DAMAGED: &str = "the node cannot repair this";

/// Starts a stopped node twice, and asserts each time that it exits with one log line that contains all the texts.
async fn assert_refuses_to_start<const N: usize>(node: &mut Server, expected: [&str; N]) {
    for _ in 0..2 {
        node.start_again();
        let log = node.log();
        let status = node.wait_for_exit().await;
        assert_eq!(status.code(), Some(1), "{}", log.tail());
        let line = log.find(|line| line.contains("the server failed"));
        let line = line.unwrap_or_else(|| panic!("the node logged no failure\n{}", log.tail()));
        assert!(expected.iter().all(|text| line.contains(text)), "{line}");
        assert_eq!(
            log.find(|line| line.contains("READY")),
            None,
            "the node must never become ready"
        );
    }
}

/// Returns a killed single node that has guests, snapshots and a purged Raft log.
async fn killed_node_with_data() -> Server {
    let options = Options::default().env("RAFT_SNAPSHOT_ENTRIES", "100");
    let node = [options.env("RAFT_KEEP_ENTRIES", "100").start().await];
    let creators = GuestCreators::start(&node, 1);
    creators.wait_for_more(350).await;
    let snapshot = || async { newest_snapshot(node[0].dir()) };
    eventually("a purge", snapshot, |(position, _)| *position >= 250).await;
    creators.stop().await;
    let [mut node] = node;
    node.kill9();
    node
}

/// Returns the index and path of the newest snapshot.
fn newest_snapshot(dir: &Path) -> (u64, PathBuf) {
    let items = fs::read_dir(dir.join("snapshots")).expect("the directory exists");
    let snapshots = items.flatten().filter_map(|item| {
        let name = item.file_name().into_string().ok()?;
        let (position, _) = name.strip_suffix(".snap")?.split_once('-')?;
        Some((position.parse().ok()?, item.path()))
    });
    snapshots.max().unwrap_or_default()
}

/// Returns the newest WAL segment.
fn newest_wal_segment(dir: &Path) -> PathBuf {
    let items = fs::read_dir(dir.join("wal")).expect("the directory exists").flatten();
    let files = items.map(|item| item.path()).filter(|path| path.extension().is_some());
    let number = |path: &PathBuf| path.file_stem()?.to_str()?.parse::<u32>().ok();
    files.max_by_key(number).expect("the WAL has a segment")
}

fn truncate_half(path: &Path) {
    let file = File::options().write(true).open(path).expect("open the file");
    // The files are longer than their written data.
    let data_end = fs::read(path).expect("read the file").iter().rposition(|byte| *byte != 0);
    file.set_len(data_end.expect("the file has data") as u64 / 2).expect("truncate the file");
}

fn flip_bit(path: &Path) {
    let mut bytes = fs::read(path).expect("read the file");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(path, bytes).expect("write the file");
}

#[tokio::test]
async fn truncated_wal_prevents_startup() {
    let mut node = killed_node_with_data().await;
    truncate_half(&newest_wal_segment(node.dir()));
    assert_refuses_to_start(&mut node, ["the data directory is damaged", DAMAGED]).await;
}

#[tokio::test]
async fn corrupt_snapshot_prevents_startup_once_log_is_purged() {
    let mut node = killed_node_with_data().await;
    flip_bit(&newest_snapshot(node.dir()).1);
    assert_refuses_to_start(&mut node, ["cannot read the snapshot ", ".snap: ", DAMAGED]).await;
}

#[tokio::test]
async fn rolled_back_wal_prevents_startup() {
    let mut node = Server::start().await;
    node.kill9();
    let log = newest_wal_segment(node.dir());
    let old = fs::read(&log).expect("read the file");
    node.restart().await;
    node.kill9();
    fs::write(&log, old).expect("write the file");
    assert_refuses_to_start(&mut node, ["has lost its most recent writes", DAMAGED]).await;
}

#[tokio::test]
async fn foreign_directory_is_rejected_and_left_untouched() {
    let mut node = Server::start().await;
    node.kill9();
    for item in fs::read_dir(node.dir()).expect("list the directory").flatten() {
        let path = item.path();
        let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
        removed.expect("remove the entry");
    }
    fs::write(node.dir().join("letters.txt"), "dear diary").expect("write the file");
    assert_refuses_to_start(
        &mut node,
        ["contains letters.txt", "use this node's data directory, or an empty directory"],
    )
    .await;
    assert_eq!(fs::read_dir(node.dir()).expect("list the directory").count(), 1);
}

#[tokio::test]
async fn directory_of_newer_version_or_other_node_is_rejected() {
    let mut node = Server::start().await;
    node.kill9();
    node.set_env("NODE_ID", "2");
    assert_refuses_to_start(
        &mut node,
        [
            "belongs to node 1, not to node 2",
            "or start the node with the id that the directory belongs to",
        ],
    )
    .await;
    node.set_env("NODE_ID", "1");
    let header = node.dir().join("header");
    let text = fs::read_to_string(&header).expect("read the file");
    fs::write(&header, text.replace("format=3", "format=4")).expect("write the file");
    assert_refuses_to_start(&mut node, ["has format 4", "start the version that wrote it"]).await;
    fs::write(&header, text).expect("write the file");
    node.restart().await;
}

#[tokio::test]
async fn node_with_corrupt_wal_fails_to_start_and_cluster_continues() {
    let mut cluster = TestCluster::start().await;
    GuestCreators::start(&cluster.nodes, 2).wait_for_more(60).await;
    let victim = (cluster.leader(0).await + 1) % 3;
    cluster.nodes[victim].kill9();
    truncate_half(&newest_wal_segment(cluster.nodes[victim].dir()));
    assert_refuses_to_start(&mut cluster.nodes[victim], ["the data directory is damaged", DAMAGED])
        .await;
    let battle = TestBattle::paired(&cluster.nodes[(victim + 1) % 3]).await;
    battle.ready().await;
}

#[tokio::test]
async fn corrupt_records_and_snapshot_are_rebuilt_from_raft_log() {
    let frequent_snapshots = |_, options: Options| options.env("RAFT_SNAPSHOT_ENTRIES", "100");
    let mut cluster = TestCluster::start_with(frequent_snapshots).await;
    let creators = GuestCreators::start(&cluster.nodes, 1);
    creators.wait_for_more(150).await;
    let victim = (cluster.leader(0).await + 1) % 3;
    let dir = cluster.nodes[victim].dir().to_owned();
    let snapshot = || async { newest_snapshot(&dir).0 };
    while snapshot().await == 0 {
        creators.wait_for_more(30).await;
    }
    cluster.nodes[victim].kill9();
    let acknowledged = creators.stop().await;
    flip_bit(&newest_snapshot(&dir).1);
    truncate_half(&dir.join("records/0/current"));
    cluster.nodes[victim].restart().await;
    cluster.nodes[victim].wait_for_log("rebuilding it from the complete Raft log").await;
    assert_eq!(missing(&cluster.nodes[victim..=victim], &acknowledged).await, Vec::<String>::new());
}

#[tokio::test]
async fn fresh_volume_counts_as_empty_directory() {
    let volume = tempfile::tempdir().expect("create a directory");
    for name in ["lost+found", ".snapshot"] {
        fs::create_dir(volume.path().join(name)).expect("create the subdirectory");
    }
    let mut node = Options::default().with_dir(volume);
    node.restart().await;
    guest(&node).await;
}
