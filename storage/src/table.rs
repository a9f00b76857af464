//! A database table: a sled tree whose panics are converted to errors.
//!
//! sled validates some on-disk data with assertions, when it opens its file and when it first loads a page. A panic
//! during a read is therefore reported as corruption. sled also panics on some failed disk writes, where nothing is
//! corrupt. A panic during a write therefore only reports that the store has stopped. If corruption was the cause after
//! all, the next start detects it.

#![expect(clippy::disallowed_types, reason = "this is the wrapper that the lint recommends")]

use std::ops::RangeBounds;
use std::panic::{AssertUnwindSafe, catch_unwind};

use sled::{IVec, Tree};

use crate::error::StorageError;

/// Value size per extra lookup. To trigger cache eviction, an iterator looks up each key once more, plus once per this
/// many bytes of its value.
///
/// sled's cache has 256 shards, and a shard evicts only after every 64 accesses to it. sled's iterator accesses each
/// page once, so a scan would keep up to 16,384 pages of up to 64 KiB beyond the cache's size. With these lookups, the
/// excess is at most 256 × 64 times this many bytes.
const BYTES_PER_ACCESS: usize = 1024;

/// A key and its value.
pub(crate) type Pair = (IVec, IVec);

/// The purpose of a database, for error messages.
#[derive(Clone, Copy)]
pub(crate) enum DatabaseKind {
    Log,
    Records,
}

/// A table. Clones share it.
#[derive(Clone)]
pub(crate) struct Table {
    tree: Tree,
    kind: DatabaseKind,
}

impl Table {
    pub(crate) fn new(tree: Tree, kind: DatabaseKind) -> Self {
        Self { tree, kind }
    }

    pub(crate) fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<IVec>, StorageError> {
        self.kind.reading(|| self.tree.get(key))
    }

    pub(crate) fn insert(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<IVec>,
    ) -> Result<(), StorageError> {
        self.replace(key, value).map(drop)
    }

    /// Inserts a value and returns the previous one.
    pub(crate) fn replace(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<IVec>,
    ) -> Result<Option<IVec>, StorageError> {
        self.kind.writing(|| self.tree.insert(key, value))
    }

    pub(crate) fn remove(&self, key: impl AsRef<[u8]>) -> Result<(), StorageError> {
        self.kind.writing(|| self.tree.remove(key).map(drop))
    }

    /// Iterates over a range in key order. The iterator can be reversed.
    pub(crate) fn range<K: AsRef<[u8]>>(&self, range: impl RangeBounds<K>) -> Pairs {
        self.pairs(self.tree.range(range))
    }

    /// Iterates over the pairs whose keys start with this prefix.
    pub(crate) fn prefix(&self, prefix: impl AsRef<[u8]>) -> Pairs {
        self.pairs(self.tree.scan_prefix(prefix))
    }

    /// Iterates over all pairs.
    pub(crate) fn iter(&self) -> Pairs {
        self.pairs(self.tree.iter())
    }

    fn pairs(&self, iter: sled::Iter) -> Pairs {
        Pairs { iter: Some(iter), table: self.clone() }
    }
}

/// An iterator over part of a table. Ends after the first error.
pub(crate) struct Pairs {
    iter: Option<sled::Iter>,
    table: Table,
}

impl Pairs {
    fn step(
        &mut self,
        step: impl FnOnce(&mut sled::Iter) -> Option<sled::Result<Pair>>,
    ) -> Option<Result<Pair, StorageError>> {
        let iter = self.iter.as_mut()?;
        let Table { tree, kind } = &self.table;
        let read = || -> sled::Result<Option<Pair>> {
            let pair = step(iter).transpose()?;
            if let Some((key, value)) = &pair {
                for _ in 0..=value.len() / BYTES_PER_ACCESS {
                    tree.get(key)?;
                }
            }
            Ok(pair)
        };
        let found = kind.reading(read).transpose();
        if !matches!(found, Some(Ok(_))) {
            self.iter = None;
        }
        found
    }
}

/// Collects the keys.
pub(crate) fn keys(
    pairs: impl Iterator<Item = Result<Pair, StorageError>>,
) -> Result<Vec<IVec>, StorageError> {
    pairs.map(|pair| pair.map(|(key, _)| key)).collect()
}

/// Collects the values.
pub(crate) fn values(
    pairs: impl Iterator<Item = Result<Pair, StorageError>>,
) -> Result<Vec<IVec>, StorageError> {
    pairs.map(|pair| pair.map(|(_, value)| value)).collect()
}

impl Iterator for Pairs {
    type Item = Result<Pair, StorageError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.step(Iterator::next)
    }
}

impl DoubleEndedIterator for Pairs {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.step(DoubleEndedIterator::next_back)
    }
}

impl DatabaseKind {
    fn reading<T>(self, read: impl FnOnce() -> sled::Result<T>) -> Result<T, StorageError> {
        let operation = match self {
            Self::Log => "read the Raft log",
            Self::Records => "read the records",
        };
        guarded_read(operation, read)
    }

    fn writing<T>(self, write: impl FnOnce() -> sled::Result<T>) -> Result<T, StorageError> {
        let operation = match self {
            Self::Log => "write the Raft log",
            Self::Records => "write the records",
        };
        guarded_write(operation, write)
    }
}

/// Runs a sled read. A panic is reported as corruption.
pub(crate) fn guarded_read<T>(
    operation: &'static str,
    read: impl FnOnce() -> sled::Result<T>,
) -> Result<T, StorageError> {
    guarded(operation, read, |operation| {
        StorageError::Corrupt(format!("cannot {operation}: the stored data is inconsistent"))
    })
}

/// Runs a sled write. A panic is reported as a stopped store.
pub(crate) fn guarded_write<T>(
    operation: &'static str,
    write: impl FnOnce() -> sled::Result<T>,
) -> Result<T, StorageError> {
    guarded(operation, write, |operation| {
        StorageError::Stopped(format!("the database panicked: cannot {operation}"))
    })
}

/// Runs a sled operation and catches panics. After a panic, sled's in-memory state is undefined, so the caller must
/// stop, as after any error.
fn guarded<T>(
    operation: &'static str,
    call: impl FnOnce() -> sled::Result<T>,
    on_panic: fn(&str) -> StorageError,
) -> Result<T, StorageError> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(result) => result.map_err(StorageError::database(operation)),
        Err(_) => Err(on_panic(operation)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_panic_is_corruption_and_write_panic_stops_the_store() {
        let read = DatabaseKind::Log.reading::<()>(|| panic!("missing page")).unwrap_err();
        assert!(matches!(read, StorageError::Corrupt(_)), "{read:?}");
        assert!(read.to_string().contains("cannot read the Raft log"), "{read}");
        let written = DatabaseKind::Log.writing::<()>(|| panic!("no space")).unwrap_err();
        assert!(matches!(written, StorageError::Stopped(_)), "{written:?}");
        assert!(written.advice().contains("then restart the node"), "{}", written.advice());
    }
}
