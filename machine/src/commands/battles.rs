//! Commands that players and replicas send about a battle.
//!
//! Only the engines, which run outside the state machine, interpret inputs. A command computed from a battle's state
//! therefore names the last input that it saw, and is rejected (`StaleInput`) if another has been appended since. The
//! first recorded end wins, whichever replica computed it.
//!
//! A `Leave` or a `Surrender` of one of two players is the last input. Later ones are rejected (`BattleOver`). Otherwise an opponent
//! could keep the battle open, by making every `EndBattle` stale with a new input.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use crate::applied::{Abandoned, Done, Numbered};
use crate::clock::LogTime;
use crate::effect::Effect;
use crate::ids::{RoomId, SessionKey, SocketId};
use crate::input::{Digest, Input, LeaveReason};
use crate::levels::PRESENCE_LEVEL;
use crate::limits::{ANIMATION_TEXT_MAX, SELECTION_BYTES_MAX};
use crate::rejection::Rejection;
use crate::results::SeatStatus;
use crate::seats::Seat;
use crate::state::rooms::Room;
use crate::state::{ApplyContext, Machine};

/// Forfeits the battle of a disconnected session of the same player, before this session queues (see `state/seats.rs`).
/// This applies if the session took over the seat but has sent no input. For a client without its own session id, it
/// also applies to a seat that is in its grace period and had the same IP address. The reply names the battle, if there
/// is one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbandonBattle {
    /// The session.
    pub session: SessionKey,
    /// The socket that sent the request.
    pub socket: SocketId,
}

impl CommandHandler for AbandonBattle {
    const POSITION: u32 = 10;
    const KIND: u8 = 10;
    const LEVEL: u32 = 1;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Abandoned, Rejection> {
        let older = || machine.sessions.older.find(&self.session, &self.socket);
        let current = machine.sessions.by_socket(&self.session, &self.socket);
        let session = current.or_else(older).ok_or(Rejection::NotConnected)?;
        let found = machine.inherited_seat(&self.session, session);
        if let Some((id, seat)) = found {
            machine.leave_battle(ctx, id, seat, LeaveReason::QueuedAgain);
        }
        Ok(Abandoned { room: found.map(|(id, _)| id) })
    }
}

impl fmt::Display for AbandonBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "abandon-battle {} socket={}", self.session, self.socket)
    }
}

/// Appends a player's input to their battle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendInput {
    /// The sender. The seat in the input must be this session's.
    pub session: SessionKey,
    /// The battle's room.
    pub room: RoomId,
    /// `Ready`, `Select`, `Surrender`, `StartAnimation` or `EndAnimation`.
    pub input: Input,
}

impl CommandHandler for AppendInput {
    const POSITION: u32 = 11;
    const KIND: u8 = 11;
    const LEVEL: u32 = 1;

    /// Older builds cannot decode `Input::Surrender`.
    fn required_level(&self) -> u32 {
        if matches!(self.input, Input::Surrender(_)) { PRESENCE_LEVEL } else { Self::LEVEL }
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Numbered, Rejection> {
        let room = live_battle(machine, self.room)?;
        let seat = seat_of_sender(room, &self.session, &self.input)?;
        if room.is_forfeited() {
            return Err(Rejection::BattleOver);
        }
        // A choice that was under way during the upgrade has to go to the owner.
        if matches!(self.input, Input::Select(..)) && machine.has_owner(&room.setup) {
            return Err(Rejection::StaleInput);
        }
        let gives_up = self.input == Input::Surrender(seat);
        let outlasts = gives_up && room.outlasts_leavers();
        if outlasts && room.has_left(seat) {
            return Err(Rejection::BattleOver);
        }
        if gives_up && room.is_aborted_without(seat) {
            machine.note_status(ctx, (self.room, seat), SeatStatus::Surrendered);
            machine.finish(ctx, self.room, None);
            return Ok(Numbered { room: self.room, number: 0 });
        }
        if let Some(room) = machine.rooms.edit(self.room) {
            room.seat_mut(seat).bound = false;
        }
        let number = machine.append(ctx, self.room, self.input.clone())?;
        if outlasts
            && let Some(left) = machine.give_up_seat(self.room, seat, LeaveReason::Disconnected)
        {
            ctx.emit(left);
        }
        Ok(Numbered { room: self.room, number })
    }
}

impl fmt::Display for AppendInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "append-input {} room={} {}", self.session, self.room, self.input)
    }
}

/// Returns the session's seat, if it may send this input.
pub(crate) fn seat_of_sender(
    room: &Room,
    session: &SessionKey,
    input: &Input,
) -> Result<Seat, Rejection> {
    let seat = room.seat_of(session).ok_or(Rejection::NotSeated)?;
    if matches!(input, Input::StartAnimation { owner, .. } if room.seats.get(*owner).is_none()) {
        return Err(Rejection::InputInvalid);
    }
    if sender(input)? == seat { Ok(seat) } else { Err(Rejection::NotSeated) }
}

/// Returns the sender's seat, or rejects an input that a player may not send.
fn sender(input: &Input) -> Result<Seat, Rejection> {
    match input {
        Input::Ready(by) | Input::Surrender(by) | Input::EndAnimation { by, .. } => Ok(*by),
        Input::Select(by, selection) if selection.len() <= SELECTION_BYTES_MAX => Ok(*by),
        Input::StartAnimation { by, source, .. } if source.len() <= ANIMATION_TEXT_MAX => Ok(*by),
        _ => Err(Rejection::InputInvalid),
    }
}

/// Appends a tick because the engine's next deadline (`wake_at`) has passed. Applied only if `after` is still the last
/// input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TickBattle {
    /// The battle's room.
    pub room: RoomId,
    /// Number of the last input that the replica had applied.
    pub after: u32,
}

impl CommandHandler for TickBattle {
    const POSITION: u32 = 12;
    const KIND: u8 = 12;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let room = battle_after(machine, self.room, self.after)?;
        if room.is_forfeited() {
            return Err(Rejection::BattleOver);
        }
        let input = extension_after_restore(machine, room, ctx.now).unwrap_or(Input::Tick);
        machine.append(ctx, self.room, input)?;
        Ok(Done)
    }
}

/// Returns the input that replaces a timeout while a restore has suspended them.
pub(super) fn extension_after_restore(
    machine: &Machine,
    room: &Room,
    now: LogTime,
) -> Option<Input> {
    let until = machine.restored_until.filter(|_| room.is_correspondence())?;
    let ms = u32::try_from(until.ms_since(now)).unwrap_or(u32::MAX);
    Some(Input::ExtendClocks { ms })
}

impl fmt::Display for TickBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tick-battle {} after={}", self.room, self.after)
    }
}

/// Publishes a replica's digest of a battle up to one input, for the other replicas to compare with their own. Changes
/// no state, because the state machine cannot tell which replica is correct.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDigest {
    /// The battle's room.
    pub room: RoomId,
    /// Number of the input.
    pub number: u32,
    /// Digest of all events up to that input.
    pub digest: Digest,
    /// Whether the replica was rebuilt from the inputs after a mismatch.
    pub rebuilt: bool,
}

impl CommandHandler for StateDigest {
    const POSITION: u32 = 34;
    const KIND: u8 = 36;
    const LEVEL: u32 = 2;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if live_battle(machine, self.room)?.last_number() < self.number {
            return Err(Rejection::InputInvalid);
        }
        ctx.emit(Effect::DigestReported {
            room: self.room,
            by: ctx.request.node,
            number: self.number,
            digest: self.digest,
            rebuilt: self.rebuilt,
        });
        Ok(Done)
    }
}

impl fmt::Display for StateDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { room, number, digest, rebuilt } = self;
        write!(f, "state-digest {room} #{number} {digest} rebuilt={rebuilt}")
    }
}

pub(crate) fn live_battle(machine: &Machine, id: RoomId) -> Result<&Room, Rejection> {
    let room = machine.rooms.get(id).ok_or(Rejection::RoomUnknown)?;
    if room.is_live() { Ok(room) } else { Err(Rejection::BattleOver) }
}

/// Returns the battle, if `after` is still its last input.
pub(crate) fn battle_after(machine: &Machine, id: RoomId, after: u32) -> Result<&Room, Rejection> {
    let room = live_battle(machine, id)?;
    if room.last_number() == after { Ok(room) } else { Err(Rejection::StaleInput) }
}
