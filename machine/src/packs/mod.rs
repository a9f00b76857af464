//! Storage of scripted rule packs in the records ([`PackRef::is_scripted`]).
//!
//! A pack is uploaded in parts, one [`StorePack`](crate::StorePack) each, and becomes usable once the last part is
//! stored. It is therefore on a majority of nodes before any battle refers to it, and a node that lacks it can load it
//! from here. The bytes are opaque to the state machine. A pack may also refer to a list of [`assets`].
//!
//! Each pack has a row with a number, which is part of the keys of its chunks. Numbers increase, so the oldest pack has
//! the smallest. Eviction is implemented in `packs/state.rs`.

pub(crate) mod assets;
pub(crate) mod commands;
pub(crate) mod engines;
pub(crate) mod state;
pub(crate) mod uploads;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use self::assets::AssetsWriter;
use crate::battles::input::{Digest, PackRef};
use crate::clock::LogTime;
use crate::codec;
use crate::limits::{PACK_PART_BYTES_MAX, RECORD_BYTES_MAX};
use crate::records::{self, Counter, KeyKind, Order, Records, counter_key, number, read_number};

/// Format version of a pack's row.
const ROW_FORMAT: u8 = 1;

/// Maximum number of chunks per part. The next part's keys start after them.
const CHUNKS_PER_PART: usize = PACK_PART_BYTES_MAX.div_ceil(RECORD_BYTES_MAX);

/// Metadata of a pack, complete or not. Fields never change once released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PackRow {
    number: u64,
    pub(crate) pack: PackRef,
    /// Total number of parts.
    pub(crate) parts: u16,
    /// Number of parts stored so far.
    pub(crate) stored: u16,
    /// Total size of the stored parts.
    pub(crate) bytes: u32,
    /// Log time at which the latest part was stored.
    pub(crate) at: LogTime,
}

impl PackRow {
    pub(crate) fn is_complete(&self) -> bool {
        self.stored == self.parts
    }
}

/// Read-only view of the stored packs.
#[derive(Clone, Copy)]
pub struct PacksView<'a>(&'a dyn Records);

/// Summary of a stored pack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredPack {
    /// The pack's reference.
    pub pack: PackRef,
    /// Number of bytes stored so far.
    pub bytes: u32,
    /// Whether all parts are stored.
    pub complete: bool,
    /// Whether a correspondence battle uses it.
    pub has_correspondence: bool,
}

impl<'a> PacksView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns the bytes of a complete pack, as uploaded.
    pub fn bytes(self, pack: &PackRef) -> Option<Vec<u8>> {
        let row = self.row(pack).filter(PackRow::is_complete)?;
        let (from, to) = KeyKind::PACK_CHUNK.span(&[&row.number.to_be_bytes()]);
        let mut bytes = Vec::with_capacity(row.bytes as usize);
        self.0
            .range(&from, &to, Order::Ascending)
            .for_each(|(_, chunk)| bytes.extend_from_slice(&chunk));
        Some(bytes)
    }

    /// Returns one part of a pack, complete or not.
    pub fn part(self, pack: &PackRef, part: u16) -> Option<Vec<u8>> {
        let row = self.row(pack).filter(|row| part < row.stored)?;
        let chunks = (0..CHUNKS_PER_PART).map_while(|at| self.0.get(&chunk_key(&row, part, at)));
        Some(chunks.collect::<Vec<_>>().concat())
    }

    /// Returns the digest of a complete pack's list of assets. A pack from below
    /// [`SHARED_ASSETS_LEVEL`](crate::SHARED_ASSETS_LEVEL) has none: its assets are part of its bytes.
    pub fn assets(self, pack: &PackRef) -> Option<Digest> {
        self.list_of(&self.row(pack)?)
    }

    fn list_of(self, row: &PackRow) -> Option<Digest> {
        Some(Digest(self.0.get(&assets_key(row))?[..].try_into().ok()?))
    }

    /// Returns whether all parts of a pack are stored.
    pub fn is_complete(self, pack: &PackRef) -> bool {
        self.row(pack).is_some_and(|row| row.is_complete())
    }

    /// Returns all packs, oldest first.
    pub fn list(self) -> Vec<StoredPack> {
        let stored = |row: PackRow| {
            let (complete, has_correspondence) = (row.is_complete(), self.has_correspondence(&row));
            StoredPack { pack: row.pack, bytes: row.bytes, complete, has_correspondence }
        };
        self.rows().into_iter().map(stored).collect()
    }

    pub(crate) fn row(self, pack: &PackRef) -> Option<PackRow> {
        self.0.get(&row_key(pack)).map(|value| self.decode_row(&value))
    }

    /// Returns all rows, oldest first.
    pub(crate) fn rows(self) -> Vec<PackRow> {
        let (from, to) = KeyKind::PACK.span(&[]);
        let found = self.0.range(&from, &to, Order::Ascending);
        let mut rows: Vec<PackRow> = found.map(|(_, value)| self.decode_row(&value)).collect();
        rows.sort_by_key(|row| row.number);
        rows
    }

    /// Returns whether a deferred report may still need this pack. Reports are deleted oldest first, so only the newest
    /// one matters.
    pub(crate) fn is_retained(self, row: &PackRow) -> bool {
        let read = |key: &[u8]| self.0.get(key).map(|value| read_number(&value));
        read(&report_key(row))
            .is_some_and(|newest| newest >= read(&counter_key(Counter::FirstReport)).unwrap_or(0))
    }

    /// Returns whether a correspondence battle uses this pack.
    pub(crate) fn has_correspondence(self, row: &PackRow) -> bool {
        self.0.get(&correspondence_key(row)).is_some()
    }

    /// Returns whether this part of a pack is stored with exactly these bytes.
    pub(crate) fn has_part(self, row: &PackRow, part: u16, bytes: &[u8]) -> bool {
        let chunks = bytes.chunks(RECORD_BYTES_MAX).map(Some).chain([None]);
        let mut chunks = (0..CHUNKS_PER_PART).zip(chunks);
        chunks.all(|(at, chunk)| self.0.get(&chunk_key(row, part, at)).as_deref() == chunk)
    }

    fn decode_row(self, value: &[u8]) -> PackRow {
        codec::decode_record(ROW_FORMAT, value).unwrap_or_else(|error| self.0.unreadable(&error))
    }
}

/// Writes packs.
pub(crate) struct PacksWriter<'a>(pub(crate) &'a mut dyn Records);

impl PacksWriter<'_> {
    /// Creates the row for a new pack. The caller must have checked that the pack is not stored.
    pub(crate) fn new_row(&mut self, pack: &PackRef, parts: u16) -> PackRow {
        let newest = PacksView::new(self.0).rows().pop();
        let number = newest.map_or(0, |row| row.number.saturating_add(1));
        let pack = pack.clone();
        PackRow { number, pack, parts, stored: 0, bytes: 0, at: LogTime::default() }
    }

    /// Adds the next part.
    pub(crate) fn add(&mut self, mut row: PackRow, bytes: &[u8], now: LogTime) {
        for (at, chunk) in bytes.chunks(RECORD_BYTES_MAX).enumerate() {
            self.0.set(chunk_key(&row, row.stored, at), Some(chunk.into()));
        }
        row.stored = row.stored.saturating_add(1);
        row.bytes = row.bytes.saturating_add(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
        row.at = now;
        self.0.set(row_key(&row.pack), Some(codec::encode(ROW_FORMAT, &row).into()));
    }

    /// Retains a pack for as long as this report exists.
    pub(crate) fn retain(&mut self, row: &PackRow, report: u64) {
        if self.0.get(&report_key(row)).is_none_or(|newest| read_number(&newest) < report) {
            self.0.set(report_key(row), Some(number(report)));
        }
    }

    /// Adjusts the number of correspondence battles and matches that use a pack.
    pub(crate) fn count_correspondence(&mut self, pack: &PackRef, delta: i64) {
        if let Some(row) = PacksView::new(self.0).row(pack) {
            records::adjust(self.0, correspondence_key(&row), delta);
        }
    }

    /// Hands a reference to a list of assets over to a pack.
    pub(crate) fn set_assets(&mut self, pack: &PackRef, list: Digest) {
        if let Some(row) = PacksView::new(self.0).row(pack) {
            self.0.set(assets_key(&row), Some(list.0.into()));
        }
    }

    pub(crate) fn remove(&mut self, row: &PackRow) {
        if let Some(list) = PacksView::new(self.0).list_of(row) {
            self.0.set(assets_key(row), None);
            AssetsWriter(self.0).release(list);
        }
        if self.0.get(&report_key(row)).is_some() {
            self.0.set(report_key(row), None);
        }
        let (from, to) = KeyKind::PACK_CHUNK.span(&[&row.number.to_be_bytes()]);
        let chunks: Vec<_> =
            self.0.range(&from, &to, Order::Ascending).map(|(key, _)| key).collect();
        chunks.into_iter().for_each(|key| self.0.set(key, None));
        self.0.set(row_key(&row.pack), None);
    }
}

/// Hashes the reference, because all keys of a kind have the same length and the engine name does not. The same data
/// with a different engine is a different pack.
fn row_key(pack: &PackRef) -> Vec<u8> {
    let hash = Sha256::new().chain_update(pack.digest.0).chain_update(pack.engine.as_bytes());
    KeyKind::PACK.key(&[&hash.finalize()])
}

fn report_key(row: &PackRow) -> Vec<u8> {
    KeyKind::PACK_REPORT.key(&[&row.number.to_be_bytes()])
}

fn assets_key(row: &PackRow) -> Vec<u8> {
    KeyKind::PACK_ASSETS.key(&[&row.number.to_be_bytes()])
}

fn correspondence_key(row: &PackRow) -> Vec<u8> {
    KeyKind::PACK_CORRESPONDENCE.key(&[&row.number.to_be_bytes()])
}

fn chunk_key(row: &PackRow, part: u16, at: usize) -> Vec<u8> {
    let chunk = u16::try_from(usize::from(part) * CHUNKS_PER_PART + at).unwrap_or(u16::MAX);
    KeyKind::PACK_CHUNK.key(&[&row.number.to_be_bytes(), &chunk.to_be_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::PACKS_PLAYED_MAX;
    use crate::records::MemoryRecords;
    use crate::rejection::Rejection;
    use crate::state::{Machine, test_context};

    #[test]
    fn packs_with_games_are_kept_up_to_their_limit() {
        let mut records = MemoryRecords::default();
        let pack =
            |number| PackRef { engine: format!("js/{number}").into(), digest: Digest([0; 32]) };
        for number in 0..PACKS_PLAYED_MAX as u64 {
            let (mut writer, at) = (PacksWriter(&mut records), LogTime(0));
            let row = PackRow { number, pack: pack(number), parts: 1, stored: 0, bytes: 0, at };
            writer.add(row, &[7], at);
            writer.count_correspondence(&pack(number), 1);
        }
        let make_room = |records: &mut MemoryRecords| {
            Machine::new().evict_pack_if_full(&mut test_context(records, 0))
        };
        assert_eq!(make_room(&mut records), Err(Rejection::PacksFull));
        PacksWriter(&mut records).count_correspondence(&pack(5), -1);
        assert_eq!(make_room(&mut records), Ok(()));
        assert_eq!(PacksView::new(&records).rows().len(), PACKS_PLAYED_MAX);
    }
}
