//! Decides the result record of a battle that ends, and finds that of any ended battle.

use std::sync::Arc;

use super::rooms::Room;
use super::{ApplyContext, Machine};
use crate::assignments::AssignmentsView;
use crate::bans::BansView;
use crate::clock::WallTime;
use crate::correspondence::CorrespondenceView;
use crate::erasures::ErasuresView;
use crate::ids::{RoomId, SessionKey};
use crate::input::Input;
use crate::levels::EPOCH_LEVEL;
use crate::outcome::{BattleResult, EXPIRED, EndReason, Score};
use crate::ratings::{RATING_START, Rating, RatingsView};
use crate::records::Records;
use crate::reports::{ReportId, ReportsView};
use crate::results::{DISCONNECT, ResultRecord, ResultsView, ResultsWriter, SeatStatus};
use crate::seats::{Seat, Seats};

/// A new result, and its players' ratings before it counts.
pub(crate) struct Unrated(ResultRecord, Seats<Option<Rating>>);

fn ratings_of(records: &dyn Records, record: &ResultRecord) -> Seats<Option<Rating>> {
    record.players().map(|it| RatingsView::new(records).rating(it, record.rule_set.as_ref()?))
}

impl Unrated {
    /// Adds the changes of rating since then to the result.
    pub(crate) fn add_ratings(self, ctx: &mut ApplyContext<'_>) {
        let Self(mut record, before) = self;
        let after = ratings_of(ctx.records, &record);
        for (seat, rating) in after.entries().filter(|(seat, it)| **it != before[*seat]) {
            let before = before[seat].as_ref().map_or(RATING_START, |it| it.value);
            record.seats[seat].rating = rating.clone().map(|after| (before, after));
        }
        if after != before {
            ResultsWriter(ctx.records).put(&record, ctx.now);
        }
    }
}

impl Machine {
    /// Returns the result of an ended battle, for as long as the cluster has its record, its room or its summary.
    pub fn result_of(&self, records: &dyn Records, id: RoomId) -> Option<ResultRecord> {
        ResultsView::new(records).get(id).or_else(|| self.released_result(records, id))
    }

    /// Returns whether a restore would keep a battle's result as far as this cluster can ensure it: the external database
    /// has it, or there is none.
    pub fn is_result_final(&self, records: &dyn Records, id: RoomId) -> bool {
        let view = ResultsView::new(records);
        !self.uses_external_database()
            || view.number_of(ReportId::for_room(id)).is_none_or(|at| at < view.first_unstored())
    }

    fn released_result(&self, records: &dyn Records, id: RoomId) -> Option<ResultRecord> {
        if let Some(row) = CorrespondenceView::new(records).get(id) {
            let (told, ended) = row.end?;
            let mut record = ResultRecord::released(id, &row.players, &told, ended);
            record.seats.iter_mut().zip(row.names).for_each(|(seat, name)| seat.name = name);
            (record.rule_set, record.started) = (Some(row.rule_set), row.started);
            return Some(ResultRecord { is_correspondence: true, is_scripted: true, ..record });
        }
        let room = self.rooms.get(id)?;
        let end = room.end.as_ref()?;
        let outcome = end.result.map(|(outcome, _)| outcome);
        let has_left = outcome.is_some_and(|it| it.is_disconnect(&room.inputs));
        let (reports, report) = (ReportsView::new(records), ReportId::for_room(id));
        let reason = match room.inputs.last().map(|it| &it.input) {
            Some(Input::FinalResult { reason, .. }) => Some(Arc::clone(reason)),
            _ => reports.details(report).reason.or_else(|| has_left.then(|| DISCONNECT.into())),
        };
        let estimate = WallTime(room.setup.wall.0.saturating_add(end.at.ms_since(room.setup.at)));
        let ended = reports.find(report).and_then(|it| it.end).map_or(estimate, |it| it.at);
        Some(self.result_in(records, (id, room), &BattleResult { outcome, reason }, ended))
    }

    /// Returns the part of a result that its room has.
    fn result_in(
        &self,
        records: &dyn Records,
        (id, room): (RoomId, &Room),
        told: &BattleResult,
        ended: WallTime,
    ) -> ResultRecord {
        let mut record = ResultRecord {
            rule_set: self.rooms.modes.get(&id).map(|mode| mode.rule_set.clone()),
            is_correspondence: room.is_correspondence(),
            is_scripted: room.setup.pack.is_scripted(),
            is_unlisted: self.audience(records, id).is_some_and(|it| !it.lists_report()),
            has_report: self.reports.enabled,
            started: room.setup.wall,
            assignment: AssignmentsView::new(records).get(id),
            ..ResultRecord::released(id, &room.setup.player_ids(), told, ended)
        };
        for (seat, player) in record.seats.iter_mut().zip(&room.setup.players) {
            seat.name = Arc::clone(&player.name);
        }
        record
    }

    /// Notes why a player is about to leave a battle, because a ban may be over before the battle is.
    pub(crate) fn note_leaver(&self, ctx: &mut ApplyContext<'_>, id: RoomId, seat: Seat) {
        let Some(player) = self.rooms.get(id).map(|it| it.seat(seat).session.player) else {
            return;
        };
        let status = if ErasuresView::new(ctx.records).contains(player) {
            SeatStatus::Erased
        } else if BansView::new(ctx.records).find(player, None, ctx.wall).is_some() {
            SeatStatus::Banned
        } else {
            SeatStatus::Left
        };
        self.note_status(ctx, (id, seat), status);
    }

    /// Notes that the ban of a network is about to take a session out of its live battle.
    pub(crate) fn note_banned(&self, ctx: &mut ApplyContext<'_>, session: &SessionKey) {
        if let Some((id, seat)) = self.rooms.live_seat(session)
            && self.rooms.get(id).is_some_and(|room| !room.is_correspondence())
        {
            self.note_status(ctx, (id, seat), SeatStatus::Banned);
        }
    }

    /// Notes what has become of a seat, unless that is known already.
    pub(crate) fn note_status(
        &self,
        ctx: &mut ApplyContext<'_>,
        (id, seat): (RoomId, Seat),
        to: SeatStatus,
    ) {
        if self.level >= EPOCH_LEVEL
            && self.rooms.get(id).is_some_and(|room| !room.is_forfeited())
            && ResultsView::new(ctx.records).statuses(id)[seat].is_none()
        {
            ResultsWriter(ctx.records).set_status(id, seat, to);
        }
    }

    /// Stores the result of a battle that has just ended, unless a restore has adopted one.
    pub(crate) fn record_result(
        &self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        told: &BattleResult,
    ) -> Option<Unrated> {
        let room = self.rooms.get(id).filter(|_| self.level >= EPOCH_LEVEL)?;
        let noted = ResultsWriter(ctx.records).take_statuses(id);
        if ResultsView::new(ctx.records).get(id).is_some() {
            return None;
        }
        let mut record = self.result_in(ctx.records, (id, room), told, ctx.wall);
        if let Some(mode) = self.rooms.modes.get(&id) {
            let sides = if mode.end_sides.are_named { &mode.end_sides.drawn } else { &mode.sides };
            record.sides.clone_from(sides);
        }
        // A result that was adopted from a report says nothing about the seats.
        for seat in room.seats.seats().filter(|_| !room.has_final_result()) {
            record.seats[seat].status = Some(status_of(ctx, (room, seat), &record, noted[seat]));
        }
        let last_leaver = room.inputs.iter().rev().find_map(|it| match it.input {
            Input::Leave(seat, _) => Some(noted[seat]),
            _ => None,
        });
        if let Some(status @ (SeatStatus::Banned | SeatStatus::Erased)) = last_leaver.flatten()
            && &*record.reason == DISCONNECT
        {
            record.reason = status.name().into();
        }
        anonymise_erased(ctx.records, &mut record);
        ResultsWriter(ctx.records).put(&record, ctx.now);
        let before = ratings_of(ctx.records, &record);
        Some(Unrated(record, before))
    }
}

pub(crate) fn anonymise_erased(records: &dyn Records, record: &mut ResultRecord) {
    for player in record.players() {
        if ErasuresView::new(records).contains(player) {
            record.anonymise(player);
        }
    }
}

fn status_of(
    ctx: &ApplyContext<'_>,
    (room, seat): (&Room, Seat),
    record: &ResultRecord,
    noted: Option<SeatStatus>,
) -> SeatStatus {
    let inputs = || room.inputs.iter().map(|it| &it.input);
    let has_moved = || inputs().any(|it| matches!(it, Input::Select(by, _) if *by == seat));
    let is_overdue = || {
        let row = || CorrespondenceView::new(ctx.records).get(record.room);
        record.outcome.is_none()
            && &*record.reason == EXPIRED
            && row().is_some_and(|it| it.turn.prompts[seat].is_some())
    };
    let is_away = !room.is_correspondence()
        && room.seat(seat).lost().is_some_and(|it| it.deadline <= ctx.now);
    let loss = record.outcome.filter(|it| it.is_duel() && it.score(seat) == Some(Score::Lost));
    match noted.or_else(|| is_overdue().then_some(SeatStatus::TimedOut)) {
        Some(SeatStatus::TimedOut) if record.outcome.is_none() && !has_moved() => {
            SeatStatus::NoShow
        }
        Some(status) if status != SeatStatus::Left => status,
        _ if inputs().any(|it| *it == Input::Surrender(seat)) => SeatStatus::Surrendered,
        _ if !inputs().any(|it| *it == Input::Ready(seat)) => SeatStatus::NoShow,
        _ if noted.is_some() || is_away || room.has_left(seat) => SeatStatus::Left,
        _ => match loss.map(|it| it.reason) {
            Some(EndReason::Surrender) => SeatStatus::Surrendered,
            Some(EndReason::TotalTimeTimeout) => SeatStatus::TimedOut,
            _ => SeatStatus::Played,
        },
    }
}
