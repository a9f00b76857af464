//! The one result of each ended battle: its fields, how they are filled, and how a player is removed from them.
//! Everything that tells a result reads this record.
//!
//! A new field is an [`Added`] at the end of [`ResultRecord`] or [`ResultSeat`]. The compiler then asks for it in three
//! functions of this file: `derived` (the default), `result_in` (the value, through [`Added::at_level`]) and
//! `anonymise`.

pub(crate) mod status;
mod store;
pub(crate) mod view;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use self::status::SeatStatus;
pub use self::store::ResultsView;
pub(crate) use self::store::ResultsWriter;
use crate::backend::{Assignment, AssignmentsView};
use crate::battles::input::{Input, SetupSeat};
use crate::battles::outcome::{ABORTED, BattleResult, EXPIRED, EndReason, Outcome};
use crate::battles::rooms::Room;
use crate::clock::{LogTime, WallTime};
use crate::codec::{self, Added, CodecError};
use crate::erasures::ErasuresView;
use crate::ids::{PlayerId, RoomId, RuleSetId};
use crate::levels::EPOCH_LEVEL;
use crate::limits::{END_REASON_BYTES_MAX, RESULT_BYTES_MAX};
use crate::ratings::{RATING_START, Rating, RatingsView};
use crate::records::Records;
use crate::reports::{ERASED_NAME, ReportDetails, ReportMessages, ReportResult, ReportRow};
use crate::seats::{PerSeat, Seats};
use crate::starts::seating::Sides;
use crate::state::{ApplyContext, Machine};

/// Format version of a result, in the records and in an external database.
const FORMAT: u8 = 1;

/// End reason of a battle that a player has left.
pub(crate) const DISCONNECT: &str = "disconnect";

/// The result of a battle. Only an erasure changes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResultRecord {
    /// The battle's room.
    pub room: RoomId,
    /// The battle's rule set.
    pub rule_set: Option<RuleSetId>,
    /// Whether it was played by correspondence.
    pub is_correspondence: bool,
    /// Whether it had scripted rules.
    pub is_scripted: bool,
    /// Whether reports were enabled.
    pub has_report: bool,
    /// Whether strangers may not find its id.
    pub is_unlisted: bool,
    /// Wall time of the start.
    pub started: WallTime,
    /// Wall time of the end.
    pub ended: WallTime,
    /// `None` if the battle was aborted.
    pub outcome: Option<Outcome>,
    /// The reason for the end.
    pub reason: Arc<str>,
    /// The players.
    pub seats: Seats<ResultSeat>,
    /// The sides that the rules or the rule set have named.
    pub sides: Sides,
    /// The key and the reference of a battle that a backend has started.
    pub assignment: Option<Assignment>,
}

/// One seat of a [`ResultRecord`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResultSeat {
    /// The player.
    pub player: PlayerId,
    /// Their name at the start.
    pub name: Arc<str>,
    /// `None` in a result that is [derived](ResultRecord::derived).
    pub status: Option<SeatStatus>,
    /// The rating before the battle and after it, if the battle was rated.
    pub rating: Option<(u32, Rating)>,
}

impl ResultRecord {
    /// Derives a result from what a room, a report or an event has, for a battle without a record: it ended below feature
    /// level 14, or its record has expired.
    pub fn derived(
        room: RoomId,
        players: &Seats<PlayerId>,
        told: &BattleResult,
        ended: WallTime,
    ) -> Self {
        let seat = |player| ResultSeat { player, name: "".into(), status: None, rating: None };
        Self {
            room,
            rule_set: None,
            is_correspondence: false,
            is_scripted: false,
            has_report: false,
            is_unlisted: false,
            started: ended,
            ended,
            outcome: told.outcome,
            reason: reason_of(told),
            seats: players.clone().map(seat),
            sides: Sides::default(),
            assignment: None,
        }
    }

    /// Returns the players.
    pub fn players(&self) -> Seats<PlayerId> {
        self.seats.each_ref().map(|seat| seat.player)
    }

    /// Returns the reason for `BATTLE_END` and private rooms, unless clients know only the outcome's.
    pub fn scripted_reason(&self) -> Option<&str> {
        self.is_scripted.then_some(&self.reason)
    }

    /// Returns whether both describe the same end of a battle, whoever has been erased since.
    pub fn is_same_end(&self, other: &Self) -> bool {
        (self.room, self.ended, self.outcome) == (other.room, other.ended, other.outcome)
    }

    fn is_by_leaving(&self) -> bool {
        [DISCONNECT, SeatStatus::Banned.name(), SeatStatus::Erased.name()].contains(&&*self.reason)
    }

    /// Removes a player, and the rules' own reason, which may name them.
    pub fn anonymise(&mut self, player: PlayerId) {
        let Some(at) = self.seats.find(|it| it.player == player) else { return };
        let is_by_leaving = self.is_by_leaving();
        // The patterns are exhaustive, so that nobody adds a field without deciding whether it can identify a player.
        let Self {
            outcome,
            reason,
            seats,
            room: _,
            rule_set: _,
            is_correspondence: _,
            is_scripted: _,
            has_report: _,
            is_unlisted: _,
            started: _,
            ended: _,
            sides: _,
            assignment: _,
        } = self;
        let ResultSeat { player, name, rating, status: _ } = &mut seats[at];
        (*player, *name, *rating) = (PlayerId::erased(at), ERASED_NAME.into(), None);
        if let Some(outcome) = outcome.filter(|_| !is_by_leaving) {
            *reason = outcome.reason.name().into();
        }
    }

    /// Returns the battle's report without its messages, for when the stored one lacks this result.
    pub fn to_report(&self) -> (ReportRow, ReportDetails) {
        let mut row = ReportRow {
            room: self.room,
            players: self.players(),
            names: self.seats.each_ref().map(|seat| Arc::clone(&seat.name)),
            started: self.started,
            opened: LogTime(self.started.0),
            numbers: PerSeat::default(),
            is_unlisted: Added(self.is_unlisted),
            unlisted_before: Added::default(),
            end: None,
            messages: self.outcome.map_or(ReportMessages::None, |_| ReportMessages::Pending),
        };
        let abandoned = ReportResult::Abandoned { timeout: &*self.reason == EXPIRED };
        let result = self.outcome.map_or(abandoned, ReportResult::Played);
        row.end = Some(row.end_at(LogTime(self.ended.0), self.ended, result));
        let is_surrender = self.outcome.is_some_and(|it| it.reason == EndReason::Surrender);
        let details = ReportDetails {
            rule_set: self.rule_set.clone(),
            disconnected: is_surrender && self.is_by_leaving(),
            reason: self.scripted_reason().map(Into::into),
        };
        (row, details)
    }

    /// Returns whether a result from outside can be stored.
    pub(crate) fn is_valid(&self) -> bool {
        self.outcome.is_none_or(|it| it.standings().count() == self.seats.count())
            && self.sides.fit()
            && self.reason.len() <= END_REASON_BYTES_MAX
            && self.encode().len() <= RESULT_BYTES_MAX
    }

    /// Encodes the result for an external database.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(FORMAT, self)
    }

    /// Decodes a result from untrusted bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let record = Some(codec::decode_record(FORMAT, bytes)?).filter(Self::is_valid);
        record.ok_or_else(|| CodecError::Malformed("not a valid result".into()))
    }
}

fn reason_of(BattleResult { outcome, reason }: &BattleResult) -> Arc<str> {
    reason.clone().unwrap_or_else(|| outcome.map_or(ABORTED, |it| it.reason.name()).into())
}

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
    /// Returns the part of a result that its room has.
    fn result_in(
        &self,
        records: &dyn Records,
        (id, room): (RoomId, &Room),
        told: &BattleResult,
        ended: WallTime,
    ) -> ResultRecord {
        let seat = |it: &SetupSeat| ResultSeat {
            player: it.player,
            name: Arc::clone(&it.name),
            status: None,
            rating: None,
        };
        ResultRecord {
            room: id,
            rule_set: self.rooms.modes.get(&id).map(|mode| mode.rule_set.clone()),
            is_correspondence: room.is_correspondence(),
            is_scripted: room.setup.pack.is_scripted(),
            has_report: self.reports.enabled,
            is_unlisted: self.audience(records, id).is_some_and(|it| !it.lists_report()),
            started: room.setup.wall,
            ended,
            outcome: told.outcome,
            reason: reason_of(told),
            seats: room.setup.players.each_ref().map(seat),
            sides: Sides::default(),
            assignment: AssignmentsView::new(records).get(id),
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
            record.seats[seat].status =
                Some(self.status_of(ctx, (room, seat), &record, noted[seat]));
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
