//! openraft's log storage, implemented on the `storage` crate.
//!
//! An append returns once the entries are readable, and calls back once they are durable. Saving a vote returns once it
//! is durable. Truncating, purging and saving the committed position do not wait for the disk (see
//! [`serverv2_storage::LogStore`]).
//!
//! An entry that is no longer in the log's cache is read from disk on the blocking pool. This happens during recovery
//! and for followers that are far behind.
//!
//! An entry that cannot be read stops the node only if the state machine needs it. Replication waits instead, until
//! `consensus/repair.rs` has purged the entry.
//!
//! No entry is purged before this node has applied it, even if openraft requests that, because entries queued for the
//! state machine are read from here.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use serverv2_storage::{PurgedPosition, StorageError};
use tokio::sync::oneshot;

use super::stores::Stores;
use crate::state::SharedState;
use crate::types::codec::{self, LogRecord};
use crate::types::{LogEntry, LogId, TypeConfig, Vote};

/// Maximum size of the entries in one read for replication.
const REPLICATION_READ_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Implements openraft's log storage and log reader. Clones share the log.
#[derive(Clone)]
pub(crate) struct LogAdapter {
    stores: Arc<Stores>,
    /// The state to which the entries are applied.
    shared_state: SharedState,
    /// Whether a failed read leaves the node running.
    is_probe: bool,
}

impl LogAdapter {
    pub(crate) fn new(stores: Arc<Stores>, shared_state: SharedState) -> Self {
        Self { stores, shared_state, is_probe: false }
    }

    async fn try_read(
        &self,
        range: Range<u64>,
        bytes_max: usize,
    ) -> Result<Vec<LogEntry>, StorageError> {
        let records = if self.stores.log.is_cached_from(range.start) {
            self.stores.log.read(range, bytes_max)
        } else {
            let stores = Arc::clone(&self.stores);
            let reading = tokio::task::spawn_blocking(move || stores.log.read(range, bytes_max));
            reading.await.map_err(|error| StorageError::Stopped(error.to_string()))?
        };
        Ok(records?.into_iter().map(|record| record.0).collect())
    }

    async fn read(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<LogEntry>, io::Error> {
        let read = self.try_read(range, bytes_max).await;
        read.map_err(
            |error| if self.is_probe { error.into() } else { self.stores.record_error(error) },
        )
    }

    /// Reads the entries by which openraft finds each term's first one at startup, and purges them if one is damaged.
    pub(crate) async fn purge_damaged_entries(&self) -> Result<(), StorageError> {
        let (mut probe, range) = (Self { is_probe: true, ..self.clone() }, self.stores.log.range());
        if let Ok([first]) = probe.read(range.start..range.start + 1, 0).await.as_deref()
            && let Ok([last]) = probe.read(range.end - 1..range.end, 0).await.as_deref()
        {
            // openraft gets any error that remains when it repeats this.
            let _ = probe.get_key_log_ids(first.log_id..=last.log_id).await;
        }
        self.stores.purge_damaged_entries()
    }

    fn last_purged(&self) -> Result<Option<LogId>, io::Error> {
        let purged = self.stores.log.purged();
        purged.map(|purged| codec::decode_log_id(&purged.meta).map_err(undecodable)).transpose()
    }
}

impl RaftLogReader<TypeConfig> for LogAdapter {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<LogEntry>, io::Error> {
        let start = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => index.saturating_add(1),
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        self.read(start..end, usize::MAX).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, io::Error> {
        // openraft sends an empty result as a heartbeat, and reads again.
        Ok(self.try_read(start..end, REPLICATION_READ_BYTES_MAX).await.unwrap_or_else(|error| {
            if !matches!(error, StorageError::Corrupt(_)) {
                log_unreadable(&error);
            }
            Vec::new()
        }))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        self.stores
            .log
            .vote()
            .map(|bytes| codec::decode_vote(&bytes).map_err(undecodable))
            .transpose()
    }
}

impl RaftLogStorage<TypeConfig> for LogAdapter {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let last_purged_log_id = self.last_purged()?;
        let range = self.stores.log.range();
        let last = match range.end.checked_sub(1).filter(|last| *last >= range.start) {
            Some(last) => {
                self.read(last..range.end, usize::MAX).await?.pop().map(|entry| entry.log_id)
            }
            None => None,
        };
        Ok(LogState { last_purged_log_id, last_log_id: last.or(last_purged_log_id) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let (sender, durable) = oneshot::channel();
        let done = Box::new(move |result| {
            // The receiver is dropped when the node is stopping.
            let _ = sender.send(result);
        });
        self.stores.log.save_vote(codec::encode_vote(vote), done)?;
        durable.await.map_err(|_| io::Error::other("the log writer has stopped"))??;
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        if let Some(committed) = committed {
            self.stores.log.save_committed(codec::encode_log_id(committed))?;
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        let committed = self.stores.log.committed();
        committed.map(|bytes| codec::decode_log_id(&bytes).map_err(undecodable)).transpose()
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let records: Vec<_> = entries.into_iter().map(LogRecord).collect();
        #[cfg(feature = "failpoints")]
        for record in &records {
            if let openraft::EntryPayload::Normal(batch) = &record.0.payload {
                crate::failpoints::appended(&batch.0);
            }
        }
        let done = Box::new(move |result: Result<(), StorageError>| {
            callback.io_completed(result.map_err(io::Error::from));
        });
        Ok(self.stores.log.append(records, done)?)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        Ok(self.stores.log.truncate_from(last.map_or(0, |last| last.index + 1))?)
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        // Remaining entries are removed by the next purge. If the log ends before `upto`, the next append would leave a
        // gap and is rejected: the node then stops rather than lose an entry, and recovers all entries on restart.
        let Some(applied) = self.shared_state.applied_up_to(upto) else { return Ok(()) };
        if applied.index < upto.index {
            crate::log_limited!(warn, ""; raft.index = upto.index, raft.applied = applied.index, "not purging Raft log entries that are not applied yet");
        }
        let metadata = codec::encode_log_id(applied);
        Ok(self.stores.log.purge(PurgedPosition { index: applied.index, meta: metadata })?)
    }
}

/// Logs a failed read that the node survives, and that shows no damage.
pub(super) fn log_unreadable(error: &StorageError) {
    crate::log_limited!(warn, error; %error, "cannot read old Raft log entries; retrying");
}

fn undecodable(reason: impl std::fmt::Display) -> io::Error {
    StorageError::Undecodable(format!("the Raft log's metadata: {reason}")).into()
}
