//! Snapshot transfer: the sender streams a snapshot in chunks, and the receiver reassembles it.
//!
//! ```text
//! PeerRequest::Snapshot { vote, meta, header }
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

use serverv2_storage::{GenerationWriter, RecordStream, SnapshotFile, StorageError};
use tokio::sync::mpsc;

use super::snapshot_format::{self, MACHINE_BYTES_MAX, OpenSnapshot, SnapshotHeader};
use super::stores::Stores;
use super::{Disk, DiskSnapshot};

/// Approximate size of a chunk.
const CHUNK_BYTES: usize = 256 * 1024;
/// Maximum number of chunks buffered between disk and network.
const CHUNKS_BUFFERED_MAX: usize = 4;

/// A snapshot that is being read for sending.
pub(crate) struct OutgoingSnapshot {
    /// The header, which is sent first.
    pub(crate) header: SnapshotHeader,
    /// The snapshot's parts. The last is a [`SnapshotPart::End`].
    pub(crate) parts: mpsc::Receiver<Result<SnapshotPart, StorageError>>,
}

/// One part of a snapshot stream.
#[derive(Debug)]
pub(crate) enum SnapshotPart {
    Chunk(Vec<u8>),
    End { crc: u32, records: u64 },
}

impl OutgoingSnapshot {
    /// Starts reading the snapshot at this position. Fails if it is unreadable, or no longer the newest.
    pub(crate) async fn read(
        stores: Arc<Stores>,
        file: SnapshotFile,
        position: u64,
    ) -> Result<Self, StorageError> {
        let opening = tokio::task::spawn_blocking(move || Self::open(&stores, file, position));
        opening.await.map_err(|error| StorageError::Stopped(error.to_string()))?
    }

    fn open(stores: &Arc<Stores>, file: SnapshotFile, position: u64) -> Result<Self, StorageError> {
        let unavailable = |reason: &str| StorageError::Stopped(reason.to_owned());
        let (weak, source) = (Arc::downgrade(stores), file.clone());
        let damaged = move |error: io::Error| {
            // This makes the node replace the file.
            weak.upgrade().inspect(|stores| stores.verify_snapshot());
            file.damaged(&error)
        };
        let opened = OpenSnapshot::open(&source).map_err(&damaged)?;
        let base = stores.records.active();
        if base.generation() != opened.header.generation {
            return Err(unavailable("the snapshot's records no longer exist"));
        }
        let records = base.stream(position);
        let records = records.ok_or_else(|| unavailable("the records are at another snapshot"))?;
        let (to, parts) = mpsc::channel(CHUNKS_BUFFERED_MAX);
        let header = opened.header.clone();
        tokio::task::spawn_blocking(move || {
            if let Err(error) = send(opened, records, &to, damaged) {
                // The error is irrelevant if the receiver was dropped.
                let _ = to.blocking_send(Err(error));
            }
        });
        Ok(Self { header, parts })
    }
}

fn send(
    mut opened: OpenSnapshot,
    records: RecordStream,
    to: &mpsc::Sender<Result<SnapshotPart, StorageError>>,
    damaged: impl Fn(io::Error) -> StorageError,
) -> Result<(), StorageError> {
    let receiver_dropped =
        || StorageError::Stopped("the snapshot's receiver was dropped".to_owned());
    let mut hash = crc32fast::Hasher::new();
    let mut send_chunk = |bytes: Vec<u8>| {
        hash.update(&bytes);
        to.blocking_send(Ok(SnapshotPart::Chunk(bytes))).map_err(|_| receiver_dropped())
    };
    let mut machine = opened.machine();
    loop {
        let mut bytes = Vec::new();
        (&mut machine).take(CHUNK_BYTES as u64).read_to_end(&mut bytes).map_err(&damaged)?;
        if bytes.is_empty() {
            break;
        }
        send_chunk(bytes)?;
    }
    let (mut count, mut bytes) = (0, Vec::new());
    for record in records {
        let (key, value) = record?;
        snapshot_format::push_record(&mut bytes, &key, &value);
        count += 1;
        if bytes.len() > CHUNK_BYTES {
            send_chunk(std::mem::take(&mut bytes))?;
        }
    }
    if !bytes.is_empty() {
        send_chunk(bytes)?;
    }
    let crc = hash.finalize();
    to.blocking_send(Ok(SnapshotPart::End { crc, records: count })).map_err(|_| receiver_dropped())
}

/// A snapshot that is being received. A separate task writes its parts.
pub(crate) struct IncomingSnapshot {
    parts: mpsc::Sender<SnapshotPart>,
    writer: tokio::task::JoinHandle<Result<DiskSnapshot, String>>,
}

impl IncomingSnapshot {
    /// Starts the task that writes the incoming parts.
    pub(crate) fn start(disk: Disk, meta: Vec<u8>, position: u64, header: SnapshotHeader) -> Self {
        let (parts, from) = mpsc::channel(CHUNKS_BUFFERED_MAX);
        let writer = match disk {
            Disk::Dir(stores) => tokio::task::spawn_blocking(move || {
                receive(&stores, &meta, position, &header, from).map(DiskSnapshot::File)
            }),
            #[cfg(feature = "simulation")]
            Disk::Simulated(disk) => tokio::spawn(disk.receive(meta, header, from)),
        };
        Self { parts, writer }
    }

    /// Adds a part. Returns `false` if the writer has failed; [`Self::finish`] then returns the error.
    pub(crate) async fn add(&self, part: SnapshotPart) -> bool {
        self.parts.send(part).await.is_ok()
    }

    /// Waits until everything is on disk and returns the snapshot to install.
    pub(crate) async fn finish(self) -> Result<DiskSnapshot, String> {
        drop(self.parts);
        self.writer.await.map_err(|error| error.to_string())?
    }
}

/// Reassembles the parts into a snapshot file, ready to be published or installed. This call blocks.
pub(crate) fn receive(
    stores: &Stores,
    meta: &[u8],
    position: u64,
    header: &SnapshotHeader,
    parts: mpsc::Receiver<SnapshotPart>,
) -> Result<SnapshotFile, String> {
    let started = stores.records.begin_generation().map_err(|error| error.to_string())?;
    let generation_writer = started.ok_or("another snapshot is still being received")?;
    let mut parts =
        ChunkReader { parts, hash: crc32fast::Hasher::new(), rest: Vec::new(), consumed: 0 };
    let machine_bytes = header.machine_bytes;
    if machine_bytes > MACHINE_BYTES_MAX {
        return Err("the announced state machine snapshot is too large".to_owned());
    }
    let local_header = SnapshotHeader {
        generation: generation_writer.generation(),
        from: position,
        changes: 0,
        ..header.clone()
    };
    let body = io::Cursor::new(local_header.encode()).chain((&mut parts).take(machine_bytes));
    let file = stores.snapshots.prepare(meta, body).map_err(|error| error.to_string())?;
    let received = receive_records(parts, generation_writer, position);
    if received.is_err() {
        stores.snapshots.discard(&file);
    }
    received.map(|()| file)
}

/// Removes the files of a received snapshot, unless it was installed. This call blocks.
pub(crate) fn discard_unused(stores: &Stores, file: &SnapshotFile) -> Result<(), StorageError> {
    if stores.snapshots.discard(file) { stores.records.discard_received() } else { Ok(()) }
}

fn receive_records(
    mut parts: ChunkReader,
    mut generation_writer: GenerationWriter,
    position: u64,
) -> Result<(), String> {
    if parts.consumed < parts.rest.len() {
        return Err("the state machine snapshot is longer than announced".to_owned());
    }
    let mut count = 0;
    loop {
        match parts.parts.blocking_recv() {
            Some(SnapshotPart::Chunk(bytes)) => {
                parts.hash.update(&bytes);
                let mut bytes = &bytes[..];
                while let Some((key, value)) =
                    snapshot_format::read_record(&mut bytes).map_err(|error| error.to_string())?
                {
                    generation_writer.put(&key, &value).map_err(|error| error.to_string())?;
                    count += 1;
                }
            }
            Some(SnapshotPart::End { crc, records }) if records == count => {
                if crc != parts.hash.finalize() {
                    return Err("the snapshot's checksum does not match".to_owned());
                }
                return generation_writer.finish(position).map_err(|error| error.to_string());
            }
            Some(SnapshotPart::End { .. }) => {
                return Err("the number of records does not match".to_owned());
            }
            None => return Err("the snapshot transfer was interrupted".to_owned()),
        }
    }
}

/// Reads the state machine's chunks as a byte stream.
struct ChunkReader {
    parts: mpsc::Receiver<SnapshotPart>,
    hash: crc32fast::Hasher,
    rest: Vec<u8>,
    consumed: usize,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Skip empty chunks: returning 0 would signal the end and make a truncated snapshot look complete.
        while self.consumed == self.rest.len() {
            let Some(SnapshotPart::Chunk(bytes)) = self.parts.blocking_recv() else {
                return Err(io::ErrorKind::UnexpectedEof.into());
            };
            self.hash.update(&bytes);
            (self.rest, self.consumed) = (bytes, 0);
        }
        let rest = &self.rest[self.consumed..];
        let count = rest.len().min(buffer.len());
        buffer[..count].copy_from_slice(&rest[..count]);
        self.consumed += count;
        Ok(count)
    }
}
