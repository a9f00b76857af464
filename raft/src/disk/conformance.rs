//! Runs openraft's storage conformance suite against this storage on a real disk, plus tests of what the suite does not
//! cover.

use std::sync::{Arc, mpsc};
use std::thread;

use futures::TryStreamExt as _;
use openraft::entry::RaftEntry as _;
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _, RaftStateMachine};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::vote::leader_id_adv::LeaderId;
use openraft::{EntryPayload, RaftLogReader as _, RaftSnapshotBuilder, StorageError};
use serverv2_machine::{Incarnation, NodeId};
use tempfile::TempDir;

use super::Disk;
use super::log::LogAdapter;
use super::state_machine::StateMachine;
use super::stores::Stores;
use crate::state::SharedState;
use crate::state::applier::Applier;
use crate::state::feed::FeedSender;
use crate::state::log_clock::LogClock;
use crate::state::records::OverlayRecords;
use crate::state::requests::RequestTracker;
use crate::types::{LogEntry, LogId, TypeConfig};

struct TempDirBuilder;

impl StoreBuilder<TypeConfig, LogAdapter, StateMachine, TempDir> for TempDirBuilder {
    async fn build(&self) -> Result<(TempDir, LogAdapter, StateMachine), StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().unwrap();
        let (log, machine) = stores(&dir);
        Ok((dir, log, machine))
    }
}

fn stores(dir: &TempDir) -> (LogAdapter, StateMachine) {
    let (stores, _, state_machine) = open(dir);
    // The suite purges entries that were never applied, so mark everything as applied.
    let all_applied = SharedState::default();
    all_applied.publish_applied(Some(at(u64::MAX)));
    (LogAdapter::new(stores, all_applied), state_machine)
}

pub(crate) fn open(dir: &TempDir) -> (Arc<Stores>, SharedState, StateMachine) {
    let (stores, _) = Stores::open(dir.path(), 1).unwrap();
    let records = OverlayRecords::with_base(stores.records.active(), Arc::default());
    let shared_state = SharedState::with_records(records);
    let applier = Applier {
        shared_state: shared_state.clone(),
        feed: FeedSender::default(),
        requests: Arc::new(RequestTracker::new(NodeId(1), Incarnation(1))),
        clock: Arc::<LogClock>::default(),
        marked_dead: Arc::default(),
        snapshot_wanted: Arc::default(),
        counters: Arc::default(),
    };
    let disk = Disk::Dir(Arc::clone(&stores));
    let state_machine = StateMachine::new(shared_state.clone(), applier.start().unwrap(), disk);
    (stores, shared_state, state_machine)
}

/// Returns the log id of the entry at this index.
pub(crate) fn at(index: u64) -> LogId {
    LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index }
}

#[tokio::test(flavor = "multi_thread")]
async fn openraft_storage_suite_passes() {
    Suite::test_all(TempDirBuilder).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn unapplied_entries_are_never_purged() {
    let dir = tempfile::tempdir().unwrap();
    let (stores, shared_state, mut machine) = open(&dir);
    let mut log = LogAdapter::new(Arc::clone(&stores), shared_state.clone());
    let entries = (0..10).map(|index| LogEntry::new(at(index), EntryPayload::Blank));
    log.blocking_append(entries).await.unwrap();

    // Holding a read lock on the state blocks the applier.
    let (locked_tx, locked_rx) = mpsc::channel();
    let (release_tx, release_rx) = mpsc::channel::<()>();
    let reading = thread::spawn(move || {
        let _state = shared_state.read();
        locked_tx.send(()).unwrap();
        release_rx.recv().unwrap();
    });
    locked_rx.recv().unwrap();
    let mut reader = log.clone();
    let applying = tokio::spawn(async move {
        // Like openraft, read each queued range only when it is about to be applied.
        for queued in [0..5, 5..10] {
            let entries = reader.entries_stream(queued).await;
            machine.apply(Box::pin(entries.map_ok(|entry| (entry, None)))).await.unwrap();
        }
        machine.applied_state().await.unwrap().0
    });
    log.purge(at(8)).await.unwrap();
    assert_eq!(stores.log.range(), 0..10);
    release_tx.send(()).unwrap();
    assert_eq!(applying.await.unwrap(), Some(at(9)));
    reading.join().unwrap();

    log.purge(at(8)).await.unwrap();
    assert_eq!(stores.log.range(), 9..10, "the next purge removes the remaining entries");
}

#[tokio::test]
async fn newest_snapshot_is_current_after_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let (log, mut machine) = stores(&dir);
    let built = machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    drop((log, machine));
    let (_log, mut machine) = stores(&dir);
    let current = machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(current.meta, built.meta);
}
