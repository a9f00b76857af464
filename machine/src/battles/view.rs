//! Views of rooms and their seats.

use std::sync::Arc;

use super::coordinators::is_suspended;
use super::input::{BattleSetup, Digest, Input, NumberedInput};
use super::outcome::Outcome;
use super::presence::Presence;
use super::rooms::Room;
use crate::clock::LogTime;
use crate::ids::{NodeId, PlayerId, RoomId, SessionKey};
use crate::queues::BattleMode;
use crate::records::Records;
use crate::seats::{Seat, Seats};
use crate::starts::rules::Audience;
use crate::state::Machine;

/// A room, live or ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoomView<'a> {
    /// The room's id.
    pub id: RoomId,
    /// The battle's set-up. Cloning the `Arc` is cheap.
    pub setup: &'a Arc<BattleSetup>,
    /// All inputs so far. Number `n` is at index `n - 1`.
    pub inputs: &'a [NumberedInput],
    /// The coordinator, which is first to propose ticks and the end.
    pub coordinator: NodeId,
    /// The seats.
    pub seats: Seats<SeatView<'a>>,
    /// `None` while the room is live.
    pub end: Option<EndView>,
    /// The battle's mode; `None` if it started below feature level 5.
    pub mode: Option<&'a BattleMode>,
}

impl<'a> RoomView<'a> {
    /// Returns whether the room's end has not been recorded yet.
    pub fn is_live(&self) -> bool {
        self.end.is_none()
    }

    /// Returns the number of the last input, or 0 if there is none. Commands computed from this view use it as their
    /// `after`.
    pub fn last_number(&self) -> u32 {
        self.inputs.last().map_or(0, |input| input.number)
    }

    /// Returns whether the battle belongs to a private room.
    pub fn is_private(&self) -> bool {
        self.mode.is_some_and(|mode| mode.private_room.is_some())
    }

    /// See [`Audience::admits_strangers`].
    pub fn admits_strangers(&self) -> bool {
        let audience = self.mode.and_then(|it| *it.audience);
        audience.map_or_else(|| !self.is_private(), Audience::admits_strangers)
    }

    /// Returns whether all players are ready. Ready inputs come first in every battle, so this reads only a few inputs.
    pub fn has_started(&self) -> bool {
        self.seats.seats().all(|seat| self.inputs.iter().any(|it| it.input == Input::Ready(seat)))
    }

    /// Returns one seat.
    pub fn seat(&self, seat: Seat) -> &SeatView<'a> {
        &self.seats[seat]
    }
}

/// One seat of a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeatView<'a> {
    /// The session in this seat.
    pub session: &'a SessionKey,
    /// Whether the session replaced a lost one and has not sent an input yet.
    pub bound: bool,
    /// End of the grace period; set while the seat is lost.
    pub lost_until: Option<LogTime>,
    /// Whether the player has left permanently.
    pub gone: bool,
}

/// The recorded end of a battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndView {
    /// The outcome and the digest of all events; `None` if the battle was aborted.
    pub result: Option<(Outcome, Digest)>,
    /// Log time at which the end was recorded.
    pub at: LogTime,
    /// Log time at which the room will be removed.
    pub remove_at: LogTime,
}

impl RoomView<'_> {
    /// Returns whether the clocks wait for the battle's owner.
    pub fn is_suspended(&self) -> bool {
        is_suspended(self.inputs)
    }
}

impl Machine {
    /// Returns a session's seat in its live room, or else in its newest ended room.
    pub fn seat_of(&self, key: &SessionKey) -> Option<(RoomId, Seat)> {
        self.rooms
            .live_seat(key)
            .or_else(|| self.rooms.of_session(key).next().map(|(id, seat, _)| (id, seat)))
    }

    /// Returns a session's seat in a live room.
    pub fn live_seat_of(&self, key: &SessionKey) -> Option<(RoomId, Seat)> {
        self.rooms.live_seat(key)
    }

    /// Returns whether any session of this player has a seat in a live room.
    pub fn has_live_seat(&self, player: PlayerId) -> bool {
        self.rooms.live_of_player(player).next().is_some()
    }

    /// Returns a room that has not been removed yet.
    pub fn room(&self, id: RoomId) -> Option<RoomView<'_>> {
        self.rooms.get(id).map(|room| self.room_view(id, room))
    }

    /// Returns all rooms in id order.
    pub fn rooms(&self) -> impl Iterator<Item = RoomView<'_>> {
        self.rooms.iter().map(|(id, room)| self.room_view(id, room))
    }

    /// Returns room ids in order, starting after this one.
    pub fn rooms_after(&self, after: Option<RoomId>) -> impl Iterator<Item = RoomId> {
        self.rooms.ids_after(after)
    }

    /// Returns the live rooms in which any session of this player has a seat, except correspondence battles.
    pub fn live_rooms_of(&self, player: PlayerId) -> impl Iterator<Item = RoomView<'_>> {
        self.rooms.live_of_player(player).map(|(id, room)| self.room_view(id, room))
    }

    fn room_view<'a>(&'a self, id: RoomId, room: &'a Room) -> RoomView<'a> {
        RoomView {
            id,
            setup: &room.setup,
            inputs: &room.inputs,
            coordinator: room.coordinator,
            seats: room.seats.each_ref().map(|seat| SeatView {
                session: &seat.session,
                bound: seat.bound,
                lost_until: seat
                    .lost()
                    .filter(|_| room.is_live() && !room.is_correspondence())
                    .map(|lost| lost.deadline),
                gone: matches!(seat.presence, Presence::Gone(_)),
            }),
            end: room.end.as_ref().map(|end| EndView {
                result: end.result,
                at: end.at,
                remove_at: end.remove_at,
            }),
            mode: self.rooms.modes.get(&id),
        }
    }

    /// Returns the running battles that strangers may find, in id order.
    pub fn listed_rooms(&self, records: &dyn Records) -> impl Iterator<Item = RoomView<'_>> {
        self.rooms()
            .filter(|it| it.is_live() && self.audience(records, it.id) == Some(Audience::Listed))
    }
}
