//! A table of a database in an older format: a sled tree whose panics are converted to errors.
//!
//! sled validates some on-disk data with assertions, when it opens its file and when it first loads a page. A panic is
//! therefore reported as corruption.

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

    #[cfg(test)]
    pub(crate) fn insert(&self, key: impl AsRef<[u8]>, value: impl Into<IVec>) {
        self.tree.insert(key, value).unwrap();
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

impl Iterator for Pairs {
    type Item = Result<Pair, StorageError>;

    fn next(&mut self) -> Option<Self::Item> {
        let iter = self.iter.as_mut()?;
        let Table { tree, kind } = &self.table;
        let read = || -> sled::Result<Option<Pair>> {
            let pair = iter.next().transpose()?;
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

/// Collects the values.
pub(crate) fn values(
    pairs: impl Iterator<Item = Result<Pair, StorageError>>,
) -> Result<Vec<IVec>, StorageError> {
    pairs.map(|pair| pair.map(|(_, value)| value)).collect()
}

impl DatabaseKind {
    fn reading<T>(self, read: impl FnOnce() -> sled::Result<T>) -> Result<T, StorageError> {
        let operation = match self {
            Self::Log => "read the Raft log",
            Self::Records => "read the records",
        };
        guarded_read(operation, read)
    }
}

/// Runs a sled read. A panic is reported as corruption.
pub(crate) fn guarded_read<T>(
    operation: &'static str,
    read: impl FnOnce() -> sled::Result<T>,
) -> Result<T, StorageError> {
    match catch_unwind(AssertUnwindSafe(read)) {
        Ok(result) => result.map_err(StorageError::database(operation)),
        Err(_) => Err(StorageError::Corrupt(format!(
            "cannot {operation}: the stored data is inconsistent"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_panic_is_corruption() {
        let read = DatabaseKind::Log.reading::<()>(|| panic!("missing page")).unwrap_err();
        assert!(matches!(read, StorageError::Corrupt(_)), "{read:?}");
        assert!(read.to_string().contains("cannot read the Raft log"), "{read}");
    }
}
