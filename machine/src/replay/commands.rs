//! The commands that nodes propose only at lower feature levels.
//!
//! | Command | Replaced by | From level |
//! |---|---|---|
//! | [`JoinQueue`], [`JoinRuleSetQueue`] | [`JoinChecked`](crate::JoinChecked) | 7 |
//! | [`StartPrivateRoom`] | [`StartCheckedPrivateRoom`](crate::StartCheckedPrivateRoom) | 7 |
//! | [`ConfirmStep`], [`AppendStep`] | [`CommitStep`](crate::CommitStep) | 14 |

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::applied::{Done, InPrivateRoom, Numbered, Queued};
use crate::battles::commands::{battle_after, live_battle, seat_of_sender};
use crate::battles::input::Input;
use crate::codec::Blob;
use crate::commands::CommandHandler;
use crate::ids::{RoomId, SessionKey};
use crate::levels::{QUEUES_LEVEL, STEPS_LEVEL};
use crate::private_rooms::start::StartPrivateRoom;
use crate::queues::QueueConfig;
use crate::queues::commands::JoinQueue;
use crate::ratings::Rating;
use crate::rejection::Rejection;
use crate::scripted::commands::{inputs_since, store_step};
use crate::scripted::{Fingerprint, StepRecord};
use crate::state::{ApplyContext, Machine};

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
        store_step(
            machine,
            ctx,
            (*id, input),
            result,
            (StepRecord::Result(result.clone()), crate::Added(None)),
        )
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

/// Adds a session to the queue of a rule set. A session in another queue moves to the end of this one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRuleSetQueue {
    /// The session and its team.
    pub join: JoinQueue,
    /// The queue to join. If two tickets describe it differently, the older ticket's description applies.
    pub queue: QueueConfig,
    /// The player's rating from the external database, used if the cluster has none for the player.
    pub known: Option<Rating>,
}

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
    /// The result: 1 to [`crate::limits::STEP_RESULT_BYTES_MAX`] bytes.
    pub result: Blob,
}
