//! Reads a backup file, verifying each checksum before using the data.

use std::io::{self, Read};

use serverv2_machine::{LATEST_LEVEL, Snapshot};

use super::{ABOUT_BYTES_MAX, BackupAbout, FORMAT, MAGIC, PIECE_BYTES_MAX};
use crate::disk::checkpoint::{self, MACHINE_BYTES_MAX};
use crate::disk::pieces::Part;
use crate::types::codec;

/// Reads a backup file chunk by chunk.
pub(crate) struct Reader<R> {
    file: R,
    /// The backup's metadata.
    pub(crate) about: BackupAbout,
    ended: bool,
}

impl<R: Read> Reader<R> {
    /// Reads the header. Returns an error if the file is not a backup that this build can restore.
    pub(crate) fn open(mut file: R) -> Result<Self, String> {
        let magic: [u8; 8] = take(&mut file).map_err(|_| "the file is not a backup of this server")?;
        if &magic != MAGIC {
            return Err("the file is not a backup of this server".to_owned());
        }
        let format = u32::from_be_bytes(take(&mut file)?);
        if format > FORMAT {
            return Err(format!(
                "the file has format {format}, but this version only reads formats up to {FORMAT}: use the \
                 version that created it, or a newer one"
            ));
        }
        if format != FORMAT {
            return Err(damaged("invalid format version"));
        }
        let length = u32::from_be_bytes(take(&mut file)?);
        let about = checked(&mut file, length, ABOUT_BYTES_MAX)?;
        let about: BackupAbout = codec::decode(&about)?;
        if about.level > LATEST_LEVEL {
            return Err(format!(
                "the file requires feature level {} (build {}), but this version only supports level \
                 {LATEST_LEVEL}: use a newer version",
                about.level, about.build
            ));
        }
        if about.machine_bytes > MACHINE_BYTES_MAX || about.index == 0 {
            return Err(damaged("invalid metadata"));
        }
        Ok(Self { file, about, ended: false })
    }

    /// Returns the next part as a peer would send it, or `None` after the end. Data after the trailer is an error.
    pub(crate) fn next(&mut self) -> Result<Option<Part>, String> {
        if self.ended {
            return Ok(None);
        }
        let length = u32::from_be_bytes(take(&mut self.file)?);
        if length > 0 {
            return checked(&mut self.file, length, PIECE_BYTES_MAX)
                .map(|bytes| Some(Part::Piece(bytes)));
        }
        let crc = u32::from_be_bytes(take(&mut self.file)?);
        let records = u64::from_be_bytes(take(&mut self.file)?);
        match self.file.read(&mut [0]) {
            Ok(0) => {}
            Ok(_) => return Err(damaged("unexpected data after the end")),
            Err(error) => return Err(error.to_string()),
        }
        self.ended = true;
        Ok(Some(Part::End { crc, records }))
    }

    /// Verifies the whole file. Only the state machine's snapshot is buffered, in order to decode it.
    pub(crate) fn check(mut self) -> Result<BackupAbout, String> {
        let (mut hash, mut count) = (crc32fast::Hasher::new(), 0);
        let mut machine = Vec::new();
        let wanted = usize::try_from(self.about.machine_bytes).map_err(|_| damaged("invalid length"))?;
        while let Some(part) = self.next()? {
            match part {
                Part::Piece(bytes) => {
                    hash.update(&bytes);
                    // The snapshot ends on a chunk boundary.
                    if machine.len() < wanted {
                        machine.extend_from_slice(&bytes);
                        continue;
                    }
                    let mut bytes = &bytes[..];
                    while let Some((key, _)) =
                        checkpoint::read_record(&mut bytes).map_err(|error| error.to_string())?
                    {
                        if !(1..=serverv2_storage::RECORD_KEY_MAX).contains(&key.len()) {
                            return Err(damaged("invalid record key"));
                        }
                        count += 1;
                    }
                }
                Part::End { crc, records } => {
                    if crc != hash.clone().finalize() || records != count {
                        return Err(damaged("the overall checksum or record count does not match"));
                    }
                }
            }
        }
        if machine.len() != wanted {
            return Err(damaged("the state machine snapshot has the wrong size"));
        }
        Snapshot::decode(&machine).map_err(|error| error.to_string())?;
        Ok(self.about)
    }
}

fn take<const N: usize>(file: &mut impl Read) -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    file.read_exact(&mut bytes).map_err(|error| cut(&error))?;
    Ok(bytes)
}

/// Reads the checksum and the data that follow a length, and verifies them.
fn checked(file: &mut impl Read, length: u32, max: u32) -> Result<Vec<u8>, String> {
    let crc = u32::from_be_bytes(take(file)?);
    if length > max {
        return Err(damaged("invalid length"));
    }
    let mut bytes = Vec::new();
    file.take(u64::from(length)).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() != length as usize {
        return Err(cut(&io::ErrorKind::UnexpectedEof.into()));
    }
    if crc32fast::hash(&bytes) == crc { Ok(bytes) } else { Err(damaged("checksum mismatch")) }
}

fn cut(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::UnexpectedEof {
        "unexpected end of file: the backup is truncated or was never finished".to_owned()
    } else {
        error.to_string()
    }
}

fn damaged(what: &str) -> String {
    format!("the file is corrupt: {what}")
}
