//! Commands that store the [steps](crate::steps) of scripted battles without an owner, below feature level 14.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use super::battles::{battle_after, extension_after_restore, live_battle, seat_of_sender};
use crate::applied::{Done, Numbered};
use crate::codec::Blob;
use crate::ids::{RoomId, SessionKey};
use crate::input::{Input, NumberedInput};
use crate::levels::STEPS_LEVEL;
use crate::limits::{STEP_RESULT_BYTES_MAX, STEP_RESULTS_BYTES_MAX, for_seats};
use crate::rejection::Rejection;
use crate::state::rooms::Room;
use crate::state::{ApplyContext, Machine};
use crate::steps::{Fingerprint, StepRecord};

/// Stores what a replica is about to show its players after a step. The first value of each part stays, and a
/// fingerprint that differs from it is rejected (`StaleInput`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmStep {
    /// The battle's room. Its battle may have ended.
    pub room: RoomId,
    /// Number of the step's input.
    pub number: u32,
    /// The parts that the replica has computed.
    pub fingerprint: Fingerprint,
}

impl CommandHandler for ConfirmStep {
    const POSITION: u32 = 74;
    const KIND: u8 = 87;
    const LEVEL: u32 = STEPS_LEVEL;

    fn apply(&self, machine: &mut Machine, _: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let room = machine.rooms.edit(self.room).ok_or(Rejection::RoomUnknown)?;
        let input = self.number.checked_sub(1).and_then(|at| room.inputs.get_mut(at as usize));
        let input = input
            .filter(|it| room.setup.pack.is_scripted() && it.result().is_none() && !it.has_owner());
        let input = input.ok_or(Rejection::InputInvalid)?;
        let merged = input.fingerprint().merged(self.fingerprint).ok_or(Rejection::StaleInput)?;
        *input.step = Some(Arc::new(StepRecord::Fingerprint(merged)));
        Ok(Done)
    }
}

impl fmt::Display for ConfirmStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "confirm-step {} #{} {}", self.room, self.number, self.fingerprint)
    }
}

/// Appends an input together with the result that one replica has computed for it. A choice is rejected
/// (`StepOutdated`) if another result has been appended since `after`, and any other step (`StaleInput`) if any input has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendStep {
    /// The sender of a choice.
    pub session: Option<SessionKey>,
    /// The battle's room.
    pub room: RoomId,
    /// Number of the last input that the replica had applied.
    pub after: u32,
    /// `Select` with a session. Otherwise `Start`, or `Tick` for a timeout or the rules' `leave`.
    pub input: Input,
    /// The result: 1 to [`STEP_RESULT_BYTES_MAX`] bytes.
    pub result: Blob,
}

impl CommandHandler for AppendStep {
    const POSITION: u32 = 75;
    const KIND: u8 = 88;
    const LEVEL: u32 = STEPS_LEVEL;
    const IS_LARGE: bool = true;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Numbered, Rejection> {
        let Self { session, room: id, after, input, result } = self;
        let (room, seat) = match (session, input) {
            (Some(session), Input::Select(..)) => {
                let room = live_battle(machine, *id)?;
                (room, Some(seat_of_sender(room, session, input)?))
            }
            (None, Input::Start | Input::Tick) => (battle_after(machine, *id, *after)?, None),
            _ => return Err(Rejection::InputInvalid),
        };
        if inputs_since(room, *after, result)?.iter().any(|it| it.result().is_some()) {
            let outdated = seat.map(|seat| Rejection::StepOutdated(*id, seat));
            return Err(outdated.unwrap_or(Rejection::StaleInput));
        }
        if machine.has_owner(&room.setup) {
            return Err(Rejection::StaleInput);
        }
        store_step(machine, ctx, (*id, input), result, StepRecord::Result(result.clone()))
    }
}

/// Checks that a battle can take a step with this result. Returns the inputs that the step has not seen.
pub(super) fn inputs_since<'a>(
    room: &'a Room,
    after: u32,
    result: &Blob,
) -> Result<&'a [NumberedInput], Rejection> {
    if room.is_forfeited() {
        return Err(Rejection::BattleOver);
    }
    let is_valid =
        room.setup.pack.is_scripted() && (1..=STEP_RESULT_BYTES_MAX).contains(&result.0.len());
    room.inputs.get(after as usize..).filter(|_| is_valid).ok_or(Rejection::InputInvalid)
}

/// Appends a step with the record that holds its result, unless the battle's results would get too large.
pub(super) fn store_step(
    machine: &mut Machine,
    ctx: &mut ApplyContext<'_>,
    (id, input): (RoomId, &Input),
    result: &Blob,
    record: StepRecord,
) -> Result<Numbered, Rejection> {
    let room = live_battle(machine, id)?;
    let bytes = input.step_bytes(&result.0);
    if bytes > STEP_RESULT_BYTES_MAX {
        return Err(Rejection::InputInvalid);
    }
    let stored = room.inputs.iter().filter_map(|it| Some(it.input.step_bytes(it.result()?)));
    if stored.sum::<usize>() + bytes > for_seats(STEP_RESULTS_BYTES_MAX, room.seats.count()) {
        return Err(Rejection::InputsFull);
    }
    let extension =
        extension_after_restore(machine, room, ctx.now).filter(|_| *input == Input::Tick);
    if let (Some(room), Input::Select(seat, _)) = (machine.rooms.edit(id), input) {
        room.seat_mut(*seat).bound = false;
    }
    let number = match extension {
        Some(extension) => machine.append(ctx, id, extension)?,
        None => machine.append_step(ctx, id, input.clone(), Some(record))?,
    };
    Ok(Numbered { room: id, number })
}

impl fmt::Display for AppendStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { session, room, after, input, result } = self;
        f.write_str("append-step ")?;
        session.iter().try_for_each(|session| write!(f, "{session} "))?;
        write!(f, "room={room} after={after} {input} bytes={}", result.0.len())
    }
}
