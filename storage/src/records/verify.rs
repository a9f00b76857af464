//! Compares whole table files with the checksums in the tree's version.
//!
//! Each read verifies its own block. This also finds damage in blocks that nobody reads, and a file that was replaced
//! by another valid one.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;

use lsm_tree::{Checksum, Table};
use xxhash_rust::xxh3::Xxh3Default;

use super::tree;
use super::version::Version;

/// Number of bytes that one step reads.
const STEP_BYTES: u64 = 256 * 1024;

/// The progress of verifying the tables that existed when the tree was opened.
#[derive(Default)]
pub(super) struct Verifier {
    unverified: BTreeSet<u64>,
    /// The table that is being read: its id, its file and the hash so far.
    reading: Option<(u64, File, Box<Xxh3Default>)>,
}

impl Verifier {
    pub(super) fn new(version: &Version) -> Self {
        Self { unverified: version.tables().map(Table::id).collect(), reading: None }
    }

    /// Reads a part of one of the tree's current tables. Returns `false` if all are verified.
    pub(super) fn step(&mut self, version: &Version) -> lsm_tree::Result<bool> {
        let unverified = version.tables().filter(|table| self.unverified.contains(&table.id()));
        let Some(table) = unverified.min_by_key(|table| table.id()) else {
            self.reading = None;
            return Ok(false);
        };
        self.read(table).map(|()| true).map_err(tree::in_table(table))
    }

    fn read(&mut self, table: &Table) -> lsm_tree::Result<()> {
        let reading = self.reading.take();
        let (id, file, mut hash) = match reading.filter(|(id, ..)| *id == table.id()) {
            Some(reading) => reading,
            None => (table.id(), File::open(&*table.path)?, Box::default()),
        };
        let mut bytes = Vec::with_capacity(STEP_BYTES as usize);
        (&file).take(STEP_BYTES).read_to_end(&mut bytes)?;
        hash.update(&bytes);
        if bytes.is_empty() {
            let (got, expected) = (Checksum::from_raw(hash.digest128()), table.checksum());
            if got != expected {
                return Err(lsm_tree::Error::ChecksumMismatch { got, expected });
            }
            self.unverified.remove(&id);
        } else {
            self.reading = Some((id, file, hash));
        }
        Ok(())
    }
}
