//! Key layout of reports in the records, and their creation and deletion. Counters are updated together with the data
//! they count.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::rows::{
    MissingReason, PendingReport, PlayerReportIndex, ROW_FORMAT, ReportDetails, ReportEnd,
    ReportId, ReportMessages, ReportResult, ReportRow,
};
use crate::battles::input::{BattleSetup, Digest, NumberedInput};
use crate::clock::{LogTime, WallTime};
use crate::codec;
use crate::ids::{NodeId, PlayerId};
use crate::limits::{
    PENDING_BYTES_MAX, PENDING_BYTES_WIDE_MAX, PENDING_REPORT_BYTES_MAX, PENDING_REPORTS_MAX,
    PENDING_REPORTS_WIDE_MAX, RECORD_BYTES_MAX, for_seats,
};
use crate::records::{self, Counter, KeyKind, Records, counter_key, number, read_number};

/// Format version of a pending report's set-up and inputs.
pub(super) const PENDING_FORMAT: u8 = 1;

const MS_PER_DAY: u64 = 86_400_000;

/// Returns the number of days since 1970-01-01.
pub(super) fn day_of(time: WallTime) -> u32 {
    u32::try_from(time.0 / MS_PER_DAY).unwrap_or(u32::MAX)
}

pub(super) fn player_report_key(player: PlayerId, sequence: u64) -> Vec<u8> {
    KeyKind::PLAYER_REPORT.key(&[player.as_str().as_bytes(), &sequence.to_be_bytes()])
}

fn key(kind: KeyKind, report: u64) -> Vec<u8> {
    kind.key(&[&report.to_be_bytes()])
}

fn chunk_key(kind: KeyKind, report: u64, chunk: usize) -> Vec<u8> {
    let chunk = u16::try_from(chunk).unwrap_or(u16::MAX);
    kind.key(&[&report.to_be_bytes(), &chunk.to_be_bytes()])
}

fn player_index_key(player: PlayerId) -> Vec<u8> {
    KeyKind::PLAYER_REPORT_INDEX.key(&[player.as_str().as_bytes()])
}

fn id_key(id: ReportId) -> Vec<u8> {
    KeyKind::REPORT_ID.key(&[&id.0])
}

/// Returns the report's players who have not been erased, with their per-player sequence numbers.
fn unerased_players(row: &ReportRow) -> impl Iterator<Item = (PlayerId, u64)> {
    let players = row.players.entries().filter(|(_, player)| !player.is_erased());
    players.map(|(seat, player)| (*player, row.numbers[seat]))
}

/// Result of trying to delete the oldest report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeleteOutcome {
    Deleted,
    Retained,
}

/// Extension trait for reading reports from the records.
pub(crate) trait ReportReader {
    fn counter(&self, counter: Counter) -> u64;
    fn decode_row<T: DeserializeOwned>(&self, value: &[u8]) -> T;
    fn report_number(&self, id: ReportId) -> Option<u64>;
    fn report(&self, report: u64) -> Option<ReportRow>;
    fn failure(&self, report: u64) -> Option<String>;
    fn details(&self, report: u64) -> ReportDetails;
    fn player_index(&self, player: PlayerId) -> PlayerReportIndex;
    /// Reads a blob of the given size.
    fn chunks(&self, kind: KeyKind, report: u64, bytes: u32) -> Vec<u8>;
}

impl ReportReader for dyn Records + '_ {
    fn counter(&self, counter: Counter) -> u64 {
        self.get(&counter_key(counter)).map_or(0, |value| read_number(&value))
    }

    fn decode_row<T: DeserializeOwned>(&self, value: &[u8]) -> T {
        codec::decode_record(ROW_FORMAT, value).unwrap_or_else(|error| self.unreadable(&error))
    }

    fn report_number(&self, id: ReportId) -> Option<u64> {
        self.get(&id_key(id)).map(|value| read_number(&value))
    }

    fn report(&self, report: u64) -> Option<ReportRow> {
        self.get(&key(KeyKind::REPORT, report)).map(|value| self.decode_row(&value))
    }

    fn failure(&self, report: u64) -> Option<String> {
        let value = self.get(&key(KeyKind::REPORT_FAILURE, report))?;
        Some(String::from_utf8_lossy(&value).into_owned())
    }

    fn details(&self, report: u64) -> ReportDetails {
        let value = self.get(&key(KeyKind::REPORT_DETAILS, report));
        value.map_or_else(ReportDetails::default, |value| self.decode_row(&value))
    }

    fn player_index(&self, player: PlayerId) -> PlayerReportIndex {
        let value = self.get(&player_index_key(player));
        value.map_or_else(PlayerReportIndex::default, |value| self.decode_row(&value))
    }

    fn chunks(&self, kind: KeyKind, report: u64, bytes: u32) -> Vec<u8> {
        let chunks = (bytes as usize).div_ceil(RECORD_BYTES_MAX);
        let chunk = |chunk| self.get(&chunk_key(kind, report, chunk));
        (0..chunks).filter_map(chunk).flat_map(|chunk| chunk.to_vec()).collect()
    }
}

/// Writes reports.
pub(crate) struct ReportsWriter<'a>(pub(crate) &'a mut dyn Records);

impl ReportsWriter<'_> {
    pub(crate) fn records(&self) -> &dyn Records {
        self.0
    }

    /// Appends a report. The caller must have checked that its room has none.
    pub(crate) fn insert(&mut self, mut row: ReportRow) {
        let report = self.records().counter(Counter::NextReport);
        let seats = row.players.iter().zip(row.numbers.iter_mut());
        for (&player, sequence) in seats.filter(|(player, _)| !player.is_erased()) {
            let mut index = self.records().player_index(player);
            *sequence = index.next;
            index.next += 1;
            self.put_player_index(player, &index);
            self.0.set(player_report_key(player, *sequence), Some(number(report)));
        }
        self.0.set(id_key(row.id()), Some(number(report)));
        self.0.set(key(KeyKind::OPEN_REPORT, report), Some(number(report)));
        self.put(report, &row);
        self.count(Counter::NextReport, 1);
    }

    pub(crate) fn put(&mut self, report: u64, row: &ReportRow) {
        self.encode(key(KeyKind::REPORT, report), row);
    }

    /// Stores a report whose battle has ended and updates the counters.
    pub(crate) fn close(&mut self, report: u64, row: &ReportRow) {
        self.0.set(key(KeyKind::OPEN_REPORT, report), None);
        self.put(report, row);
        self.count_ended(row, 1);
    }

    /// Adds a report that is to be written to the external database. It appears in no list, because the first report
    /// number is advanced past it.
    pub(crate) fn insert_external(&mut self, row: &ReportRow) {
        let report = self.records().counter(Counter::NextReport);
        self.0.set(id_key(row.id()), Some(number(report)));
        self.0.set(key(KeyKind::OPEN_REPORT, report), Some(number(report)));
        self.put(report, row);
        self.count(Counter::NextReport, 1);
        if self.records().counter(Counter::FirstReport) == report {
            self.count(Counter::FirstReport, 1);
        }
    }

    /// Stores the error message of a failed battle. It has its own record because the row's format is fixed.
    pub(crate) fn put_failure(&mut self, report: u64, message: &str) {
        if !message.is_empty() {
            self.0.set(key(KeyKind::REPORT_FAILURE, report), Some(message.as_bytes().into()));
        }
    }

    pub(crate) fn put_details(&mut self, report: u64, details: &ReportDetails) {
        if *details != ReportDetails::default() {
            self.encode(key(KeyKind::REPORT_DETAILS, report), details);
        }
    }

    /// Replaces the end reason given by the rules, which is free text and may name a player.
    fn erase_reason(&mut self, report: u64) {
        let mut details = self.records().details(report);
        if let Some(reason) = &mut details.reason {
            *reason = "finished".into();
            self.put_details(report, &details);
        }
    }

    fn remove_row(&mut self, report: u64, row: &ReportRow) {
        let details = key(KeyKind::REPORT_DETAILS, report);
        if self.0.get(&details).is_some() {
            self.0.set(details, None);
        }
        self.0.set(key(KeyKind::REPORT, report), None);
        if matches!(row.end, Some(ReportEnd { result: ReportResult::Abandoned { .. }, .. })) {
            self.0.set(key(KeyKind::REPORT_FAILURE, report), None);
        }
    }

    /// Closes a report that is to be written to the external database, and makes it pending if it is not already.
    pub(crate) fn close_external(
        &mut self,
        report: u64,
        row: &ReportRow,
        coordinator: NodeId,
        now: LogTime,
    ) {
        self.0.set(key(KeyKind::OPEN_REPORT, report), None);
        self.put(report, row);
        if row.messages != ReportMessages::Pending {
            let empty = PendingReport::new(row.room, coordinator, now, Digest([0; 32]));
            self.encode(key(KeyKind::PENDING_REPORT, report), &empty);
            self.count(Counter::PendingReports, 1);
        }
    }

    /// Removes a report that has been written to the external database.
    pub(crate) fn remove_external(&mut self, report: u64, row: &ReportRow) {
        self.remove_pending(report);
        self.0.set(id_key(row.id()), None);
        self.0.set(key(KeyKind::OPEN_REPORT, report), None);
        self.remove_row(report, row);
    }

    /// Deletes the oldest report if its battle has ended and the predicate allows it.
    pub(crate) fn delete_oldest(
        &mut self,
        can_delete: impl FnOnce(&ReportRow) -> bool,
    ) -> DeleteOutcome {
        let report = self.records().counter(Counter::FirstReport);
        let Some(row) = self.records().report(report) else { return DeleteOutcome::Retained };
        if row.end.is_none() || !can_delete(&row) {
            return DeleteOutcome::Retained;
        }
        self.count_ended(&row, -1);
        for (player, sequence) in unerased_players(&row) {
            let mut index = self.records().player_index(player);
            index.first = sequence + 1;
            self.put_player_index(player, &index);
            self.0.set(player_report_key(player, sequence), None);
        }
        self.remove_messages(report, &row);
        self.0.set(id_key(row.id()), None);
        self.remove_row(report, &row);
        self.count(Counter::FirstReport, 1);
        DeleteOutcome::Deleted
    }

    /// Removes a report's messages, or the data from which they would be rendered.
    pub(crate) fn remove_messages(&mut self, report: u64, row: &ReportRow) {
        match row.messages {
            ReportMessages::Deferred => {
                if let Some(deferred) = self.take(KeyKind::DEFERRED_REPORT, report) {
                    self.remove_blob(KeyKind::PENDING_CHUNK, report, deferred.bytes);
                }
            }
            ReportMessages::Pending => self.remove_pending(report),
            ReportMessages::Stored(bytes) => self.remove_blob(KeyKind::REPORT_CHUNK, report, bytes),
            ReportMessages::None | ReportMessages::Missing(_) => {}
        }
    }

    /// Anonymises a player in up to `at_most` of their oldest reports and removes those reports' messages. Returns the
    /// number of reports processed. The player's statistics are removed after the last one.
    pub(crate) fn erase_player(&mut self, player: PlayerId, at_most: u32) -> u32 {
        let mut reports = 0;
        while reports < at_most {
            let mut index = self.records().player_index(player);
            if index.first >= index.next {
                self.0.set(player_index_key(player), None);
                break;
            }
            let sequence = player_report_key(player, index.first);
            let report = self.0.get(&sequence).map(|value| read_number(&value));
            if let Some((report, row)) =
                report.and_then(|report| Some((report, self.records().report(report)?)))
            {
                self.erase_from_report(report, row, player);
                // Reload the index, because the player's counters have changed.
                index = self.records().player_index(player);
            }
            index.first += 1;
            self.0.set(sequence, None);
            self.put_player_index(player, &index);
            reports += 1;
        }
        reports
    }

    fn erase_from_report(&mut self, report: u64, mut row: ReportRow, player: PlayerId) {
        if row.end.is_some() {
            self.count_players(&row, -1);
        }
        self.remove_messages(report, &row);
        if row.messages != ReportMessages::None {
            row.messages = ReportMessages::Missing(MissingReason::PlayerErased);
        }
        self.0.set(key(KeyKind::REPORT_FAILURE, report), None);
        self.erase_reason(report);
        row.anonymise(player);
        if row.end.is_some() {
            self.count_players(&row, 1);
        }
        self.put(report, &row);
    }

    /// Stores the set-up and inputs from which a report is rendered, or returns the reason why they cannot be stored.
    /// `uses_raised_limits` selects the larger backlog of feature level 4.
    pub(crate) fn put_pending(
        &mut self,
        report: u64,
        mut pending: PendingReport,
        battle: (&BattleSetup, &[NumberedInput]),
        uses_raised_limits: bool,
    ) -> Result<(), MissingReason> {
        let (reports_max, bytes_max) = match uses_raised_limits {
            true => (PENDING_REPORTS_WIDE_MAX, PENDING_BYTES_WIDE_MAX),
            false => (PENDING_REPORTS_MAX, PENDING_BYTES_MAX),
        };
        if self.records().counter(Counter::PendingReports) >= reports_max {
            return Err(MissingReason::TooManyPending);
        }
        let bytes = codec::encode(PENDING_FORMAT, &battle);
        if bytes.len() > for_seats(PENDING_REPORT_BYTES_MAX, battle.0.players.count()) {
            return Err(MissingReason::TooLarge);
        }
        let waiting = self.records().counter(Counter::PendingBytes);
        if waiting + bytes.len() as u64 > bytes_max {
            return Err(MissingReason::TooManyPending);
        }
        pending.bytes = self.put_blob(KeyKind::PENDING_CHUNK, report, &bytes);
        self.encode(key(KeyKind::PENDING_REPORT, report), &pending);
        self.count(Counter::PendingReports, 1);
        self.count(Counter::PendingBytes, i64::from(pending.bytes));
        Ok(())
    }

    fn remove_pending(&mut self, report: u64) {
        if let Some(pending) = self.take_from_backlog(report) {
            self.remove_blob(KeyKind::PENDING_CHUNK, report, pending.bytes);
        }
    }

    /// Takes a pending report out of the backlog, and keeps its set-up and inputs.
    pub(crate) fn defer(&mut self, report: u64) {
        if let Some(pending) = self.take_from_backlog(report) {
            self.encode(key(KeyKind::DEFERRED_REPORT, report), &pending);
        }
    }

    fn take_from_backlog(&mut self, report: u64) -> Option<PendingReport> {
        let pending = self.take(KeyKind::PENDING_REPORT, report)?;
        self.count(Counter::PendingReports, -1);
        self.count(Counter::PendingBytes, -i64::from(pending.bytes));
        Some(pending)
    }

    fn take(&mut self, kind: KeyKind, report: u64) -> Option<PendingReport> {
        let value = self.0.get(&key(kind, report))?;
        self.0.set(key(kind, report), None);
        Some(self.records().decode_row(&value))
    }

    /// Stores a blob and returns its size in bytes.
    pub(crate) fn put_blob(&mut self, kind: KeyKind, report: u64, blob: &[u8]) -> u32 {
        for (at, chunk) in blob.chunks(RECORD_BYTES_MAX).enumerate() {
            self.0.set(chunk_key(kind, report, at), Some(chunk.into()));
        }
        u32::try_from(blob.len()).unwrap_or(u32::MAX)
    }

    pub(crate) fn put_player_index(&mut self, player: PlayerId, index: &PlayerReportIndex) {
        if index.first == index.next && index.stats.is_none() {
            self.0.set(player_index_key(player), None);
        } else {
            self.encode(player_index_key(player), index);
        }
    }

    fn remove_blob(&mut self, kind: KeyKind, report: u64, bytes: u32) {
        for at in 0..(bytes as usize).div_ceil(RECORD_BYTES_MAX) {
            self.0.set(chunk_key(kind, report, at), None);
        }
    }

    /// Adds an ended battle to the global statistics (`delta` = 1), or removes it (-1).
    fn count_ended(&mut self, row: &ReportRow, delta: i64) {
        let Some(end) = row.end else { return };
        self.count(Counter::ReportsEnded, delta);
        self.count(Counter::ReportSeconds, delta * i64::from(end.seconds));
        let day = KeyKind::REPORT_DAY.key(&[&day_of(row.started).to_be_bytes()]);
        records::adjust(self.0, day, delta);
        self.count_players(row, delta);
    }

    /// Updates the numbers of distinct players in seats A and B.
    fn count_players(&mut self, row: &ReportRow, delta: i64) {
        let sides = [Counter::ReportPlayersA, Counter::ReportPlayersB];
        for ((seat, &player), side) in row.players.entries().zip(sides) {
            if player.is_erased() {
                continue;
            }
            let mut index = self.records().player_index(player);
            let before = index.ended[seat.index()];
            let after = before.saturating_add_signed(delta);
            index.ended[seat.index()] = after;
            self.put_player_index(player, &index);
            self.count(side, i64::from(after > 0) - i64::from(before > 0));
        }
    }

    fn count(&mut self, counter: Counter, delta: i64) {
        records::count(self.0, counter, delta);
    }

    fn encode(&mut self, key: Vec<u8>, value: &impl Serialize) {
        self.0.set(key, Some(codec::encode(ROW_FORMAT, value).into()));
    }
}
