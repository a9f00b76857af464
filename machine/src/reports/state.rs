//! Opens and closes reports together with their rooms. See [`crate::reports`] for an overview.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{
    DeleteOutcome, MissingReason, PendingReport, ReportDetails, ReportId, ReportMessages,
    ReportReader as _, ReportResult, ReportRow, ReportsView, ReportsWriter,
};
use crate::battles::input::{BattleSetup, Digest};
use crate::battles::outcome::Outcome;
use crate::codec::Added;
use crate::effect::Effect;
use crate::ids::RoomId;
use crate::levels::{BACKLOG_LEVEL, SCRIPTED_LEVEL};
use crate::limits::{REPORTS_MAX, REPORTS_WAITING_MAX};
use crate::seats::PerSeat;
use crate::state::{ApplyContext, Machine};

/// Whether battles get reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reports {
    pub(crate) enabled: bool,
}

impl Machine {
    /// Opens the report of a room and updates its players' last login time.
    pub(crate) fn open_report(
        &self,
        ctx: &mut ApplyContext<'_>,
        room: RoomId,
        setup: &BattleSetup,
    ) {
        if !self.reports.enabled {
            return;
        }
        for seat in &setup.players {
            if let Some(mut player) = ctx.records.player(seat.player) {
                player.last_login = player.last_login.max(ctx.wall);
                ctx.records.put_player(&player);
            }
        }
        let view = ReportsView::new(ctx.records);
        let audience = self.audience(ctx.records, room);
        let mut row = ReportRow {
            room,
            players: setup.player_ids(),
            names: setup.players.each_ref().map(|seat| Arc::clone(&seat.name)),
            started: setup.wall,
            opened: setup.at,
            numbers: PerSeat::default(),
            end: None,
            messages: ReportMessages::None,
            is_unlisted: Added::at_level(self.level, audience.is_some_and(|it| !it.lists_report())),
            unlisted_before: Added(view.unlisted_totals(&setup.player_ids())),
        };
        self.erased_in(ctx.records, setup).into_iter().for_each(|it| row.anonymise(it));
        let (count, waiting) = (view.count(), view.pending_count().0);
        let mut writer = ReportsWriter(ctx.records);
        if self.uses_external_database() {
            if waiting < REPORTS_WAITING_MAX {
                writer.insert_external(&row);
            }
        } else if count < REPORTS_MAX || writer.delete_oldest(|_| true) == DeleteOutcome::Deleted {
            writer.insert(row);
        }
        // However the battle ends, this tells its game.
        if let Some(mode) = self.rooms.modes.get(&room).filter(|it| it.rule_set.prefix().is_some())
            && let Some(report) = ctx.records.report_number(ReportId::for_room(room))
        {
            let details =
                ReportDetails { rule_set: Some(mode.rule_set.clone()), ..ReportDetails::default() };
            ReportsWriter(ctx.records).put_details(report, &details);
        }
    }

    /// Stores the reason for a battle's end in its report, if it has one.
    pub(crate) fn set_report_reason(ctx: &mut ApplyContext<'_>, room: RoomId, reason: Arc<str>) {
        if let Some(report) = ctx.records.report_number(ReportId::for_room(room)) {
            let details = ReportDetails { reason: Some(reason), ..ctx.records.details(report) };
            ReportsWriter(ctx.records).put_details(report, &details);
        }
    }

    /// Closes the report of an ended room. `timeout` is set if the battle was aborted for exceeding the maximum age.
    pub(crate) fn close_report(
        &self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        result: Option<(Outcome, Digest)>,
        timeout: bool,
    ) {
        let Some(report) = ctx.records.report_number(ReportId::for_room(id)) else { return };
        let Some(mut row) = ctx.records.report(report).filter(|row| row.end.is_none()) else {
            return;
        };
        let abandoned = ReportResult::Abandoned { timeout };
        let result_row = result.map_or(abandoned, |(outcome, _)| ReportResult::Played(outcome));
        row.end = Some(row.end_at(ctx.now, ctx.wall, result_row));
        let mut coordinator = ctx.request.node;
        let is_external = self.uses_external_database();
        if let Some((outcome, digest)) = result {
            let counted =
                row.players.iter().zip(outcome.standings()).filter(|(player, _)| {
                    !is_external && outcome.is_decided() && !player.is_erased()
                });
            for (&player, (_, standing)) in counted {
                let mut index = ctx.records.player_index(player);
                index.stats.get_or_insert_default().record(standing.score, ctx.wall);
                ReportsWriter(ctx.records).put_player_index(player, &index);
            }
            // The room still exists, because ended rooms linger.
            if let Some(room) = self.rooms.get(id) {
                coordinator = room.coordinator;
                if self.level >= SCRIPTED_LEVEL {
                    let mode = self.rooms.modes.get(&id).filter(|mode| {
                        room.setup.pack.is_scripted() || mode.rule_set.prefix().is_some()
                    });
                    let details = ReportDetails {
                        rule_set: mode.map(|mode| mode.rule_set.clone()),
                        disconnected: outcome.is_disconnect(&room.inputs),
                        reason: None,
                    };
                    ReportsWriter(ctx.records).put_details(report, &details);
                }
                let pending = PendingReport::new(id, coordinator, ctx.now, digest);
                let battle = (&*room.setup, &room.inputs[..]);
                let stored = match self.erased_in(ctx.records, &room.setup).is_empty() {
                    true => ReportsWriter(ctx.records).put_pending(
                        report,
                        pending,
                        battle,
                        self.level >= BACKLOG_LEVEL,
                    ),
                    false => Err(MissingReason::PlayerErased),
                };
                row.messages = match stored {
                    Ok(()) => ReportMessages::Pending,
                    Err(reason) => ReportMessages::Missing(reason),
                };
            }
        }
        if is_external {
            ReportsWriter(ctx.records).close_external(report, &row, coordinator, ctx.now);
        } else {
            ReportsWriter(ctx.records).close(report, &row);
        }
        ctx.emit(Effect::ReportClosed { room: id, coordinator, messages: row.messages });
    }

    /// Returns whether new battles get reports.
    pub fn reports_enabled(&self) -> bool {
        self.reports.enabled
    }
}
