//! Tests for overlapping snapshot transfers, with a real openraft instance and disk.

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::thread;

use futures::{poll, stream};
use openraft::entry::RaftEntry as _;
use openraft::raft::AppendEntriesRequest;
use openraft::storage::RaftStateMachine as _;
use openraft::{EntryPayload, RaftSnapshotBuilder as _};
use serverv2_machine::NodeId;
use tempfile::TempDir;

use super::*;
use crate::consensus::network::Network;
use crate::disk::conformance::{at, open};
use crate::disk::log::LogAdapter;
use crate::node::NodeConfig;
use crate::state::SharedState;
use crate::transport::peers::Peers;
use crate::transport::testing::test_identity;
use crate::types::LogEntry;

#[tokio::test]
async fn newer_transfer_cancels_older_unless_its_term_is_stale() {
    let receiver = SnapshotReceiver::default();
    let first = receiver.start_transfer(3).unwrap();
    assert!(receiver.start_transfer(2).is_none(), "the term is stale");
    assert!(timeout(Duration::ZERO, receiver.superseded(first)).await.is_err());
    let again = receiver.start_transfer(3).unwrap();
    receiver.superseded(first).await;
    assert!(timeout(Duration::ZERO, receiver.superseded(again)).await.is_err());
}

fn entries(last: u64) -> impl Iterator<Item = LogEntry> {
    (0..=last).map(|index| LogEntry::new(at(index), EntryPayload::Blank))
}

async fn snapshot(dir: &TempDir, last: u64) -> BuiltSnapshot {
    let (_, _, mut machine) = open(dir);
    machine.apply(stream::iter(entries(last).map(|entry| Ok((entry, None))))).await.unwrap();
    machine.get_snapshot_builder().await.build_snapshot().await.unwrap()
}

async fn follower(dir: &TempDir) -> (Raft, SharedState) {
    let (stores, shared_state, machine) = open(dir);
    let own = test_identity(3, shared_state.clone());
    let network = Network::new(Peers::new(Arc::new(own), BTreeMap::new()), Arc::downgrade(&stores));
    let config = NodeConfig::new(NodeId(3), dir.path().to_owned()).openraft().unwrap();
    let log = LogAdapter::new(stores, shared_state.clone());
    (Raft::new(3, Arc::new(config), network, log, machine).await.unwrap(), shared_state)
}

/// Starts a call, and waits until openraft has received it, unless it is blocked. The runtime has one thread, so every
/// runnable task runs while openraft replies.
async fn start_call(raft: &Raft, call: impl Future + Unpin) {
    assert!(poll!(call).is_pending());
    for _ in 0..3 {
        raft.with_raft_state(|_| ()).await.unwrap();
    }
}

/// Runs a race and returns the follower's final applied index. The follower has ten uncommitted entries. While it
/// installs a snapshot from a new leader whose connection has closed, it learns that further entries match, and
/// receives a snapshot that covers them.
async fn race_two_snapshots(receiver: &SnapshotReceiver) -> Result<Option<u64>, Fatal<TypeConfig>> {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let (older, newer) = (snapshot(&dirs[0], 3).await, snapshot(&dirs[1], 12).await);
    let (raft, shared_state) = follower(&dirs[2]).await;
    let append = |vote, prev_log_id, entries| {
        let request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit: None };
        Box::pin(raft.append_entries(request))
    };
    append(Vote::new_committed(1, 1), None, entries(9).collect()).await.unwrap().unwrap();

    // Holding a read lock on the state blocks the installation.
    let ((reads, is_read), (go, may_go)) = (mpsc::channel(), mpsc::channel::<()>());
    let read = shared_state.clone();
    thread::spawn(move || {
        let _state = read.read();
        reads.send(()).unwrap();
        may_go.recv()
    });
    is_read.recv().unwrap();
    let vote = Vote::new_committed(2, 2);
    start_call(&raft, Box::pin(receiver.permit().await.install(raft.clone(), vote, older))).await;
    for matched in [5, 8] {
        start_call(&raft, append(vote, Some(at(matched)), Vec::new())).await;
    }
    let mut installing =
        Box::pin(async { receiver.permit().await.install(raft.clone(), vote, newer).await });
    start_call(&raft, &mut installing).await;
    drop(go);
    installing.await?;
    Ok(shared_state.read().applied.map(|applied| applied.index))
}

#[tokio::test]
async fn entries_between_two_snapshots_are_applied_before_purge() {
    let receiver = SnapshotReceiver::default();
    assert_eq!(race_two_snapshots(&receiver).await, Ok(Some(12)));
}
