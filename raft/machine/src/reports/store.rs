//! Key layout of reports in the records, and their creation and deletion. Counters are updated together with the data
//! they count.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::rows::{
    ERASED_NAME, OfPlayer, PendingReport, ROW_FORMAT, ReportDetails, ReportEnd, ReportId,
    ReportMessages, ReportResult, ReportRow, WhyMissing,
};
use crate::clock::{LogTime, WallTime};
use crate::codec;
use crate::ids::{NodeId, PlayerId, Seat};
use crate::input::{BattleSetup, Digest, NumberedInput};
use crate::limits::{
    PENDING_BYTES_MAX, PENDING_BYTES_WIDE_MAX, PENDING_REPORT_BYTES_MAX, PENDING_REPORTS_MAX,
    PENDING_REPORTS_WIDE_MAX, RECORD_BYTES_MAX,
};
use crate::records::{Counter, Kind, Records, counter_key, number, read_number};

/// Format version of a pending report's set-up and inputs.
pub(super) const PENDING_FORMAT: u8 = 1;

const MS_PER_DAY: u64 = 86_400_000;

/// Returns the number of days since 1970-01-01.
pub(super) fn day_of(time: WallTime) -> u32 {
    u32::try_from(time.0 / MS_PER_DAY).unwrap_or(u32::MAX)
}

pub(super) fn player_report_key(player: PlayerId, own: u64) -> Vec<u8> {
    Kind::PLAYER_REPORT.key(&[player.as_str().as_bytes(), &own.to_be_bytes()])
}

fn key(kind: Kind, report: u64) -> Vec<u8> {
    kind.key(&[&report.to_be_bytes()])
}

fn piece_key(kind: Kind, report: u64, piece: usize) -> Vec<u8> {
    let piece = u16::try_from(piece).unwrap_or(u16::MAX);
    kind.key(&[&report.to_be_bytes(), &piece.to_be_bytes()])
}

fn of_player_key(player: PlayerId) -> Vec<u8> {
    Kind::OF_PLAYER.key(&[player.as_str().as_bytes()])
}

fn id_key(id: ReportId) -> Vec<u8> {
    Kind::REPORT_ID.key(&[&id.0])
}

/// Returns the report's players who have not been erased, with their per-player sequence numbers.
fn known(row: &ReportRow) -> impl Iterator<Item = (PlayerId, u64)> + use<> {
    row.players.into_iter().zip(row.numbers).filter(|(player, _)| !player.is_erased())
}

/// Result of trying to delete the oldest report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Oldest {
    Deleted,
    Kept,
}

/// Extension trait for reading reports from the records.
pub(crate) trait Store {
    fn counter(&self, counter: Counter) -> u64;
    fn decoded<T: DeserializeOwned>(&self, value: &[u8]) -> T;
    fn report_number(&self, id: ReportId) -> Option<u64>;
    fn report(&self, report: u64) -> Option<ReportRow>;
    fn fault(&self, report: u64) -> Option<String>;
    fn details(&self, report: u64) -> ReportDetails;
    fn of_player(&self, player: PlayerId) -> OfPlayer;
    /// Reads a blob of the given size.
    fn pieces(&self, kind: Kind, report: u64, bytes: u32) -> Vec<u8>;
}

impl Store for dyn Records + '_ {
    fn counter(&self, counter: Counter) -> u64 {
        self.get(&counter_key(counter)).map_or(0, |value| read_number(&value))
    }

    fn decoded<T: DeserializeOwned>(&self, value: &[u8]) -> T {
        codec::decode_record(ROW_FORMAT, value).unwrap_or_else(|error| self.unreadable(&error))
    }

    fn report_number(&self, id: ReportId) -> Option<u64> {
        self.get(&id_key(id)).map(|value| read_number(&value))
    }

    fn report(&self, report: u64) -> Option<ReportRow> {
        self.get(&key(Kind::REPORT, report)).map(|value| self.decoded(&value))
    }

    fn fault(&self, report: u64) -> Option<String> {
        let value = self.get(&key(Kind::REPORT_FAULT, report))?;
        Some(String::from_utf8_lossy(&value).into_owned())
    }

    fn details(&self, report: u64) -> ReportDetails {
        let value = self.get(&key(Kind::REPORT_DETAILS, report));
        value.map_or_else(ReportDetails::default, |value| self.decoded(&value))
    }

    fn of_player(&self, player: PlayerId) -> OfPlayer {
        let value = self.get(&of_player_key(player));
        value.map_or_else(OfPlayer::default, |value| self.decoded(&value))
    }

    fn pieces(&self, kind: Kind, report: u64, bytes: u32) -> Vec<u8> {
        let pieces = (bytes as usize).div_ceil(RECORD_BYTES_MAX);
        let piece = |piece| self.get(&piece_key(kind, report, piece));
        (0..pieces).filter_map(piece).flat_map(|piece| piece.to_vec()).collect()
    }
}

/// Writes reports.
pub(crate) struct Writer<'a>(pub(crate) &'a mut dyn Records);

impl Writer<'_> {
    pub(crate) fn records(&self) -> &dyn Records {
        self.0
    }

    /// Appends a report. The caller must have checked that its room has none.
    pub(crate) fn insert(&mut self, mut row: ReportRow) {
        let report = self.records().counter(Counter::NextReport);
        for (player, own) in row.players.into_iter().zip(&mut row.numbers) {
            let mut of = self.records().of_player(player);
            *own = of.next;
            of.next += 1;
            self.put_of_player(player, &of);
            self.0.set(player_report_key(player, *own), Some(number(report)));
        }
        self.0.set(id_key(row.id()), Some(number(report)));
        self.0.set(key(Kind::OPEN_REPORT, report), Some(number(report)));
        self.put(report, &row);
        self.count(Counter::NextReport, 1);
    }

    pub(crate) fn put(&mut self, report: u64, row: &ReportRow) {
        self.encode(key(Kind::REPORT, report), row);
    }

    /// Stores a report whose battle has ended and updates the counters.
    pub(crate) fn close(&mut self, report: u64, row: &ReportRow) {
        self.0.set(key(Kind::OPEN_REPORT, report), None);
        self.put(report, row);
        self.count_ended(row, 1);
    }

    /// Adds a report that is to be written to the external database. It appears in no list, because the first report
    /// number is advanced past it.
    pub(crate) fn insert_for_elsewhere(&mut self, row: &ReportRow) {
        let report = self.records().counter(Counter::NextReport);
        self.0.set(id_key(row.id()), Some(number(report)));
        self.0.set(key(Kind::OPEN_REPORT, report), Some(number(report)));
        self.put(report, row);
        self.count(Counter::NextReport, 1);
        if self.records().counter(Counter::FirstReport) == report {
            self.count(Counter::FirstReport, 1);
        }
    }

    /// Stores the error message of a failed battle. It has its own record because the row's format is fixed.
    pub(crate) fn put_fault(&mut self, report: u64, why: &str) {
        if !why.is_empty() {
            self.0.set(key(Kind::REPORT_FAULT, report), Some(why.as_bytes().into()));
        }
    }

    pub(crate) fn put_details(&mut self, report: u64, details: &ReportDetails) {
        if *details != ReportDetails::default() {
            self.encode(key(Kind::REPORT_DETAILS, report), details);
        }
    }

    /// Replaces the end reason given by the rules, which is free text and may name a player.
    fn forget_reason(&mut self, report: u64) {
        let mut details = self.records().details(report);
        if let Some(reason) = &mut details.reason {
            *reason = "finished".into();
            self.put_details(report, &details);
        }
    }

    fn remove_row(&mut self, report: u64, row: &ReportRow) {
        let details = key(Kind::REPORT_DETAILS, report);
        if self.0.get(&details).is_some() {
            self.0.set(details, None);
        }
        self.0.set(key(Kind::REPORT, report), None);
        if matches!(row.end, Some(ReportEnd { result: ReportResult::Abandoned { .. }, .. })) {
            self.0.set(key(Kind::REPORT_FAULT, report), None);
        }
    }

    /// Closes a report that is to be written to the external database, and makes it pending if it is not already.
    pub(crate) fn close_for_elsewhere(
        &mut self,
        report: u64,
        row: &ReportRow,
        home: NodeId,
        now: LogTime,
    ) {
        self.0.set(key(Kind::OPEN_REPORT, report), None);
        self.put(report, row);
        if row.messages != ReportMessages::Pending {
            let nothing = PendingReport::new(row.room, home, now, Digest([0; 32]));
            self.encode(key(Kind::PENDING_REPORT, report), &nothing);
            self.count(Counter::PendingReports, 1);
        }
    }

    /// Removes a report that has been written to the external database.
    pub(crate) fn forget(&mut self, report: u64, row: &ReportRow) {
        self.remove_pending(report);
        self.0.set(id_key(row.id()), None);
        self.0.set(key(Kind::OPEN_REPORT, report), None);
        self.remove_row(report, row);
    }

    /// Deletes the oldest report if its battle has ended and the predicate allows it.
    pub(crate) fn delete_oldest(&mut self, may_go: impl FnOnce(&ReportRow) -> bool) -> Oldest {
        let report = self.records().counter(Counter::FirstReport);
        let Some(row) = self.records().report(report) else { return Oldest::Kept };
        if row.end.is_none() || !may_go(&row) {
            return Oldest::Kept;
        }
        self.count_ended(&row, -1);
        for (player, own) in known(&row) {
            let mut of = self.records().of_player(player);
            of.first = own + 1;
            self.put_of_player(player, &of);
            self.0.set(player_report_key(player, own), None);
        }
        self.remove_messages(report, &row);
        self.0.set(id_key(row.id()), None);
        self.remove_row(report, &row);
        self.count(Counter::FirstReport, 1);
        Oldest::Deleted
    }

    fn remove_messages(&mut self, report: u64, row: &ReportRow) {
        match row.messages {
            ReportMessages::Pending => self.remove_pending(report),
            ReportMessages::Stored(bytes) => self.remove_pieces(Kind::REPORT_PIECE, report, bytes),
            ReportMessages::None | ReportMessages::Missing(_) => {}
        }
    }

    /// Anonymises a player in up to `at_most` of their oldest reports and removes those reports' messages. Returns the
    /// number of reports processed. The player's statistics are removed after the last one.
    pub(crate) fn forget_player(&mut self, player: PlayerId, at_most: u32) -> u32 {
        let mut reports = 0;
        while reports < at_most {
            let mut of = self.records().of_player(player);
            if of.first >= of.next {
                self.0.set(of_player_key(player), None);
                break;
            }
            let own = player_report_key(player, of.first);
            let report = self.0.get(&own).map(|value| read_number(&value));
            if let Some((report, row)) =
                report.and_then(|report| Some((report, self.records().report(report)?)))
            {
                self.forget_in(report, row, player);
                // Reload the index, because the player's counters have changed.
                of = self.records().of_player(player);
            }
            of.first += 1;
            self.0.set(own, None);
            self.put_of_player(player, &of);
            reports += 1;
        }
        reports
    }

    fn forget_in(&mut self, report: u64, mut row: ReportRow, player: PlayerId) {
        if row.end.is_some() {
            self.count_players(&row, -1);
        }
        self.remove_messages(report, &row);
        if row.messages != ReportMessages::None {
            row.messages = ReportMessages::Missing(WhyMissing::PlayerErased);
        }
        self.0.set(key(Kind::REPORT_FAULT, report), None);
        self.forget_reason(report);
        let players = row.players;
        for seat in Seat::BOTH.into_iter().filter(|seat| players[seat.index()] == player) {
            row.players[seat.index()] = PlayerId::erased(seat);
            row.names[seat.index()] = ERASED_NAME.into();
        }
        if row.end.is_some() {
            self.count_players(&row, 1);
        }
        self.put(report, &row);
    }

    /// Stores the set-up and inputs from which a report is rendered, or returns the reason why they cannot be stored.
    pub(crate) fn put_pending(
        &mut self,
        report: u64,
        mut pending: PendingReport,
        battle: (&BattleSetup, &[NumberedInput]),
        is_wide: bool,
    ) -> Result<(), WhyMissing> {
        let (reports_max, bytes_max) = match is_wide {
            true => (PENDING_REPORTS_WIDE_MAX, PENDING_BYTES_WIDE_MAX),
            false => (PENDING_REPORTS_MAX, PENDING_BYTES_MAX),
        };
        if self.records().counter(Counter::PendingReports) >= reports_max {
            return Err(WhyMissing::TooManyPending);
        }
        let bytes = codec::encode(PENDING_FORMAT, &battle);
        if bytes.len() > PENDING_REPORT_BYTES_MAX {
            return Err(WhyMissing::TooLarge);
        }
        let waiting = self.records().counter(Counter::PendingBytes);
        if waiting + bytes.len() as u64 > bytes_max {
            return Err(WhyMissing::TooManyPending);
        }
        pending.bytes = self.put_pieces(Kind::PENDING_PIECE, report, &bytes);
        self.encode(key(Kind::PENDING_REPORT, report), &pending);
        self.count(Counter::PendingReports, 1);
        self.count(Counter::PendingBytes, i64::from(pending.bytes));
        Ok(())
    }

    pub(crate) fn remove_pending(&mut self, report: u64) {
        let head = key(Kind::PENDING_REPORT, report);
        let Some(value) = self.0.get(&head) else { return };
        let pending: PendingReport = self.records().decoded(&value);
        self.remove_pieces(Kind::PENDING_PIECE, report, pending.bytes);
        self.0.set(head, None);
        self.count(Counter::PendingReports, -1);
        self.count(Counter::PendingBytes, -i64::from(pending.bytes));
    }

    /// Stores a blob and returns its size in bytes.
    pub(crate) fn put_pieces(&mut self, kind: Kind, report: u64, blob: &[u8]) -> u32 {
        for (at, piece) in blob.chunks(RECORD_BYTES_MAX).enumerate() {
            self.0.set(piece_key(kind, report, at), Some(piece.into()));
        }
        u32::try_from(blob.len()).unwrap_or(u32::MAX)
    }

    pub(crate) fn put_of_player(&mut self, player: PlayerId, of: &OfPlayer) {
        if of.first == of.next && of.stats.is_none() {
            self.0.set(of_player_key(player), None);
        } else {
            self.encode(of_player_key(player), of);
        }
    }

    fn remove_pieces(&mut self, kind: Kind, report: u64, bytes: u32) {
        for at in 0..(bytes as usize).div_ceil(RECORD_BYTES_MAX) {
            self.0.set(piece_key(kind, report, at), None);
        }
    }

    fn count_ended(&mut self, row: &ReportRow, by: i64) {
        let Some(end) = row.end else { return };
        self.count(Counter::ReportsEnded, by);
        self.count(Counter::ReportSeconds, by * i64::from(end.seconds));
        let day = Kind::REPORT_DAY.key(&[&day_of(row.started).to_be_bytes()]);
        self.change(day, by);
        self.count_players(row, by);
    }

    fn count_players(&mut self, row: &ReportRow, by: i64) {
        let sides = [Counter::ReportPlayersA, Counter::ReportPlayersB];
        for (seat, (player, side)) in Seat::BOTH.into_iter().zip(row.players.into_iter().zip(sides))
        {
            if player.is_erased() {
                continue;
            }
            let mut of = self.records().of_player(player);
            let before = of.ended[seat.index()];
            let after = before.saturating_add_signed(by);
            of.ended[seat.index()] = after;
            self.put_of_player(player, &of);
            self.count(side, i64::from(after > 0) - i64::from(before > 0));
        }
    }

    fn count(&mut self, counter: Counter, by: i64) {
        self.change(counter_key(counter), by);
    }

    /// Adjusts a counter, and removes its record when it reaches 0.
    fn change(&mut self, key: Vec<u8>, by: i64) {
        let before = self.0.get(&key).map_or(0, |value| read_number(&value));
        let after = before.saturating_add_signed(by);
        if before != after {
            self.0.set(key, (after > 0).then(|| number(after)));
        }
    }

    fn encode(&mut self, key: Vec<u8>, value: &impl Serialize) {
        self.0.set(key, Some(codec::encode(ROW_FORMAT, value).into()));
    }
}
