//! Opens and closes reports together with their rooms. See [`crate::reports`] for an overview.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Machine, Turn};
use crate::effect::Effect;
use crate::ids::{RoomId, Seat};
use crate::input::{BattleSetup, Digest, Outcome};
use crate::levels::{BACKLOG_LEVEL, SCRIPTED_LEVEL};
use crate::limits::{REPORTS_MAX, REPORTS_WAITING_MAX};
use crate::reports::{
    Oldest, PendingReport, ReportDetails, ReportId, ReportMessages, ReportResult, ReportRow,
    ReportsView, Store as _, Writer,
};

/// Whether battles get reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reports {
    pub(crate) enabled: bool,
}

impl Machine {
    /// Opens the report of a new room and updates both players' last login time.
    pub(crate) fn open_report(&self, turn: &mut Turn<'_>, room: RoomId, setup: &BattleSetup) {
        if !self.reports.enabled {
            return;
        }
        for seat in &setup.players {
            if let Some(mut player) = turn.records.player(seat.player) {
                player.last_login = player.last_login.max(turn.wall);
                turn.records.put_player(&player);
            }
        }
        let row = ReportRow {
            room,
            players: setup.players.each_ref().map(|seat| seat.player),
            names: setup.players.each_ref().map(|seat| Arc::clone(&seat.name)),
            started: turn.wall,
            opened: turn.now,
            numbers: [0; 2],
            end: None,
            messages: ReportMessages::None,
        };
        let view = ReportsView::of(turn.records);
        let (count, waiting) = (view.count(), view.pending_count().0);
        let mut writer = Writer(turn.records);
        if self.keeps_records_outside() {
            if waiting < REPORTS_WAITING_MAX {
                writer.insert_for_elsewhere(&row);
            }
        } else if count < REPORTS_MAX || writer.delete_oldest(|_| true) == Oldest::Deleted {
            writer.insert(row);
        }
    }

    /// Closes the report of an ended room. `timeout` is set if the battle was aborted for exceeding the maximum age.
    pub(crate) fn close_report(
        &self,
        turn: &mut Turn<'_>,
        id: RoomId,
        result: Option<(Outcome, Digest)>,
        timeout: bool,
    ) {
        let Some(report) = turn.records.report_number(ReportId::of(id)) else { return };
        let Some(mut row) = turn.records.report(report).filter(|row| row.end.is_none()) else {
            return;
        };
        let abandoned = ReportResult::Abandoned { timeout };
        let result_row = result.map_or(abandoned, |(outcome, _)| ReportResult::Played(outcome));
        row.end = Some(row.end_at(turn.now, turn.wall, result_row));
        let mut home = turn.request.node;
        let outside = self.keeps_records_outside();
        if let Some((outcome, digest)) = result {
            let counted = (!outside).then_some(row.players).into_iter().flatten();
            for (seat, player) in Seat::BOTH.into_iter().zip(counted) {
                let mut of = turn.records.of_player(player);
                of.stats.get_or_insert_default().count(outcome, seat, turn.wall);
                Writer(turn.records).put_of_player(player, &of);
            }
            // The room still exists, because ended rooms linger.
            if let Some(room) = self.rooms.get(id) {
                home = room.home;
                if self.level >= SCRIPTED_LEVEL {
                    let terms = self.rooms.terms.get(&id).filter(|_| room.setup.pack.is_stored());
                    let details = ReportDetails {
                        rule_set: terms.map(|terms| terms.rule_set.clone()),
                        disconnected: outcome.is_disconnect(&room.inputs),
                        reason: None,
                    };
                    Writer(turn.records).put_details(report, &details);
                }
                let pending = PendingReport::new(id, home, turn.now, digest);
                let battle = (&*room.setup, &room.inputs[..]);
                let kept = Writer(turn.records).put_pending(
                    report,
                    pending,
                    battle,
                    self.level >= BACKLOG_LEVEL,
                );
                row.messages = match kept {
                    Ok(()) => ReportMessages::Pending,
                    Err(why) => ReportMessages::Missing(why),
                };
            }
        }
        if outside {
            Writer(turn.records).close_for_elsewhere(report, &row, home, turn.now);
        } else {
            Writer(turn.records).close(report, &row);
        }
        turn.emit(Effect::ReportClosed { room: id, home, messages: row.messages });
    }
}
