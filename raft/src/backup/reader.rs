//! Reads a backup file, verifying each checksum before using the data.

use std::io::{self, Read};

use serverv2_machine::{LATEST_LEVEL, Snapshot};

use super::{BackupMetadata, CHUNK_BYTES_MAX, FORMAT, MAGIC, METADATA_BYTES_MAX};
use crate::disk::snapshot_format::{self, MACHINE_BYTES_MAX};
use crate::disk::transfer::SnapshotPart;
use crate::types::codec;

/// Reads a backup file chunk by chunk.
pub(crate) struct BackupReader<R> {
    file: R,
    /// The backup's metadata.
    pub(crate) metadata: BackupMetadata,
    ended: bool,
}

impl<R: Read> BackupReader<R> {
    /// Reads the header. Returns an error if the file is not a backup that this build can restore.
    pub(crate) fn open(mut file: R) -> Result<Self, String> {
        let magic: [u8; 8] =
            read_array(&mut file).map_err(|_| "the file is not a backup of this server")?;
        if &magic != MAGIC {
            return Err("the file is not a backup of this server".to_owned());
        }
        let format = u32::from_be_bytes(read_array(&mut file)?);
        if format > FORMAT {
            return Err(format!(
                "the file has format {format}, but this version only reads formats up to {FORMAT}: use the \
                 version that created it, or a newer one"
            ));
        }
        if format != FORMAT {
            return Err(corrupt("invalid format version"));
        }
        let length = u32::from_be_bytes(read_array(&mut file)?);
        let metadata = read_chunk(&mut file, length, METADATA_BYTES_MAX)?;
        let metadata: BackupMetadata = codec::decode(&metadata)?;
        if metadata.level > LATEST_LEVEL {
            return Err(format!(
                "the file requires feature level {} (build {}), but this version only supports level \
                 {LATEST_LEVEL}: use a newer version",
                metadata.level, metadata.build
            ));
        }
        if metadata.machine_bytes > MACHINE_BYTES_MAX || metadata.index == 0 {
            return Err(corrupt("invalid metadata"));
        }
        Ok(Self { file, metadata, ended: false })
    }

    /// Returns the next part as a peer would send it, or `None` after the end. Data after the trailer is an error.
    pub(crate) fn next(&mut self) -> Result<Option<SnapshotPart>, String> {
        if self.ended {
            return Ok(None);
        }
        let length = u32::from_be_bytes(read_array(&mut self.file)?);
        if length > 0 {
            return read_chunk(&mut self.file, length, CHUNK_BYTES_MAX)
                .map(|bytes| Some(SnapshotPart::Chunk(bytes)));
        }
        let crc = u32::from_be_bytes(read_array(&mut self.file)?);
        let records = u64::from_be_bytes(read_array(&mut self.file)?);
        match self.file.read(&mut [0]) {
            Ok(0) => {}
            Ok(_) => return Err(corrupt("unexpected data after the end")),
            Err(error) => return Err(error.to_string()),
        }
        self.ended = true;
        Ok(Some(SnapshotPart::End { crc, records }))
    }

    /// Verifies the whole file. Only the state machine's snapshot is buffered, in order to decode it.
    pub(crate) fn check(mut self) -> Result<BackupMetadata, String> {
        let (mut hash, mut count) = (crc32fast::Hasher::new(), 0);
        let mut machine = Vec::new();
        let wanted =
            usize::try_from(self.metadata.machine_bytes).map_err(|_| corrupt("invalid length"))?;
        while let Some(part) = self.next()? {
            match part {
                SnapshotPart::Chunk(bytes) => {
                    hash.update(&bytes);
                    // The snapshot ends on a chunk boundary.
                    if machine.len() < wanted {
                        machine.extend_from_slice(&bytes);
                        continue;
                    }
                    let mut bytes = &bytes[..];
                    while let Some((key, _)) = snapshot_format::read_record(&mut bytes)
                        .map_err(|error| error.to_string())?
                    {
                        if !(1..=serverv2_storage::RECORD_KEY_MAX).contains(&key.len()) {
                            return Err(corrupt("invalid record key"));
                        }
                        count += 1;
                    }
                }
                SnapshotPart::End { crc, records } => {
                    if crc != hash.clone().finalize() || records != count {
                        return Err(corrupt("the overall checksum or record count does not match"));
                    }
                }
            }
        }
        if machine.len() != wanted {
            return Err(corrupt("the state machine snapshot has the wrong size"));
        }
        Snapshot::decode(&machine).map_err(|error| error.to_string())?;
        Ok(self.metadata)
    }
}

fn read_array<const N: usize>(file: &mut impl Read) -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    file.read_exact(&mut bytes).map_err(|error| read_error(&error))?;
    Ok(bytes)
}

/// Reads the checksum and the data that follow a length, and verifies them.
fn read_chunk(file: &mut impl Read, length: u32, max: u32) -> Result<Vec<u8>, String> {
    let crc = u32::from_be_bytes(read_array(file)?);
    if length > max {
        return Err(corrupt("invalid length"));
    }
    let mut bytes = Vec::new();
    file.take(u64::from(length)).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() != length as usize {
        return Err(read_error(&io::ErrorKind::UnexpectedEof.into()));
    }
    if crc32fast::hash(&bytes) == crc { Ok(bytes) } else { Err(corrupt("checksum mismatch")) }
}

fn read_error(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::UnexpectedEof {
        "unexpected end of file: the backup is truncated or was never finished".to_owned()
    } else {
        error.to_string()
    }
}

fn corrupt(detail: &str) -> String {
    format!("the file is corrupt: {detail}")
}
