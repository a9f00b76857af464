//! Parses the script commands for battle reports, and prints reports.

use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use serverv2_machine::{
    Blob, CloseStaleReports, Command, ExpireReports, MissingReason, PlayerId, Rendered,
    ReportResult, ReportsView, Seat, SetReports, StoreReport, WallTime,
};

use crate::world::{ScriptError, World, number, positional};

impl World {
    /// Parses `reports on`, `store r1 bytes=9`, `store r1 failed|elsewhere`, `expire before=MS age=MS` and `sweep
    /// age=MS`.
    pub(crate) fn report_command(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        Ok(match name {
            "reports" => SetReports { enabled: positional(args)? == "on" }.into(),
            "store" => {
                let room = self.room(positional(args)?)?;
                let rendered = match args.take_key("bytes") {
                    Some(bytes) => Rendered::Messages(Blob(vec![b'm'; number(bytes)?].into())),
                    None => match positional(args)? {
                        "failed" => Rendered::Nothing(MissingReason::ReplayFailed),
                        "elsewhere" => Rendered::InDatabase,
                        _ => return Err("expected bytes=, failed or elsewhere".into()),
                    },
                };
                StoreReport { room, rendered }.into()
            }
            "expire" => {
                let before: u64 = args.take_key("before").map_or(Ok(0), number)?;
                let older_than_ms = args.take_key("age").map_or(Ok(u64::MAX), number)?;
                let at_most = args.take_key("at-most").map_or(Ok(u32::MAX), number)?;
                // Scripts use this base for all wall times.
                let before = WallTime(1_700_000_000_000 + before);
                ExpireReports { before, older_than_ms, at_most }.into()
            }
            _ => {
                let older_than_ms = args.take_key("age").map_or(Ok(0), number)?;
                let from = args.take_key("from").map_or(Ok(0), number)?;
                CloseStaleReports { older_than_ms, from }.into()
            }
        })
    }

    pub(crate) fn show_reports(&self, out: &mut String) -> Result<(), ScriptError> {
        let view = ReportsView::new(&self.records);
        for row in view.newest(0, usize::MAX) {
            let [a, b] = [Seat::A, Seat::B].map(|seat| row.players[seat]);
            write!(out, "{} A={a} B={b} ", row.room)?;
            match row.end {
                None => write!(out, "open")?,
                Some(end) => {
                    let result = match end.result {
                        ReportResult::Played(outcome) => outcome.to_string(),
                        ReportResult::Abandoned { timeout: true } => "abandoned: timeout".into(),
                        ReportResult::Abandoned { timeout: false } => "abandoned".into(),
                    };
                    write!(out, "{result} after {}s", end.seconds)?;
                }
            }
            writeln!(out, " messages {}", row.messages)?;
        }
        // All timestamps in scripts fall on this day.
        let totals = view.statistics(19_675);
        let (battles, players, today, seconds) =
            (totals.battles, totals.players, totals.since_day, totals.seconds);
        let (pending, bytes) = view.pending_count();
        let kept = if bytes == 0 { "nothing" } else { "their battles" };
        writeln!(out, "ended={battles} players={players} today={today} seconds={seconds}")?;
        writeln!(out, "pending={pending}, {kept} kept")?;
        let unwritten = view.unwritten();
        if self.machine.uses_external_database() && !unwritten.is_empty() {
            writeln!(out, "to be written elsewhere: {}", unwritten.len())?;
        }
        Ok(())
    }

    pub(crate) fn show_stats(&self, out: &mut String, player: PlayerId) -> Result<(), ScriptError> {
        let view = ReportsView::new(&self.records);
        let reports = view.count_of(player);
        match view.stats(player) {
            Some(stats) => {
                let (wins, losses, draws) = (stats.wins, stats.losses, stats.draws);
                writeln!(out, "wins={wins} losses={losses} draws={draws} reports={reports}")?;
            }
            None => writeln!(out, "none, reports={reports}")?,
        }
        Ok(())
    }
}
