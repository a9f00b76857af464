//! Verifies each range of records before anything in it is returned or changed.
//!
//! A range is verified on first use, or earlier by [`RecordStore::verify_next`]. An unverified range is never written,
//! split or merged, so it can be read while the base advances.
//!
//! After a failure, all reads fail. The saved ranges are removed too, so that the next opening verifies all records.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::OnceLock;

use parking_lot::Mutex;

use super::progress::RecordsChecksum;
use super::ranges::{RangeFiles, Ranges};
use super::{KeyValue, RecordBase, RecordStore};
use crate::error::StorageError;
use crate::keys;

/// Total weight up to which all ranges are verified on opening, because that takes no noticeable time.
const IMMEDIATE_WEIGHT_MAX: u64 = 4 * 1024 * 1024;
/// Sorts after the stored keys of all records.
pub(super) const AFTER_ALL_KEYS: &[u8] = &[u8::MAX];

/// The progress of verifying a base.
pub(super) struct Verification {
    state: Mutex<VerificationState>,
    /// Held while a range is being verified.
    running: Mutex<()>,
    failed: OnceLock<StorageError>,
}

struct VerificationState {
    /// The position that the ranges describe.
    position: u64,
    ranges: Ranges,
    /// The starts of the ranges that have yet to be verified.
    unverified: BTreeSet<Vec<u8>>,
}

impl Verification {
    /// Creates the state of a base whose ranges have not been loaded.
    pub(super) fn new(position: u64, sum: RecordsChecksum) -> Self {
        let ranges = Ranges::single(sum);
        let state = VerificationState { position, ranges, unverified: BTreeSet::new() };
        Self { state: Mutex::new(state), running: Mutex::default(), failed: OnceLock::new() }
    }

    /// Returns the error of an earlier verification, if any.
    pub(super) fn check(&self) -> Result<(), StorageError> {
        self.failed.get().cloned().map_or(Ok(()), Err)
    }

    pub(super) fn ranges(&self) -> Ranges {
        self.state.lock().ranges.clone()
    }

    /// Updates the ranges. The unverified ones must be unchanged.
    pub(super) fn update(&self, position: u64, ranges: Ranges) {
        let mut state = self.state.lock();
        (state.position, state.ranges) = (position, ranges);
    }

    /// Replaces all ranges.
    pub(super) fn reset(&self, position: u64, ranges: Ranges, unverified: BTreeSet<Vec<u8>>) {
        let _running = self.running.lock();
        *self.state.lock() = VerificationState { position, ranges, unverified };
    }

    /// Returns the start of the first unverified range that overlaps an inclusive range of stored keys.
    fn first_unverified(&self, from: &[u8], to: &[u8]) -> Option<Vec<u8>> {
        let state = self.state.lock();
        if state.unverified.is_empty() || from > to {
            return None;
        }
        let bounds = (Bound::Included(state.ranges.start_of(from)), Bound::Included(to));
        state.unverified.range::<[u8], _>(bounds).next().cloned()
    }
}

impl RecordStore {
    /// Verifies one more range of the active generation, unless it is being written. Returns whether it did. Also fails
    /// if a reader has found corruption. Blocks on disk I/O.
    pub fn verify_next(&self) -> Result<bool, StorageError> {
        // The lock keeps the generation from being replaced and dropped meanwhile.
        let guard = self.shared.write_lock.try_lock();
        let base = self.active();
        base.verification.check()?;
        match base.verification.first_unverified(&[], AFTER_ALL_KEYS) {
            Some(start) if guard.is_some() => base.verify_range(&start).map(|()| true),
            _ => Ok(false),
        }
    }

    /// Returns the error with which verifying the active generation has failed, if any.
    pub fn failed(&self) -> Option<StorageError> {
        self.active().verification.check().err()
    }
}

impl RecordBase {
    pub(super) fn range_files(&self) -> RangeFiles {
        RangeFiles::new(self.shared.db().path(), self.generation)
    }

    /// Loads the ranges of the state that the table should hold. If none are saved, verifies all records to build them.
    pub(super) fn load_ranges(
        &self,
        position: u64,
        sum: RecordsChecksum,
    ) -> Result<(), StorageError> {
        if let Some(ranges) = self.range_files().load(position, sum) {
            let is_small = ranges.weight() <= IMMEDIATE_WEIGHT_MAX;
            let unverified = ranges.starts().cloned().collect();
            self.verification.reset(position, ranges, unverified);
            return if is_small { self.verify(&[], AFTER_ALL_KEYS) } else { Ok(()) };
        }
        let ranges = self.expect_sum(self.scan(), position, sum)?;
        self.range_files().save(position, &ranges)?;
        self.verification.reset(position, ranges, BTreeSet::new());
        Ok(())
    }

    /// Verifies all ranges that overlap an inclusive range of stored keys.
    pub(super) fn verify(&self, from: &[u8], to: &[u8]) -> Result<(), StorageError> {
        while let Some(start) = self.verification.first_unverified(from, to) {
            self.verify_range(&start)?;
        }
        self.verification.check()
    }

    fn verify_range(&self, start: &[u8]) -> Result<(), StorageError> {
        let _running = self.verification.running.lock();
        self.verification.check()?;
        let state = self.verification.state.lock();
        if !state.unverified.contains(start) {
            return Ok(());
        }
        let (position, (bounds, sum)) = (state.position, state.ranges.get(start));
        drop(state);
        self.expect_sum(self.scan_part(&bounds, 0), position, sum)?;
        self.verification.state.lock().unverified.remove(start);
        Ok(())
    }

    /// Wraps an iterator that runs from one stored key to another, in either direction. It yields a record, or ends,
    /// only once everything up to there is verified, because a lost record would otherwise go unnoticed.
    pub(super) fn verified(
        self,
        mut records: impl Iterator<Item = Result<KeyValue, StorageError>>,
        mut from: Vec<u8>,
        to: Vec<u8>,
    ) -> impl Iterator<Item = Result<KeyValue, StorageError>> {
        let mut has_ended = false;
        std::iter::from_fn(move || {
            if has_ended {
                return None;
            }
            let next = records.next().transpose().and_then(|record| {
                let reached =
                    record.as_ref().map_or_else(|| to.clone(), |(key, _)| keys::record_prefix(key));
                let (low, high) =
                    if from <= reached { (&from, &reached) } else { (&reached, &from) };
                self.verify(low, high)?;
                from = reached;
                Ok(record)
            });
            has_ended = !matches!(next, Ok(Some(_)));
            next.transpose()
        })
    }

    /// Splits large ranges, merges small ones, and saves the result. The caller holds the write lock.
    pub(super) fn rebalance(&self, position: u64) -> Result<(), StorageError> {
        let mut ranges = self.verification.ranges();
        let unverified = self.verification.state.lock().unverified.clone();
        let weight = ranges.weight();
        for start in ranges.oversized().iter().filter(|start| !unverified.contains(*start)) {
            let (bounds, sum) = ranges.get(start);
            ranges.insert(self.expect_sum(self.scan_part(&bounds, weight), position, sum)?);
        }
        ranges.merge_small(|start| unverified.contains(start));
        self.range_files().save(position, &ranges)?;
        self.verification.update(position, ranges);
        // A reader may have failed and removed the files in the meantime.
        self.verification.check().inspect_err(|_| self.range_files().remove())
    }

    /// Returns the result of a scan if it has this checksum. Otherwise, fails the base.
    pub(super) fn expect_sum(
        &self,
        scanned: Result<Ranges, StorageError>,
        position: u64,
        sum: RecordsChecksum,
    ) -> Result<Ranges, StorageError> {
        let error = match scanned {
            Ok(ranges) if ranges.sum() == sum => return Ok(ranges),
            Ok(_) => StorageError::Corrupt(format!("records of position {position} are missing")),
            Err(error) => error,
        };
        Err(self.fail(error))
    }

    /// Makes all further reads fail, and returns the first error.
    pub(super) fn fail(&self, error: StorageError) -> StorageError {
        let error = error.in_database(self.shared.db().path());
        let error = self.verification.failed.get_or_init(|| error).clone();
        self.range_files().remove();
        error
    }
}

#[cfg(test)]
mod tests;
