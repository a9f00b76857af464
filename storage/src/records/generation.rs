//! Fills a new generation with a state that was received from elsewhere, or stored in an older format.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;

use super::tree::Batch;
use super::{RecordBase, Shared, base};
use crate::error::StorageError;
use crate::files;
use crate::released::records::LegacyRecords;

/// Bytes of records to collect before they are written.
const BATCH_BYTES: usize = 8 * 1024 * 1024;
/// Memory that a record takes in a batch, in addition to its key and value.
const RECORD_OVERHEAD_BYTES: usize = 100;

/// A generation that is being filled. Dropping it removes the generation.
pub struct GenerationWriter {
    filler: Filler,
    /// Receives the complete generation.
    received: Option<Arc<Mutex<Option<RecordBase>>>>,
    permit: FillPermit,
}

impl GenerationWriter {
    pub(super) fn new(
        permit: FillPermit,
        generation: u64,
        received: Arc<Mutex<Option<RecordBase>>>,
    ) -> Result<Self, StorageError> {
        Ok(Self { filler: Filler::new(&permit.0, generation)?, received: Some(received), permit })
    }

    /// Returns the generation number.
    pub fn generation(&self) -> u64 {
        self.filler.base.generation()
    }

    /// Adds a record. The order of [`RecordBase::iter`] is the fastest.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        self.filler.put(key, value)
    }

    /// Marks the generation as complete. It is durable when this returns.
    pub fn finish(mut self, position: u64) -> Result<(), StorageError> {
        self.filler.write(Some(position))?;
        if let Some(received) = self.received.take() {
            *received.lock() = Some(self.filler.base.clone());
        }
        Ok(())
    }
}

impl Drop for GenerationWriter {
    fn drop(&mut self) {
        if self.received.is_some() {
            // Whatever remains is removed as a leftover.
            let _ = files::remove_dir(&self.permit.0.path_of(self.generation()));
        }
    }
}

/// Copies records of an older format into a generation.
pub(super) fn copy(
    shared: &Arc<Shared>,
    generation: u64,
    old: &LegacyRecords,
) -> Result<RecordBase, StorageError> {
    let mut filler = Filler::new(shared, generation)?;
    let position = old.copy(|key, value| filler.put(key, value))?;
    filler.write(Some(position))?;
    Ok(filler.base)
}

/// Writes records to an empty generation, in batches.
struct Filler {
    base: RecordBase,
    batch: Batch,
    bytes: usize,
}

impl Filler {
    fn new(shared: &Arc<Shared>, generation: u64) -> Result<Self, StorageError> {
        files::remove_dir(&shared.path_of(generation))?;
        Ok(Self { base: RecordBase::open(shared, generation)?, batch: Batch::new(), bytes: 0 })
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        self.batch.extend([base::stored((key, Some(value)))?]);
        self.bytes += RECORD_OVERHEAD_BYTES + key.len() + value.len();
        if self.bytes > BATCH_BYTES { self.write(None) } else { Ok(()) }
    }

    fn write(&mut self, position: Option<u64>) -> Result<(), StorageError> {
        self.bytes = 0;
        self.base.write(position, std::mem::take(&mut self.batch))?;
        while self.base.merge_next()? {}
        Ok(())
    }
}

/// The exclusive permit to fill a generation.
pub(super) struct FillPermit(Arc<Shared>);

impl FillPermit {
    pub(super) fn try_acquire(shared: &Arc<Shared>) -> Option<Self> {
        let was_taken = shared.filling.swap(true, Ordering::AcqRel);
        (!was_taken).then(|| Self(Arc::clone(shared)))
    }
}

impl Drop for FillPermit {
    fn drop(&mut self) {
        self.0.filling.store(false, Ordering::Release);
    }
}
