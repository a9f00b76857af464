//! The commands that nodes propose only at lower feature levels.
//!
//! | Command | Replaced by | From level |
//! |---|---|---|
//! | [`JoinQueue`], [`JoinRuleSetQueue`] | [`JoinChecked`](crate::JoinChecked) | 7 |
//! | [`StartPrivateRoom`] | [`StartCheckedPrivateRoom`](crate::StartCheckedPrivateRoom) | 7 |
//! | [`ConfirmStep`], [`AppendStep`] | [`CommitStep`](crate::CommitStep) | 14 |

use std::fmt;
use std::sync::Arc;

use crate::applied::{Done, InPrivateRoom, Numbered, Queued};
use crate::commands::{
    AppendStep, CommandHandler, ConfirmStep, JoinQueue, JoinRuleSetQueue, StartPrivateRoom,
    battle_after, inputs_since, live_battle, seat_of_sender, store_step,
};
use crate::input::Input;
use crate::levels::{QUEUES_LEVEL, STEPS_LEVEL};
use crate::queues::QueueConfig;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};
use crate::steps::StepRecord;

impl CommandHandler for JoinQueue {
    const POSITION: u32 = 8;
    const KIND: u8 = 8;
    const LEVEL: u32 = 1;

    fn required_level(&self) -> u32 {
        self.clocks.grace.layout().max(Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Queued, Rejection> {
        self.add_to_queue(machine, ctx, &QueueConfig::casual(), None, None)
    }
}

impl CommandHandler for JoinRuleSetQueue {
    const POSITION: u32 = 38;
    const KIND: u8 = 39;
    const LEVEL: u32 = QUEUES_LEVEL;

    fn required_level(&self) -> u32 {
        self.queue.seating.layout().max(self.join.required_level()).max(Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Queued, Rejection> {
        self.join.add_to_queue(machine, ctx, &self.queue, self.known.as_ref(), None)
    }
}

impl fmt::Display for JoinRuleSetQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} queue={}", self.join, self.queue.rule_set)
    }
}

impl CommandHandler for StartPrivateRoom {
    const POSITION: u32 = 44;
    const KIND: u8 = 45;
    const LEVEL: u32 = QUEUES_LEVEL;

    fn required_level(&self) -> u32 {
        self.layout().max(Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<InPrivateRoom, Rejection> {
        self.start(machine, ctx, |_, stored| Some(Arc::clone(stored)))
    }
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

impl fmt::Display for AppendStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { session, room, after, input, result } = self;
        f.write_str("append-step ")?;
        session.iter().try_for_each(|session| write!(f, "{session} "))?;
        write!(f, "room={room} after={after} {input} bytes={}", result.0.len())
    }
}
