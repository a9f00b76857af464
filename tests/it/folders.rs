//! Corrupted or foreign data directories. A node either refuses to start and logs advice, or rebuilds its state from
//! the Raft log.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::harness::cluster::Trio;
use crate::harness::guests::{Callers, missing};
use crate::harness::process::Options;
use crate::harness::{Duel, Server, eventually, guest};

const DAMAGED: &str = "do not restart the node with this directory";

/// Starts a stopped node twice, and asserts each time that it exits with one log line that contains all the texts.
async fn refuses<const N: usize>(node: &mut Server, says: [&str; N]) {
    for _ in 0..2 {
        node.start_again();
        let log = node.log();
        let status = node.died().await;
        assert_eq!(status.code(), Some(1), "{}", log.tail());
        let line = log.find(|line| line.contains("the server failed"));
        let line = line.unwrap_or_else(|| panic!("the node logged no failure\n{}", log.tail()));
        assert!(says.iter().all(|text| line.contains(text)), "{line}");
        assert_eq!(log.find(|line| line.contains("READY")), None, "the node must never become ready");
    }
}

/// Returns a killed single node that has guests, snapshots and a purged Raft log.
async fn used() -> Server {
    let options = Options::default().env("RAFT_SNAPSHOT_ENTRIES", "100");
    let node = [options.env("RAFT_KEEP_ENTRIES", "100").start().await];
    let callers = Callers::on(&node, 1);
    callers.more(350).await;
    let snapshot = || async { newest_snapshot(node[0].folder()) };
    eventually("a purge", snapshot, |(position, _)| *position >= 250).await;
    callers.stop().await;
    let [mut node] = node;
    node.kill9();
    node
}

/// Returns the index and path of the newest snapshot.
fn newest_snapshot(folder: &Path) -> (u64, PathBuf) {
    let items = fs::read_dir(folder.join("snapshots")).expect("the directory exists");
    let snapshots = items.flatten().filter_map(|item| {
        let name = item.file_name().into_string().ok()?;
        let (position, _) = name.strip_suffix(".snap")?.split_once('-')?;
        Some((position.parse().ok()?, item.path()))
    });
    snapshots.max().unwrap_or_default()
}

/// Returns the newest WAL segment.
fn log_of(folder: &Path) -> PathBuf {
    let items = fs::read_dir(folder.join("wal")).expect("the directory exists").flatten();
    let files = items.map(|item| item.path()).filter(|path| path.extension().is_some());
    let number = |path: &PathBuf| path.file_stem()?.to_str()?.parse::<u32>().ok();
    files.max_by_key(number).expect("the WAL has a segment")
}

fn cut(path: &Path) {
    let file = File::options().write(true).open(path).expect("open the file");
    // The files are longer than their written data.
    let used = fs::read(path).expect("read the file").iter().rposition(|byte| *byte != 0);
    file.set_len(used.expect("the file has data") as u64 / 2).expect("truncate the file");
}

fn flip(path: &Path) {
    let mut bytes = fs::read(path).expect("read the file");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(path, bytes).expect("write the file");
}

#[tokio::test]
async fn a_cut_log_is_refused() {
    let mut node = used().await;
    cut(&log_of(node.folder()));
    refuses(&mut node, ["the data directory is damaged", DAMAGED]).await;
}

#[tokio::test]
async fn a_snapshot_with_a_flipped_bit_is_refused_once_the_log_is_purged() {
    let mut node = used().await;
    flip(&newest_snapshot(node.folder()).1);
    refuses(&mut node, ["cannot read the snapshot ", ".snap: ", DAMAGED]).await;
}

#[tokio::test]
async fn an_older_log_in_its_place_is_refused() {
    let mut node = Server::start().await;
    node.kill9();
    let log = log_of(node.folder());
    let old = fs::read(&log).expect("read the file");
    node.restart().await;
    node.kill9();
    fs::write(&log, old).expect("write the file");
    refuses(&mut node, ["has lost its most recent writes", DAMAGED]).await;
}

#[tokio::test]
async fn a_folder_of_another_program_is_refused_and_left_alone() {
    let mut node = Server::start().await;
    node.kill9();
    for item in fs::read_dir(node.folder()).expect("list the directory").flatten() {
        let path = item.path();
        let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
        removed.expect("remove the entry");
    }
    fs::write(node.folder().join("letters.txt"), "dear diary").expect("write the file");
    refuses(&mut node, ["contains letters.txt", "use this node's data directory, or an empty directory"])
        .await;
    assert_eq!(fs::read_dir(node.folder()).expect("list the directory").count(), 1);
}

#[tokio::test]
async fn a_folder_of_a_newer_version_or_another_node_is_refused() {
    let mut node = Server::start().await;
    node.kill9();
    node.change("NODE_ID", "2");
    refuses(&mut node, ["belongs to node 1, not to node 2", "or start the node with the id that the directory belongs to"]).await;
    node.change("NODE_ID", "1");
    let header = node.folder().join("header");
    let text = fs::read_to_string(&header).expect("read the file");
    fs::write(&header, text.replace("format=2", "format=3")).expect("write the file");
    refuses(&mut node, ["has format 3", "start the version that wrote it"]).await;
    fs::write(&header, text).expect("write the file");
    node.restart().await;
}

#[tokio::test]
async fn a_node_of_three_with_a_damaged_log_is_refused_and_the_others_go_on() {
    let mut trio = Trio::start().await;
    Callers::on(&trio.nodes, 2).more(60).await;
    let victim = (trio.leader(0).await + 1) % 3;
    trio.nodes[victim].kill9();
    cut(&log_of(trio.nodes[victim].folder()));
    refuses(&mut trio.nodes[victim], ["the data directory is damaged", DAMAGED]).await;
    let duel = Duel::paired(&trio.nodes[(victim + 1) % 3]).await;
    duel.ready().await;
}

#[tokio::test]
async fn a_node_of_three_makes_damaged_records_and_snapshots_anew_from_its_log() {
    let eager = |_, options: Options| options.env("RAFT_SNAPSHOT_ENTRIES", "100");
    let mut trio = Trio::start_with(eager).await;
    let callers = Callers::on(&trio.nodes, 1);
    callers.more(150).await;
    let victim = (trio.leader(0).await + 1) % 3;
    let folder = trio.nodes[victim].folder().to_owned();
    let snapshot = || async { newest_snapshot(&folder).0 };
    while snapshot().await == 0 {
        callers.more(30).await;
    }
    trio.nodes[victim].kill9();
    let told = callers.stop().await;
    flip(&newest_snapshot(&folder).1);
    cut(&folder.join("records/db"));
    trio.nodes[victim].restart().await;
    trio.nodes[victim].tells("rebuilding it from the complete Raft log").await;
    assert_eq!(missing(&trio.nodes[victim..=victim], &told).await, Vec::<String>::new());
}

#[tokio::test]
async fn a_new_volume_is_an_empty_folder() {
    let volume = tempfile::tempdir().expect("create a directory");
    for name in ["lost+found", ".snapshot"] {
        fs::create_dir(volume.path().join(name)).expect("create the subdirectory");
    }
    let mut node = Options::default().on(volume);
    node.restart().await;
    guest(&node).await;
}

#[tokio::test]
async fn what_the_database_was_writing_when_it_was_killed_costs_nothing() {
    let mut node = Server::start().await;
    let callers = Callers::on(std::slice::from_ref(&node), 1);
    callers.more(20).await;
    let told = callers.stop().await;
    node.kill9();
    // The database only writes a page table on a start that finds existing data.
    node.restart().await;
    node.kill9();
    let folder = node.folder().join("records");
    let items = fs::read_dir(&folder).expect("list the directory").flatten().map(|item| item.path());
    let table = items.filter(|path| path.to_string_lossy().contains("/snap.")).max();
    let table = table.expect("the database has a page table");
    let mut bytes = fs::read(&table).expect("read the file");
    bytes.truncate(bytes.len() / 2);
    fs::write(table.with_extension("00FFFFFFFFFFFFFF.generating"), bytes).expect("write the file");
    node.restart().await;
    assert_eq!(missing(std::slice::from_ref(&node), &told).await, Vec::<String>::new());
}
