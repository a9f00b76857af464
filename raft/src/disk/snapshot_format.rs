//! The snapshot file format: the generation of records that it belongs to, the state machine, and the changed
//! records.
//!
//! ```text
//! "SV2CKPT1"
//! header    length u32, bytes: generation and position of the records, lengths of what follows
//! machine   the encoded state machine
//! changes   key length u8, key, value length u32, value   (repeated)
//!           for a removed record: a length of 2^32 - 1, and no value
//! ```
//!
//! The *base* is the table of records on disk, and its *position* is the Raft log index that it reflects. Each base
//! received from another node or a backup is a new *generation*.
//!
//! The changes advance the base records from the previous snapshot to this one. They are normally in the base by the
//! time the file is used; after a crash in between, startup applies them again. A snapshot from another node has no
//! changes, because its records are transferred with it.

use std::io::{self, Read};

use serde::{Deserialize, Serialize};
use serverv2_machine::{CodecError, Snapshot};
use serverv2_storage::{KeyValue, RecordBase, SnapshotFile, SnapshotReader, StorageError};

use crate::state::records::{self, RecordWrite};
use crate::types::codec;

const MAGIC: &[u8; 8] = b"SV2CKPT1";
/// Maximum size of the header, which holds only a few numbers.
const HEADER_BYTES_MAX: u32 = 1024;
/// Maximum size of the state machine's snapshot. Every node holds it in memory.
pub(crate) const MACHINE_BYTES_MAX: u64 = 1024 * 1024 * 1024;
/// Maximum size of an encoded record's value.
const VALUE_BYTES_MAX: u32 = 16 * 1024 * 1024;
/// Value length that marks a removed record.
const REMOVED: u32 = u32::MAX;

/// Header of a snapshot file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotHeader {
    /// The generation of records that belongs to the snapshot.
    pub(crate) generation: u64,
    /// The position to which the changes apply, or the snapshot's own if there are none.
    pub(crate) from: u64,
    /// Size of the state machine's snapshot.
    pub(crate) machine_bytes: u64,
    /// Number of changes that follow.
    pub(crate) changes: u64,
}

impl SnapshotHeader {
    /// Encodes the magic and the header.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let header = codec::encode(self);
        let length = u32::try_from(header.len()).expect("the header is only a few numbers");
        [&MAGIC[..], &length.to_be_bytes(), &header].concat()
    }
}

/// Encodes the body of a snapshot file.
pub(crate) fn encode(
    generation: u64,
    from: u64,
    machine: &[u8],
    changes: &[RecordWrite],
) -> Vec<u8> {
    let header = SnapshotHeader {
        generation,
        from,
        machine_bytes: machine.len() as u64,
        changes: changes.len() as u64,
    };
    let mut body = header.encode();
    body.extend_from_slice(machine);
    for (key, value) in changes {
        match value {
            Some(value) => push_record(&mut body, key, value),
            None => {
                push_key(&mut body, key);
                body.extend_from_slice(&REMOVED.to_be_bytes());
            }
        }
    }
    body
}

/// Appends an encoded record.
pub(crate) fn push_record(to: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    push_key(to, key);
    to.extend_from_slice(&u32::try_from(value.len()).expect("values are bounded").to_be_bytes());
    to.extend_from_slice(value);
}

fn push_key(to: &mut Vec<u8>, key: &[u8]) {
    to.push(u8::try_from(key.len()).expect("keys are short"));
    to.extend_from_slice(key);
}

/// Reads the next record. Returns `None` at the end.
pub(crate) fn read_record(from: &mut impl Read) -> io::Result<Option<KeyValue>> {
    match read_change(from)? {
        None => Ok(None),
        Some((key, Some(value))) => Ok(Some((key, value))),
        Some((_, None)) => Err(io::Error::other("a record has no value")),
    }
}

/// Reads the next change; a removed record has no value. Returns `None` at the end.
#[expect(clippy::type_complexity, reason = "a key with an optional value")]
fn read_change(from: &mut impl Read) -> io::Result<Option<(Vec<u8>, Option<Vec<u8>>)>> {
    let mut length = [0];
    if from.read(&mut length)? == 0 {
        return Ok(None);
    }
    let mut key = vec![0; usize::from(length[0])];
    from.read_exact(&mut key)?;
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length);
    if length == REMOVED {
        return Ok(Some((key, None)));
    }
    if length > VALUE_BYTES_MAX {
        return Err(io::Error::other("a record is too large"));
    }
    let mut value = Vec::new();
    from.take(u64::from(length)).read_to_end(&mut value)?;
    if value.len() == length as usize {
        Ok(Some((key, Some(value))))
    } else {
        Err(unexpected_eof())
    }
}

fn unexpected_eof() -> io::Error {
    io::ErrorKind::UnexpectedEof.into()
}

/// A snapshot file whose header has been read.
pub(crate) struct OpenSnapshot {
    pub(crate) header: SnapshotHeader,
    body: SnapshotReader,
}

impl OpenSnapshot {
    /// Opens a snapshot and reads its header.
    pub(crate) fn open(file: &SnapshotFile) -> io::Result<Self> {
        let mut body = file.reader();
        let mut magic = [0; MAGIC.len()];
        body.read_exact(&mut magic)?;
        if &magic != MAGIC {
            return Err(io::Error::other("unknown snapshot format"));
        }
        let mut length = [0; 4];
        body.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length);
        if length > HEADER_BYTES_MAX {
            return Err(io::Error::other("the header is too long"));
        }
        let mut header = vec![0; length as usize];
        body.read_exact(&mut header)?;
        let header: SnapshotHeader = codec::decode(&header).map_err(io::Error::other)?;
        if header.machine_bytes > MACHINE_BYTES_MAX {
            return Err(io::Error::other("the state machine snapshot is too large"));
        }
        Ok(Self { header, body })
    }

    /// Verifies the whole file, then reads its header.
    pub(crate) fn check(file: &SnapshotFile) -> Result<Self, StorageError> {
        let read = || {
            io::copy(&mut file.reader(), &mut io::sink())?;
            Self::open(file)
        };
        read().map_err(|error| file.damaged(&error))
    }

    /// Returns a reader for the state machine's snapshot.
    pub(crate) fn machine(&mut self) -> impl Read + '_ {
        (&mut self.body).take(self.header.machine_bytes)
    }

    /// Reads and verifies the rest of the file.
    pub(crate) fn read(mut self) -> io::Result<(SnapshotHeader, Snapshot, Vec<RecordWrite>)> {
        let mut machine = Vec::new();
        self.machine().read_to_end(&mut machine)?;
        if machine.len() as u64 != self.header.machine_bytes {
            return Err(unexpected_eof());
        }
        let snapshot = Snapshot::decode(&machine).map_err(io::Error::other)?;
        drop(machine);
        let mut changes = Vec::new();
        while let Some((key, value)) = read_change(&mut self.body)? {
            changes.push((key, value.map(Into::into)));
        }
        if changes.len() as u64 != self.header.changes {
            return Err(io::Error::other("the number of changes does not match the header"));
        }
        Ok((self.header, snapshot, changes))
    }
}

/// Converts an error of [`OpenSnapshot`]. The state machine is decoded only after its checksums have matched.
pub(crate) fn unreadable(file: &SnapshotFile, error: &io::Error) -> StorageError {
    match error.get_ref() {
        Some(inner) if inner.is::<CodecError>() => undecodable(file, error),
        _ => file.damaged(error),
    }
}

/// Returns the error for an intact snapshot that this version does not understand.
pub(crate) fn undecodable(file: &SnapshotFile, why: &dyn std::fmt::Display) -> StorageError {
    StorageError::Undecodable(format!("the snapshot {}: {why}", file.path().display()))
}

/// Advances the base records to a snapshot's position, if a crash interrupted that step.
pub(crate) fn catch_up(
    base: &RecordBase,
    file: &SnapshotFile,
    position: u64,
) -> Result<(), StorageError> {
    if base.position() == position {
        return Ok(());
    }
    let read = OpenSnapshot::open(file).and_then(OpenSnapshot::read);
    let (header, _, changes) = read.map_err(|error| unreadable(file, &error))?;
    if base.position() != header.from {
        return Err(StorageError::Corrupt(format!(
            "the records are at position {}, but the snapshot {} requires position {} or {position}",
            base.position(),
            file.path().display(),
            header.from
        )));
    }
    tracing::info!(
        raft.index = position,
        changes = changes.len(),
        "completing an interrupted snapshot"
    );
    base.redo(position, records::changes(&changes))
}
