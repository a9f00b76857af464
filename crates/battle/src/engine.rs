//! The seam between the host and whatever knows the rules of a battle.
//!
//! A battle is a deterministic state machine advanced by ordered inputs. It has no clock and draws
//! no randomness of its own: each call brings its log time and the number of its input, from which
//! the engine derives a random stream. Equal set-ups and equal inputs give equal messages on every
//! node, so any node can rebuild any battle.
//!
//! Every value of these traits can be written as JSON, and both traits are object-safe: engines in
//! other languages come behind the same seam.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use serde_json::value::RawValue;
use serverv2_machine::{
    BattleSetup, Clocks, EndReason, LeaveReason, LogTime, Outcome, PlayerId, Seat, WallTime,
};
use utoipa::ToSchema;

use super::message::Message;
use super::rulesets::{RuleSet, RuleSets};
use super::schema::NanoIdText;
use super::team::gate::TeamFormat;
use super::view::View;

/// When a call happens and which random stream it uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call {
    /// Log time of the input.
    pub now: LogTime,
    /// Wall time of the input, shown to clients, never decided upon.
    pub wall: WallTime,
    /// Number of the input in this battle; `init` is 0. Seeds the call's random stream with the battle's seed.
    pub input: u32,
}

/// The limits of the clocks in a battle. Newer clients show a clock for each limit that is there.
// Contract 5.8; made from the set-up's clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimerConfig {
    /// Whether clocks run at all.
    pub enabled: bool,
    /// Seconds to choose; absent if there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub turn_time_limit: Option<u32>,
    /// Seconds for all choices of a battle; absent if there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub total_time_limit: Option<u32>,
    /// Whether animations stop the clocks.
    pub animation_pause_enabled: bool,
    /// Milliseconds after which an animation is over whatever its client says.
    pub max_animation_duration: u32,
}

impl From<Clocks> for TimerConfig {
    fn from(clocks: Clocks) -> Self {
        let limit = |seconds: u32| (seconds > 0).then_some(seconds);
        Self {
            enabled: true,
            turn_time_limit: limit(clocks.turn_s),
            total_time_limit: limit(clocks.total_s),
            animation_pause_enabled: true,
            max_animation_duration: clocks.animation_max_ms,
        }
    }
}

/// A choice of a player (contract 5.2), without the player: the seat says whose it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum Selection {
    /// Use a skill by its instance id. The skill's own target counts, whatever was asked.
    UseSkill {
        /// Instance id.
        skill: String,
        /// `self` or `opponent`, as sent.
        target: Target,
    },
    /// Bring a pet in.
    SwitchPet {
        /// Pet id.
        pet: String,
    },
    /// Pass.
    DoNothing,
    /// Give up.
    Surrender,
    /// A choice of a studio's own rules: JSON as it was offered.
    #[serde(skip)]
    Own(Arc<str>),
}

/// Whom a skill aims at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Target {
    /// The user's own side.
    #[serde(rename = "self")]
    Own,
    /// The other side.
    Opponent,
}

/// What became of a submitted choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// Stored; may be replaced until the phase resolves.
    Accepted,
    /// Nothing is asked of this player, or this is not among what may be chosen.
    NotLegal,
    /// No skill of this battle has that id.
    UnknownSkill,
    /// No pet of this battle has that id.
    UnknownPet,
    /// The payload has the shape of no choice.
    Malformed,
}

/// What the battle waits for after a call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Who is asked to choose.
    pub pending: Vec<Seat>,
    /// Log time at which `tick` must be called, if nothing happens before.
    pub wake_at: Option<LogTime>,
    /// Set once, when the battle is over.
    pub result: Option<Outcome>,
}

/// Who looks at a battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Viewer {
    /// A player: hidden information of the other side is removed (contract 5.5).
    Player(Seat),
    /// The battle report: nothing is hidden.
    Observer,
    /// Anybody: of each player what the other one may see.
    Spectator,
}

/// Anything whose state can be looked at; what a [`Sink`] gets with each message.
pub trait Visible {
    /// The state as this viewer may see it.
    fn look(&self, viewer: Viewer) -> View;
}

/// End reason: the loser disconnected and did not return.
pub const DISCONNECT: &str = "disconnect";

/// Why the server ends a battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrueEnd {
    /// `surrender`, `total_time_timeout` or [`DISCONNECT`].
    pub reason: &'static str,
    /// Whether the battle's clients accept only the contract's words in `data.reason`.
    pub fixed_words: bool,
}

/// Takes each message of a call together with the state at that very moment (contract 5.6).
pub trait Sink {
    /// One message; `state` is what its delta leads to.
    fn message(&mut self, message: Message, state: &dyn Visible);

    /// The battle is about to end for a reason that its `BATTLE_END` may not name.
    fn ending(&mut self, _end: TrueEnd) {}

    /// Who may look at the state that comes with a message.
    fn viewers(&self) -> Vec<Viewer> {
        vec![Viewer::Player(Seat::A), Viewer::Player(Seat::B), Viewer::Observer]
    }
}

/// One player's clocks, in seconds with a fraction.
// Contract 5.8.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimerState {
    /// Whose clocks.
    #[schema(value_type = NanoIdText)]
    pub player_id: PlayerId,
    /// Where they stand.
    pub state: TimerPhase,
    /// Seconds left for this choice.
    pub remaining_turn_time: f64,
    /// Seconds left for the whole battle.
    pub remaining_total_time: f64,
    /// Wall-clock milliseconds of this reading.
    pub last_update_time: u64,
}

/// One player's clocks as they are pushed to him: his client counts on from there by itself.
// Contract 5.8. `lastUpdateTime` is what clients who ask for [`TimerState`] know `timestamp` by.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClockSnapshot {
    /// Wall-clock milliseconds of this reading.
    pub timestamp: u64,
    /// Whose clocks.
    #[schema(value_type = NanoIdText)]
    pub player_id: PlayerId,
    /// Where they stand.
    pub state: TimerPhase,
    /// Seconds left for this choice.
    pub remaining_turn_time: f64,
    /// Seconds left for the whole battle.
    pub remaining_total_time: f64,
    /// The limits.
    pub config: TimerConfig,
    /// Whether an animation is being played: then no clock advances.
    pub has_active_animations: bool,
    /// Why this player's clocks are `paused`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub pause_reason: Option<PauseReason>,
    /// The same as `timestamp`.
    pub last_update_time: u64,
}

impl From<ClockSnapshot> for TimerState {
    fn from(clock: ClockSnapshot) -> Self {
        Self {
            player_id: clock.player_id,
            state: clock.state,
            remaining_turn_time: clock.remaining_turn_time,
            remaining_total_time: clock.remaining_total_time,
            last_update_time: clock.last_update_time,
        }
    }
}

/// Why a player's clocks are paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PauseReason {
    /// Nothing is asked of him, or he has chosen.
    System,
    /// His time begins when the last animation has ended.
    Animation,
}

/// Whether a player's clocks run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum TimerPhase {
    /// Before the first turn and after the end.
    Stopped,
    /// The player is thinking.
    Running,
    /// The player has chosen, or a turn is waiting for animations.
    Paused,
    /// The turn clock ran out and the server chose.
    Timeout,
}

/// Answer to `startAnimation`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AnimationStart {
    /// Clocks stand still until this animation ends.
    Started {
        /// The animation's id (a nanoid of the call's stream).
        id: String,
    },
    /// Clocks are off, or the limits on animations are reached.
    Disabled,
}

/// Why a set-up can't become a battle: pack or team don't fit. Deterministic, so every node agrees.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the battle can't be set up: {0}")]
pub struct SetupError(pub String);

/// Makes battles of one pack.
pub trait BattleEngine: Send + Sync {
    /// What its teams look like.
    fn team_format(&self) -> TeamFormat<'_>;

    /// What is wrong with a team by a studio's own rules. Blocks until they have answered.
    fn check_own_team(&self, _team: &Json, _rule_set: &RuleSet) -> Result<(), String> {
        Ok(())
    }

    /// Under which conditions players meet.
    fn rule_sets(&self) -> &RuleSets;

    /// A battle in state `Unstarted`. Team texts were normalized before they were proposed.
    fn init(&self, setup: &BattleSetup) -> Result<Box<dyn Battle>, SetupError>;
}

/// An animation that a client says it began to play.
#[derive(Clone, Copy, Debug)]
pub struct AnimationRequest<'a> {
    /// Whose client says so: what is bounded, is bounded for this player.
    pub by: Seat,
    /// Whose it is by the client's word.
    pub owner: Seat,
    /// What causes it, by the client's word.
    pub source: &'a str,
    /// How long it takes by the client's word, milliseconds.
    pub expected_ms: u32,
}

/// One battle. Advancing calls never panic and never fail: what isn't possible now changes nothing.
pub trait Battle: Visible + Send {
    /// Both players are ready.
    fn start(&mut self, call: Call, sink: &mut dyn Sink) -> Progress;

    /// A player's choice.
    fn submit(
        &mut self,
        seat: Seat,
        selection: &Selection,
        call: Call,
        sink: &mut dyn Sink,
    ) -> (Verdict, Progress);

    /// `wake_at` was reached; earlier it changes nothing.
    fn tick(&mut self, call: Call, sink: &mut dyn Sink) -> Progress;

    /// A client began to play an animation: clocks stand still.
    fn start_animation(
        &mut self,
        animation: &AnimationRequest<'_>,
        call: Call,
        sink: &mut dyn Sink,
    ) -> (AnimationStart, Progress);

    /// A client finished an animation; unknown ids are ignored.
    fn end_animation(&mut self, id: &str, call: Call, sink: &mut dyn Sink) -> Progress;

    /// A player is gone for good: the battle ends at once.
    fn leave(
        &mut self,
        seat: Seat,
        reason: LeaveReason,
        call: Call,
        sink: &mut dyn Sink,
    ) -> Progress;

    /// What the battle waits for, without advancing it.
    fn progress(&self) -> Progress;

    /// The choices this player may make now, in the order of contract 5.3.
    fn available(&self, seat: Seat) -> Vec<Selection>;

    /// What [`Battle::submit`] would say, without storing anything.
    fn check(&self, seat: Seat, selection: &Selection) -> Verdict;

    /// Both players' clocks at this moment, A then B.
    fn clocks(&self, now: LogTime, wall: WallTime) -> [ClockSnapshot; 2];

    /// The same as clients get them who ask.
    fn timers(&self, now: LogTime, wall: WallTime) -> [TimerState; 2] {
        self.clocks(now, wall).map(TimerState::from)
    }

    /// How many animations are being played.
    fn animations(&self) -> usize;

    /// The choice in a log entry; `None` if these rules don't know it, which counts as not legal.
    fn read(&self, text: &str) -> Option<Selection> {
        Selection::from_log(text)
    }

    /// Why the battle can't go on, if a studio's own rules have failed.
    fn fault(&self) -> Option<&str> {
        None
    }

    /// The battle as a file that a studio's authors can play again.
    fn record(&self) -> Option<String> {
        None
    }

    /// How many times as long as usual a studio's own rules may compute: where another node's verdict counts, this one
    /// must not be the stricter.
    fn be_patient(&mut self, _times: u32) {}

    /// Sets the battle's rule set, before the first input.
    fn set_rule_set(&mut self, _rule_set: &RuleSet) {}

    /// The choice to put into the Raft log for a client's choice, or why it is refused.
    fn resolve(&self, seat: Seat, selection: Selection) -> Result<Selection, Verdict> {
        match self.check(seat, &selection) {
            Verdict::Accepted => Ok(selection),
            refused => Err(refused),
        }
    }

    /// Stops the clocks for up to `ms` while this player waits for a rebuild; 0 ends the pause. Only scripted battles get it.
    fn pause(&mut self, _seat: Seat, _ms: u32, _call: Call) {}

    /// The rules' own word for an end by [`EndReason::Rules`].
    fn own_end_reason(&self) -> Option<&str> {
        None
    }

    /// The battle's state, if it can be saved now and enough has been computed since the last time.
    fn save_if_due(&mut self) -> Option<Box<RawValue>> {
        None
    }

    /// Continues from what [`Battle::save_if_due`] gave, before the first input. After an error the battle is unusable.
    fn load(&mut self, _saved: &RawValue) -> Result<(), String> {
        Err("this engine has no checkpoints".to_owned())
    }

    /// Whether the rules' process is gone, so that the next call would first replay the battle in another one.
    fn is_cold(&self) -> bool {
        false
    }

    /// Does that replay.
    fn warm_up(&mut self) {}
}

/// The contract's name of an end (contract 5.6 `BATTLE_END`).
pub fn reason_on_wire(reason: EndReason) -> &'static str {
    match reason {
        EndReason::AllPetFainted => "all_pet_fainted",
        EndReason::Surrender => "surrender",
        EndReason::TotalTimeTimeout => "total_time_timeout",
        EndReason::Rules => "finished",
    }
}
