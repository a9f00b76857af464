//! Commands that enable, store and expire battle reports. See [`crate::reports`] for an overview.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{
    DeleteOutcome, MissingReason, ReportId, ReportMessages, ReportReader as _, ReportResult,
    ReportRow, ReportsView, ReportsWriter,
};
use crate::applied::{Done, Swept};
use crate::clock::WallTime;
use crate::codec::Blob;
use crate::commands::CommandHandler;
use crate::ids::RoomId;
use crate::levels::{CORRESPONDENCE_LEVEL, DEFERRED_REPORTS_LEVEL};
use crate::limits::{REPORT_BYTES_MAX, REPORTS_SWEPT_MAX, ROOM_AGE_MAX_MS};
use crate::packs::{PacksView, PacksWriter};
use crate::records::{Counter, KeyKind, Order, read_number};
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// Enables or disables reports for new battles. Running battles are not affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetReports {
    /// Whether new battles get reports.
    pub enabled: bool,
}

impl CommandHandler for SetReports {
    const POSITION: u32 = 29;
    const KIND: u8 = 25;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, _ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        machine.reports.enabled = self.enabled;
        Ok(Done)
    }
}

impl fmt::Display for SetReports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.enabled { "set-reports on" } else { "set-reports off" })
    }
}

/// Stores the result of replaying an ended battle from an observer's view. Only the first result is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreReport {
    /// The battle's room.
    pub room: RoomId,
    /// The rendered messages, or the reason why there are none.
    pub rendered: Rendered,
}

impl CommandHandler for StoreReport {
    const POSITION: u32 = 30;
    const KIND: u8 = 26;
    const LEVEL: u32 = 1;
    const IS_LARGE: bool = true;

    fn required_level(&self) -> u32 {
        if self.rendered == Rendered::Deferred { DEFERRED_REPORTS_LEVEL } else { Self::LEVEL }
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let report = ctx.records.report_number(ReportId::for_room(self.room));
        let report = report.ok_or(Rejection::ReportUnknown)?;
        let row = ctx.records.report(report).ok_or(Rejection::ReportUnknown)?;
        let is_external = self.rendered == Rendered::InDatabase;
        if is_external != machine.uses_external_database() {
            return Err(Rejection::WrongAccountStore);
        }
        if is_external {
            if row.end.is_some() {
                ReportsWriter(ctx.records).remove_external(report, &row);
            }
            return Ok(Done);
        }
        if self.rendered == Rendered::Deferred {
            return defer(machine, ctx, report, row);
        }
        if !matches!(row.messages, ReportMessages::Pending | ReportMessages::Deferred) {
            // Another proposal has already stored it.
            return Ok(Done);
        }
        let mut writer = ReportsWriter(ctx.records);
        writer.remove_messages(report, &row);
        let messages = match &self.rendered {
            Rendered::Messages(blob) if blob.0.len() <= REPORT_BYTES_MAX => {
                ReportMessages::Stored(writer.put_blob(KeyKind::REPORT_CHUNK, report, &blob.0))
            }
            Rendered::Messages(_) => ReportMessages::Missing(MissingReason::TooLarge),
            Rendered::Nothing(reason) => ReportMessages::Missing(*reason),
            // Handled above.
            Rendered::InDatabase | Rendered::Deferred => return Ok(Done),
        };
        writer.put(report, &ReportRow { messages, ..row });
        Ok(Done)
    }
}

fn defer(
    machine: &Machine,
    ctx: &mut ApplyContext<'_>,
    report: u64,
    row: ReportRow,
) -> Result<Done, Rejection> {
    let view = ReportsView::new(ctx.records);
    let Some((setup, _)) = view.pending_of(row.room).and_then(|it| view.pending_battle(&it)) else {
        // Another proposal has already stored or deferred it.
        return Ok(Done);
    };
    let pack = PacksView::new(ctx.records).row(&setup.pack);
    let pack = pack.filter(|_| machine.can_defer_report(ctx.records, &setup.pack));
    let pack = pack.ok_or(Rejection::PacksFull)?;
    PacksWriter(ctx.records).retain(&pack, report);
    let mut writer = ReportsWriter(ctx.records);
    writer.defer(report);
    writer.put(report, &ReportRow { messages: ReportMessages::Deferred, ..row });
    Ok(Done)
}

impl fmt::Display for StoreReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.rendered {
            Rendered::Messages(blob) => {
                write!(f, "store-report {} bytes={}", self.room, blob.0.len())
            }
            Rendered::Nothing(reason) => write!(f, "store-report {} nothing: {reason}", self.room),
            Rendered::InDatabase => write!(f, "store-report {} elsewhere", self.room),
            Rendered::Deferred => write!(f, "store-report {} deferred", self.room),
        }
    }
}

/// The result of rendering a report. See [`StoreReport`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rendered {
    /// The battle's rendered messages, which are opaque to the state machine. More than
    /// [`crate::limits::REPORT_BYTES_MAX`] is recorded as [`MissingReason::TooLarge`].
    Messages(Blob),
    /// The report will never have messages, for the given reason.
    Nothing(MissingReason),
    /// The whole report is in the external database, so the local copy can be deleted. This is the only valid variant
    /// if an external database is used, and is rejected otherwise.
    InDatabase,
    /// The report is rendered when it is first read. Rejected unless [`Machine::can_defer_report`].
    Deferred,
}

/// Deletes the reports of old battles, oldest first. Stops at the first report that is still open or not old enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpireReports {
    /// Reports of battles that started before this wall time are deleted.
    pub before: WallTime,
    /// Reports that are at least this old in log time, in milliseconds, are also deleted, so a wrong wall clock cannot
    /// keep a report.
    pub older_than_ms: u64,
    /// Maximum number of reports to delete, capped at [`crate::limits::REPORTS_SWEPT_MAX`].
    pub at_most: u32,
}

impl CommandHandler for ExpireReports {
    const POSITION: u32 = 31;
    const KIND: u8 = 27;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Swept, Rejection> {
        let (now, mut reports) = (ctx.now, 0);
        let is_old = |row: &ReportRow| {
            // The report of a correspondence battle counts from its end.
            let lasted = row.end.map(|end| u64::from(end.seconds) * 1_000);
            let is_long = |ms: &u64| machine.level >= CORRESPONDENCE_LEVEL && *ms > ROOM_AGE_MAX_MS;
            let later = lasted.filter(is_long).unwrap_or(0);
            row.started.0.saturating_add(later) < self.before.0
                || now.ms_since(row.opened.plus_ms(later)) >= self.older_than_ms
        };
        let at_most = self.at_most.min(REPORTS_SWEPT_MAX);
        while reports < at_most
            && ReportsWriter(ctx.records).delete_oldest(is_old) == DeleteOutcome::Deleted
        {
            reports += 1;
        }
        let more = reports > 0 && reports == at_most;
        Ok(Swept {
            affected: reports,
            next: more.then(|| ctx.records.counter(Counter::FirstReport)),
        })
    }
}

impl fmt::Display for ExpireReports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { before, older_than_ms, at_most } = self;
        write!(f, "expire-reports before={} age={older_than_ms}ms at-most={at_most}", before.0)
    }
}

/// Closes reports that have been open for too long and whose battle is no longer running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CloseStaleReports {
    /// Minimum age of such a report in log time, in milliseconds.
    pub older_than_ms: u64,
    /// Number of the first report to examine. One command examines at most [`crate::limits::REPORTS_SWEPT_MAX`]
    /// reports.
    pub from: u64,
}

impl CommandHandler for CloseStaleReports {
    const POSITION: u32 = 32;
    const KIND: u8 = 28;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Swept, Rejection> {
        let (from, _) = KeyKind::OPEN_REPORT.span(&[&self.from.to_be_bytes()]);
        let (_, to) = KeyKind::OPEN_REPORT.span(&[]);
        let open: Vec<u64> = {
            let found = ctx.records.range(&from, &to, Order::Ascending);
            let numbers = found.map(|(_, value)| read_number(&value));
            numbers.take(REPORTS_SWEPT_MAX as usize).collect()
        };
        let mut reports = 0;
        for report in &open {
            let Some(mut row) = ctx.records.report(*report) else { continue };
            if ctx.now.ms_since(row.opened) < self.older_than_ms {
                // All later reports are newer.
                return Ok(Swept { affected: reports, next: None });
            }
            if machine.rooms.get(row.room).is_some_and(|room| room.is_live()) {
                continue;
            }
            let result = ReportResult::Abandoned { timeout: true };
            row.end = Some(row.end_at(ctx.now, ctx.wall, result));
            if machine.uses_external_database() {
                let coordinator = ctx.request.node;
                ReportsWriter(ctx.records).close_external(*report, &row, coordinator, ctx.now);
            } else {
                ReportsWriter(ctx.records).close(*report, &row);
            }
            reports += 1;
        }
        let full = open.len() == REPORTS_SWEPT_MAX as usize;
        let next = open.last().filter(|_| full).map(|last| last.saturating_add(1));
        Ok(Swept { affected: reports, next })
    }
}

impl fmt::Display for CloseStaleReports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "close-stale-reports age={}ms from={}", self.older_than_ms, self.from)
    }
}

#[cfg(test)]
mod tests;
