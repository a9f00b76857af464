//! An LSM tree in a directory: its table files, and their errors.
//!
//! `lsm-tree` encodes, caches and searches the tables. This crate keeps their list (`version.rs`) and merges them
//! (`merge.rs`), because the library has no way to merge chosen tables. There is no memtable: each write is sorted by the
//! caller and becomes a run of new tables.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::Bound;
use std::os::unix::fs::FileExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use lsm_tree::merge::Merger;
use lsm_tree::table::Writer;
use lsm_tree::{BoxedIterator, Cache, DescriptorTable, InternalValue, Slice, Table};

use super::numbered_files;
use super::version::{self, CURRENT, Run, TableRef, Version};
use crate::error::StorageError;
use crate::files;

/// Size at which a table is full. It is smaller in tests, so that they have more tables.
pub(super) const TABLE_BYTES: u64 = if cfg!(test) { 256 * 1024 } else { 8 * 1024 * 1024 };
/// Size of the block cache. Evicted blocks are usually still in the operating system's cache.
const CACHE_BYTES: u64 = 6 * 1024 * 1024;
/// Maximum number of table files that stay open.
const OPEN_FILES_MAX: usize = 128;
/// Approximate size of an entry in a table, in addition to its key and value.
const ENTRY_OVERHEAD_BYTES: u64 = 8;
const TABLES: &str = "tables";

/// New values by stored key. `None` removes the key.
pub(super) type Batch = BTreeMap<Slice, Option<Slice>>;

/// The table files of a tree.
pub(super) struct Tree {
    pub(super) path: PathBuf,
    cache: Arc<Cache>,
    open_files: Arc<DescriptorTable>,
    next_id: AtomicU64,
}

impl Tree {
    /// Opens the tree in a directory, or creates it, and removes what a crash has left.
    pub(super) fn open(path: &Path) -> Result<(Self, Version), StorageError> {
        files::create_dir(&path.join(TABLES))?;
        let tree = Self {
            path: path.into(),
            cache: Arc::new(Cache::with_capacity_bytes(CACHE_BYTES)),
            open_files: Arc::new(DescriptorTable::new(OPEN_FILES_MAX)),
            next_id: AtomicU64::new(0),
        };
        let version = match Version::read(path, |table| tree.open_table(table))? {
            Some(version) => version,
            None if tree.unlisted_files(&Version::default())?.is_empty() => {
                Version::default().write(path)?;
                Version::default()
            }
            None => {
                let text = format!("{} is missing", path.join(CURRENT).display());
                return Err(StorageError::Corrupt(text));
            }
        };
        let next_id = version.tables().map(|table| table.id() + 1).max();
        tree.next_id.store(next_id.unwrap_or_default(), Ordering::Relaxed);
        let mut leftovers = tree.unlisted_files(&version)?;
        for item in fs::read_dir(path).map_err(StorageError::io("list", path))?.flatten() {
            let name = item.file_name().into_string().unwrap_or_default();
            let is_old = name.starts_with('v') && name != version::file_name(version.number);
            leftovers.extend((is_old || name.contains(".tmp")).then(|| item.path()));
        }
        for leftover in leftovers {
            fs::remove_file(&leftover).map_err(StorageError::io("remove", &leftover))?;
        }
        Ok((tree, version))
    }

    /// Lists the table files that are not in a version: those that are being written, or that only a reader still uses.
    pub(super) fn unlisted_files(&self, version: &Version) -> Result<Vec<PathBuf>, StorageError> {
        let mut found: BTreeMap<_, _> =
            numbered_files(&self.path.join(TABLES))?.into_iter().collect();
        for table in version.tables() {
            found.remove(&table.id());
        }
        Ok(found.into_values().collect())
    }

    /// Makes the removal of replaced tables durable.
    pub(super) fn sync_removals(&self) -> Result<(), StorageError> {
        files::sync_dir(&self.path.join(TABLES))
    }

    fn table_path(&self, id: u64) -> PathBuf {
        self.path.join(TABLES).join(id.to_string())
    }

    fn open_table(&self, (id, checksum, seqno): TableRef) -> Result<Table, StorageError> {
        let path = self.table_path(id);
        let (cache, open_files) = (Arc::clone(&self.cache), Some(Arc::clone(&self.open_files)));
        guarded(&path, "open", || {
            if section_count(&path)? > u32::from(u8::MAX) {
                return Err(lsm_tree::Error::Unrecoverable);
            }
            let table =
                Table::recover(path.clone(), checksum, seqno, 0, cache, open_files, false, false)?;
            if table.id() == id { Ok(table) } else { Err(lsm_tree::Error::Unrecoverable) }
        })
    }
}

/// Writes entries, in key order, to new tables. Dropping it before [`Self::finish`] removes them.
pub(super) struct RunWriter<'a> {
    tree: &'a Tree,
    tables: Vec<Table>,
    /// The table that is being written, and the size of its entries.
    open: Option<(Writer, PathBuf, u64)>,
    created: Vec<PathBuf>,
}

impl<'a> RunWriter<'a> {
    pub(super) fn new(tree: &'a Tree) -> Self {
        Self { tree, tables: Vec::new(), open: None, created: Vec::new() }
    }

    pub(super) fn write(&mut self, entry: InternalValue) -> Result<(), StorageError> {
        let (writer, path, bytes) = match &mut self.open {
            Some(open) => open,
            None => {
                let id = self.tree.next_id.fetch_add(1, Ordering::Relaxed);
                let path = self.tree.table_path(id);
                self.created.push(path.clone());
                let writer = guarded(&path, "create", || Writer::new(path.clone(), id, 0))?;
                // Only the top level of a partitioned index or filter stays in memory.
                self.open.insert((writer.use_partitioned_index().use_partitioned_filter(), path, 0))
            }
        };
        *bytes += entry_bytes(&entry.key.user_key, &entry.value);
        guarded(path, "write", || writer.write(entry))?;
        if *bytes >= TABLE_BYTES { self.end_table() } else { Ok(()) }
    }

    /// Adds an existing table.
    pub(super) fn reuse(&mut self, table: &Table) -> Result<(), StorageError> {
        self.end_table()?;
        self.tables.push(table.clone());
        Ok(())
    }

    /// Returns whether a new table is complete, and no other has been started.
    pub(super) fn has_ended_table(&self) -> bool {
        self.open.is_none() && !self.created.is_empty()
    }

    /// Returns the tables, which are durable.
    pub(super) fn finish(mut self) -> Result<Vec<Table>, StorageError> {
        self.end_table()?;
        self.created.clear();
        Ok(std::mem::take(&mut self.tables))
    }

    fn end_table(&mut self) -> Result<(), StorageError> {
        let Some((writer, path, _)) = self.open.take() else { return Ok(()) };
        if let Some((id, checksum)) = guarded(&path, "write", || writer.finish())? {
            self.tables.push(self.tree.open_table((id, checksum, 0))?);
        }
        Ok(())
    }
}

impl Drop for RunWriter<'_> {
    fn drop(&mut self) {
        for path in &self.created {
            // The next start removes it otherwise.
            let _ = fs::remove_file(path);
        }
    }
}

/// Returns the approximate size of an entry in a table.
pub(super) fn entry_bytes(key: &[u8], value: &[u8]) -> u64 {
    ENTRY_OVERHEAD_BYTES + (key.len() + value.len()) as u64
}

/// Returns the part of a run whose key ranges overlap with these bounds.
pub(super) fn overlapping(
    run: &[Table],
    from: Bound<&Slice>,
    to: Bound<&Slice>,
) -> std::ops::Range<usize> {
    let is_before = |table: &Table| match from {
        Bound::Included(key) => table.metadata.key_range.max() < key,
        Bound::Excluded(key) => table.metadata.key_range.max() <= key,
        Bound::Unbounded => false,
    };
    let starts_in_time = |table: &Table| match to {
        Bound::Included(key) | Bound::Excluded(key) => table.metadata.key_range.min() <= key,
        Bound::Unbounded => true,
    };
    run.partition_point(is_before)..run.partition_point(starts_in_time)
}

/// Iterates over all entries of some runs within these bounds, ordered by key and then newest first.
pub(super) fn entries(
    runs: &[Run],
    from: Bound<&Slice>,
    to: Bound<&Slice>,
) -> Merger<BoxedIterator<'static>> {
    let readers = runs.iter().filter_map(|run| {
        let part = Some(overlapping(run, from, to)).filter(|part| !part.is_empty())?;
        let (run, bounds) = (Arc::clone(run), (from.cloned(), to.cloned()));
        Some(Box::new(part.flat_map(move |at| {
            let table = run[at].clone();
            table.range(bounds.clone()).map(move |entry| entry.map_err(in_table(&table)))
        })) as BoxedIterator<'static>)
    });
    Merger::new(readers.collect())
}

/// Returns a closure for `map_err` that makes [`guarded`] name this table's file.
pub(super) fn in_table(table: &Table) -> impl FnOnce(lsm_tree::Error) -> lsm_tree::Error {
    move |error| io::Error::from(convert(&table.path, "read", error)).into()
}

/// Runs an operation on the file or directory at `path`, and converts its errors and panics.
pub(super) fn guarded<T>(
    path: &Path,
    doing: &'static str,
    call: impl FnOnce() -> lsm_tree::Result<T>,
) -> Result<T, StorageError> {
    // The library asserts on some of the data that it reads.
    let result = catch_unwind(AssertUnwindSafe(call));
    result.unwrap_or(Err(lsm_tree::Error::Unrecoverable)).map_err(|it| convert(path, doing, it))
}

fn convert(path: &Path, doing: &'static str, error: lsm_tree::Error) -> StorageError {
    use ErrorKind::{InvalidData, InvalidInput, NotFound, UnexpectedEof};
    let why = match error {
        lsm_tree::Error::Io(error) => match error.downcast::<StorageError>() {
            Ok(converted) => return converted,
            Err(error) => match error.kind() {
                InvalidData | InvalidInput | UnexpectedEof => "it is truncated or corrupt",
                NotFound => "it is missing",
                _ => return StorageError::io(doing, path)(error),
            },
        },
        lsm_tree::Error::ChecksumMismatch { .. } => "a checksum does not match",
        _ => "the stored data is inconsistent",
    };
    StorageError::Corrupt(format!("cannot {doing} {}: {why}", path.display()))
}

/// Returns the number of sections that a table file claims to have. The library allocates memory for them before it
/// verifies the number, so a flipped bit would abort the process.
fn section_count(table: &Path) -> io::Result<u32> {
    // The file ends with the offset and the length of its table of contents.
    let (file, mut offset, mut start) = (File::open(table)?, [0; 8], [0; 8]);
    file.read_exact_at(&mut offset, file.metadata()?.len().saturating_sub(16))?;
    file.read_exact_at(&mut start, u64::from_le_bytes(offset))?;
    match start {
        [b'T', b'O', b'C', b'!', count @ ..] => Ok(u32::from_le_bytes(count)),
        _ => Err(ErrorKind::InvalidData.into()),
    }
}
