//! Snapshot transfer: the sender streams a snapshot in chunks, and the receiver reassembles it.
//!
//! ```text
//! Request::Snapshot { vote, meta, head }
//! Chunk  bytes of the state machine      (repeated until all are sent)
//! Chunk  records                         (repeated)
//! End    crc32 of all chunks u32, number of records u64
//! ```
//!
//! Neither side buffers more than a few chunks. The sender reads the records as of the snapshot's position while its
//! own records keep changing. The receiver fills a new generation of records, which is unused until openraft installs
//! the snapshot. An interrupted transfer restarts from the beginning.

use std::io::{self, Read};
use std::sync::Arc;

use serverv2_storage::{RecordStream, SnapshotFile, StorageError};
use tokio::sync::mpsc;

use super::checkpoint::{self, Head, MACHINE_BYTES_MAX, Opened};
use super::stores::Stores;
use super::{Disk, Shot};

/// Approximate size of a chunk.
const PIECE_BYTES: usize = 256 * 1024;
/// Maximum number of chunks buffered between disk and network.
const PIECES_WAITING_MAX: usize = 4;

/// A snapshot that is being read for sending.
pub(crate) struct Outgoing {
    /// The header, which is sent first.
    pub(crate) head: Head,
    /// The snapshot's parts. The last is a [`Part::End`].
    pub(crate) parts: mpsc::Receiver<Result<Part, StorageError>>,
}

/// One part of a snapshot stream.
#[derive(Debug)]
pub(crate) enum Part {
    Piece(Vec<u8>),
    End { crc: u32, records: u64 },
}

impl Outgoing {
    /// Starts reading the snapshot at this position. Fails if it is unreadable or temporarily unavailable, for example
    /// while another node is receiving it.
    pub(crate) fn read(
        stores: &Arc<Stores>,
        file: &SnapshotFile,
        position: u64,
    ) -> Result<Self, StorageError> {
        let later = |why: &str| StorageError::Stopped(why.to_owned());
        let opened = Opened::of(file).map_err(|error| damaged(&error))?;
        let base = stores.records.valid();
        if base.generation() != opened.head.generation {
            return Err(later("the snapshot's records no longer exist"));
        }
        let records = base.stream(position);
        let records =
            records.ok_or_else(|| later("the snapshot's records are already being sent, or have advanced past it"))?;
        let (to, parts) = mpsc::channel(PIECES_WAITING_MAX);
        let head = opened.head.clone();
        tokio::task::spawn_blocking(move || {
            if let Err(error) = send(opened, records, &to) {
                // The error is irrelevant if the receiver was dropped.
                let _ = to.blocking_send(Err(error));
            }
        });
        Ok(Self { head, parts })
    }
}

fn send(
    mut opened: Opened,
    mut records: RecordStream,
    to: &mpsc::Sender<Result<Part, StorageError>>,
) -> Result<(), StorageError> {
    let gone = || StorageError::Stopped("the snapshot's receiver was dropped".to_owned());
    let mut hash = crc32fast::Hasher::new();
    let mut piece = |bytes: Vec<u8>| {
        hash.update(&bytes);
        to.blocking_send(Ok(Part::Piece(bytes))).map_err(|_| gone())
    };
    let mut machine = opened.machine();
    loop {
        let mut bytes = Vec::new();
        (&mut machine)
            .take(PIECE_BYTES as u64)
            .read_to_end(&mut bytes)
            .map_err(|error| damaged(&error))?;
        if bytes.is_empty() {
            break;
        }
        piece(bytes)?;
    }
    let mut count = 0;
    loop {
        let next = records.next(PIECE_BYTES)?;
        if next.is_empty() {
            break;
        }
        count += next.len() as u64;
        let mut bytes = Vec::with_capacity(PIECE_BYTES + PIECE_BYTES / 4);
        for (key, value) in next {
            checkpoint::push_record(&mut bytes, &key, &value);
        }
        piece(bytes)?;
    }
    let crc = hash.finalize();
    to.blocking_send(Ok(Part::End { crc, records: count })).map_err(|_| gone())
}

/// A snapshot that is being received. A separate task writes its parts.
pub(crate) struct Incoming {
    parts: mpsc::Sender<Part>,
    whole: tokio::task::JoinHandle<Result<Shot, String>>,
}

impl Incoming {
    /// Starts the task that writes the incoming parts.
    pub(crate) fn begin(disk: Disk, meta: Vec<u8>, position: u64, head: Head) -> Self {
        let (parts, from) = mpsc::channel(PIECES_WAITING_MAX);
        let whole = match disk {
            Disk::Folder(stores) => tokio::task::spawn_blocking(move || {
                receive(&stores, &meta, position, &head, from).map(Shot::File)
            }),
            #[cfg(feature = "simulation")]
            Disk::Simulated(disk) => tokio::spawn(disk.receive(meta, head, from)),
        };
        Self { parts, whole }
    }

    /// Adds a part. Returns `false` if the writer has failed; [`Self::end`] then returns the error.
    pub(crate) async fn add(&self, part: Part) -> bool {
        self.parts.send(part).await.is_ok()
    }

    /// Waits until everything is on disk and returns the snapshot to install.
    pub(crate) async fn end(self) -> Result<Shot, String> {
        drop(self.parts);
        self.whole.await.map_err(|error| error.to_string())?
    }
}

/// Reassembles the parts into a snapshot file, ready to be published or installed. This call blocks.
pub(crate) fn receive(
    stores: &Stores,
    meta: &[u8],
    position: u64,
    head: &Head,
    parts: mpsc::Receiver<Part>,
) -> Result<SnapshotFile, String> {
    let begun = stores.records.begin().map_err(|error| error.to_string())?;
    let mut filling = begun.ok_or("another snapshot is still being received")?;
    let mut parts = Pieces { parts, hash: crc32fast::Hasher::new(), rest: Vec::new(), given: 0 };
    let machine_bytes = head.machine_bytes;
    if machine_bytes > MACHINE_BYTES_MAX {
        return Err("the announced state machine snapshot is too large".to_owned());
    }
    let own = Head { generation: filling.generation(), from: position, changes: 0, ..head.clone() };
    let body = io::Cursor::new(own.encode()).chain((&mut parts).take(machine_bytes));
    let file = stores.snapshots.prepare(meta, body).map_err(|error| error.to_string())?;
    if parts.given < parts.rest.len() {
        return Err("the state machine snapshot is longer than announced".to_owned());
    }
    let mut count = 0;
    loop {
        match parts.parts.blocking_recv() {
            Some(Part::Piece(bytes)) => {
                parts.hash.update(&bytes);
                let mut bytes = &bytes[..];
                while let Some((key, value)) =
                    checkpoint::read_record(&mut bytes).map_err(|error| error.to_string())?
                {
                    filling.put(&key, &value).map_err(|error| error.to_string())?;
                    count += 1;
                }
            }
            Some(Part::End { crc, records }) if records == count => {
                if crc != parts.hash.finalize() {
                    return Err("the snapshot's checksum does not match".to_owned());
                }
                filling.finish(position).map_err(|error| error.to_string())?;
                return Ok(file);
            }
            Some(Part::End { .. }) => return Err("the number of records does not match".to_owned()),
            None => return Err("the snapshot transfer was interrupted".to_owned()),
        }
    }
}

/// Reads the state machine's chunks as a byte stream.
struct Pieces {
    parts: mpsc::Receiver<Part>,
    hash: crc32fast::Hasher,
    rest: Vec<u8>,
    given: usize,
}

impl Read for Pieces {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Skip empty chunks: returning 0 would signal the end and make a truncated snapshot look complete.
        while self.given == self.rest.len() {
            let Some(Part::Piece(bytes)) = self.parts.blocking_recv() else {
                return Err(io::ErrorKind::UnexpectedEof.into());
            };
            self.hash.update(&bytes);
            (self.rest, self.given) = (bytes, 0);
        }
        let rest = &self.rest[self.given..];
        let count = rest.len().min(buffer.len());
        buffer[..count].copy_from_slice(&rest[..count]);
        self.given += count;
        Ok(count)
    }
}

fn damaged(error: &io::Error) -> StorageError {
    StorageError::Corrupt(format!("cannot read the snapshot: {error}"))
}
