//! A node keeps running, or starts, with damaged files that its state does not need.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::join_all;
use serverv2_machine::{CreatePlayer, JoinQueue, NodeId};
use serverv2_raft::{Cluster, MembershipChange, WaitStatus};

use crate::common::{DEADLINE, config, create, join, player_id, start};
use crate::peers::{TestCluster, eventually};

const MARKER: &str = "this entry is damaged";

async fn create_marked(node: &Cluster) {
    node.propose(CreatePlayer { player: player_id(7), name: MARKER.into() }, None).await.unwrap();
}

fn damage_marker(file: &Path) {
    let bytes = fs::read(file).unwrap();
    let at = bytes.windows(MARKER.len()).position(|it| it == MARKER.as_bytes()).unwrap();
    let file = fs::File::options().write(true).open(file).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"?", at as u64).unwrap();
}

fn only_file(dir: &Path, has_name: fn(&str) -> bool) -> PathBuf {
    let items = fs::read_dir(dir).unwrap().map(Result::unwrap);
    let mut found =
        items.filter(|it| has_name(it.file_name().to_str().unwrap())).map(|it| it.path());
    found.next().filter(|_| found.next().is_none()).unwrap()
}

/// Takes a snapshot, and reads it to its end.
async fn back_up(node: &Cluster) -> Result<(), String> {
    let mut backup = node.backup().await.map_err(|error| error.to_string())?;
    while let Some(part) = backup.next().await {
        part.map_err(|error| error.to_string())?;
    }
    Ok(())
}

async fn append_4_mib(node: &Cluster) {
    let large = JoinQueue { team: "x".repeat(30_000).into(), ..join(1) };
    for _ in 0..15 {
        // They are rejected only once they are applied.
        join_all((0..10).map(|_| node.propose(large.clone(), None))).await;
    }
}

fn players(node: &Cluster) -> usize {
    node.read(|_, records| records.players().count()).value
}

#[tokio::test]
async fn node_starts_with_a_damaged_entry_only_if_its_snapshot_covers_it() {
    for is_covered in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let (node, _feed) = start(&config(dir.path())).await;
        create_marked(&node).await;
        if is_covered {
            back_up(&node).await.unwrap();
        }
        node.propose(create(1), None).await.unwrap();
        node.shutdown().await;
        let file = dir.path().join("wal/1.wal");
        damage_marker(&file);
        match Cluster::start(config(dir.path())).await {
            Ok((node, _feed)) => {
                assert!(is_covered && players(&node) == 2);
                eventually("the file to be removed", || (!file.exists()).then_some(())).await;
            }
            Err(error) => {
                let error = error.to_string();
                assert!(!is_covered && error.contains("1.wal: entry"), "{error}");
                assert!(error.contains("restore the newest backup"), "{error}");
            }
        }
    }
}

#[tokio::test]
async fn damaged_snapshot_is_replaced_once_it_is_read() {
    let dir = tempfile::tempdir().unwrap();
    let (node, _feed) = start(&config(dir.path())).await;
    create_marked(&node).await;
    back_up(&node).await.unwrap();
    let files = fs::read_dir(dir.path().join("snapshots")).unwrap().map(|it| it.unwrap().path());
    let file = files.into_iter().find(|path| path.extension().is_some()).unwrap();
    damage_marker(&file);
    let error = back_up(&node).await.unwrap_err();
    assert!(error.contains(file.to_str().unwrap()), "{error}");
    eventually("the file to be replaced", || (!file.exists()).then_some(())).await;
    back_up(&node).await.unwrap();
}

#[tokio::test]
async fn removed_snapshot_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let (node, _feed) = start(&config(dir.path())).await;
    back_up(&node).await.unwrap();
    let snapshots = dir.path().join("snapshots");
    fs::remove_dir_all(&snapshots).unwrap();
    eventually("a new snapshot", || snapshots.join("current").exists().then_some(())).await;
    back_up(&node).await.unwrap();
}

#[tokio::test]
async fn scrub_keeps_the_complete_log_that_damaged_records_need() {
    let dir = tempfile::tempdir().unwrap();
    let (node, _feed) = start(&config(dir.path())).await;
    create_marked(&node).await;
    back_up(&node).await.unwrap();
    damage_marker(&dir.path().join("records/0/tables/0"));
    node.scrub().await.unwrap_err();
    node.shutdown().await;
    let (node, _feed) = start(&config(dir.path())).await;
    assert_eq!(players(&node), 1);
}

#[tokio::test]
async fn damaged_snapshot_is_replaced_before_a_shutdown() {
    let dir = tempfile::tempdir().unwrap();
    let (node, _feed) = start(&config(dir.path())).await;
    create_marked(&node).await;
    back_up(&node).await.unwrap();
    let files = fs::read_dir(dir.path().join("snapshots")).unwrap().map(|it| it.unwrap().path());
    let file = files.into_iter().find(|path| path.extension().is_some()).unwrap();
    damage_marker(&file);
    node.shutdown().await;
    assert!(!file.exists());
}

#[tokio::test]
async fn files_whose_content_is_in_memory_are_replaced_before_a_shutdown() {
    let damages: [fn(&Path); 3] = [
        |dir| damage_marker(&only_file(&dir.join("wal"), |name| name.ends_with(".wal"))),
        |dir| fs::remove_file(dir.join("header")).unwrap(),
        |dir| {
            fs::write(only_file(&dir.join("records/0"), |name| name.starts_with('v')), "?")
                .unwrap();
        },
    ];
    for damage in damages {
        let dir = tempfile::tempdir().unwrap();
        let (node, _feed) = start(&config(dir.path())).await;
        node.propose(create(1), None).await.unwrap();
        node.scrub().await.unwrap();
        create_marked(&node).await;
        damage(dir.path());
        node.shutdown().await;
        let (node, _feed) = start(&config(dir.path())).await;
        assert_eq!(players(&node), 2);
    }
}

#[tokio::test]
async fn single_node_continues_from_its_snapshot_without_the_end_of_its_log() {
    let dir = tempfile::tempdir().unwrap();
    let (file, mut early) = (dir.path().join("wal/1.wal"), None);
    for number in 1..=3 {
        let (node, _feed) = start(&config(dir.path())).await;
        node.propose(create(number), None).await.unwrap();
        if number == 3 {
            back_up(&node).await.unwrap();
        }
        node.shutdown().await;
        early.get_or_insert_with(|| fs::read(&file).unwrap());
    }
    fs::write(&file, early.unwrap()).unwrap();
    fs::remove_file(dir.path().join("witness")).unwrap();
    let (node, _feed) = start(&config(dir.path())).await;
    node.propose(create(4), None).await.unwrap();
    assert_eq!(players(&node), 4);
}

/// The leader needs this follower for its quorum, and no snapshot covers the entry yet.
#[tokio::test(flavor = "multi_thread")]
async fn follower_gets_a_snapshot_instead_of_a_damaged_entry() {
    let mut cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    let [lagging, other] = [(leader + 1) % 3, (leader + 2) % 3];
    cluster.kill(lagging);
    cluster.wait_until_stopped(lagging).await;
    // The entry is neither in the first request, which the leader has read in advance, nor in its cache.
    append_4_mib(cluster.node(leader)).await;
    create_marked(cluster.node(leader)).await;
    append_4_mib(cluster.node(leader)).await;
    cluster.kill(other);
    let file = cluster.configs[leader].data_dir.join("wal/1.wal");
    damage_marker(&file);
    cluster.start_all([lagging]).await;
    cluster.converged().await;
    assert_eq!(cluster.players(lagging), 1);
    assert!(cluster.node(lagging).status().snapshot > 0);
    eventually("the file to be removed", || (!file.exists()).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_cannot_store_a_snapshot_names_the_file_and_recovers() {
    let mut cluster = TestCluster::prepare();
    for config in &mut cluster.configs {
        config.keep_entries = 0;
    }
    cluster.start_all([0, 1, 2]).await;
    let leader = cluster.leader().await;
    let lagging = (leader + 1) % 3;
    let id = cluster.configs[lagging].node.0;
    cluster.kill(lagging);
    cluster.wait_until_stopped(lagging).await;
    let change = |change, ms| cluster.node(leader).change(change, Duration::from_millis(ms));
    change(MembershipChange::Remove(id), 30_000).await.unwrap();
    back_up(cluster.node(leader)).await.unwrap();
    eventually("a purge", || (cluster.node(leader).status().purged > 0).then_some(())).await;

    let (dir, waiting) = (tempfile::tempdir().unwrap(), WaitStatus::default());
    let mut config = cluster.configs[lagging].clone();
    let address = config.peers.remove(&NodeId(id)).unwrap();
    config.peers.insert(NodeId(4), address.clone());
    (config.node, config.data_dir) = (NodeId(4), dir.path().to_owned());
    config.waiting = Some(waiting.clone());
    let starting = tokio::spawn(Cluster::start(config));
    eventually("the node to run", || waiting.members()).await;
    // A file is in the way of the next generation of records.
    let obstacle = dir.path().join("records/1");
    fs::write(&obstacle, []).unwrap();
    let is_named = |text: &String| text.contains(obstacle.to_str().unwrap());
    let error = change(MembershipChange::Add { node: 4, address }, 2_000).await.unwrap_err();
    assert!(is_named(&error.message), "{error:?}");
    eventually("the node to name the cause", || waiting.reasons().into_iter().find(is_named)).await;
    fs::remove_file(&obstacle).unwrap();
    tokio::time::timeout(DEADLINE, starting).await.unwrap().unwrap().unwrap();
}
