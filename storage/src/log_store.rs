//! A node's Raft log store: entries, the vote, and the committed and purged positions.
//!
//! Reads do not wait for writes. A change is visible to readers immediately, in memory, and the writer thread persists
//! changes in the same order. Only appends and votes have durability callbacks. Truncating, purging and saving the
//! committed position return immediately. This is safe because the state is also correct if a crash loses any of them.
//!
//! Readers see the last durable vote, never one that is still being written.

use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::durable::{DurableWriter, WriteBackend, WriteCallback};
use crate::error::StorageError;
use crate::header::DataDir;
use crate::histogram::{DurationHistogram, SizeHistogram};
use crate::log_cache::{CACHE_BYTES_MAX, CACHE_ENTRIES_MAX, EntryStamp, LogCache};
use crate::released;
use crate::values::PurgedPosition;
use crate::wal::{self, EntryLocations, Wal, WalReader};

/// A Raft log entry, which this crate only encodes and decodes.
pub trait Record: Clone + Send + Sync + Sized + 'static {
    /// Returns the entry's index in the log.
    fn index(&self) -> u64;

    /// Encodes the entry. Runs on the writer thread. An error stops the store.
    fn encode(&self) -> Result<Vec<u8>, String>;

    /// Decodes an entry. Must not panic. An error means that the bytes are corrupt.
    fn decode(bytes: &[u8]) -> Result<Self, String>;

    /// Returns how much more memory the entry uses than its encoding does.
    fn overhead_bytes(&self) -> usize {
        0
    }
}

struct LogState<R> {
    vote: Option<Vec<u8>>,
    committed: Option<Vec<u8>>,
    purged: Option<PurgedPosition>,
    /// The readable indexes.
    range: Range<u64>,
    cache: LogCache<R>,
}

enum Write<R> {
    Vote(Vec<u8>),
    /// Each entry has a stamp, which tells it apart from another that reuses its index after a truncation.
    Append(Vec<(EntryStamp, R)>),
    TruncateFrom(u64),
    Purge(PurgedPosition),
    Committed(Vec<u8>),
    /// Continues the log in a new file; see [`LogStore::seal`].
    Seal,
    /// Removes the files that hold only purged entries.
    DropPurged,
}

/// An open Raft log. There is one per data directory, shared by reference.
pub struct LogStore<R> {
    state: Arc<Mutex<LogState<R>>>,
    // Held while a change is applied in memory and queued, so that the order on disk matches the order in memory. It is
    // separate from the lock of `state`, which the writer needs in order to drain the queue.
    write_order: Mutex<()>,
    reader: Arc<WalReader>,
    syncs: Arc<DurationHistogram>,
    sizes: Arc<SizeHistogram>,
    boots: u64,
    // Must be the last field: dropping it commits the queued writes.
    durable: DurableWriter<Write<R>>,
}

impl<R: Record> LogStore<R> {
    /// Opens a data directory's Raft log, and durably increments its boot count.
    pub fn open(dir: &mut DataDir) -> Result<Self, StorageError> {
        Self::open_after(dir, 0)
    }

    /// Like [`Self::open`], for a directory that replaces one whose boot count was `boots`.
    pub fn open_after(dir: &mut DataDir, boots: u64) -> Result<Self, StorageError> {
        Self::open_with(dir, boots, CACHE_ENTRIES_MAX, CACHE_BYTES_MAX)
    }

    fn open_with(
        dir: &mut DataDir,
        boots: u64,
        cache_entries_max: usize,
        cache_bytes_max: usize,
    ) -> Result<Self, StorageError> {
        let mut wal = open_wal(dir)?;
        let reader = Arc::clone(wal.reader());
        let range = reader.range();
        let mut cache = LogCache::new(range.end, cache_entries_max, cache_bytes_max);
        for index in range.clone().rev() {
            let bytes = match reader.entry(index) {
                // The caller decides whether it needs the entry.
                Err(StorageError::Corrupt(_)) => break,
                read => read?,
            };
            let record: R = decode(index, &bytes)?;
            let size = bytes.len() + record.overhead_bytes();
            if !cache.push_older(index, record, size) {
                break;
            }
        }
        let boots = wal.state().boots.max(boots) + 1;
        wal.record_boot(boots)?;
        wal.sync()?;
        wal.sync_high_water_mark()?;
        if dir.is_new() {
            dir.set_ready()?;
        }
        let wal::WalState { vote, committed, purged, .. } = wal.state().clone();
        let state = LogState { vote, committed, purged, range, cache };
        let state = Arc::new(Mutex::new(state));
        let sizes = Arc::<SizeHistogram>::default();
        let (shared, writer_sizes) = (Arc::clone(&state), Arc::clone(&sizes));
        let syncs = Arc::clone(wal.syncs());
        let writer = LogWriter { wal, state: shared, sizes: writer_sizes };
        let (write_order, durable) = (Mutex::new(()), DurableWriter::start(writer)?);
        Ok(Self { state, write_order, reader, syncs, sizes, boots, durable })
    }

    /// Returns the number of times that this directory has been opened, including this one.
    pub fn boots(&self) -> u64 {
        self.boots
    }

    /// Returns the histogram of this process's sync durations, one per commit of the writer.
    pub fn syncs(&self) -> &Arc<DurationHistogram> {
        &self.syncs
    }

    /// Returns the histogram of the encoded sizes of the entries that this process has made durable.
    pub fn sizes(&self) -> &Arc<SizeHistogram> {
        &self.sizes
    }

    /// Returns the error that stopped the writer, if any.
    pub fn failed(&self) -> Option<StorageError> {
        self.durable.failed()
    }

    /// Returns the last durable vote.
    pub fn vote(&self) -> Option<Vec<u8>> {
        self.state.lock().vote.clone()
    }

    /// Saves a vote. `done` is called once it is durable.
    pub fn save_vote(&self, vote: Vec<u8>, done: WriteCallback) -> Result<(), StorageError> {
        self.durable.push(Write::Vote(vote), Some(done))
    }

    /// Returns the last saved committed position.
    pub fn committed(&self) -> Option<Vec<u8>> {
        self.state.lock().committed.clone()
    }

    /// Saves the committed position lazily. It never becomes durable before the entries appended so far.
    pub fn save_committed(&self, committed: Vec<u8>) -> Result<(), StorageError> {
        self.state.lock().committed = Some(committed.clone());
        self.durable.set_lazy(Write::Committed(committed))
    }

    /// Returns the position up to which the log has been purged.
    pub fn purged(&self) -> Option<PurgedPosition> {
        self.state.lock().purged.clone()
    }

    /// Returns the readable indexes.
    pub fn range(&self) -> Range<u64> {
        self.state.lock().range.clone()
    }

    /// Returns the last entry to purge so that the log's full files take about `bytes`, or `None` if they take no more.
    pub fn last_beyond(&self, bytes: u64) -> Option<u64> {
        self.reader.last_beyond(bytes)
    }

    /// Appends consecutive entries. They are readable when this returns, and `done` is called once they are durable.
    pub fn append(&self, records: Vec<R>, done: WriteCallback) -> Result<(), StorageError> {
        let _order = self.write_order.lock();
        let mut state = self.state.lock();
        let mut stamped = Vec::with_capacity(records.len());
        for record in records {
            let index = record.index();
            let empty = state.range.is_empty();
            if index < state.range.start || (!empty && index != state.range.end) {
                let range = &state.range;
                return Err(StorageError::Stopped(format!(
                    "entry {index} would leave a gap after {range:?}"
                )));
            }
            if empty {
                state.range.start = index;
            }
            state.range.end = index + 1;
            stamped.push((state.cache.push(index, record.clone()), record));
        }
        drop(state);
        self.durable.push(Write::Append(stamped), Some(done))
    }

    /// Removes the entries from this index onwards.
    pub fn truncate_from(&self, index: u64) -> Result<(), StorageError> {
        let _order = self.write_order.lock();
        let mut state = self.state.lock();
        state.cache.truncate_from(index);
        state.range.end = state.range.end.min(index.max(state.range.start));
        drop(state);
        self.durable.push(Write::TruncateFrom(index), None)
    }

    /// Removes the entries up to and including a position, which may be beyond the last entry.
    pub fn purge(&self, purged: PurgedPosition) -> Result<(), StorageError> {
        let _order = self.write_order.lock();
        let mut state = self.state.lock();
        if state.purged.as_ref().is_some_and(|before| before.index >= purged.index) {
            return Ok(());
        }
        state.cache.purge(purged.index);
        let start = state.range.start.max(purged.index + 1);
        state.range = start..state.range.end.max(start);
        state.purged = Some(purged.clone());
        drop(state);
        self.durable.push(Write::Purge(purged), None)
    }

    /// Continues the log in a new file, and stops the existing files from being reused. `done` is called once that is
    /// durable. Purging the entries that exist at that time then leaves none of their bytes in any file, provided that
    /// the store is not reopened in between.
    pub fn seal(&self, done: WriteCallback) -> Result<(), StorageError> {
        self.durable.push(Write::Seal, Some(done))
    }

    /// Calls `done` once all purges so far are durable and their files are gone.
    pub fn flush_purges(&self, done: WriteCallback) -> Result<(), StorageError> {
        let _order = self.write_order.lock();
        self.durable.push(Write::DropPurged, Some(done))
    }

    /// Verifies one more file, and starts again after the last. [`Self::damage`] returns what it finds. Blocks on disk
    /// I/O.
    pub fn verify_next(&self) -> Result<(), StorageError> {
        self.reader.verify_next()
    }

    /// Like [`Self::verify_next`], for the file with this entry and all later ones.
    pub fn verify_from(&self, index: u64) -> Result<(), StorageError> {
        self.reader.verify_from(index)
    }

    /// Returns the damage that was found in the log's files, if any, and the index after their last entry. To remove
    /// those files, purge the entries before that index and call [`Self::flush_purges`].
    pub fn damage(&self) -> Option<(StorageError, u64)> {
        self.reader.damage().map(|(damage, end)| (damage.error, end))
    }

    /// Returns the last entry that is known to be unreadable, and its error.
    pub fn damaged_entry(&self) -> Option<(u64, StorageError)> {
        let (damage, _) = self.reader.damage()?;
        damage.entry.filter(|index| self.range().contains(index)).zip(Some(damage.error))
    }

    /// Returns whether the entries from this index on are in memory, so that reading them needs no disk.
    pub fn is_cached_from(&self, index: u64) -> bool {
        let state = self.state.lock();
        index.max(state.range.start) >= state.cache.range().start
    }

    /// Returns the log's entries in a range, in order. Stops early once their size exceeds `bytes_max`, but always
    /// returns the first.
    pub fn read(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<R>, StorageError> {
        let state = self.state.lock();
        let start = range.start.max(state.range.start);
        let end = range.end.min(state.range.end).max(start);
        let cached_from = state.cache.range().start.clamp(start, end);
        let cached: Vec<(R, usize)> = state
            .cache
            .read(cached_from..end)
            .map(|(record, bytes)| (record.clone(), bytes))
            .collect();
        drop(state);

        let mut found = Vec::with_capacity((end - start) as usize);
        let mut bytes_read = 0;
        for index in start..cached_from {
            let (record, bytes) = match self.read_one(index) {
                Ok(found) => found,
                // Purged, truncated or replaced while it was being read.
                Err(_) if index < self.range().start => continue,
                Err(_) if index >= self.range().end => return Ok(found),
                Err(_) => self.retry_read(index)?,
            };
            bytes_read += bytes;
            if bytes_read > bytes_max && !found.is_empty() {
                return Ok(found);
            }
            found.push(record);
        }
        for (record, bytes) in cached {
            bytes_read += bytes;
            if bytes_read > bytes_max && !found.is_empty() {
                break;
            }
            found.push(record);
        }
        Ok(found)
    }

    fn read_one(&self, index: u64) -> Result<(R, usize), StorageError> {
        let bytes = self.reader.entry(index)?;
        Ok((decode(index, &bytes)?, bytes.len()))
    }

    /// Retries a failed read, because another entry may have replaced the one that could not be read.
    fn retry_read(&self, index: u64) -> Result<(R, usize), StorageError> {
        let state = self.state.lock();
        let cached = state.cache.read(index..index + 1).next();
        if let Some((record, bytes)) = cached {
            return Ok((record.clone(), bytes));
        }
        drop(state);
        self.read_one(index)
    }
}

/// Opens or creates a data directory's WAL, first migrating an older format.
fn open_wal(dir: &mut DataDir) -> Result<Wal, StorageError> {
    if dir.is_new() {
        return Wal::create(dir, wal::WalState::default(), EntryLocations::default());
    }
    released::log::migrate(dir)?;
    Wal::open(dir)
}

/// The writer thread's state.
struct LogWriter<R> {
    wal: Wal,
    state: Arc<Mutex<LogState<R>>>,
    sizes: Arc<SizeHistogram>,
}

impl<R: Record> WriteBackend for LogWriter<R> {
    type Write = Write<R>;

    fn commit(&mut self, writes: Vec<Write<R>>) -> Result<(), StorageError> {
        let (mut vote, mut has_purged) = (None, false);
        let mut appended: Vec<(u64, EntryStamp, usize, usize)> = Vec::new();
        self.wal.leave_damage()?;
        for write in writes {
            match write {
                Write::Vote(bytes) => {
                    self.wal.vote(&bytes)?;
                    vote = Some(bytes);
                }
                Write::Append(records) => {
                    for (stamp, record) in &records {
                        let bytes = record.encode().map_err(StorageError::Stopped)?;
                        self.wal.append(record.index(), &bytes)?;
                        appended.push((
                            record.index(),
                            *stamp,
                            bytes.len(),
                            record.overhead_bytes(),
                        ));
                    }
                }
                Write::TruncateFrom(index) => self.wal.truncate_from(index)?,
                Write::Purge(purged) => {
                    self.wal.purge(&purged)?;
                    has_purged = true;
                }
                Write::Committed(bytes) => self.wal.committed(&bytes)?,
                Write::Seal => self.wal.seal()?,
                Write::DropPurged => has_purged = true,
            }
        }
        self.wal.sync()?;
        if has_purged {
            self.wal.drop_purged()?;
        }
        let mut state = self.state.lock();
        if vote.is_some() {
            state.vote = vote;
        }
        for (index, stamp, bytes, overhead) in appended {
            state.cache.set_durable(index, stamp, bytes + overhead);
            self.sizes.add(bytes);
        }
        state.cache.evict();
        Ok(())
    }

    fn close(&mut self) {
        // The high-water mark is the WAL's frame count, kept in a separate file to detect a WAL that has lost its end.
        // Best effort: a crash skips this sync too, but a current mark detects more data loss.
        if let Err(error) = self.wal.sync_high_water_mark() {
            tracing::warn!(%error, "failed to sync the Raft log's high-water mark");
        }
    }
}

fn decode<R: Record>(index: u64, bytes: &[u8]) -> Result<R, StorageError> {
    let record = R::decode(bytes).map_err(|why| {
        StorageError::Undecodable(format!("entry {index} of the Raft log: {why}"))
    })?;
    if record.index() == index {
        Ok(record)
    } else {
        Err(StorageError::Corrupt(format!("entry {index} contains index {}", record.index())))
    }
}

#[cfg(test)]
mod damage_tests;
#[cfg(test)]
pub(crate) mod tests;
