//! Report queries. Each one reads a few records by key, however many reports are stored.

use super::rows::{
    PendingReport, PlayerReportIndex, PlayerStats, ReportDetails, ReportId, ReportMessages,
    ReportRow,
};
use super::store::{self, ReportReader};
use crate::battles::input::{BattleSetup, NumberedInput};
use crate::codec;
use crate::ids::{PlayerId, RoomId};
use crate::records::{Counter, KeyKind, KeyValue, Order, Player, Records, read_number};
use crate::seats::{PerSeat, Seats};

/// Read-only view of the reports in the records.
#[derive(Clone, Copy)]
pub struct ReportsView<'a>(&'a dyn Records);

/// Statistics of all ended battles with a stored report (docs/protocol §6.3, `get_battle_statistics`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReportStatistics {
    /// Number of battles.
    pub battles: u64,
    /// Distinct players in seat A plus distinct players in seat B. A player who had both seats counts twice.
    pub players: u64,
    /// Number of battles that started on or after the given day.
    pub since_day: u64,
    /// Number of battles that started on or after the Monday of the given day's week.
    pub since_week: u64,
    /// Total duration in seconds.
    pub seconds: u64,
}

impl<'a> ReportsView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns the number of reports.
    pub fn count(self) -> u64 {
        let (first, next) = self.bounds();
        next.saturating_sub(first)
    }

    /// Returns the number of reports that have expired.
    pub fn expired_count(self) -> u64 {
        self.bounds().0
    }

    /// Returns a page of reports, newest first.
    pub fn newest(self, offset: u64, limit: usize) -> Vec<ReportRow> {
        let (first, next) = self.bounds();
        page_numbers(first, next, offset, limit).filter_map(|number| self.row(number)).collect()
    }

    /// Returns the report whose battle started first.
    pub fn oldest(self) -> Option<ReportRow> {
        self.row(self.bounds().0)
    }

    /// Returns the report with this id.
    pub fn find(self, id: ReportId) -> Option<ReportRow> {
        self.row(self.0.report_number(id)?)
    }

    /// Returns the number of a player's reports.
    pub fn count_of(self, player: PlayerId) -> u64 {
        let index = self.player_index(player);
        index.next.saturating_sub(index.first)
    }

    /// Returns a page of a player's reports, newest first.
    pub fn newest_of(self, player: PlayerId, offset: u64, limit: usize) -> Vec<ReportRow> {
        let PlayerReportIndex { first, next, .. } = self.player_index(player);
        let row = |sequence: u64| {
            let value = self.0.get(&store::player_report_key(player, sequence))?;
            self.row(read_number(&value))
        };
        page_numbers(first, next, offset, limit).filter_map(row).collect()
    }

    /// Returns a player's statistics; `None` until they have completed a battle.
    pub fn stats(self, player: PlayerId) -> Option<PlayerStats> {
        self.player_index(player).stats
    }

    /// Returns statistics of all reports. `today` is the number of days since 1970-01-01, a Thursday.
    pub fn statistics(self, today: u32) -> ReportStatistics {
        let count = |counter| self.0.counter(counter);
        let monday = today.saturating_sub((today + 3) % 7);
        let since = |day: u32| {
            let (from, _) = KeyKind::REPORT_DAY.span(&[&day.to_be_bytes()]);
            let (_, to) = KeyKind::REPORT_DAY.span(&[]);
            let days = self.0.range(&from, &to, Order::Ascending);
            days.map(|(_, value)| read_number(&value)).fold(0, u64::saturating_add)
        };
        ReportStatistics {
            battles: count(Counter::ReportsEnded),
            players: count(Counter::ReportPlayersA).saturating_add(count(Counter::ReportPlayersB)),
            since_day: since(today),
            since_week: since(monday),
            seconds: count(Counter::ReportSeconds),
        }
    }

    /// Returns a battle's rendered messages.
    pub fn messages(self, id: ReportId) -> Option<Vec<u8>> {
        let number = self.0.report_number(id)?;
        let ReportMessages::Stored(bytes) = self.row(number)?.messages else { return None };
        Some(self.0.chunks(KeyKind::REPORT_CHUNK, number, bytes))
    }

    /// Returns the error message of a failed battle, if one was recorded ([`FailBattle`](crate::FailBattle)).
    pub fn failure(self, id: ReportId) -> Option<String> {
        self.0.failure(self.0.report_number(id)?)
    }

    /// Returns a report's details; empty if it has none. A failed battle has the reason [`super::RULES_FAILED`].
    pub fn details(self, id: ReportId) -> ReportDetails {
        let Some(number) = self.0.report_number(id) else { return ReportDetails::default() };
        let details = self.0.details(number);
        let failed = || self.0.failure(number).map(|_| super::RULES_FAILED.into());
        ReportDetails { reason: details.reason.or_else(failed), ..details }
    }

    /// Returns the number of pending reports and the total size of their set-ups and inputs.
    pub fn pending_count(self) -> (u64, u64) {
        (self.0.counter(Counter::PendingReports), self.0.counter(Counter::PendingBytes))
    }

    /// Returns the oldest pending reports.
    pub fn pending(self, limit: usize) -> Vec<PendingReport> {
        let (from, to) = KeyKind::PENDING_REPORT.span(&[]);
        let decode = |value: &[u8]| self.0.decode_row(value);
        self.0
            .range(&from, &to, Order::Ascending)
            .take(limit)
            .map(|(_, value)| decode(&value))
            .collect()
    }

    /// Returns pending reports with their numbers, starting at this number.
    pub fn pending_from(self, number: u64, limit: usize) -> Vec<(u64, PendingReport)> {
        self.unrendered_from(KeyKind::PENDING_REPORT, number, limit)
    }

    /// Returns deferred reports with their numbers, starting at this number.
    pub fn deferred_from(self, number: u64, limit: usize) -> Vec<(u64, PendingReport)> {
        self.unrendered_from(KeyKind::DEFERRED_REPORT, number, limit)
    }

    fn unrendered_from(
        self,
        kind: KeyKind,
        number: u64,
        limit: usize,
    ) -> Vec<(u64, PendingReport)> {
        let (from, _) = kind.span(&[&number.to_be_bytes()]);
        let (_, to) = kind.span(&[]);
        let found = self.0.range(&from, &to, Order::Ascending).take(limit);
        found.map(|(key, value)| (read_number(&key[1..]), self.0.decode_row(&value))).collect()
    }

    /// Returns all open and pending reports: those that may still have to be written to the external database.
    pub fn unwritten(self) -> Vec<ReportId> {
        let id = |number: u64| self.row(number).map(|row| row.id());
        let ids_of_kind = |kind: KeyKind| {
            let (from, to) = kind.span(&[]);
            let found = self.0.range(&from, &to, Order::Ascending);
            found.filter_map(|(key, _)| id(read_number(&key[1..]))).collect::<Vec<_>>()
        };
        [ids_of_kind(KeyKind::OPEN_REPORT), ids_of_kind(KeyKind::PENDING_REPORT)].concat()
    }

    /// Returns whether this player has an open or pending report, which may still have to be written to the external
    /// database. A running battle of more than two does not count, because it can go on without the player.
    pub fn has_unwritten(self, player: PlayerId) -> bool {
        [KeyKind::OPEN_REPORT, KeyKind::PENDING_REPORT].into_iter().any(|kind| {
            let (from, to) = kind.span(&[]);
            let rows = self.0.range(&from, &to, Order::Ascending);
            let mut rows = rows.filter_map(|(key, _)| self.row(read_number(&key[1..])));
            rows.any(|row| {
                (row.end.is_some() || row.players.count() <= 2)
                    && row.players.iter().any(|it| *it == player)
            })
        })
    }

    /// Returns this room's pending report, if any.
    pub fn pending_of(self, room: RoomId) -> Option<PendingReport> {
        self.unrendered(KeyKind::PENDING_REPORT, ReportId::for_room(room))
    }

    /// Returns a report if it is deferred.
    pub fn deferred(self, id: ReportId) -> Option<PendingReport> {
        self.unrendered(KeyKind::DEFERRED_REPORT, id)
    }

    fn unrendered(self, kind: KeyKind, id: ReportId) -> Option<PendingReport> {
        let value = self.0.get(&kind.key(&[&self.0.report_number(id)?.to_be_bytes()]))?;
        Some(self.0.decode_row(&value))
    }

    /// Returns the set-up and inputs of a pending or deferred report.
    pub fn pending_battle(
        self,
        pending: &PendingReport,
    ) -> Option<(BattleSetup, Vec<NumberedInput>)> {
        if pending.bytes == 0 {
            // The report only waits to be written to the database; there is nothing to render.
            return None;
        }
        let number = self.0.report_number(ReportId::for_room(pending.room))?;
        let bytes = self.0.chunks(KeyKind::PENDING_CHUNK, number, pending.bytes);
        match codec::decode_pending::<(BattleSetup, Vec<_>)>(store::PENDING_FORMAT, &bytes) {
            Ok((setup, mut inputs)) => {
                setup.interpret_inputs(&mut inputs);
                Some((setup, inputs))
            }
            Err(error) => self.0.unreadable(&error),
        }
    }

    /// Returns a page of accounts in id order, starting after this id.
    pub fn accounts_after(self, after: Option<PlayerId>, at_most: usize) -> Vec<Player> {
        let decode = |value: &[u8]| match Player::decode(value) {
            Ok(player) => player,
            Err(error) => self.0.unreadable(&error),
        };
        let found = self.scan_after(KeyKind::PLAYER, after);
        found.take(at_most).map(|(_, value)| decode(&value)).collect()
    }

    /// Returns a page of player statistics in id order, starting after this id. It may include players with no
    /// completed battle.
    pub fn stats_after(
        self,
        after: Option<PlayerId>,
        at_most: usize,
    ) -> Vec<(PlayerId, Option<PlayerStats>)> {
        let found = self.scan_after(KeyKind::PLAYER_REPORT_INDEX, after).take(at_most);
        let decode = |(key, value): KeyValue| {
            let id = std::str::from_utf8(&key[1..]).ok()?.parse().ok()?;
            Some((id, self.0.decode_row::<PlayerReportIndex>(&value).stats))
        };
        found.filter_map(decode).collect()
    }

    fn scan_after(
        self,
        kind: KeyKind,
        after: Option<PlayerId>,
    ) -> impl Iterator<Item = KeyValue> + 'a {
        let (mut from, to) = kind.span(&[]);
        if let Some(after) = after {
            from = kind.key(&[after.as_str().as_bytes()]);
        }
        let skipped = after.map(|_| from.clone());
        self.0
            .range(&from, &to, Order::Ascending)
            .filter(move |(key, _)| Some(key) != skipped.as_ref())
    }

    /// Returns the number of open reports, capped at `at_most`.
    pub fn open_count(self, at_most: usize) -> usize {
        let (from, to) = KeyKind::OPEN_REPORT.span(&[]);
        self.0.range(&from, &to, Order::Ascending).take(at_most).count()
    }

    fn row(self, number: u64) -> Option<ReportRow> {
        self.0.report(number)
    }

    fn player_index(self, player: PlayerId) -> PlayerReportIndex {
        self.0.player_index(player)
    }

    fn bounds(self) -> (u64, u64) {
        (self.0.counter(Counter::FirstReport), self.0.counter(Counter::NextReport))
    }
}

/// Returns the report numbers of a page, newest first.
fn page_numbers(first: u64, next: u64, offset: u64, limit: usize) -> impl Iterator<Item = u64> {
    let end = next.saturating_sub(offset).max(first);
    (first..end).rev().take(limit)
}

impl ReportsView<'_> {
    /// Returns a page of the listed reports of a player or of all, newest first, and their total number.
    pub fn listed(self, of: Option<PlayerId>, offset: u64, limit: usize) -> (Vec<ReportRow>, u64) {
        let count = of.map_or_else(|| self.count(), |player| self.count_of(player));
        let newest_total = self.unlisted_total(of);
        // The number of listed reports from the newest one up to and including that at an offset.
        let rank = |at: u64| {
            let Some(row) = self.at(of, at) else { return 0 };
            let unlisted =
                newest_total.saturating_sub(row.unlisted_total(of)) + u64::from(*row.is_unlisted);
            (at + 1).saturating_sub(unlisted)
        };
        let total = count.checked_sub(1).map_or(0, rank);
        let (mut rows, mut at) = (Vec::new(), offset);
        for skipped in (offset..total).take(limit) {
            let mut last = if rank(at) > skipped { at } else { count - 1 };
            while at < last {
                let middle = at.midpoint(last);
                if rank(middle) > skipped { last = middle } else { at = middle + 1 }
            }
            rows.extend(self.at(of, at).filter(|row| !*row.is_unlisted));
            at += 1;
        }
        (rows, total)
    }

    /// Returns [`ReportRow::unlisted_before`] for the next report.
    pub(crate) fn unlisted_totals(self, players: &Seats<PlayerId>) -> (u64, PerSeat<u64>) {
        match self.unlisted_total(None) {
            0 => (0, PerSeat::default()),
            all => (all, players.iter().map(|it| self.unlisted_total(Some(*it))).collect()),
        }
    }

    fn unlisted_total(self, of: Option<PlayerId>) -> u64 {
        self.at(of, 0).map_or(0, |row| row.unlisted_total(of))
    }

    fn at(self, of: Option<PlayerId>, offset: u64) -> Option<ReportRow> {
        of.map_or_else(|| self.newest(offset, 1), |player| self.newest_of(player, offset, 1)).pop()
    }
}
