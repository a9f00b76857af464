//! The fields of the commands that only lower feature levels use. `released/commands.rs` applies them.

use serde::{Deserialize, Serialize};

use super::JoinQueue;
use crate::codec::Blob;
use crate::ids::{RoomId, SessionKey};
use crate::input::Input;
use crate::queues::QueueConfig;
use crate::ratings::Rating;
use crate::steps::Fingerprint;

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
