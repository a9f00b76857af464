//! Commands that only scripted battles need: steps, checkpoints, and clock pauses during a rebuild.
//!
//! Only a battle's owner (`battles/coordinators.rs`) may commit a step, or suspend or resume the battle. Any other node is
//! rejected (`StaleInput`), so an owner needs no lease.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::checkpoints;
use super::{OwnedStep, StepRecord};
use crate::applied::{Done, Numbered};
use crate::battles::commands::{extension_after_restore, live_battle};
use crate::battles::input::{Input, NumberedInput};
use crate::battles::rooms::Room;
use crate::battles::witnesses::{AddedReading, Reading};
use crate::codec::Blob;
use crate::commands::CommandHandler;
use crate::ids::{Incarnation, NodeId, RoomId, SessionKey};
use crate::levels::{OWNER_LEVEL, SCRIPTED_LEVEL};
use crate::limits::{
    CHECKPOINT_BYTES_MAX, OUTAGE_CREDIT_MAX_MS, STEP_RESULT_BYTES_MAX, STEP_RESULTS_BYTES_MAX,
    for_seats,
};
use crate::rejection::Rejection;
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};

/// Returns a live battle, if this node owns it.
fn owned_battle(machine: &Machine, id: RoomId, node: NodeId) -> Result<&Room, Rejection> {
    let room = live_battle(machine, id)?;
    if !machine.has_owner(&room.setup) {
        return Err(Rejection::InputInvalid);
    }
    if room.coordinator == node { Ok(room) } else { Err(Rejection::StaleInput) }
}

/// Appends a step that the owner has run. It is rejected (`StaleInput`) if the battle has moved on since `after`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitStep {
    /// The sender of a choice.
    pub session: Option<SessionKey>,
    /// The battle's room.
    pub room: RoomId,
    /// Number of the last input that the owner had applied. It fixes the prompt that a choice answers.
    pub after: u32,
    /// `Select` with a session. Otherwise `Start`, or `Tick` for a timeout or the rules' `leave`.
    pub input: Input,
    /// What is stored with the input.
    pub step: OwnedStep,
    /// What the witnesses have said about a choice or a timeout.
    pub reading: AddedReading,
}

impl CommitStep {
    /// Whether the step is still right after an input that it has not seen. Only a timeout depends on the clocks.
    fn survives(&self, unseen: &NumberedInput) -> bool {
        self.input != Input::Tick && !unseen.input.can_advance_rules()
    }
}

impl CommandHandler for CommitStep {
    const POSITION: u32 = 85;
    const KIND: u8 = 98;
    const LEVEL: u32 = OWNER_LEVEL;
    const IS_LARGE: bool = true;

    fn required_level(&self) -> u32 {
        Reading::level(self.reading, Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Numbered, Rejection> {
        let Self { session, room: id, after, input, step, reading } = self;
        let room = owned_battle(machine, *id, ctx.request.node)?;
        match (session, input) {
            (Some(session), Input::Select(by, _)) => {
                room.seat_of(session).filter(|seat| seat == by).ok_or(Rejection::NotSeated)?;
            }
            (None, Input::Start | Input::Tick) => {}
            _ => return Err(Rejection::InputInvalid),
        }
        if !inputs_since(room, *after, &step.result)?.iter().all(|it| self.survives(it)) {
            return Err(Rejection::StaleInput);
        }
        let record = StepRecord::Owned(step.clone());
        store_step(machine, ctx, (*id, input), &step.result, (record, *reading))
    }
}

/// Checks that a battle can take a step with this result. Returns the inputs that the step has not seen.
pub(crate) fn inputs_since<'a>(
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
pub(crate) fn store_step(
    machine: &mut Machine,
    ctx: &mut ApplyContext<'_>,
    (id, input): (RoomId, &Input),
    result: &Blob,
    (record, reading): (StepRecord, AddedReading),
) -> Result<Numbered, Rejection> {
    let room = live_battle(machine, id)?;
    let bytes = input.step_bytes(&result.0);
    if bytes > STEP_RESULT_BYTES_MAX {
        return Err(Rejection::InputInvalid);
    }
    if room.step_bytes + bytes > for_seats(STEP_RESULTS_BYTES_MAX, room.seats.count()) {
        return Err(Rejection::InputsFull);
    }
    let extension =
        extension_after_restore(machine, room, ctx.now).filter(|_| *input == Input::Tick);
    if let (Some(room), Input::Select(seat, _)) = (machine.rooms.edit(id), input) {
        room.seat_mut(*seat).bound = false;
    }
    let number = match extension {
        Some(extension) => machine.append(ctx, id, extension)?,
        None => machine.append_step(ctx, id, input.clone(), Some(record), reading)?,
    };
    Ok(Numbered { room: id, number })
}

impl fmt::Display for CommitStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { session, room, after, input, step, reading } = self;
        f.write_str("commit-step ")?;
        session.iter().try_for_each(|session| write!(f, "{session} "))?;
        write!(f, "room={room} after={after} {input} bytes={}", step.result.0.len())?;
        reading.iter().try_for_each(|it| write!(f, " {it}"))
    }
}

/// Stops a battle's clocks, because its owner has to rebuild it or cannot run its rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspendBattle {
    /// The battle's room.
    pub room: RoomId,
    /// Read only in the replay of a lower feature level.
    pub credit_ms: u32,
    /// Whether the owner cannot run the rules. The battle then moves to another node, if there is one.
    pub has_failed: bool,
}

impl SuspendBattle {
    /// Suspends a battle, and with `has_failed` gives it away.
    pub fn new(room: RoomId, has_failed: bool) -> Self {
        Self { room, credit_ms: 0, has_failed }
    }
}

impl CommandHandler for SuspendBattle {
    const POSITION: u32 = 86;
    const KIND: u8 = 99;
    const LEVEL: u32 = OWNER_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        owned_battle(machine, self.room, ctx.request.node)?;
        match self.has_failed {
            true => machine.hand_over(ctx, self.room, self.credit_ms),
            false => machine.suspend(ctx, self.room, self.credit_ms),
        }
        Ok(Done)
    }
}

impl fmt::Display for SuspendBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { room, credit_ms, has_failed } = self;
        write!(f, "suspend-battle {room} credit={credit_ms}ms failed={has_failed}")
    }
}

/// Lets the clocks of a suspended battle run again. It is rejected (`StaleInput`) unless `after` is the last input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResumeBattle {
    /// The battle's room.
    pub room: RoomId,
    /// Number of the last input that the owner had applied.
    pub after: u32,
}

impl CommandHandler for ResumeBattle {
    const POSITION: u32 = 87;
    const KIND: u8 = 100;
    const LEVEL: u32 = OWNER_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let room = owned_battle(machine, self.room, ctx.request.node)?;
        if room.is_forfeited() {
            return Err(Rejection::BattleOver);
        }
        if room.last_number() != self.after || !room.is_suspended() {
            return Err(Rejection::StaleInput);
        }
        machine.append(ctx, self.room, Input::Resume).map(|_| Done)
    }
}

impl fmt::Display for ResumeBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "resume-battle {} after={}", self.room, self.after)
    }
}

/// Gives the battles of an owner whose process has exited to other nodes. The leader proposes it without waiting until
/// the process is marked dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReassignBattles {
    /// The node.
    pub node: NodeId,
    /// The process. A newer incarnation is not affected.
    pub incarnation: Incarnation,
}

impl CommandHandler for ReassignBattles {
    const POSITION: u32 = 88;
    const KIND: u8 = 101;
    const LEVEL: u32 = OWNER_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if machine.nodes.live_process(self.node, self.incarnation).is_some() {
            for id in machine.battles_owned_by(self.node).collect::<Vec<_>>() {
                machine.hand_over(ctx, id, OUTAGE_CREDIT_MAX_MS);
            }
        }
        Ok(Done)
    }
}

impl fmt::Display for ReassignBattles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "reassign-battles {}.{}", self.node, self.incarnation.0)
    }
}

/// Stores a [`Checkpoint`](crate::Checkpoint) of a live battle, replacing the previous one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SaveCheckpoint {
    /// The battle's room.
    pub room: RoomId,
    /// Number of the last input that the checkpoint includes.
    pub after: u32,
    /// The checkpoint's data: 1 to [`CHECKPOINT_BYTES_MAX`] bytes.
    pub bytes: Blob,
}

impl CommandHandler for SaveCheckpoint {
    const POSITION: u32 = 49;
    const KIND: u8 = 50;
    const LEVEL: u32 = SCRIPTED_LEVEL;
    const IS_LARGE: bool = true;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let room = live_battle(machine, self.room)?;
        let is_valid = room.setup.pack.is_scripted()
            && self.after <= room.last_number()
            && (1..=CHECKPOINT_BYTES_MAX).contains(&self.bytes.0.len());
        if !is_valid {
            return Err(Rejection::InputInvalid);
        }
        checkpoints::put(ctx.records, self.room, self.after, &self.bytes.0);
        Ok(Done)
    }
}

impl fmt::Display for SaveCheckpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { room, after, bytes } = self;
        write!(f, "save-checkpoint {room} after={after} bytes={}", bytes.0.len())
    }
}

/// Appends an [`Input::Pause`], which pauses the clocks while a player's node rebuilds the battle. From feature
/// level 15 on, it can only end a pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseClocks {
    /// The battle's room.
    pub room: RoomId,
    /// The seat of the waiting player.
    pub seat: Seat,
    /// Maximum duration in milliseconds. 0 ends the pause.
    pub ms: u32,
}

impl CommandHandler for PauseClocks {
    const POSITION: u32 = 50;
    const KIND: u8 = 51;
    const LEVEL: u32 = SCRIPTED_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        machine.append_pause(ctx, (self.room, self.seat), self.ms).map(|()| Done)
    }
}

impl fmt::Display for PauseClocks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pause-clocks {} {} {}ms", self.room, self.seat, self.ms)
    }
}
