//! Scrubbing: removes from a running node's files all data that its state no longer contains.
//!
//! 1. A snapshot brings the records up to date. The snapshot file still contains the keys of the removed records.
//! 2. The Raft log continues in a new file, and a second snapshot covers all entries in the older files.
//! 3. Those entries are purged and their files removed.
//! 4. The records are rewritten, and abandoned snapshot transfers are removed.
//!
//! Only entries that a durable snapshot covers are purged, as always, and a follower that still needs them receives
//! that snapshot. An interrupted scrub leaves a valid data directory, and the next one starts from the beginning.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use serverv2_machine::Tick;
use serverv2_storage::{SnapshotFile, StorageError, WriteCallback};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use crate::disk::snapshot_format::OpenSnapshot;
use crate::disk::state_machine::position;
use crate::disk::stores::Stores;
use crate::node::RaftNode;
use crate::types::codec;
use crate::types::error::ProposeError;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout for the snapshots and the purge.
const PURGE_TIMEOUT: Duration = Duration::from_secs(600);
/// Time for which a leader postpones the purge, so that a follower that is slightly behind needs no snapshot.
const FOLLOWER_WAIT: Duration = Duration::from_secs(5);

/// Error returned when a node's files were not scrubbed. It is safe to try again.
#[derive(Debug, thiserror::Error)]
pub enum ScrubError {
    /// The node is stopping.
    #[error("the node is shutting down")]
    Stopped,
    /// The cluster did not commit an entry.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// A snapshot transfer is in progress, or the disk is too slow.
    #[error("a snapshot transfer is in progress, or the disk is slow")]
    Busy,
    /// A file could not be written or removed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl RaftNode {
    /// Removes from the data directory everything that was deleted by the entries up to `applied`.
    pub(crate) async fn scrub(self: Arc<Self>, applied: u64) -> Result<(), ScrubError> {
        let (stores, stop) = (self.open_stores()?, self.stop.clone());
        let verifying = tokio::task::spawn_blocking(move || {
            // A complete Raft log can still replace damaged records.
            if stores.log.purged().is_none() {
                stores.records.verify_again();
                while stop.borrow().is_none() && stores.records.verify_next()? {}
            }
            Ok::<_, StorageError>(())
        });
        verifying.await.map_err(|_| ScrubError::Stopped)??;
        timeout(PURGE_TIMEOUT, self.scrub_log(applied)).await.unwrap_or(Err(ScrubError::Busy))?;
        let (stores, stop) = (self.open_stores()?, self.stop.clone());
        let rewriting = tokio::task::spawn_blocking(move || {
            let current = stores.snapshots.position();
            stores.snapshots.remove_prepared(|file| is_received_before(file, current))?;
            stores.records.rewrite(move || stop.borrow().is_some())
        });
        let is_rewritten = rewriting.await.map_err(|_| ScrubError::Stopped)??;
        if is_rewritten { Ok(()) } else { Err(ScrubError::Busy) }
    }

    /// A scrub in the future, by a clock that has since been set back, does not count.
    pub(crate) async fn time_since_scrub(&self) -> Result<Option<Duration>, ScrubError> {
        let stores = self.open_stores()?;
        let reading = tokio::task::spawn_blocking(move || stores.records.rewritten_at());
        Ok(reading.await.map_err(|_| ScrubError::Stopped)?.and_then(|at| at.elapsed().ok()))
    }

    async fn scrub_log(&self, applied: u64) -> Result<(), ScrubError> {
        self.snapshot_at(applied).await?;
        // The second snapshot needs a later index than the first.
        self.propose(Tick, None).await?;
        self.write_log(|stores, done| stores.log.seal(done)).await?;
        let last = self.open_stores()?.log.range().end.saturating_sub(1);
        self.snapshot_at(last).await?;
        let deadline = Instant::now() + FOLLOWER_WAIT;
        while self.open_stores()?.log.purged().is_none_or(|purged| purged.index < last) {
            let (is_covered, is_replicated) = self.purge_conditions(last);
            if is_covered && (is_replicated || Instant::now() >= deadline) {
                self.raft.trigger().purge_log(last).await.map_err(|_| ScrubError::Stopped)?;
            }
            sleep(POLL_INTERVAL).await;
        }
        self.write_log(|stores, done| stores.log.flush_purges(done)).await
    }

    /// Returns whether openraft knows of a snapshot that covers this index, and whether all followers have the entry.
    fn purge_conditions(&self, index: u64) -> (bool, bool) {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        let mut followers = metrics.replication.iter().flat_map(|progress| progress.values());
        let is_replicated = followers.all(|matched| matched.is_some_and(|at| at.index >= index));
        (metrics.snapshot.is_some_and(|at| at.index >= index), is_replicated)
    }

    /// Waits until the records on disk include this index.
    async fn snapshot_at(&self, index: u64) -> Result<(), ScrubError> {
        while self.open_stores()?.records.active().position() < index {
            if self.shared_state.applied().is_some_and(|applied| applied.index >= index) {
                // Ignored while a snapshot is being built.
                self.raft.trigger().snapshot().await.map_err(|_| ScrubError::Stopped)?;
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn write_log(
        &self,
        write: fn(&Stores, WriteCallback) -> Result<(), StorageError>,
    ) -> Result<(), ScrubError> {
        let (sender, durable) = oneshot::channel();
        let done: WriteCallback = Box::new(move |result| {
            // The receiver is dropped when the node is stopping.
            let _ = sender.send(result);
        });
        write(&*self.open_stores()?, done)?;
        Ok(durable.await.map_err(|_| ScrubError::Stopped)??)
    }

    /// Returns the stores. Holding them delays a shutdown.
    fn open_stores(&self) -> Result<Arc<Stores>, ScrubError> {
        self.stores.upgrade().filter(|_| self.stop.borrow().is_none()).ok_or(ScrubError::Stopped)
    }
}

/// Returns whether a snapshot came from a peer and is older than `current`, so that it will never be installed.
fn is_received_before(file: &SnapshotFile, current: u64) -> bool {
    let Ok(meta) = codec::decode_snapshot_meta(file.meta()) else { return false };
    let at = position(&meta);
    at < current && OpenSnapshot::open(file).is_ok_and(|opened| opened.header.from == at)
}
