//! Storage of matches in the records. A move reads and writes the same few records, however long its match is.

use super::{Match, MatchKey};
use crate::clock::{LogTime, WallTime};
use crate::codec;
use crate::ids::GameId;
use crate::limits::{MATCHES_EXPIRED_MAX, RECORD_BYTES_MAX};
use crate::packs::PacksWriter;
use crate::records::{self, Counter, KeyKind, Order, Records, read_number};
use crate::reports::ReportReader as _;

/// Format version of a row.
const FORMAT: u8 = 1;
/// Size of a page of the log. A move writes the last one again.
const PAGE_BYTES: usize = 4 * 1024;
/// The tag of those pages, in place of a [`MatchPart`].
const LOG: u8 = u8::MAX;
/// Time by which the listing's index may trail a match's last move, in milliseconds.
const LISTING_LAG_MS: u64 = 60_000;

/// A value that is stored for each match, in chunks. Each chunk starts with their number. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum MatchPart {
    /// The encoded [`Match`].
    Row = 0,
    /// The state after the last move.
    State = 1,
    /// The state before the first move.
    InitialState = 2,
    /// The `setupData` as JSON, if there is any.
    SetupData = 3,
}

fn chunk_key(key: MatchKey, tag: u8, chunk: usize) -> Vec<u8> {
    let chunk = u16::try_from(chunk).unwrap_or(u16::MAX);
    KeyKind::MATCH.key(&[&key.0, &[tag], &chunk.to_be_bytes()])
}

fn due_key(at: LogTime, key: MatchKey) -> Vec<u8> {
    KeyKind::MATCH_DUE.key(&[&at.0.to_be_bytes(), &key.0])
}

fn listing_prefix(game: &GameId, is_unlisted: bool) -> Vec<u8> {
    [&MatchKey::new(game, "").0[..], &[is_unlisted.into()]].concat()
}

fn listing_key(row: &Match, key: MatchKey) -> Vec<u8> {
    let prefix = listing_prefix(&row.game, row.is_unlisted);
    KeyKind::MATCH_LISTING.key(&[&prefix, &row.indexed.1.0.to_be_bytes(), &key.0])
}

/// Returns the time and the match with which the key of either index ends.
fn index_entry(key: &[u8]) -> Option<(u64, MatchKey)> {
    let (rest, last) = key.split_last_chunk()?;
    Some((read_number(rest.last_chunk::<8>()?), MatchKey(*last)))
}

/// A read-only view of the matches.
#[derive(Clone, Copy)]
pub struct MatchesView<'a>(&'a dyn Records);

impl<'a> MatchesView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns the number of stored matches.
    pub fn count(self) -> u64 {
        self.0.counter(Counter::Matches)
    }

    /// Returns how often a player has left a match or a match has expired. Their names stay in the files until a scrub.
    pub fn deletions(self) -> u64 {
        self.0.counter(Counter::MatchDeletions)
    }

    /// Returns a match.
    pub fn get(self, key: MatchKey) -> Option<Match> {
        let decoded = codec::decode_room(FORMAT, &self.part(key, MatchPart::Row)?);
        Some(decoded.unwrap_or_else(|error| self.0.unreadable(&error)))
    }

    /// Returns a part of a match.
    pub fn part(self, key: MatchKey, part: MatchPart) -> Option<Vec<u8>> {
        let first = self.0.get(&chunk_key(key, part as u8, 0))?;
        let (count, start) = first.split_first()?;
        let mut bytes = start.to_vec();
        for chunk in 1..usize::from(*count) {
            bytes.extend_from_slice(self.0.get(&chunk_key(key, part as u8, chunk))?.get(1..)?);
        }
        Some(bytes)
    }

    /// Returns the bytes of a match's log between these two lengths of it.
    pub fn log(self, key: MatchKey, from: u32, to: u32) -> Vec<u8> {
        let (from, to, mut bytes) = (from as usize, to as usize, Vec::new());
        for page in from / PAGE_BYTES..to.div_ceil(PAGE_BYTES) {
            bytes.extend_from_slice(&self.0.get(&chunk_key(key, LOG, page)).unwrap_or_default());
        }
        bytes.drain(..bytes.len().min(from % PAGE_BYTES));
        bytes.truncate(to.saturating_sub(from));
        bytes
    }

    /// Iterates over a game's listed or unlisted matches, the last updated first, each with that time to within a minute.
    pub fn latest(
        self,
        game: &GameId,
        is_unlisted: bool,
    ) -> impl Iterator<Item = (WallTime, MatchKey)> + use<'a> {
        let (from, to) = KeyKind::MATCH_LISTING.span(&[&listing_prefix(game, is_unlisted)]);
        let found = self.0.range(&from, &to, Order::Descending);
        found.filter_map(|(key, _)| index_entry(&key)).map(|(at, key)| (WallTime(at), key))
    }

    /// Iterates in the opposite order to [`Self::latest`], starting after one of its items.
    pub fn oldest(
        self,
        game: &GameId,
        is_unlisted: bool,
        after: Option<(WallTime, MatchKey)>,
    ) -> impl Iterator<Item = (WallTime, MatchKey)> + use<'a> {
        let prefix = listing_prefix(game, is_unlisted);
        let (first, to) = KeyKind::MATCH_LISTING.span(&[&prefix]);
        let from = after.map_or(first, |(at, key)| {
            KeyKind::MATCH_LISTING.key(&[&prefix, &at.0.to_be_bytes(), &key.0])
        });
        let found = self.0.range(&from, &to, Order::Ascending);
        let found = found.filter_map(|(key, _)| index_entry(&key));
        found.map(|(at, key)| (WallTime(at), key)).filter(move |it| Some(*it) != after)
    }

    /// Returns the log time at which the next match may expire.
    pub(crate) fn next_due(self) -> Option<LogTime> {
        (self.count() > 0).then(|| self.by_due().next())?.map(|(at, _)| at)
    }

    fn by_due(self) -> impl Iterator<Item = (LogTime, MatchKey)> + use<'a> {
        let (from, to) = KeyKind::MATCH_DUE.span(&[]);
        let found = self.0.range(&from, &to, Order::Ascending);
        found.filter_map(|(key, _)| index_entry(&key)).map(|(at, key)| (LogTime(at), key))
    }
}

/// Writes one match.
pub(crate) struct MatchWriter<'a>(pub(crate) &'a mut dyn Records, pub(crate) MatchKey);

impl MatchWriter<'_> {
    pub(super) fn insert(&mut self, row: &mut Match) {
        row.indexed = (row.expires, row.updated);
        self.mark(due_key(row.expires, self.1));
        self.mark(listing_key(row, self.1));
        PacksWriter(self.0).count_correspondence(&row.pack, 1);
        records::count(self.0, Counter::Matches, 1);
        self.put(row);
    }

    pub(super) fn put(&mut self, row: &mut Match) {
        if row.updated.0.abs_diff(row.indexed.1.0) >= LISTING_LAG_MS {
            self.0.set(listing_key(row, self.1), None);
            row.indexed.1 = row.updated;
            self.mark(listing_key(row, self.1));
        }
        self.put_part(MatchPart::Row, &codec::encode(FORMAT, row));
    }

    pub(super) fn put_part(&mut self, part: MatchPart, bytes: &[u8]) {
        let (key, chunks) = (self.1, bytes.chunks(RECORD_BYTES_MAX - 1));
        let before = self.0.get(&chunk_key(key, part as u8, 0)).and_then(|it| it.first().copied());
        for surplus in chunks.len()..before.map_or(0, usize::from) {
            self.0.set(chunk_key(key, part as u8, surplus), None);
        }
        let count = [u8::try_from(chunks.len()).unwrap_or(u8::MAX)];
        for (at, chunk) in chunks.enumerate() {
            self.0.set(chunk_key(key, part as u8, at), Some([&count, chunk].concat().into()));
        }
    }

    /// Appends to a log of this length.
    pub(super) fn append_log(&mut self, length: u32, bytes: &[u8]) {
        let first = length as usize / PAGE_BYTES;
        let last_page = self.0.get(&chunk_key(self.1, LOG, first)).unwrap_or_default();
        for (at, page) in (first..).zip([&last_page[..], bytes].concat().chunks(PAGE_BYTES)) {
            self.0.set(chunk_key(self.1, LOG, at), Some(page.into()));
        }
    }

    pub(super) fn remove(&mut self, row: &Match) {
        let (from, to) = KeyKind::MATCH.span(&[&self.1.0]);
        let chunks: Vec<_> = self.0.range(&from, &to, Order::Ascending).map(|it| it.0).collect();
        let indexes = [due_key(row.indexed.0, self.1), listing_key(row, self.1)];
        chunks.into_iter().chain(indexes).for_each(|key| self.0.set(key, None));
        PacksWriter(self.0).count_correspondence(&row.pack, -1);
        records::count(self.0, Counter::Matches, -1);
        row.refund(self.0);
    }

    fn mark(&mut self, key: Vec<u8>) {
        self.0.set(key, Some([1][..].into()));
    }
}

/// Removes a batch of the matches that have expired, and moves those that were used meanwhile in the index.
pub(crate) fn expire(records: &mut dyn Records, now: LogTime) {
    let due = MatchesView(records).by_due().take_while(|(at, _)| *at <= now);
    for (at, key) in due.take(MATCHES_EXPIRED_MAX).collect::<Vec<_>>() {
        records.set(due_key(at, key), None);
        let Some(mut row) = MatchesView(records).get(key) else { continue };
        let mut writer = MatchWriter(records, key);
        if row.expires <= now {
            writer.remove(&row);
            records::count(writer.0, Counter::MatchDeletions, 1);
        } else {
            row.indexed.0 = row.expires;
            writer.mark(due_key(row.expires, key));
            writer.put(&mut row);
        }
    }
}
