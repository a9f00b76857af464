//! The data directory: its header, which records the owning node and the format, and the lock that limits it to one
//! process.
//!
//! A directory gets a random id when it is created. The id is stored in both the header and the Raft log, so a log from
//! another directory is detected, as is a deleted log. This matters because a node that has lost its votes could vote
//! twice.
//!
//! Creating a directory takes three durable steps: a header with `state=new`, the Raft log, and a header with
//! `state=ready`. A process that crashes in between has acknowledged nothing, so the next one starts over. Once the
//! state is `ready`, a missing log is always an error.

use std::fmt;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::error::StorageError;
use crate::offline_operation::OfflineOperation;
use crate::{files, permissions};

/// The data directory format that this code writes, and the newest that it reads.
pub const FORMAT: u32 = 3;
/// The first format, in which the Raft log is a sled database ([`crate::released`]).
const LEGACY_FORMAT: u32 = 1;
const MAGIC: &str = "serverv2-data";
const HEADER: &str = "header";
const HEADER_BYTES_MAX: u64 = 4096;
const LOCK: &str = "lock";
/// The directory of the Raft log in format 1.
const LOG: &str = "log";
const WAL: &str = "wal";
const SNAPSHOTS: &str = "snapshots";
const RECORDS: &str = "records";
/// File name of the high-water mark. It is part of the released format, and unrelated to Raft witness nodes.
const HIGH_WATER_MARK: &str = "witness";
/// Files that may exist before the header does: those of an interrupted first start, and those that other components
/// keep in the data directory.
const ALLOWED_WITHOUT_HEADER: [&str; 7] =
    [LOCK, HEADER, "header.tmp", "unfinished.tmp", "control.sock", "jwt-secret", "jwt-secret.tmp"];

/// The random id of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DataDirId(pub [u8; 16]);

impl fmt::Display for DataDirId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DirState {
    New,
    Ready,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Header {
    format: u32,
    state: DirState,
    dir: DataDirId,
    node: u64,
}

/// An open data directory. It stays locked until this is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    header: Mutex<Header>,
    _lock: File,
}

impl DataDir {
    /// Opens a node's data directory, or initialises it if it is missing or empty. Other users lose their access to it.
    pub fn open(path: &Path, node: u64) -> Result<Self, StorageError> {
        Self::open_for(path, node, None)
    }

    /// Opens a data directory for an offline operation that must run to completion. It cannot be opened normally until
    /// [`Self::finish`]. For a restore, it must not be a data directory yet.
    pub fn begin_operation(
        path: &Path,
        node: u64,
        what: OfflineOperation,
    ) -> Result<Self, StorageError> {
        Self::open_for(path, node, Some(what))
    }

    /// Marks the offline operation as finished.
    pub fn finish(&self) -> Result<(), StorageError> {
        OfflineOperation::finish(&self.path)
    }

    /// Returns the id of the node that owns the directory, or `None` if it has no header yet.
    pub fn owner(path: &Path) -> Result<Option<u64>, StorageError> {
        let header = files::read_small(&path.join(HEADER), HEADER_BYTES_MAX)?;
        header.map(|bytes| parse(path, &bytes).map(|header| header.node)).transpose()
    }

    /// Fails if [`Self::open`] would reject the directory for what it contains. Changes nothing, and takes no lock.
    pub fn check(path: &Path, node: u64) -> Result<(), StorageError> {
        reject_unfinished(path, None)?;
        match Self::owner(path)? {
            Some(owner) if owner != node => {
                Err(StorageError::OtherNode { path: path.into(), owner, opened_by: node })
            }
            None if path.exists() => reject_foreign_files(path),
            _ => Ok(()),
        }
    }

    /// Returns whether other users have access to the Raft log in this directory, which [`Self::open`] would remove.
    pub fn is_shared(path: &Path) -> bool {
        permissions::is_shared(path) && permissions::is_shared(&path.join(WAL))
    }

    /// Returns the files and directories in a data directory to which a node writes in place. They may not exist yet.
    pub fn written_paths(path: &Path) -> [PathBuf; 5] {
        [LOCK, HIGH_WATER_MARK, WAL, SNAPSHOTS, RECORDS].map(|name| path.join(name))
    }

    fn open_for(
        path: &Path,
        node: u64,
        what: Option<OfflineOperation>,
    ) -> Result<Self, StorageError> {
        files::create_dir(path)?;
        reject_unfinished(path, what)?;
        let header = files::read_small(&path.join(HEADER), HEADER_BYTES_MAX)?;
        if header.is_none() {
            reject_foreign_files(path)?;
        } else if what == Some(OfflineOperation::Restore) {
            return Err(StorageError::NotEmpty { path: path.into() });
        }
        let lock = lock(path)?;
        reject_unfinished(path, what)?;
        // Read again: another process may have initialised the directory before this one got the lock.
        let header = match files::read_small(&path.join(HEADER), HEADER_BYTES_MAX)? {
            Some(bytes) => {
                let header = parse(path, &bytes)?;
                if encode(&header).as_bytes() != bytes {
                    tracing::warn!(path = %path.join(HEADER).display(), "correcting a wrong bit");
                    files::replace(&path.join(HEADER), encode(&header).as_bytes())?;
                }
                header
            }
            None => {
                let dir = DataDirId(rand::random());
                Header { format: FORMAT, state: DirState::New, dir, node }
            }
        };
        if header.node != node {
            return Err(StorageError::OtherNode {
                path: path.into(),
                owner: header.node,
                opened_by: node,
            });
        }
        permissions::restrict(path, |name| !is_system_file(name));
        if let Some(what) = what {
            what.start(path)?;
        }
        let dir = Self { path: path.into(), header: Mutex::new(header), _lock: lock };
        if header.state == DirState::New {
            dir.reset()?;
        }
        Ok(dir)
    }

    /// Returns the directory's random id.
    pub fn id(&self) -> DataDirId {
        self.header.lock().dir
    }

    /// Returns the id of the node that owns the directory.
    pub fn node(&self) -> u64 {
        self.header.lock().node
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether the Raft log has not been created yet.
    pub(crate) fn is_new(&self) -> bool {
        self.header.lock().state == DirState::New
    }

    /// Marks the directory as ready. From now on, a missing Raft log is an error.
    pub(crate) fn set_ready(&mut self) -> Result<(), StorageError> {
        self.change_header(|header| header.state = DirState::Ready)
    }

    /// Returns the format that the header states.
    pub(crate) fn format(&self) -> u32 {
        self.header.lock().format
    }

    /// Records that the directory has been migrated to a format.
    pub(crate) fn set_format(&self, format: u32) -> Result<(), StorageError> {
        self.change_header(|header| header.format = format)
    }

    pub(crate) fn wal_path(&self) -> PathBuf {
        self.path.join(WAL)
    }

    pub(crate) fn log_path(&self) -> PathBuf {
        self.path.join(LOG)
    }

    pub(crate) fn snapshots_path(&self) -> PathBuf {
        self.path.join(SNAPSHOTS)
    }

    pub(crate) fn records_path(&self) -> PathBuf {
        self.path.join(RECORDS)
    }

    /// Returns the paths of the new and the old records during a rewrite in format 2.
    pub(crate) fn rewrite_paths(&self) -> [PathBuf; 2] {
        ["new", "old"].map(|extension| self.records_path().with_extension(extension))
    }

    pub(crate) fn high_water_mark_path(&self) -> PathBuf {
        self.path.join(HIGH_WATER_MARK)
    }

    /// Removes the snapshots and records, for a caller that can rebuild them.
    pub fn discard_state(&self) -> Result<(), StorageError> {
        Self::remove(&self.rewrite_paths())?;
        Self::remove(&[self.snapshots_path(), self.records_path()])
    }

    fn reset(&self) -> Result<(), StorageError> {
        self.set_format(FORMAT)?;
        Self::remove(&[self.log_path(), self.wal_path()])?;
        self.discard_state()
    }

    fn remove(paths: &[PathBuf]) -> Result<(), StorageError> {
        paths.iter().try_for_each(|path| files::remove_dir(path))
    }

    /// Writes the header again if its file is missing or corrupt. Blocks on disk I/O.
    pub fn repair_header(&self) -> Result<(), StorageError> {
        let path = self.path.join(HEADER);
        let stored = files::read_small(&path, HEADER_BYTES_MAX)?;
        if stored.is_some_and(|bytes| parse(&self.path, &bytes).is_ok()) {
            return Ok(());
        }
        files::warn_of_rewrite(&path);
        self.change_header(|_| {})
    }

    fn change_header(&self, change: impl FnOnce(&mut Header)) -> Result<(), StorageError> {
        let mut header = *self.header.lock();
        change(&mut header);
        files::replace(&self.path.join(HEADER), encode(&header).as_bytes())?;
        *self.header.lock() = header;
        Ok(())
    }
}

/// Timeout for acquiring a lock. A lock can briefly outlive its owner, because a child process also holds it between
/// `fork` and `exec`.
pub(crate) const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay between attempts to acquire a lock.
pub(crate) const LOCK_RETRY_DELAY: Duration = Duration::from_millis(10);

fn lock(path: &Path) -> Result<File, StorageError> {
    let lock_path = path.join(LOCK);
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&lock_path)
        .map_err(StorageError::io("open", &lock_path))?;
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                thread::sleep(LOCK_RETRY_DELAY);
            }
            Err(TryLockError::WouldBlock) => return Err(StorageError::InUse { path: path.into() }),
            Err(TryLockError::Error(error)) => {
                return Err(StorageError::io("lock", &lock_path)(error));
            }
        }
    }
}

/// Fails if an offline operation is unfinished. Only a recovery can be resumed, by another recovery.
fn reject_unfinished(path: &Path, operation: Option<OfflineOperation>) -> Result<(), StorageError> {
    match (OfflineOperation::unfinished_in(path)?, operation) {
        (None, _) | (Some(OfflineOperation::Recovery), Some(OfflineOperation::Recovery)) => Ok(()),
        (Some(what), _) => Err(StorageError::Unfinished { path: path.into(), what }),
    }
}

/// Checks that a directory without a header holds only the leftovers of an interrupted first start and the system files
/// of an unused volume.
fn reject_foreign_files(path: &Path) -> Result<(), StorageError> {
    for item in fs::read_dir(path).map_err(StorageError::io("list", path))? {
        let name = item.map_err(StorageError::io("list", path))?.file_name();
        let is_known = name
            .to_str()
            .is_some_and(|name| ALLOWED_WITHOUT_HEADER.contains(&name) || is_system_file(name));
        if !is_known {
            let why = format!("it has no header but contains {}", name.to_string_lossy());
            return Err(StorageError::Foreign { path: path.into(), why });
        }
    }
    Ok(())
}

/// Returns whether this is a name that a file system, desktop or platform creates in a volume by itself. Most such
/// names start with a dot. None of our files has one, so they are left alone.
fn is_system_file(name: &str) -> bool {
    const SYSTEM_NAMES: [&str; 11] = [
        "lost+found",
        "$RECYCLE.BIN",
        "System Volume Information",
        "Thumbs.db",
        "desktop.ini",
        "@eaDir",
        "#recycle",
        "#snapshot",
        "~snapshot",
        "aquota.user",
        "aquota.group",
    ];
    name.starts_with('.') || SYSTEM_NAMES.iter().any(|other| other.eq_ignore_ascii_case(name))
}

/// Encodes the header as text. The key `folder` holds the directory id.
fn encode(header: &Header) -> String {
    let state = match header.state {
        DirState::New => "new",
        DirState::Ready => "ready",
    };
    let Header { format, dir, node, .. } = header;
    let text = format!("{MAGIC}\nformat={format}\nstate={state}\nfolder={dir}\nnode={node}\n");
    let crc = crc32fast::hash(text.as_bytes());
    format!("{text}crc={crc:08x}\n")
}

/// Parses a header, whose checksum also corrects one wrong bit.
fn parse(path: &Path, bytes: &[u8]) -> Result<Header, StorageError> {
    parse_exactly(path, bytes).or_else(|error| {
        let corrected = (0..8 * bytes.len()).find_map(|bit| {
            let mut bytes = bytes.to_vec();
            bytes[bit / 8] ^= 1 << (bit % 8);
            parse_exactly(path, &bytes).ok()
        });
        match (corrected, error) {
            (Some(header), _) => Ok(header),
            (None, StorageError::Foreign { .. }) if path.join(HIGH_WATER_MARK).exists() => {
                Err(StorageError::Corrupt(format!("{} is corrupt", path.join(HEADER).display())))
            }
            (None, error) => Err(error),
        }
    })
}

fn parse_exactly(path: &Path, bytes: &[u8]) -> Result<Header, StorageError> {
    let foreign = |why: &str| StorageError::Foreign { path: path.into(), why: why.into() };
    let text = std::str::from_utf8(bytes).map_err(|_| foreign("its header is not text"))?;
    let mut lines = text.lines();
    if lines.next() != Some(MAGIC) {
        return Err(foreign("its header does not start with the server's name"));
    }
    let mut field = |name: &str| lines.next()?.strip_prefix(name)?.strip_prefix('=');
    // Read the format first, because a newer format may have changed the rest.
    let format = field("format").and_then(|text| text.parse().ok());
    let format: u32 = format.ok_or_else(|| foreign("its header has no format version"))?;
    if format > FORMAT {
        return Err(StorageError::NewerFormat { path: path.into(), found: format, known: FORMAT });
    }
    let header = (|| {
        let state = match field("state")? {
            "new" => DirState::New,
            "ready" => DirState::Ready,
            _ => return None,
        };
        let dir = DataDirId(parse_hex(field("folder")?)?);
        let node = field("node")?.parse().ok()?;
        Some(Header { format, state, dir, node })
    })();
    match header {
        // The encoding is canonical, so equal text also verifies the checksum.
        Some(header) if format >= LEGACY_FORMAT && encode(&header) == text => Ok(header),
        Some(_) | None => Err(foreign("its header is damaged")),
    }
}

fn parse_hex(text: &str) -> Option<[u8; 16]> {
    let mut bytes = [0; 16];
    if text.len() != 32 || !text.is_ascii() {
        return None;
    }
    for (at, byte) in bytes.iter_mut().enumerate() {
        *byte = u8::from_str_radix(text.get(at * 2..at * 2 + 2)?, 16).ok()?;
    }
    Some(bytes)
}

#[cfg(test)]
mod tests;
