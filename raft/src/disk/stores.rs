//! An open data directory: the Raft log, the newest snapshot and its records.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock, mpsc};

use parking_lot::Mutex;
use serverv2_storage::{
    DataDir, DataDirId, LogStore, PurgedPosition, RecordStore, SnapshotStore, StorageError,
    WriteCallback,
};
use tokio::sync::oneshot;

use super::snapshot_format;
use crate::types::codec::{self, LogRecord};
use crate::types::status::SavedVote;
use crate::types::{INCARNATION_BITS, Vote};

/// The stores of a node's open data directory. They close in field order when the last reference is dropped.
pub(crate) struct Stores {
    pub(crate) log: LogStore<LogRecord>,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) records: RecordStore,
    pub(crate) dir: DataDir,
    /// The first error returned to openraft, in its original form.
    failed: OnceLock<StorageError>,
    /// A snapshot file that failed verification, by its path.
    damaged_snapshot: Mutex<Option<(PathBuf, StorageError)>>,
    /// Dropped last, to signal that the directory can be reopened.
    _closed: oneshot::Sender<()>,
}

impl Stores {
    /// Opens a node's data directory. The receiver completes once all stores are closed. Blocks on disk I/O.
    #[cfg(test)]
    pub(crate) fn open(
        path: &std::path::Path,
        node: u64,
    ) -> Result<(Arc<Self>, oneshot::Receiver<()>), StorageError> {
        Self::from_dir(DataDir::open(path, node)?, 0)
    }

    /// Opens the stores of an already open directory. `boots` is the boot count of the directory that it replaces.
    pub(crate) fn from_dir(
        mut dir: DataDir,
        boots: u64,
    ) -> Result<(Arc<Self>, oneshot::Receiver<()>), StorageError> {
        let log = LogStore::open_after(&mut dir, boots)?;
        let (snapshots, records) = open_state(&dir, &log)?;
        let log = continue_after_snapshot(&mut dir, log, &snapshots)?;
        let (closed, wait_closed) = oneshot::channel();
        let (failed, damaged_snapshot) = Default::default();
        let stores =
            Self { log, snapshots, records, dir, failed, damaged_snapshot, _closed: closed };
        stores.purge_damaged_entries()?;
        Ok((Arc::new(stores), wait_closed))
    }

    /// Purges the Raft log up to the snapshot if it has an unreadable entry. Fails if the snapshot does not cover that
    /// entry, which is then lost. openraft must not have read the log's state yet.
    pub(crate) fn purge_damaged_entries(&self) -> Result<(), StorageError> {
        let Some((index, error)) = self.log.damaged_entry() else { return Ok(()) };
        let meta = self.snapshots.current().map(|file| codec::decode_snapshot_meta(file.meta()));
        let last = meta.and_then(|meta| meta.ok()?.last_log_id);
        let Some(last) = last.filter(|last| last.index >= index) else { return Err(error) };
        tracing::warn!(%error, "purging damaged Raft log entries, which the snapshot covers");
        self.log.purge(PurgedPosition { index: last.index, meta: codec::encode_log_id(last) })
    }

    /// Verifies the current snapshot's file. Blocks on disk I/O.
    pub(crate) fn verify_snapshot(&self) {
        if let Some(file) = self.snapshots.current()
            && let Err(error) = snapshot_format::OpenSnapshot::check(&file)
        {
            *self.damaged_snapshot.lock() = Some((file.path(), error));
        }
    }

    /// Checks that the current snapshot's file has not been removed, which reading it does not show. Blocks on disk I/O.
    pub(crate) fn find_snapshot(&self) {
        let current = self.snapshots.current().map(|file| file.path());
        if let Some(path) = current.filter(|path| matches!(path.try_exists(), Ok(false))) {
            let error = StorageError::Corrupt(format!("{} is missing", path.display()));
            *self.damaged_snapshot.lock() = Some((path, error));
        }
    }

    /// Writes the small files again that are damaged, and whose content is in memory. Blocks on disk I/O.
    pub(crate) fn repair_small_files(&self) {
        let repaired = self.dir.repair_header().and_then(|()| self.records.active().repair_list());
        if let Err(error) = repaired {
            crate::log_limited!(warn, ""; %error, "cannot check or rewrite a file; retrying");
        }
    }

    /// Returns the damage that was found in the current snapshot's file, if any.
    pub(crate) fn snapshot_damage(&self) -> Option<StorageError> {
        let (path, error) = self.damaged_snapshot.lock().clone()?;
        self.snapshots.current().is_some_and(|file| file.path() == path).then_some(error)
    }

    /// Logs the state from which the node starts.
    pub(crate) fn log_startup_state(&self) {
        let vote = self.log.vote().and_then(|bytes| codec::decode_vote(&bytes).ok());
        let vote = vote.as_ref().map(SavedVote::from_vote);
        let range = self.log.range();
        tracing::info!(
            raft.vote_term = vote.map(|vote| vote.term),
            raft.vote_node = vote.map(|vote| vote.node.0),
            raft.first = range.start,
            raft.end = range.end,
            raft.snapshot = self.snapshots.position(),
            "opened the data directory"
        );
    }

    /// Returns the error that stopped the Raft log, or occurred while reading it or verifying the records.
    pub(crate) fn failed(&self) -> Option<StorageError> {
        self.failed.get().cloned().or_else(|| self.log.failed()).or_else(|| self.records.failed())
    }

    /// Records an error and converts it for openraft.
    pub(crate) fn record_error(&self, error: StorageError) -> io::Error {
        let _ = self.failed.set(error.clone());
        error.into()
    }

    pub(crate) fn boots(&self) -> u64 {
        self.log.boots()
    }

    pub(crate) fn dir_id(&self) -> DataDirId {
        self.dir.id()
    }
}

/// Raises the vote and the boot count to those in the snapshot, if the Raft log ends before it. The log's lost end may have
/// held them.
fn continue_after_snapshot(
    dir: &mut DataDir,
    log: LogStore<LogRecord>,
    snapshots: &SnapshotStore,
) -> Result<LogStore<LogRecord>, StorageError> {
    let end = log.range().end.max(log.purged().map_or(0, |purged| purged.index + 1));
    let Some(file) = snapshots.current().filter(|_| end <= snapshots.position()) else {
        return Ok(log);
    };
    let last = codec::decode_snapshot_meta(file.meta()).ok().and_then(|meta| meta.last_log_id);
    let vote = log.vote().and_then(|bytes| codec::decode_vote(&bytes).ok());
    if let Some(last) = last
        && vote.is_none_or(|vote| vote.leader_id < last.leader_id)
    {
        let vote = codec::encode_vote(&Vote { leader_id: last.leader_id, committed: false });
        write_durably(|done| log.save_vote(vote, done))?;
    }
    let read = snapshot_format::OpenSnapshot::open(&file).and_then(|opened| opened.read());
    let (_, snapshot, _) = read.map_err(|error| snapshot_format::unreadable(&file, &error))?;
    let (machine, _) = snapshot.restore();
    let own = machine.nodes().find(|node| node.id.0 == dir.node());
    let boots = own.map_or(0, |node| node.incarnation.0 >> INCARNATION_BITS);
    if boots < log.boots() {
        return Ok(log);
    }
    drop(log);
    LogStore::open_after(dir, boots)
}

/// Opens the newest snapshot and its records. Corrupt state is rebuilt if the Raft log is complete.
fn open_state(
    dir: &DataDir,
    log: &LogStore<LogRecord>,
) -> Result<(SnapshotStore, RecordStore), StorageError> {
    let is_log_complete =
        log.purged().is_none() && log.range().start == 0 && log.damaged_entry().is_none();
    match check_state(dir, log) {
        Err(StorageError::Corrupt(reason)) if is_log_complete => {
            tracing::warn!(
                why = reason,
                "the stored state is corrupt; rebuilding it from the complete Raft log"
            );
            dir.discard_state()?;
            check_state(dir, log)
        }
        checked => checked,
    }
}

fn check_state(
    dir: &DataDir,
    log: &LogStore<LogRecord>,
) -> Result<(SnapshotStore, RecordStore), StorageError> {
    let snapshots = SnapshotStore::open(dir)?;
    let purged = log.purged().map_or(0, |purged| purged.index);
    if snapshots.position() < purged {
        return Err(StorageError::Corrupt(format!(
            "the Raft log is purged up to {purged}, but the snapshot that covers those entries is missing from {}",
            dir.path().join("snapshots").display()
        )));
    }
    let records = open_records(dir, &snapshots)?;
    Ok((snapshots, records))
}

/// Opens the records of the newest snapshot, at its position.
fn open_records(dir: &DataDir, snapshots: &SnapshotStore) -> Result<RecordStore, StorageError> {
    let Some(file) = snapshots.current() else {
        return RecordStore::open_with(dir, 0, |base| match base.position() {
            0 => Ok(()),
            position => Err(StorageError::Corrupt(format!(
                "the records are at position {position}, but the matching snapshot is missing"
            ))),
        });
    };
    let opened = snapshot_format::OpenSnapshot::check(&file)?;
    RecordStore::open_with(dir, opened.header.generation, |base| {
        snapshot_format::catch_up(base, &file, snapshots.position())
    })
}

/// Submits a write to the Raft log and waits until it is durable.
pub(crate) fn write_durably(
    write: impl FnOnce(WriteCallback) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    let (sender, durable) = mpsc::channel();
    let done = Box::new(move |result| {
        // Cannot fail: the receiver is waiting below.
        let _ = sender.send(result);
    });
    write(done)?;
    durable
        .recv()
        .unwrap_or_else(|_| Err(StorageError::Stopped("the Raft log was closed".to_owned())))
}
