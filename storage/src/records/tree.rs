//! An `lsm-tree` in a directory: its configuration, writes, compactions and errors.
//!
//! The tree's memtable is not used. Each write is sorted by the caller and becomes new table files, which the tree syncs
//! before it atomically replaces its list of tables, the *version*. `current` names the file of that version.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use lsm_tree::compaction::filter::Context;
use lsm_tree::compaction::{CompactionFilter, Factory, ItemAccessor, Leveled, Verdict};
use lsm_tree::config::PartitioningPolicy;
use lsm_tree::{
    AbstractTree as _, AnyTree, Cache, Config, DescriptorTable, SeqNo, SequenceNumberCounter, Slice,
};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_128;

use super::numbered_files;
use crate::error::StorageError;
use crate::files;

/// Size of the block cache. Evicted blocks are usually still in the operating system's cache.
const CACHE_BYTES: u64 = 6 * 1024 * 1024;
/// Maximum number of table files that stay open.
const OPEN_FILES_MAX: usize = 128;
/// Size of the tables that a compaction writes. The first level holds two of them, and each later level ten times more.
const TABLE_BYTES: u64 = 8 * 1024 * 1024;
/// Number of overlapping writes that start a compaction. Each compaction rewrites the first level, so fewer would wear
/// the disk of a quiet node. More would slow down reads.
const UNMERGED_WRITES_MAX: usize = 8;
/// Maximum size of a version file, which lists each table in 33 bytes.
const VERSION_BYTES_MAX: u64 = 64 * 1024 * 1024;
const CURRENT: &str = "current";
const TABLES: &str = "tables";

/// New values by stored key. `None` removes the key.
pub(super) type Batch = BTreeMap<Slice, Option<Slice>>;

/// Returns true once a rewrite should stop.
pub(super) type Cancellation = Arc<dyn Fn() -> bool + Send + Sync>;

/// An open tree. The caller runs one write or compaction at a time.
pub(super) struct Tree {
    pub(super) lsm: AnyTree,
    pub(super) path: PathBuf,
    cancellation: Arc<CancellationSlot>,
}

impl Tree {
    /// Opens the tree in a directory, or creates it.
    pub(super) fn open(path: &Path) -> Result<Self, StorageError> {
        files::create_dir(&path.join(TABLES))?;
        check_files(path)?;
        let (seqno, cancellation) = (SequenceNumberCounter::default(), Arc::default());
        let factory: Arc<CancellationSlot> = Arc::clone(&cancellation);
        // Only the top level of a partitioned index or filter stays in memory.
        let config = Config::new(path, seqno.clone(), SequenceNumberCounter::default())
            .use_cache(Arc::new(Cache::with_capacity_bytes(CACHE_BYTES)))
            .use_descriptor_table(Some(Arc::new(DescriptorTable::new(OPEN_FILES_MAX))))
            .index_block_partitioning_policy(PartitioningPolicy::all(true))
            .filter_block_partitioning_policy(PartitioningPolicy::all(true))
            .with_compaction_filter_factory(Some(factory));
        let lsm = guarded(path, "open", || config.open())?;
        seqno.set(lsm.get_highest_persisted_seqno().map_or(1, |highest| highest + 1));
        Ok(Self { lsm, path: path.into(), cancellation })
    }

    /// Writes a batch atomically. It is durable when this returns.
    pub(super) fn write(&self, batch: &Batch) -> Result<(), StorageError> {
        guarded(&self.path, "write", || {
            let mut tables = self.lsm.ingestion()?;
            for (key, value) in batch {
                match value {
                    Some(value) => tables.write(key.clone(), value.clone())?,
                    None => tables.write_tombstone(key.clone())?,
                }
            }
            tables.finish()
        })
    }

    /// Runs the compactions that are due.
    pub(super) fn compact(&self) -> Result<(), StorageError> {
        let version = self.lsm.current_version();
        if version.l0().run_count() < UNMERGED_WRITES_MAX && version.l0().size() < 2 * TABLE_BYTES {
            return Ok(());
        }
        drop(version);
        let strategy = Leveled::default().with_table_target_size(TABLE_BYTES).with_l0_threshold(2);
        let strategy = Arc::new(strategy);
        guarded(&self.path, "compact", || {
            loop {
                let before = self.lsm.current_version().id();
                // No reader needs an older value from the new tables, because each view keeps its own.
                self.lsm.compact(strategy.clone(), SeqNo::MAX)?;
                if self.lsm.current_version().id() == before {
                    return Ok(());
                }
            }
        })
    }

    /// Replaces all tables with new ones that hold only the current values.
    pub(super) fn rewrite(&self, is_cancelled: Cancellation) -> Result<(), StorageError> {
        *self.cancellation.0.lock() = Some(is_cancelled);
        let rewrite = || self.lsm.major_compact(TABLE_BYTES, SeqNo::MAX);
        let rewritten = guarded(&self.path, "rewrite", rewrite);
        *self.cancellation.0.lock() = None;
        rewritten
    }

    /// Removes the tables from this id on, which a failed rewrite has left. Fails if the version on disk may list them.
    pub(super) fn remove_unfinished(&self, first_id: u64) -> Result<(), StorageError> {
        let version = self.lsm.current_version();
        let is_unchanged = version.iter_tables().all(|table| table.id() < first_id)
            && check_version(&self.path)? == Some(version.id());
        if !is_unchanged {
            return Err(StorageError::Stopped("a rewrite of the records stopped halfway".into()));
        }
        for (_, path) in self.table_files()?.iter().filter(|(id, _)| *id >= first_id) {
            fs::remove_file(path).map_err(StorageError::io("remove", path))?;
        }
        Ok(())
    }

    /// Lists the table files by id, including those that only a reader still uses.
    pub(super) fn table_files(&self) -> Result<Vec<(u64, PathBuf)>, StorageError> {
        numbered_files(&self.path.join(TABLES))
    }

    /// Makes the removal of replaced tables durable.
    pub(super) fn sync_removals(&self) -> Result<(), StorageError> {
        files::sync_dir(&self.path.join(TABLES))
    }
}

/// Runs an operation on the tree at `path`, and converts its errors and panics.
pub(super) fn guarded<T>(
    path: &Path,
    doing: &'static str,
    call: impl FnOnce() -> lsm_tree::Result<T>,
) -> Result<T, StorageError> {
    use ErrorKind::{InvalidData, InvalidInput, NotFound, UnexpectedEof};
    let why = match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(lsm_tree::Error::Io(error))) => match error.kind() {
            InvalidData | InvalidInput | UnexpectedEof => "a file is truncated or corrupt",
            NotFound => "a file is missing",
            _ => return Err(StorageError::io(doing, path)(error)),
        },
        Ok(Err(lsm_tree::Error::ChecksumMismatch { .. })) => "a checksum does not match",
        Ok(Err(_)) => "a file is missing or corrupt",
        // The library asserts on some of the data that it reads.
        Err(_) => "the stored data is inconsistent",
    };
    Err(StorageError::Corrupt(format!("cannot {doing} {}: {why}", path.display())))
}

/// Checks what the library trusts when it opens a tree, and removes its temporary files.
fn check_files(path: &Path) -> Result<(), StorageError> {
    let tables = numbered_files(&path.join(TABLES))?;
    if check_version(path)?.is_none() && !tables.is_empty() {
        let text = format!("{} is missing", path.join(CURRENT).display());
        return Err(StorageError::Corrupt(text));
    }
    for (_, table) in tables {
        // The library reports any other damage itself.
        if section_count(&table).is_ok_and(|count| count > u32::from(u8::MAX)) {
            return Err(StorageError::Corrupt(format!("{} is corrupt", table.display())));
        }
    }
    for item in fs::read_dir(path).map_err(StorageError::io("list", path))?.flatten() {
        if item.file_name().as_encoded_bytes().starts_with(b".tmp") {
            fs::remove_file(item.path()).map_err(StorageError::io("remove", &item.path()))?;
        }
    }
    Ok(())
}

/// Verifies the current version's file and returns its id, or `None` for a new tree. The library writes the file's
/// checksum but does not check it.
fn check_version(path: &Path) -> Result<Option<u64>, StorageError> {
    let Some(current) = files::read_small(&path.join(CURRENT), 64)? else { return Ok(None) };
    if let Some((id, rest)) = current.split_first_chunk()
        && let Some(checksum) = rest.first_chunk()
    {
        let id = u64::from_le_bytes(*id);
        let version = files::read_small(&path.join(format!("v{id}")), VERSION_BYTES_MAX)?;
        if version.is_some_and(|bytes| xxh3_128(&bytes) == u128::from_le_bytes(*checksum)) {
            return Ok(Some(id));
        }
    }
    Err(StorageError::Corrupt(format!("the list of tables in {} is corrupt", path.display())))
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

/// Holds the cancellation of a running rewrite. A compaction filter is the library's only way to stop a compaction.
#[derive(Default)]
struct CancellationSlot(AssertUnwindSafe<Mutex<Option<Cancellation>>>);

struct CancellationFilter(Option<Cancellation>);

impl Factory for CancellationSlot {
    fn name(&self) -> &'static str {
        "cancellation"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(CancellationFilter(self.0.lock().clone()))
    }
}

impl CompactionFilter for CancellationFilter {
    fn filter_item(&mut self, _: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        if self.0.as_ref().is_some_and(|is_cancelled| is_cancelled()) {
            return Err(io::Error::other("cancelled").into());
        }
        Ok(Verdict::Keep)
    }
}
