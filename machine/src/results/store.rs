//! Results in the records. They are numbered consecutively, indexed by battle and by player, and deleted oldest first.

use super::status::SeatStatus;
use super::{FORMAT, ResultRecord};
use crate::clock::LogTime;
use crate::codec;
use crate::ids::{PlayerId, RoomId};
use crate::limits::{REPORTS_SWEPT_MAX, RESULT_MS, RESULTS_MAX};
use crate::records::{self, Counter, KeyKind, Order, Records, number, read_number};
use crate::reports::{ReportId, ReportReader as _};
use crate::seats::{PerSeat, Seat};

/// Results expire together at multiples of this time, so that each does not need a tick of its own.
const EXPIRY_STEP_MS: u64 = 60_000;

fn key(number: u64) -> Vec<u8> {
    KeyKind::RESULT.key(&[&number.to_be_bytes()])
}

fn id_key(id: ReportId) -> Vec<u8> {
    KeyKind::RESULT_ID.key(&[&id.0])
}

fn player_key(player: PlayerId, number: u64) -> Vec<u8> {
    KeyKind::PLAYER_RESULT.key(&[player.as_str().as_bytes(), &number.to_be_bytes()])
}

fn status_key(room: RoomId) -> Vec<u8> {
    KeyKind::SEAT_STATUS.key(&[room.as_str().as_bytes()])
}

/// A read-only view of the results.
#[derive(Clone, Copy)]
pub struct ResultsView<'a>(&'a dyn Records);

impl<'a> ResultsView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns the numbers of the results that are kept.
    pub fn numbers(self) -> std::ops::Range<u64> {
        self.0.counter(Counter::FirstResult)..self.0.counter(Counter::NextResult)
    }

    /// Returns the number of the first result that an external database may lack.
    pub fn first_unstored(self) -> u64 {
        self.0.counter(Counter::StoredResults).max(self.numbers().start)
    }

    /// Returns a battle's result.
    pub fn get(self, room: RoomId) -> Option<ResultRecord> {
        self.for_report(ReportId::for_room(room))
    }

    /// Returns the result of the battle whose report has this id.
    pub fn for_report(self, id: ReportId) -> Option<ResultRecord> {
        self.at(self.number_of(id)?)
    }

    /// Returns the result with this number.
    pub fn at(self, number: u64) -> Option<ResultRecord> {
        self.row(number).map(|(_, record)| record)
    }

    /// Returns the numbers of a player's results, oldest first.
    pub fn of_player(self, player: PlayerId) -> impl Iterator<Item = u64> + use<'a> {
        let (from, to) = KeyKind::PLAYER_RESULT.span(&[player.as_str().as_bytes()]);
        self.0.range(&from, &to, Order::Ascending).map(|(_, value)| read_number(&value))
    }

    pub(crate) fn number_of(self, id: ReportId) -> Option<u64> {
        self.0.get(&id_key(id)).map(|value| read_number(&value))
    }

    /// Returns the time at which the oldest result expires.
    pub(crate) fn next_expiry(self) -> Option<LogTime> {
        Some(self.0.counter(Counter::ResultExpiry)).filter(|at| *at > 0).map(LogTime)
    }

    fn row(self, number: u64) -> Option<(LogTime, ResultRecord)> {
        let decoded = codec::decode_record(FORMAT, &self.0.get(&key(number))?);
        Some(decoded.unwrap_or_else(|error| self.0.unreadable(&error)))
    }

    /// Returns what has been noted about the seats of a running battle.
    pub(crate) fn statuses(self, room: RoomId) -> PerSeat<Option<SeatStatus>> {
        let Some(value) = self.0.get(&status_key(room)) else { return PerSeat::default() };
        codec::decode_record(FORMAT, &value).unwrap_or_else(|error| self.0.unreadable(&error))
    }
}

/// Writes results.
pub(crate) struct ResultsWriter<'a>(pub(crate) &'a mut dyn Records);

impl ResultsWriter<'_> {
    /// Adds a battle's result, or replaces it under the same number.
    pub(crate) fn put(&mut self, record: &ResultRecord, now: LogTime) {
        let (view, id) = (ResultsView(self.0), ReportId::for_room(record.room));
        if let Some(at) = view.number_of(id) {
            return self.edit(at, |old| old.clone_from(record));
        }
        let numbers = view.numbers();
        let expiry = now.plus_ms(RESULT_MS + EXPIRY_STEP_MS - now.0 % EXPIRY_STEP_MS);
        self.0.set(key(numbers.end), Some(codec::encode(FORMAT, &(expiry, record)).into()));
        self.0.set(id_key(id), Some(number(numbers.end)));
        self.index(numbers.end, record, true);
        records::count(self.0, Counter::NextResult, 1);
        if numbers.is_empty() {
            self.schedule_expiry();
        } else if numbers.end - numbers.start >= RESULTS_MAX {
            self.remove_oldest();
        }
    }

    fn edit(&mut self, at: u64, change: impl FnOnce(&mut ResultRecord)) {
        let Some((expiry, before)) = ResultsView(self.0).row(at) else { return };
        let mut record = before.clone();
        change(&mut record);
        if record.players() != before.players() {
            self.index(at, &before, false);
            self.index(at, &record, true);
        }
        self.0.set(key(at), Some(codec::encode(FORMAT, &(expiry, record)).into()));
    }

    fn index(&mut self, at: u64, record: &ResultRecord, is_kept: bool) {
        for seat in record.seats.iter().filter(|it| !it.player.is_erased()) {
            self.0.set(player_key(seat.player, at), is_kept.then(|| number(at)));
        }
    }

    fn remove_oldest(&mut self) {
        let at = ResultsView(self.0).numbers().start;
        if let Some(record) = ResultsView(self.0).at(at) {
            self.index(at, &record, false);
            self.0.set(id_key(ReportId::for_room(record.room)), None);
            self.0.set(key(at), None);
            records::count(self.0, Counter::FirstResult, 1);
        }
        self.schedule_expiry();
    }

    fn schedule_expiry(&mut self) {
        let view = ResultsView(self.0);
        let expiry = view.row(view.numbers().start).map(|(at, _)| number(at.0));
        self.0.set(records::counter_key(Counter::ResultExpiry), expiry);
    }

    /// Deletes a batch of the results that have expired.
    pub(crate) fn expire(&mut self, now: LogTime) {
        for _ in 0..REPORTS_SWEPT_MAX {
            if ResultsView(self.0).next_expiry().is_none_or(|at| at > now) {
                return;
            }
            self.remove_oldest();
        }
    }

    /// Anonymises a player in a batch of their results. Returns whether that was all of them.
    pub(crate) fn erase_player(&mut self, player: PlayerId, at_most: usize) -> bool {
        let own: Vec<_> = ResultsView(self.0).of_player(player).take(at_most).collect();
        own.iter().for_each(|at| self.edit(*at, |record| record.anonymise(player)));
        own.len() < at_most
    }

    /// Records that the external database has all results before this number.
    pub(crate) fn mark_stored(&mut self, until: u64) {
        let view = ResultsView(self.0);
        let until = until.min(view.numbers().end);
        if until > view.first_unstored() {
            self.0.set(records::counter_key(Counter::StoredResults), Some(number(until)));
        }
    }

    /// Notes what has become of a seat in a running battle.
    pub(crate) fn set_status(&mut self, room: RoomId, seat: Seat, status: SeatStatus) {
        let mut statuses = ResultsView(self.0).statuses(room);
        statuses[seat] = Some(status);
        self.0.set(status_key(room), Some(codec::encode(FORMAT, &statuses).into()));
    }

    pub(crate) fn take_statuses(&mut self, room: RoomId) -> PerSeat<Option<SeatStatus>> {
        let statuses = ResultsView(self.0).statuses(room);
        if statuses != PerSeat::default() {
            self.0.set(status_key(room), None);
        }
        statuses
    }
}
