//! A tree's list of tables, the *version*, and its file.
//!
//! `current` holds the number and the checksum of the file `v<number>`. Both have the format of `lsm-tree`, which can
//! therefore open the directory: named sections, followed by a table of contents and a trailer. The library ignores the
//! section [`LIVE_BYTES`], and does not write it.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use lsm_tree::{Checksum, SeqNo, Table};
use xxhash_rust::xxh3::xxh3_128;

use crate::error::StorageError;
use crate::files;

pub(super) const CURRENT: &str = "current";
/// Maximum size of a version file, which lists each table in 33 bytes.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Number of levels that the library expects. The oldest run is stored in the last, and all others in the first.
const LEVELS: u8 = 7;
const TABLES: &str = "tables";
const LIVE_BYTES: &str = "live_bytes";

/// Tables in key order, whose key ranges do not overlap.
pub(super) type Run = Arc<[Table]>;

/// What identifies a table file: its id, its checksum, and the offset of its sequence numbers.
pub(super) type TableRef = (u64, Checksum, SeqNo);

/// The tables of a tree at one moment. Their files exist for as long as it does.
#[derive(Clone, Default)]
pub(super) struct Version {
    pub(super) number: u64,
    /// Oldest first. A key's entry in a later run replaces those in earlier ones. A run can be empty during a merge.
    pub(super) runs: Vec<Run>,
    /// Estimate of the size that the tables would have without removed keys and replaced values.
    pub(super) live_bytes: u64,
    /// Whether `live_bytes` is only a guess, because the library wrote the tables. A guess is not stored.
    pub(super) is_guess: bool,
}

impl Version {
    /// Reads the current version in a directory, or returns `None` if there is none.
    pub(super) fn read(
        dir: &Path,
        open: impl Fn(TableRef) -> Result<Table, StorageError>,
    ) -> Result<Option<Self>, StorageError> {
        let Some((number, bytes)) = read_current(dir)? else { return Ok(None) };
        let path = dir.join(file_name(number));
        let listed = section(&bytes, TABLES).and_then(decode_runs).ok_or_else(|| corrupt(&path))?;
        let runs = listed.into_iter().rev().map(|run| run.into_iter().map(&open).collect());
        let mut version = Self { number, runs: runs.collect::<Result<_, _>>()?, ..Self::default() };
        // Without an estimate, one that is low enough starts a merge of all runs, which measures the size.
        let stored = section(&bytes, LIVE_BYTES).and_then(|mut it| take(&mut it));
        version.is_guess = stored.is_none();
        version.live_bytes = stored.map_or_else(|| version.bytes() / 2, u64::from_le_bytes);
        Ok(Some(version))
    }

    /// Durably makes this the current version in a directory, and removes the file of the previous one.
    pub(super) fn write(&self, dir: &Path) -> Result<(), StorageError> {
        let tables = self.encode_runs().ok_or_else(|| {
            StorageError::Stopped(format!("{} has too many unmerged writes", dir.display()))
        })?;
        let live_bytes = self.live_bytes.to_le_bytes();
        let bytes = encode_sections(&[
            ("format_version", &[3]),
            ("tree_type", &[0]),
            ("level_count", &[LEVELS]),
            ("filter_hash_type", &[0]),
            (TABLES, &tables),
            ("blob_files", &[0; 4]),
            ("blob_gc_stats", &[0; 4]),
            (LIVE_BYTES, if self.is_guess { &[] } else { &live_bytes }),
        ]);
        files::replace(&dir.join(file_name(self.number)), &bytes)?;
        point_to(dir, self.number, &bytes)?;
        if let Some(previous) = self.number.checked_sub(1) {
            // The next start removes it otherwise.
            let _ = fs::remove_file(dir.join(file_name(previous)));
        }
        Ok(())
    }

    /// Writes this version, which is the current one, again if its file is missing or corrupt.
    pub(super) fn repair(&self, dir: &Path) -> Result<(), StorageError> {
        match read_current(dir) {
            Ok(None) | Err(StorageError::Corrupt(_)) => {
                files::warn_of_rewrite(&dir.join(file_name(self.number)));
                self.write(dir)
            }
            read => read.map(drop),
        }
    }

    pub(super) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.runs.iter().flat_map(|run| run.iter())
    }

    /// Returns the size of all tables.
    pub(super) fn bytes(&self) -> u64 {
        self.runs.iter().map(|run| bytes_of(run)).sum()
    }

    /// Returns `None` if the format cannot hold this many runs.
    fn encode_runs(&self) -> Option<Vec<u8>> {
        let runs: Vec<&Run> = self.runs.iter().rev().filter(|run| !run.is_empty()).collect();
        let (newer, oldest) = runs.split_at(runs.len().saturating_sub(1));
        let mut levels = [&runs[..0]; LEVELS as usize];
        (levels[0], levels[LEVELS as usize - 1]) = (newer, oldest);
        let mut bytes = vec![LEVELS];
        for level in levels {
            bytes.push(u8::try_from(level.len()).ok()?);
            for run in level {
                bytes.extend(u32::try_from(run.len()).ok()?.to_le_bytes());
                for table in run.iter() {
                    bytes.extend(table.id().to_le_bytes());
                    bytes.push(0);
                    bytes.extend(table.checksum().into_u128().to_le_bytes());
                    bytes.extend(table.global_seqno().to_le_bytes());
                }
            }
        }
        Some(bytes)
    }
}

fn corrupt(path: &Path) -> StorageError {
    StorageError::Corrupt(format!("{} is missing or corrupt", path.display()))
}

fn point_to(dir: &Path, number: u64, file: &[u8]) -> Result<(), StorageError> {
    let current = [&number.to_le_bytes()[..], &xxh3_128(file).to_le_bytes(), &[0]];
    files::replace(&dir.join(CURRENT), &current.concat())
}

/// Returns the number and the file of the current version. A lost or damaged pointer is replaced if there is only one file.
fn read_current(dir: &Path) -> Result<Option<(u64, Vec<u8>)>, StorageError> {
    let read = |number| files::read_small(&dir.join(file_name(number)), FILE_BYTES_MAX);
    let current = files::read_small(&dir.join(CURRENT), 64)?;
    let from = &mut current.as_deref().unwrap_or_default();
    let pointer = take(from).map(u64::from_le_bytes).zip(take(from).map(u128::from_le_bytes));
    if let Some((number, checksum)) = pointer
        && let Some(bytes) = read(number)?.filter(|it| xxh3_128(it) == checksum)
    {
        return Ok(Some((number, bytes)));
    }
    let items = fs::read_dir(dir).map_err(StorageError::io("list", dir))?.flatten();
    let numbers = items.filter_map(|it| it.file_name().to_str()?.strip_prefix('v')?.parse().ok());
    let only = match numbers.collect::<Vec<u64>>()[..] {
        [number] => read(number)?.map(|bytes| (number, bytes)),
        _ => None,
    };
    // Damage to the file itself changes about half of the checksum's 128 bits.
    let is_meant = |(_, bytes): &(u64, Vec<u8>)| {
        pointer.is_none_or(|(_, sum)| sum == 0 || (sum ^ xxh3_128(bytes)).count_ones() <= 16)
    };
    match (only.filter(is_meant), pointer) {
        (Some((number, bytes)), _) => {
            tracing::warn!(path = %dir.join(CURRENT).display(), "replacing the pointer to the records' tables");
            point_to(dir, number, &bytes).map(|()| Some((number, bytes)))
        }
        (None, Some((number, _))) => Err(corrupt(&dir.join(file_name(number)))),
        (None, None) => current.map_or(Ok(None), |_| Err(corrupt(&dir.join(CURRENT)))),
    }
}

/// Returns the size of some tables.
pub(super) fn bytes_of(tables: &[Table]) -> u64 {
    tables.iter().map(|table| table.metadata.file_size).sum()
}

pub(super) fn file_name(number: u64) -> String {
    format!("v{number}")
}

/// Decodes the runs of all levels, newest first.
fn decode_runs(mut bytes: &[u8]) -> Option<Vec<Vec<TableRef>>> {
    let (from, mut runs) = (&mut bytes, Vec::new());
    for _level in 0..u8::from_le_bytes(take(from)?) {
        for _run in 0..u8::from_le_bytes(take(from)?) {
            let tables = (0..u32::from_le_bytes(take(from)?)).map(|_| {
                let (id, [_checksum_type]) = (u64::from_le_bytes(take(from)?), take(from)?);
                let checksum = Checksum::from_raw(u128::from_le_bytes(take(from)?));
                Some((id, checksum, u64::from_le_bytes(take(from)?)))
            });
            runs.push(tables.collect::<Option<_>>()?);
        }
    }
    Some(runs)
}

fn encode_sections(sections: &[(&str, &[u8])]) -> Vec<u8> {
    let (mut bytes, mut contents) = (Vec::new(), b"TOC!".to_vec());
    contents.extend((sections.len() as u32).to_le_bytes());
    for (name, body) in sections {
        contents.extend([bytes.len() as u64, body.len() as u64].map(u64::to_le_bytes).concat());
        contents.extend((name.len() as u16).to_le_bytes());
        contents.extend(name.bytes());
        bytes.extend_from_slice(body);
    }
    let location = [bytes.len() as u64, contents.len() as u64].map(u64::to_le_bytes).concat();
    let checksum = xxh3_128(&contents).to_le_bytes();
    [&bytes[..], &contents, b"SFA!\x01\x00", &checksum, &location].concat()
}

fn section<'a>(file: &'a [u8], wanted: &str) -> Option<&'a [u8]> {
    let size = |from: &mut &[u8]| usize::try_from(u64::from_le_bytes(take(from)?)).ok();
    let start = size(&mut &file.last_chunk::<16>()?[..])?;
    let from = &mut file.get(start..)?.strip_prefix(b"TOC!")?;
    for _ in 0..u32::from_le_bytes(take(from)?) {
        let (offset, length) = (size(from)?, size(from)?);
        let name_length = u16::from_le_bytes(take(from)?);
        if from.split_off(..usize::from(name_length))? == wanted.as_bytes() {
            return file.get(offset..)?.get(..length);
        }
    }
    None
}

fn take<const N: usize>(from: &mut &[u8]) -> Option<[u8; N]> {
    from.split_off(..N)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_pointer_is_replaced_but_a_damaged_list_is_not_trusted() {
        let dir = tempfile::tempdir().unwrap();
        Version { number: 36, ..Version::default() }.write(dir.path()).unwrap();
        let [pointer, list] = [CURRENT, "v36"].map(|name| dir.path().join(name));
        let flip = |path: &Path, at: usize| {
            let mut bytes = fs::read(path).unwrap();
            bytes[at] ^= 4;
            fs::write(path, bytes).unwrap();
        };
        let number = || read_current(dir.path()).map(|found| found.unwrap().0);
        for at in [2, 12] {
            flip(&pointer, at);
            assert_eq!(number().unwrap(), 36);
        }
        fs::remove_file(&pointer).unwrap();
        assert_eq!(number().unwrap(), 36);
        flip(&list, 4);
        assert!(number().unwrap_err().to_string().contains("v36 is missing or corrupt"));
    }
}
