//! Battles: what players and replicas may say of one.
//!
//! What an input means only the engines know, which run outside. So whoever computes something from
//! a battle says after which input, and is refused (`Overtaken`) if another one came in between. The
//! first recorded end wins, whoever computed it.
//!
//! A `Leave` is always the last input. Refusing what comes later (`BattleOver`) keeps an opponent from
//! overtaking the end again and again.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Rule;
use crate::applied::{Abandoned, Done, Numbered, Rejection};
use crate::effect::Effect;
use crate::ids::{RoomId, Seat, SessionKey, SocketId};
use crate::input::{Digest, EndReason, Input, LeaveReason, Outcome};
use crate::levels::PACKS_LEVEL;
use crate::limits::{ANIMATION_TEXT_MAX, FAULT_BYTES_MAX, SELECTION_BYTES_MAX, clipped};
use crate::reports::{ReportId, Store as _, Writer};
use crate::state::rooms::Room;
use crate::state::{Machine, Turn};

/// Before a session queues: leave the battle that it has inherited and does not know of (design
/// section 5, *Grace*): one it was bound to in place of a lost session, or, for a client without a
/// session id of its own, one in grace at the same address. Replies which, if there is one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbandonBattle {
    /// Who.
    pub session: SessionKey,
    /// The connection it came by.
    pub socket: SocketId,
}

impl Rule for AbandonBattle {
    const POSITION: u32 = 10;
    const KIND: u8 = 10;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Abandoned, Rejection> {
        let older = || machine.sessions.older.find(&self.session, &self.socket);
        let current = machine.sessions.by_socket(&self.session, &self.socket);
        let session = current.or_else(older).ok_or(Rejection::SessionGone)?;
        let found = machine.inherited_seat(&self.session, session);
        if let Some((id, seat)) = found {
            machine.leave_battle(turn, id, seat, LeaveReason::QueuedAgain);
        }
        Ok(Abandoned { room: found.map(|(id, _)| id) })
    }
}

impl fmt::Display for AbandonBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "abandon-battle {} socket={}", self.session, self.socket)
    }
}

/// A player's input to the battle of its room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendInput {
    /// Who; the seat named in the input must be this session's.
    pub session: SessionKey,
    /// Which room.
    pub room: RoomId,
    /// `Ready`, `Select`, `StartAnimation` or `EndAnimation`.
    pub input: Input,
}

impl Rule for AppendInput {
    const POSITION: u32 = 11;
    const KIND: u8 = 11;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Numbered, Rejection> {
        let room = open_battle(machine, self.room)?;
        let seat = room.seat_of(&self.session).ok_or(Rejection::NotSeated)?;
        if sender(&self.input)? != seat {
            return Err(Rejection::NotSeated);
        }
        if room.is_left() {
            return Err(Rejection::BattleOver);
        }
        if let Some(room) = machine.rooms.edit(self.room) {
            room.seat_mut(seat).bound = false;
        }
        let number = machine.append(turn, self.room, self.input.clone())?;
        Ok(Numbered { room: self.room, number })
    }
}

impl fmt::Display for AppendInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "append-input {} room={} {}", self.session, self.room, self.input)
    }
}

/// Who sends this, if it is something that a player may send.
fn sender(input: &Input) -> Result<Seat, Rejection> {
    match input {
        Input::Ready(by) | Input::EndAnimation { by, .. } => Ok(*by),
        Input::Select(by, selection) if selection.len() <= SELECTION_BYTES_MAX => Ok(*by),
        Input::StartAnimation { by, source, .. } if source.len() <= ANIMATION_TEXT_MAX => Ok(*by),
        _ => Err(Rejection::InputInvalid),
    }
}

/// The battle's `wake_at` has passed. Applied only if `after` is still the last input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TickBattle {
    /// Which room.
    pub room: RoomId,
    /// Number of the input it was computed after.
    pub after: u32,
}

impl Rule for TickBattle {
    const POSITION: u32 = 12;
    const KIND: u8 = 12;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        if battle_after(machine, self.room, self.after)?.is_left() {
            return Err(Rejection::BattleOver);
        }
        machine.append(turn, self.room, Input::Tick)?;
        Ok(Done)
    }
}

impl fmt::Display for TickBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tick-battle {} after={}", self.room, self.after)
    }
}

/// A replica has seen the end. Applied only if `after` is still the last input; the first one wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndBattle {
    /// Which room.
    pub room: RoomId,
    /// Number of the input it was computed after.
    pub after: u32,
    /// Who won and why.
    pub outcome: Outcome,
    /// Of all events of the battle.
    pub digest: Digest,
}

impl Rule for EndBattle {
    const POSITION: u32 = 13;
    const KIND: u8 = 13;
    const LEVEL: u32 = 1;

    /// An older build can't read the newer reason.
    fn since_level(&self) -> u32 {
        if self.outcome.reason == EndReason::Rules { PACKS_LEVEL } else { Self::LEVEL }
    }

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        battle_after(machine, self.room, self.after)?;
        machine.finish(turn, self.room, Some((self.outcome, self.digest)));
        Ok(Done)
    }
}

impl fmt::Display for EndBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { room, after, outcome, digest } = self;
        write!(f, "end-battle {room} after={after} {outcome} digest={digest}")
    }
}

/// A replica can't go on (the set-up or an input breaks the engine). Applied only if `after` is still the last input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbortBattle {
    /// Which room.
    pub room: RoomId,
    /// Number of the input it was computed after.
    pub after: u32,
}

impl Rule for AbortBattle {
    const POSITION: u32 = 14;
    const KIND: u8 = 14;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        battle_after(machine, self.room, self.after)?;
        machine.finish(turn, self.room, None);
        Ok(Done)
    }
}

impl fmt::Display for AbortBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "abort-battle {} after={}", self.room, self.after)
    }
}

/// [`AbortBattle`] by somebody who knows why: a studio's rules have failed. The battle's report tells its author.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailBattle {
    /// Which room.
    pub room: RoomId,
    /// Number of the input it was computed after.
    pub after: u32,
    /// What went wrong; cut after [`FAULT_BYTES_MAX`], and an empty text says nothing.
    pub why: Arc<str>,
}

impl Rule for FailBattle {
    const POSITION: u32 = 37;
    const KIND: u8 = 38;
    const LEVEL: u32 = PACKS_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        battle_after(machine, self.room, self.after)?;
        machine.finish(turn, self.room, None);
        if let Some(report) = turn.records.report_number(ReportId::of(self.room)) {
            Writer(turn.records).put_fault(report, &clipped(&self.why, FAULT_BYTES_MAX));
        }
        Ok(Done)
    }
}

impl fmt::Display for FailBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = clipped(&self.why, FAULT_BYTES_MAX);
        write!(f, "fail-battle {} after={} {why:?}", self.room, self.after)
    }
}

/// What a replica makes of a battle up to one of its inputs, for the other replicas to compare theirs
/// with. Changes nothing: the machine can't tell who is right.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDigest {
    /// Which room.
    pub room: RoomId,
    /// Number of the input.
    pub number: u32,
    /// Of all events up to it.
    pub digest: Digest,
    /// Whether the replica was rebuilt from the inputs because it differed.
    pub rebuilt: bool,
}

impl Rule for StateDigest {
    const POSITION: u32 = 34;
    const KIND: u8 = 36;
    const LEVEL: u32 = 2;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        if open_battle(machine, self.room)?.last_number() < self.number {
            return Err(Rejection::InputInvalid);
        }
        turn.emit(Effect::DigestStated {
            room: self.room,
            by: turn.request.node,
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

pub(super) fn open_battle(machine: &Machine, id: RoomId) -> Result<&Room, Rejection> {
    let room = machine.rooms.get(id).ok_or(Rejection::RoomUnknown)?;
    if room.is_live() { Ok(room) } else { Err(Rejection::BattleOver) }
}

/// The battle, if nothing came in after this input.
fn battle_after(machine: &Machine, id: RoomId, after: u32) -> Result<&Room, Rejection> {
    let room = open_battle(machine, id)?;
    if room.last_number() == after { Ok(room) } else { Err(Rejection::Overtaken) }
}
