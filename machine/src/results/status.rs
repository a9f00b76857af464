//! Decides what became of each seat's player.

use serde::{Deserialize, Serialize};

use super::{ResultRecord, ResultsView, ResultsWriter};
use crate::bans::BansView;
use crate::battles::input::Input;
use crate::battles::outcome::{EXPIRED, EndReason, Score};
use crate::battles::rooms::Room;
use crate::correspondence::CorrespondenceView;
use crate::erasures::ErasuresView;
use crate::ids::{RoomId, SessionKey};
use crate::levels::EPOCH_LEVEL;
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};

/// What became of a seat's player. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SeatStatus {
    /// They stayed until the end.
    Played,
    /// They never got ready, or the battle was aborted when the time for their first move ran out.
    NoShow,
    /// They disconnected, and did not return.
    Left,
    /// They gave up.
    Surrendered,
    /// Their time ran out.
    TimedOut,
    /// A ban removed them.
    Banned,
    /// The erasure of their account removed them.
    Erased,
}

impl SeatStatus {
    /// Returns the word that clients, webhooks and databases get.
    pub fn name(self) -> &'static str {
        match self {
            Self::Played => "played",
            Self::NoShow => "no_show",
            Self::Left => "left",
            Self::Surrendered => "surrendered",
            Self::TimedOut => "timed_out",
            Self::Banned => "banned",
            Self::Erased => "erased",
        }
    }
}

impl Machine {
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

    /// Returns a seat's status in a result. An abort does not blame a player who has not returned since a restore.
    pub(super) fn status_of(
        &self,
        ctx: &ApplyContext<'_>,
        (room, seat): (&Room, Seat),
        record: &ResultRecord,
        noted: Option<SeatStatus>,
    ) -> SeatStatus {
        match observed_status(ctx, (room, seat), record, noted) {
            SeatStatus::NoShow | SeatStatus::Left | SeatStatus::TimedOut
                if record.outcome.is_none() && self.awaits_return(room, seat) =>
            {
                SeatStatus::Played
            }
            status => status,
        }
    }
}

fn observed_status(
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
