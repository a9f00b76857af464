//! Computes checksums by scanning records. A full scan runs on several threads, because it delays startup.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::progress::RecordsChecksum;
use super::ranges::{KeyRange, Ranges, RangesBuilder};
use super::{RecordBase, stream};
use crate::error::StorageError;
use crate::keys;

/// Number of times that the key range is halved. There are more parts than CPUs, because parts differ in size.
const HALVINGS: u32 = 6;
/// Interval between progress log lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of threads. More would not read the same disk any faster.
const THREADS_MAX: usize = 8;

impl RecordBase {
    /// Reads all records and returns their ranges. They must not change meanwhile.
    pub(super) fn scan(&self) -> Result<Ranges, StorageError> {
        let mut parts = Vec::new();
        self.halve((Vec::new(), None), HALVINGS, &mut parts)?;
        let threads = thread::available_parallelism().map_or(1, usize::from);
        let (next, parts) = (AtomicUsize::new(0), &parts);
        // Log progress only after the first interval. Most runs finish sooner.
        let last_progress = Mutex::new(Instant::now());
        let scan_parts = || -> Result<Vec<Ranges>, StorageError> {
            let mut scanned = Vec::new();
            loop {
                let at = next.fetch_add(1, Ordering::Relaxed);
                let Some(part) = parts.get(at) else { break };
                scanned.push(self.scan_part(part, 0)?);
                let mut last_progress = last_progress.lock();
                if last_progress.elapsed() >= PROGRESS_INTERVAL {
                    tracing::info!(percent = 100 * at / parts.len(), "verifying records");
                    *last_progress = Instant::now();
                }
            }
            Ok(scanned)
        };
        thread::scope(|scope| {
            let workers = threads.min(THREADS_MAX).min(parts.len()).saturating_sub(1);
            let workers: Vec<_> = (0..workers)
                .filter_map(|_| {
                    thread::Builder::new()
                        .name("records".into())
                        .spawn_scoped(scope, scan_parts)
                        .ok()
                })
                .collect();
            let mut scanned = scan_parts()?;
            for other in workers {
                let stopped =
                    |_| StorageError::Stopped("a record verification thread panicked".into());
                scanned.extend(other.join().map_err(stopped)??);
            }
            let mut ranges = Ranges::single(RecordsChecksum::default());
            scanned.into_iter().for_each(|part| ranges.insert(part));
            ranges.merge_small(|_| false);
            Ok(ranges)
        })
    }

    /// Reads a part of the records and returns its ranges, sized for a table whose total read cost is `table_weight`.
    /// The part must not change meanwhile.
    pub(super) fn scan_part(
        &self,
        part: &KeyRange,
        table_weight: u64,
    ) -> Result<Ranges, StorageError> {
        let mut ranges = RangesBuilder::new(&part.0, table_weight);
        for record in stream::records(self.pairs_of(part), |_, error| Err(error)) {
            let (key, value) = record?;
            ranges.add(&key, &value);
        }
        Ok(ranges.finish())
    }

    fn pairs_of(&self, (from, to): &KeyRange) -> crate::table::Pairs {
        match to {
            Some(to) => self.table().range(&from[..]..&to[..]),
            None => self.table().range(&from[..]..),
        }
    }

    /// Recursively splits a range halfway between its first and last keys, never between the pieces of a record.
    fn halve(
        &self,
        part: KeyRange,
        times: u32,
        parts: &mut Vec<KeyRange>,
    ) -> Result<(), StorageError> {
        let mut pairs = self.pairs_of(&part);
        let (first, last) = (pairs.next().transpose()?, pairs.next_back().transpose()?);
        if let (Some((first, _)), Some((last, _))) = (first, last)
            && times > 0
        {
            let middle = (middle(&first, &last), part.1.clone());
            let found = self.pairs_of(&middle).next().transpose()?;
            let record_start =
                found.and_then(|(stored, _)| keys::parse_record(&stored).map(keys::record_prefix));
            if let Some(split_key) = record_start.filter(|split_key| split_key[..] > first[..]) {
                self.halve((part.0, Some(split_key.clone())), times - 1, parts)?;
                return self.halve((split_key, part.1), times - 1, parts);
            }
        }
        parts.push(part);
        Ok(())
    }
}

/// Returns the key halfway between `first` and `last`. `first` must not be greater than `last`.
fn middle(first: &[u8], last: &[u8]) -> Vec<u8> {
    let prefix = first.iter().zip(last).take_while(|(a, b)| a == b).count();
    let number = |key: &[u8]| {
        let mut bytes = [0; 8];
        bytes.iter_mut().zip(&key[prefix..]).for_each(|(byte, key_byte)| *byte = *key_byte);
        u64::from_be_bytes(bytes)
    };
    let (low, high) = (number(first), number(last));
    [&first[..prefix], &(low + high.saturating_sub(low) / 2).to_be_bytes()].concat()
}
