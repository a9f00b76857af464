//! Fills a new generation with a state that was received from elsewhere.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::progress::Progress;
use super::ranges::RangesBuilder;
use super::{RecordBase, RecordsState, SYNC_BYTES, split_value};
use crate::error::StorageError;
use crate::keys;

/// A generation that is being filled. If it is never activated, it is a leftover.
pub struct GenerationWriter {
    base: RecordBase,
    unsynced: usize,
    ranges: RangesBuilder,
    _permit: FillPermit,
}

impl GenerationWriter {
    pub(super) fn new(base: RecordBase, permit: FillPermit) -> Self {
        Self { base, unsynced: 0, ranges: RangesBuilder::new(&[], 0), _permit: permit }
    }

    /// Returns the generation number.
    pub fn generation(&self) -> u64 {
        self.base.generation
    }

    /// Adds a record.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        self.ranges.add(key, value);
        for (at, piece) in split_value(key, value)?.into_iter().enumerate() {
            self.unsynced += piece.len();
            self.base.table().insert(keys::record_piece(key, at), piece)?;
        }
        if self.unsynced > SYNC_BYTES {
            self.unsynced = 0;
            self.base.shared.sync()?;
        }
        Ok(())
    }

    /// Marks the generation as complete. It is durable when this returns.
    pub fn finish(self, position: u64) -> Result<(), StorageError> {
        let ranges = self.ranges.finish();
        self.base.range_files().save(position, &ranges)?;
        self.base.put_progress(Progress { position, sum: ranges.sum(), target: None })?;
        self.base.shared.sync()
    }
}

/// The exclusive permit to fill a generation.
pub(super) struct FillPermit(Arc<RecordsState>);

impl FillPermit {
    pub(super) fn try_acquire(shared: &Arc<RecordsState>) -> Option<Self> {
        let was_taken = shared.filling.swap(true, Ordering::AcqRel);
        (!was_taken).then(|| Self(Arc::clone(shared)))
    }
}

impl Drop for FillPermit {
    fn drop(&mut self) {
        self.0.filling.store(false, Ordering::Release);
    }
}
