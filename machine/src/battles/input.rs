//! Battle inputs. The state machine numbers and stores them; only engines interpret them.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::outcome::{EndReason, Outcome, Score};
use super::witnesses::AddedReading;
use crate::clock::{LogTime, WallTime};
use crate::codec::Added;
use crate::ids::{NanoId, NodeId, PlayerId, SessionId};
use crate::levels::{SEATING_LEVEL, STEPS_LEVEL, TABLES_LEVEL};
use crate::limits::SELECTION_BYTES_MAX;
use crate::scripted::{Fingerprint, OwnedStep, StepRecord};
use crate::seats::{Seat, Seats};

/// One input of a battle. Numbers are consecutive per battle and start at 1 (0 is the set-up).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NumberedInput {
    /// Sequence number within the battle.
    pub number: u32,
    /// Log time of the proposal that appended it.
    pub at: LogTime,
    /// Wall time of that proposal, for display.
    pub wall: WallTime,
    /// The input itself.
    pub input: Input,
    /// What is stored with it, if it is a step of scripted rules.
    pub step: Added<Option<Arc<StepRecord>>, STEPS_LEVEL>,
    /// What the witnesses have said, if it is a choice or a tick.
    pub reading: AddedReading,
}

impl NumberedInput {
    /// Creates an input with which nothing else is stored.
    pub fn new(number: u32, at: LogTime, wall: WallTime, input: Input) -> Self {
        Self { number, at, wall, input, step: Added(None), reading: Added(None) }
    }

    /// Returns the parts of this step's fingerprint that replicas have confirmed.
    pub fn fingerprint(&self) -> Fingerprint {
        match self.step.as_deref() {
            Some(StepRecord::Fingerprint(fingerprint)) => *fingerprint,
            _ => Fingerprint::default(),
        }
    }

    /// Returns this step's result, if one node has computed it for all.
    pub fn result(&self) -> Option<&[u8]> {
        match self.step.as_deref()? {
            StepRecord::Result(result) => Some(&result.0),
            StepRecord::Owned(step) => Some(&step.result.0),
            StepRecord::Fingerprint(_) | StepRecord::NoStep => None,
        }
    }

    /// Returns this step, if the battle's owner has run it.
    pub fn owned_step(&self) -> Option<&OwnedStep> {
        match self.step.as_deref()? {
            StepRecord::Owned(step) => Some(step),
            _ => None,
        }
    }

    /// Returns whether the input is marked as one of a battle with an owner. In a battle that had one from its start, only
    /// steps are.
    pub fn has_owner(&self) -> bool {
        matches!(self.step.as_deref(), Some(StepRecord::Owned(_) | StepRecord::NoStep))
    }
}

/// An event that advances a battle. Append-only: variants and their fields never change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")] // `replay/encodings.rs` wraps the derived functions.
pub enum Input {
    /// A player is ready to start.
    Ready(Seat),
    /// A player's selection, as the engine's JSON (opaque to the state machine).
    Select(Seat, Arc<str>),
    /// A client started an animation.
    StartAnimation {
        /// The seat that reported it.
        by: Seat,
        /// Id of the pet or skill that the animation belongs to.
        source: Arc<str>,
        /// Expected duration in milliseconds.
        expected_ms: u32,
        /// The seat that owns the animation.
        owner: Seat,
    },
    /// A client finished an animation.
    EndAnimation {
        /// The seat that reported it.
        by: Seat,
        /// Id of the animation.
        id: NanoId,
    },
    /// A player left permanently.
    Leave(Seat, LeaveReason),
    /// Time passed: the engine's next deadline (`wake_at`) was reached.
    Tick,
    /// Pauses the clocks while a player waits for their node to rebuild the battle. Requires feature level 7.
    Pause {
        /// The waiting player's seat.
        seat: Seat,
        /// Maximum duration in milliseconds; 0 ends this player's pause.
        ms: u32,
    },
    /// A player gave up, and leaves immediately. Requires feature level 8.
    Surrender(Seat),
    /// Starts a battle whose steps are stored with their results, once both players are ready. Requires feature level
    /// 12.
    Start,
    /// Replaces a timeout in a correspondence battle after a restore. Requires feature level 11.
    ExtendClocks {
        /// The time that each running clock has left at least, in milliseconds.
        ms: u32,
    },
    /// The round trip time that a player's node has measured. Requires feature level 13, like all later variants.
    RoundTrip {
        /// The player's seat.
        seat: Seat,
        /// The time in milliseconds.
        ms: u16,
    },
    /// Adds time to a player's clocks.
    AddTime {
        /// The player's seat.
        seat: Seat,
        /// The time in milliseconds.
        ms: u32,
    },
    /// Stops one player's clocks in a correspondence battle.
    Holiday {
        /// The player's seat.
        seat: Seat,
        /// Maximum duration in milliseconds; 0 ends the holiday.
        ms: u64,
    },
    /// Ends a restored battle with the result that it has reached since the backup, and that has been rated.
    FinalResult {
        /// The standings.
        outcome: Outcome,
        /// The reason that players were told.
        reason: Arc<str>,
    },
    /// Stops the clocks, because no node can take a step now. Requires feature level 14, like all later variants.
    Suspend {
        /// The time before this input that is not charged either, in milliseconds.
        credit_ms: u32,
        /// The owner that could not run the rules, if that is the cause.
        failed_on: Option<NodeId>,
    },
    /// Lets the clocks run again, because the owner can take steps.
    Resume,
    /// Gives a player back time in which the server may not have served them. Requires feature level 15.
    Excuse {
        /// The player's seat.
        seat: Seat,
        /// The time in milliseconds. No time that a [`Reading`](crate::Reading) has confirmed is given back.
        back_ms: u32,
        /// The longest time for which the player's deadlines are held from now on. 0 ends a hold.
        hold_ms: u32,
        /// Whether the player could have caused it, so that it counts towards their
        /// [allowance](crate::limits::ALLOWANCE_MS).
        is_provoked: bool,
    },
}

impl Input {
    /// Returns the size with which a step counts towards the limits on results. Only an owner commits a choice above
    /// [`SELECTION_BYTES_MAX`], which counts too.
    pub fn step_bytes(&self, result: &[u8]) -> usize {
        match self {
            Self::Select(_, text) if text.len() > SELECTION_BYTES_MAX => result.len() + text.len(),
            _ => result.len(),
        }
    }

    /// Returns whether the input can change more of a battle with an owner than its clocks and who is ready.
    pub fn can_advance_rules(&self) -> bool {
        matches!(
            self,
            Self::Select(..)
                | Self::Start
                | Self::Tick
                | Self::Leave(..)
                | Self::Surrender(_)
                | Self::FinalResult { .. }
        )
    }

    /// Returns whether the server appends this input by itself, and not because of what a player did.
    pub fn is_from_server(&self) -> bool {
        !matches!(
            self,
            Self::Ready(_)
                | Self::Select(..)
                | Self::StartAnimation { .. }
                | Self::EndAnimation { .. }
                | Self::Leave(..)
                | Self::Surrender(_)
        )
    }
}

impl fmt::Display for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ready(seat) => write!(f, "ready {seat}"),
            Self::Select(seat, selection) => write!(f, "select {seat} {selection}"),
            Self::StartAnimation { by, source, expected_ms, owner } => {
                write!(
                    f,
                    "start-animation {by} source={source} expected={expected_ms}ms owner={owner}"
                )
            }
            Self::EndAnimation { by, id } => write!(f, "end-animation {by} {id}"),
            Self::Leave(seat, reason) => write!(f, "leave {seat} {reason}"),
            Self::Tick => f.write_str("tick"),
            Self::Start => f.write_str("start"),
            Self::Pause { seat, ms } => write!(f, "pause {seat} {ms}ms"),
            Self::ExtendClocks { ms } => write!(f, "extend-clocks {ms}ms"),
            Self::Surrender(seat) => write!(f, "surrender {seat}"),
            Self::RoundTrip { seat, ms } => write!(f, "round-trip {seat} {ms}ms"),
            Self::AddTime { seat, ms } => write!(f, "add-time {seat} {ms}ms"),
            Self::Holiday { seat, ms } => write!(f, "holiday {seat} {ms}ms"),
            Self::FinalResult { outcome, .. } => write!(f, "final-result {outcome}"),
            Self::Suspend { credit_ms, failed_on } => {
                write!(f, "suspend credit={credit_ms}ms")?;
                failed_on.iter().try_for_each(|node| write!(f, " failed-on={node}"))
            }
            Self::Resume => f.write_str("resume"),
            Self::Excuse { seat, back_ms, hold_ms, is_provoked } => {
                let provoked = if *is_provoked { " provoked" } else { "" };
                write!(f, "excuse {seat} back={back_ms}ms hold={hold_ms}ms{provoked}")
            }
        }
    }
}

/// Reason for which a player left a battle permanently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaveReason {
    /// The connection closed and there is no grace period.
    Disconnected,
    /// The player did not reconnect within the grace period.
    GraceExpired,
    /// The player queued again from a session that had replaced the disconnected one.
    QueuedAgain,
    /// The player's data has to go now. This ends the battle for all, because the rules' state has the name. Only for more
    /// than two seats.
    Erased,
}

impl fmt::Display for LeaveReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Disconnected => "disconnected",
            Self::GraceExpired => "grace-expired",
            Self::QueuedAgain => "queued-again",
            Self::Erased => "erased",
        })
    }
}

/// SHA-256 digest of data that all nodes must agree on: a pack, the state machine or a battle's events.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Digest(pub [u8; 32]);

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..6].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Keyed hash of a verification code or a password, as stored in the Raft log. The key is kept outside the state
/// machine. An unkeyed hash of six digits would be trivial to brute-force.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CodeHash(pub [u8; 32]);

impl CodeHash {
    /// Compares two hashes in constant time.
    pub(crate) fn constant_time_eq(&self, other: &Self) -> bool {
        subtle::ConstantTimeEq::ct_eq(&self.0[..], &other.0[..]).into()
    }
}

impl fmt::Debug for CodeHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

/// Identifies the rules and data that a battle uses. Fixed when the room is created.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PackRef {
    /// Engine name and rules version, e.g. `builtin/1`.
    pub engine: Arc<str>,
    /// Digest of the pack's data.
    pub digest: Digest,
}

impl PackRef {
    /// Returns whether this is a pack of scripted rules. Such a pack is stored in the cluster's records, so a node that
    /// lacks it can load it from there.
    pub fn is_scripted(&self) -> bool {
        !self.engine.starts_with("builtin/")
    }
}

impl fmt::Display for PackRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.engine, self.digest)
    }
}

/// Everything a replica needs before the first input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BattleSetup {
    /// Rules and data.
    pub pack: PackRef,
    /// Seed for all RNG streams of the battle.
    pub seed: [u8; 16],
    /// The players.
    pub players: Seats<SetupSeat>,
    /// Clock limits, in force for the whole battle.
    pub clocks: Clocks,
    /// Log time of creation.
    pub at: LogTime,
    /// Wall time of creation, for display.
    pub wall: WallTime,
    /// For scripted rules, the cluster's feature level at creation. It decides how they are run for the whole battle.
    pub level: Added<u32, STEPS_LEVEL>,
    /// The options that the host has set, as a JSON object.
    pub options: Added<Option<Arc<str>>, SEATING_LEVEL>,
}

impl BattleSetup {
    /// Returns the players' ids.
    pub fn player_ids(&self) -> Seats<PlayerId> {
        self.players.each_ref().map(|seat| seat.player)
    }
}

/// One seat of a [`BattleSetup`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetupSeat {
    /// The player in this seat.
    pub player: PlayerId,
    /// The session that queued.
    pub session: SessionId,
    /// The account's display name at the time of pairing.
    pub name: Arc<str>,
    /// The normalized team as JSON text; ticket and room share this copy.
    pub team: Arc<str>,
}

/// Clock limits of a battle. They come from the settings of the node that proposed the older ticket's join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clocks {
    /// Time limit for one selection, in seconds.
    pub turn_s: u32,
    /// Time limit for all selections of a battle, in seconds.
    pub total_s: u32,
    /// Whether the battle is live or played by correspondence.
    #[serde(rename = "animation_max_ms")]
    pub kind: ClockKind,
    /// How long a disconnected player keeps their seat.
    #[serde(default)]
    pub grace: Added<Grace, TABLES_LEVEL>,
}

/// How long a disconnected player of a live battle keeps their seat. Append-only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grace {
    /// For the grace period in the server's settings.
    #[default]
    Server,
    /// For this number of seconds.
    Seconds(u32),
    /// For as long as their clocks allow. See [`TABLE_ABSENCE_MS`](crate::limits::TABLE_ABSENCE_MS).
    Clock,
}

/// The kind of battle that [`Clocks`] are for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockKind {
    /// The players stay connected, and their animations pause the clocks.
    Live {
        /// Time after which an animation is treated as finished, in milliseconds.
        animation_max_ms: u32,
    },
    /// The players come and go, and nothing pauses the clocks. Requires feature level 11.
    Correspondence,
}

impl Clocks {
    /// Creates the clocks of a live battle.
    pub const fn live(turn_s: u32, total_s: u32, animation_max_ms: u32) -> Self {
        Self {
            turn_s,
            total_s,
            kind: ClockKind::Live { animation_max_ms },
            grace: Added(Grace::Server),
        }
    }

    /// Creates the clocks of a correspondence battle.
    pub const fn correspondence(turn_s: u32, total_s: u32) -> Self {
        Self { turn_s, total_s, kind: ClockKind::Correspondence, grace: Added(Grace::Server) }
    }

    /// Returns whether these are the clocks of a correspondence battle.
    pub fn is_correspondence(self) -> bool {
        self.kind == ClockKind::Correspondence
    }

    /// Returns whether a player's time is limited.
    pub fn have_limit(self) -> bool {
        self.turn_s > 0 || self.total_s > 0
    }

    /// Returns the time for which an animation can pause the clocks, in milliseconds, if it can.
    pub fn animation_max_ms(self) -> Option<u32> {
        match self.kind {
            ClockKind::Live { animation_max_ms } => Some(animation_max_ms),
            ClockKind::Correspondence => None,
        }
    }
}

impl Outcome {
    /// Returns whether the battle with these inputs ended because a loser left permanently.
    pub fn is_disconnect(self, inputs: &[NumberedInput]) -> bool {
        let loser_left = |last: &NumberedInput| match last.input {
            Input::Leave(seat, _) => self.score(seat) == Some(Score::Lost),
            _ => false,
        };
        self.reason == EndReason::Surrender && inputs.last().is_some_and(loser_left)
    }
}
