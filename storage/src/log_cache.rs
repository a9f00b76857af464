//! In-memory cache of the newest Raft log entries, which serves almost all reads for replication and applying.
//!
//! An entry is readable as soon as it is appended, so entries that are not yet durable are never evicted. Durable
//! entries are evicted oldest first, beyond [`CACHE_ENTRIES_MAX`] or [`CACHE_BYTES_MAX`].

use std::collections::VecDeque;
use std::ops::Range;

/// Maximum number of durable entries to cache. Older ones are read from disk.
pub(crate) const CACHE_ENTRIES_MAX: usize = 16_384;
/// Maximum memory that the cached entries use. Older ones are read from disk.
pub(crate) const CACHE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Distinguishes an entry from another that reuses its index after a truncation.
pub(crate) type EntryStamp = u64;

struct CachedEntry<R> {
    record: R,
    stamp: EntryStamp,
    /// Size in memory, set once the entry is durable.
    durable_bytes: Option<usize>,
}

/// A contiguous run of entries that ends with the last entry of the log.
pub(crate) struct LogCache<R> {
    entries: VecDeque<CachedEntry<R>>,
    first: u64,
    bytes: usize,
    last_stamp: EntryStamp,
    entries_max: usize,
    bytes_max: usize,
}

impl<R: Clone> LogCache<R> {
    /// Creates an empty cache for a log whose next index is `next`.
    pub(crate) fn new(next: u64, entries_max: usize, bytes_max: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            first: next,
            bytes: 0,
            last_stamp: 0,
            entries_max,
            bytes_max,
        }
    }

    /// Returns the range of cached indexes.
    pub(crate) fn range(&self) -> Range<u64> {
        self.first..self.first + self.entries.len() as u64
    }

    /// Adds an entry that is not yet durable. Its index must follow the last one.
    pub(crate) fn push(&mut self, index: u64, record: R) -> EntryStamp {
        if self.entries.is_empty() {
            self.first = index;
        }
        debug_assert_eq!(index, self.range().end, "the log has no gaps");
        self.last_stamp += 1;
        self.entries.push_back(CachedEntry { record, stamp: self.last_stamp, durable_bytes: None });
        self.last_stamp
    }

    /// Prepends a durable entry. Returns false if the cache is full.
    pub(crate) fn push_older(&mut self, index: u64, record: R, bytes: usize) -> bool {
        if self.entries.len() >= self.entries_max || self.bytes + bytes > self.bytes_max {
            return false;
        }
        self.first = index;
        self.bytes += bytes;
        self.entries.push_front(CachedEntry { record, stamp: 0, durable_bytes: Some(bytes) });
        true
    }

    /// Marks an entry as durable, unless another entry has replaced it.
    pub(crate) fn set_durable(&mut self, index: u64, stamp: EntryStamp, bytes: usize) {
        let Some(at) = index.checked_sub(self.first) else { return };
        let Some(cached) = self.entries.get_mut(at as usize) else { return };
        if cached.stamp == stamp && cached.durable_bytes.is_none() {
            cached.durable_bytes = Some(bytes);
            self.bytes += bytes;
        }
    }

    /// Evicts the oldest durable entries until the cache is within its limits.
    pub(crate) fn evict(&mut self) {
        while self.entries.len() > self.entries_max || self.bytes > self.bytes_max {
            let Some(bytes) = self.entries.front().and_then(|oldest| oldest.durable_bytes) else {
                return;
            };
            self.entries.pop_front();
            self.first += 1;
            self.bytes -= bytes;
        }
    }

    /// Removes the entries from this index onwards.
    pub(crate) fn truncate_from(&mut self, index: u64) {
        while self.range().end > index {
            let Some(removed) = self.entries.pop_back() else { return };
            self.bytes -= removed.durable_bytes.unwrap_or(0);
        }
    }

    /// Removes the entries up to and including this index.
    pub(crate) fn purge(&mut self, upto: u64) {
        while self.first <= upto {
            let Some(removed) = self.entries.pop_front() else { return };
            self.first += 1;
            self.bytes -= removed.durable_bytes.unwrap_or(0);
        }
    }

    /// Returns the cached entries in a range, with their sizes, or 0 if not yet known.
    pub(crate) fn read(&self, range: Range<u64>) -> impl Iterator<Item = (&R, usize)> {
        let cached = self.range();
        let start = range.start.clamp(cached.start, cached.end) - self.first;
        let end = range.end.clamp(cached.start, cached.end) - self.first;
        self.entries
            .range(start as usize..(end as usize).max(start as usize))
            .map(|cached| (&cached.record, cached.durable_bytes.unwrap_or(0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cached_indexes(cache: &LogCache<u64>) -> Vec<u64> {
        cache.read(0..u64::MAX).map(|(record, _)| *record).collect()
    }

    #[test]
    fn only_durable_entries_are_evicted() {
        let mut cache = LogCache::new(5, 2, 1000);
        let stamps: Vec<_> = (5..10).map(|index| cache.push(index, index)).collect();
        cache.evict();
        assert_eq!(cached_indexes(&cache), [5, 6, 7, 8, 9]);
        cache.set_durable(5, stamps[0], 10);
        cache.set_durable(7, stamps[2], 10);
        cache.evict();
        assert_eq!(cached_indexes(&cache), [6, 7, 8, 9], "6 is not durable, which blocks eviction");
        cache.set_durable(6, stamps[1], 10);
        cache.evict();
        assert_eq!(cached_indexes(&cache), [8, 9]);
    }

    #[test]
    fn eviction_enforces_byte_limit() {
        let mut cache = LogCache::new(0, 100, 25);
        for index in 0..4 {
            let stamp = cache.push(index, index);
            cache.set_durable(index, stamp, 10);
            cache.evict();
        }
        assert_eq!(cached_indexes(&cache), [2, 3]);
    }

    #[test]
    fn late_commit_of_truncated_entry_does_not_mark_its_replacement() {
        let mut cache = LogCache::new(3, 0, 0);
        let old = cache.push(3, 30);
        cache.truncate_from(3);
        let new = cache.push(3, 31);
        cache.set_durable(3, old, 10);
        cache.evict();
        assert_eq!(cached_indexes(&cache), [31]);
        cache.set_durable(3, new, 10);
        cache.evict();
        assert!(cached_indexes(&cache).is_empty());
    }

    #[test]
    fn uncached_ranges_are_empty() {
        let mut cache = LogCache::new(5, 10, 1000);
        for index in 5..8 {
            cache.push(index, index);
        }
        cache.purge(5);
        assert_eq!(cached_indexes(&cache), [6, 7]);
        assert_eq!(cache.read(0..3).count(), 0);
        assert_eq!(cache.read(9..12).count(), 0);
        #[expect(clippy::reversed_empty_ranges, reason = "a caller may pass such a range")]
        let reversed = cache.read(7..6).count();
        assert_eq!(reversed, 0);
        assert_eq!(cache.read(0..7).count(), 1);
    }
}
