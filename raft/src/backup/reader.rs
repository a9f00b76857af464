//! Reads a backup file, verifying each checksum before using the data.

use std::io::{self, Read};

use serverv2_machine::{AccountsLocation, Inventory, LATEST_LEVEL, Snapshot};

use super::{
    BackupMetadata, CHUNK_BYTES_MAX, FORMAT, FORMAT_WITHOUT_SECRET, MAGIC, METADATA_BYTES_MAX,
};
use crate::disk::snapshot_format::{self, MACHINE_BYTES_MAX};
use crate::disk::transfer::SnapshotPart;
use crate::types::codec;

/// What an intact backup holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedBackup {
    /// Where and when it was taken.
    pub metadata: BackupMetadata,
    /// Whether its players and reports are in an external database.
    pub has_database: bool,
    /// Whether it has the token secret that its node generated.
    pub has_secret: bool,
    /// The number of items of each kind.
    pub totals: Vec<(&'static str, u64)>,
}

/// Reads a backup file chunk by chunk.
pub(crate) struct BackupReader<R> {
    file: R,
    /// The backup's metadata.
    pub(crate) metadata: BackupMetadata,
    /// The token secret that the backup's node generated, if it did.
    pub(crate) secret: Option<String>,
    /// Checksum of all chunks so far.
    hash: crc32fast::Hasher,
    records: u64,
    ended: bool,
    inventory: Inventory,
}

impl<R: Read> BackupReader<R> {
    /// Reads the header. Returns an error if the file is not a backup that this build can restore.
    pub(crate) fn open(mut file: R) -> Result<Self, String> {
        let mut magic = Vec::new();
        let read = (&mut file).take(MAGIC.len() as u64).read_to_end(&mut magic);
        read.map_err(|error| error.to_string())?;
        if magic != MAGIC {
            return Err(explain_other_file(&magic));
        }
        let format = u32::from_be_bytes(read_array(&mut file)?);
        if format > FORMAT {
            return Err(format!(
                "the file has format {format}, but this version only reads formats up to {FORMAT}: use the \
                 version that created it, or a newer one"
            ));
        }
        if format < FORMAT_WITHOUT_SECRET {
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
        let secret =
            (format > FORMAT_WITHOUT_SECRET).then(|| read_secret(&mut file)).transpose()?;
        Ok(Self {
            file,
            metadata,
            secret,
            hash: crc32fast::Hasher::new(),
            records: 0,
            ended: false,
            inventory: Inventory::default(),
        })
    }

    /// Reads the state machine's snapshot, which comes first. Returns it both encoded and decoded.
    pub(crate) fn machine(&mut self) -> Result<(Vec<u8>, Snapshot), String> {
        let mut bytes = Vec::new();
        while (bytes.len() as u64) < self.metadata.machine_bytes
            && let Some(chunk) = self.chunk()?
        {
            bytes.extend_from_slice(&chunk);
        }
        // The snapshot ends on a chunk boundary.
        if bytes.len() as u64 != self.metadata.machine_bytes {
            return Err(corrupt("the state machine snapshot has the wrong size"));
        }
        let snapshot = Snapshot::decode(&bytes).map_err(|error| error.to_string())?;
        Ok((bytes, snapshot))
    }

    /// Returns the next records as a peer would send them, or `None` after the end. Data after the trailer is an error.
    pub(crate) fn records(&mut self) -> Result<Option<SnapshotPart>, String> {
        self.visit_records(|_, _| ())
    }

    /// Like [`Self::records`], and shows each of them to `visit`.
    pub(crate) fn visit_records(
        &mut self,
        mut visit: impl FnMut(&[u8], &[u8]),
    ) -> Result<Option<SnapshotPart>, String> {
        if self.ended {
            return Ok(None);
        }
        if let Some(chunk) = self.chunk()? {
            let mut bytes = &chunk[..];
            while let Some((key, value)) =
                snapshot_format::read_record(&mut bytes).map_err(|error| error.to_string())?
            {
                if !(1..=serverv2_storage::RECORD_KEY_MAX).contains(&key.len()) {
                    return Err(corrupt("invalid record key"));
                }
                self.records += 1;
                visit(&key, &value);
                self.inventory.add(key, &value);
            }
            return Ok(Some(SnapshotPart::Chunk(chunk)));
        }
        let crc = u32::from_be_bytes(read_array(&mut self.file)?);
        let records = u64::from_be_bytes(read_array(&mut self.file)?);
        if crc != self.hash.clone().finalize() || records != self.records {
            return Err(corrupt("the overall checksum or record count does not match"));
        }
        match self.file.read(&mut [0]) {
            Ok(0) => {}
            Ok(_) => return Err(corrupt("unexpected data after the end")),
            Err(error) => return Err(error.to_string()),
        }
        self.ended = true;
        Ok(Some(SnapshotPart::End { crc, records }))
    }

    /// Returns the next chunk, or `None` if the trailer follows.
    fn chunk(&mut self) -> Result<Option<Vec<u8>>, String> {
        let length = u32::from_be_bytes(read_array(&mut self.file)?);
        if length == 0 {
            return Ok(None);
        }
        let bytes = read_chunk(&mut self.file, length, CHUNK_BYTES_MAX)?;
        self.hash.update(&bytes);
        Ok(Some(bytes))
    }

    /// Verifies the whole file.
    pub(crate) fn check(mut self) -> Result<CheckedBackup, String> {
        let (machine, _) = self.machine()?.1.restore();
        while self.records()?.is_some() {}
        let has_database =
            matches!(machine.accounts_location(), Some(AccountsLocation::Database(_)));
        Ok(CheckedBackup {
            metadata: self.metadata,
            has_database,
            has_secret: self.secret.is_some(),
            totals: self.inventory.totals(&machine),
        })
    }
}

/// Explains why a file that starts with these bytes is not a backup.
fn explain_other_file(start: &[u8]) -> String {
    let program = match start {
        [] => return "the file is empty: check the command that created it".to_owned(),
        [0x1f, 0x8b, ..] => "gzip",
        [0x28, 0xb5, 0x2f, 0xfd, ..] => "zstd",
        [0xfd, b'7', b'z', b'X', b'Z', ..] => "xz",
        [b'B', b'Z', b'h', ..] => "bzip2",
        _ => {
            return "the file is not a backup of this server: use one from `serverv2 backup`"
                .to_owned();
        }
    };
    format!("the file is compressed: use `{program} -dc FILE | serverv2 restore --from -`")
}

fn read_secret(file: &mut impl Read) -> Result<String, String> {
    let length = u32::from_be_bytes(read_array(file)?);
    let bytes = read_chunk(file, length, METADATA_BYTES_MAX)?;
    String::from_utf8(bytes).map_err(|_| corrupt("invalid secret"))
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
        "unexpected end of file: the backup is truncated or was never finished; use another one"
            .to_owned()
    } else {
        error.to_string()
    }
}

fn corrupt(detail: &str) -> String {
    format!("the file is corrupt: {detail}; use another backup")
}
