//! The interface between the battle host and the engines that implement the rules.
//!
//! A battle is a deterministic state machine advanced by ordered inputs. It has no clock or randomness of its own: each
//! call carries its log time and its input number, from which the engine derives a random stream. Equal setups and
//! inputs produce equal messages on every node, so any node can rebuild any battle.
//!
//! All values passed through these traits can be serialised as JSON, and both traits are object-safe, so engines in
//! other languages can implement the same interface.

pub mod delta;
pub mod forms;
pub mod message;
pub mod owned;
pub mod steps;
mod teams;
pub mod view;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use serde_json::value::RawValue;
use serverv2_machine::{
    BattleSetup, EndReason, EndSides, GameId, Input, LeaveReason, LogTime, Outcome, RoomId, Seat,
    Seats, WallTime,
};

use self::forms::BattleForms;
use self::message::Message;
use self::owned::OwnedBattle;
use self::steps::BattleSteps;
pub use self::teams::{SampleFormat, TeamFormat, TeamRejection};
use self::view::View;
pub use super::clocks::{ClockSnapshot, Clocks, PauseReason, TimerConfig, TimerPhase, TimerState};
use super::rulesets::{RuleSet, RuleSets};
pub use super::selection::Selection;

/// Time and input number of a call into a battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallContext {
    /// Log time of the input.
    pub now: LogTime,
    /// Wall-clock time of the input. Only shown to clients, and never used for decisions.
    pub wall: WallTime,
    /// Number of the input in this battle, where `init` is 0. Together with the battle's seed, it seeds the call's
    /// random stream.
    pub input: u32,
}

/// Result of submitting a choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChoiceResult {
    /// The choice is stored. It may be replaced until the phase resolves.
    Accepted,
    /// The player is not being prompted, or the choice is not available.
    NotLegal,
    /// No skill of this battle has that id.
    UnknownSkill,
    /// No pet of this battle has that id.
    UnknownPet,
    /// The payload is not a well-formed choice.
    Malformed,
}

/// Status of a battle after a call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Seats that still have to choose.
    pub pending: Vec<Seat>,
    /// Log time at which `tick` must be called, unless another input arrives first.
    pub wake_at: Option<LogTime>,
    /// Set once, when the battle is over.
    pub result: Option<Outcome>,
}

/// Perspective from which a battle is viewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Viewer {
    /// A player: hidden information of the other side is removed (docs/protocol §5.5).
    Player(Seat),
    /// The battle report, or a spectator in a private room: nothing is hidden.
    Unrestricted,
    /// A spectator: each side is shown as its opponent sees it.
    Spectator,
}

/// A state that can be viewed. A [`Sink`] receives one with each message.
pub trait Visible {
    /// Returns the state as this viewer may see it.
    fn view(&self, viewer: Viewer) -> View;
}

/// End reason: the loser disconnected and did not return.
pub const DISCONNECT: &str = "disconnect";

/// The actual reason why the server ends a battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActualEnd {
    /// `surrender`, `total_time_timeout` or [`DISCONNECT`].
    pub reason: &'static str,
    /// Whether the battle's clients accept only the protocol's values in `data.reason`.
    pub protocol_reasons_only: bool,
}

/// Receives each message of a call, together with the state at that point (docs/protocol §5.6).
pub trait Sink {
    /// Receives a message. `state` is the state after applying the message's delta.
    fn message(&mut self, message: Message, state: &dyn Visible);

    /// Called just before the battle ends for a reason that its `BATTLE_END` message may not contain.
    fn ending(&mut self, _end: ActualEnd) {}

    /// Returns the viewers for which the state must be available with each message.
    fn viewers(&self) -> Vec<Viewer> {
        Vec::new()
    }
}

/// Reply to `startAnimation`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AnimationStart {
    /// The clocks are paused until this animation ends.
    Started {
        /// Animation id, a nanoid drawn from the call's random stream.
        id: String,
    },
    /// The clocks are disabled, or an animation limit is reached.
    Disabled,
}

/// Error returned when a setup has the wrong pack or an invalid team. It is deterministic, so all nodes agree.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot set up the battle: {0}")]
pub struct SetupError(pub String);

/// Creates battles for one pack.
pub trait BattleEngine: Send + Sync {
    /// Returns the format of this engine's teams.
    fn team_format(&self) -> TeamFormat<'_>;

    /// Validates a team with the scripted rules, which get this rule set. Blocks until they reply.
    fn check_scripted_team(
        &self,
        _team: &Json,
        _rule_set: &serverv2_rules::OrderedJson,
    ) -> Result<(), TeamRejection> {
        Ok(())
    }

    /// Validates a value for each option of a rule set. Blocks until the scripted rules' process replies.
    fn check_options(&self, _values: &Json, _rule_set: &RuleSet) -> Result<(), String> {
        Err("Options need a pack with rules in JavaScript.".to_owned())
    }

    /// Whether players can play without sending a team.
    fn is_teamless(&self) -> bool {
        false
    }

    /// Whether the server's bots can play the game.
    fn has_bots(&self) -> bool {
        true
    }

    /// Returns the rule sets under which players are matched.
    fn rule_sets(&self) -> &RuleSets;

    /// Creates a battle in state `Unstarted`. The teams were normalised before they were proposed.
    fn init(&self, setup: &BattleSetup) -> Result<Box<dyn Battle>, SetupError>;
}

/// A client's report that it has started an animation.
#[derive(Clone, Copy, Debug)]
pub struct AnimationRequest<'a> {
    /// The seat that sent the report. The animation limits apply to this seat.
    pub by: Seat,
    /// Owner of the animation, as reported by the client.
    pub owner: Seat,
    /// Cause of the animation, as reported by the client.
    pub source: &'a str,
    /// Expected duration in milliseconds, as reported by the client.
    pub expected_ms: u32,
}

/// A battle. Calls that advance it never panic or fail: a call that is not valid in the current state has no effect.
pub trait Battle: Visible + Send {
    /// Starts the battle once all players are ready.
    fn start(&mut self, call: CallContext, sink: &mut dyn Sink) -> Progress;

    /// Submits a player's choice.
    fn submit(
        &mut self,
        seat: Seat,
        selection: &Selection,
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> (ChoiceResult, Progress);

    /// Handles the deadline in `wake_at`. An earlier call has no effect.
    fn tick(&mut self, call: CallContext, sink: &mut dyn Sink) -> Progress;

    /// Starts a client's animation, which pauses the clocks.
    fn start_animation(
        &mut self,
        animation: &AnimationRequest<'_>,
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> (AnimationStart, Progress);

    /// Ends a client's animation. Unknown ids are ignored.
    fn end_animation(&mut self, id: &str, call: CallContext, sink: &mut dyn Sink) -> Progress;

    /// Handles a player who has left permanently. The battle ends, unless enough others remain.
    fn leave(
        &mut self,
        seat: Seat,
        reason: LeaveReason,
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> Progress;

    /// Whether a client's choice is a surrender, which is allowed at any time.
    fn is_surrender(&self, seat: Seat, selection: &Selection) -> bool;

    /// Like `leave`, for a player who gives up, even if the battle has not started.
    fn surrender(&mut self, seat: Seat, call: CallContext, sink: &mut dyn Sink);

    /// Returns the battle's status without advancing it.
    fn progress(&self) -> Progress;

    /// Returns the choices that this player may make now, in the order of docs/protocol §5.3.
    fn available(&self, seat: Seat) -> Vec<Selection>;

    /// Returns the result that [`Battle::submit`] would return, without storing the choice.
    fn check(&self, seat: Seat, selection: &Selection) -> ChoiceResult;

    /// Returns the players' clocks at `now`.
    fn clocks(&self, now: LogTime, wall: WallTime) -> Seats<ClockSnapshot>;

    /// Like `clocks`, in the format returned to clients that request their timers.
    fn timers(&self, now: LogTime, wall: WallTime) -> Seats<TimerState> {
        self.clocks(now, wall).map(TimerState::from)
    }

    /// Returns the number of running animations.
    fn animations(&self) -> usize;

    /// Parses the choice in a Raft log entry. Returns `None` if these rules do not recognise it, which makes it
    /// illegal.
    fn parse_selection(&self, text: &str) -> Option<Selection> {
        Selection::from_log(text)
    }

    /// Returns the error that stopped the battle, if its scripted rules have failed.
    fn error(&self) -> Option<&str> {
        None
    }

    /// Returns a recording of the battle, which the authors of the rules can replay.
    fn record(&self) -> Option<String> {
        None
    }

    /// Sets a multiplier for the compute limit of scripted rules. Where another node's result is authoritative, this
    /// node must not be stricter than that node.
    fn set_time_limit_factor(&mut self, _factor: u32) {}

    /// Names the battle in the log. `game` is absent for the cluster's first game.
    fn set_room(&mut self, _room: RoomId, _game: Option<GameId>) {}

    /// Sets the battle's rule set, before the first input.
    fn set_rule_set(&mut self, _rule_set: &RuleSet) {}

    /// Returns the choice to propose to the Raft log for a client's choice, or the reason for rejecting it.
    fn resolve(&self, seat: Seat, selection: Selection) -> Result<Selection, ChoiceResult> {
        match self.check(seat, &selection) {
            ChoiceResult::Accepted => Ok(selection),
            rejected => Err(rejected),
        }
    }

    /// Returns the battle's forms, if its engine supports them.
    fn forms(&self) -> Option<&dyn BattleForms> {
        None
    }

    /// Returns the battle's steps, if it has scripted rules.
    fn steps(&mut self) -> Option<&mut dyn BattleSteps> {
        None
    }

    /// Returns the interface for an owner, if the battle has scripted rules.
    fn owned(&self) -> Option<&dyn OwnedBattle> {
        None
    }

    /// Like `owned`, for changes.
    fn owned_mut(&mut self) -> Option<&mut dyn OwnedBattle> {
        None
    }

    /// Whether the rules have not reached what the players saw. The battle has then failed, and its views are empty.
    fn has_diverged(&self) -> bool {
        false
    }

    /// Pauses the clocks for up to `ms` while this player waits for a rebuild. 0 ends the pause. Only called for
    /// scripted battles.
    fn pause(&mut self, _seat: Seat, _ms: u32, _call: CallContext) {}

    /// Applies an input that changes only the clocks.
    fn adjust_clocks(&mut self, input: &Input, call: CallContext);

    /// Returns the clocks as the last input has left them.
    fn clock_state(&self) -> &Clocks;

    /// Like `clock_state`, for the reading of the next input.
    fn clock_state_mut(&mut self) -> &mut Clocks;

    /// Returns the log time at which a player's time runs out, if they are on turn and have a limit.
    fn deadline(&self, seat: Seat) -> Option<LogTime> {
        self.clock_state().deadline(seat)
    }

    /// Ends a restored battle as it had ended after the backup. Only scripted battles need to tell their players.
    fn end_as(&mut self, _outcome: Outcome, _reason: &str, _sink: &mut dyn Sink) {}

    /// Whether the battle is over without a result, because it ended before each player had moved, or all have run out
    /// of time together.
    fn is_aborted(&self) -> bool {
        false
    }

    /// Returns the reason that the rules gave for ending with [`EndReason::Rules`].
    fn scripted_end_reason(&self) -> Option<&str> {
        None
    }

    /// Returns the sides that the rules have named or implied at the end.
    fn end_sides(&self) -> EndSides {
        EndSides::default()
    }

    /// Returns a checkpoint of the battle, if one can be taken now and enough has been computed since the previous one.
    fn save_if_due(&mut self) -> Option<Box<RawValue>> {
        None
    }

    /// Restores a checkpoint from [`Battle::save_if_due`], before the first input. After an error, the battle is
    /// unusable.
    fn load(&mut self, _saved: &RawValue) -> Result<(), String> {
        Err("this engine does not support checkpoints".to_owned())
    }

    /// Whether the rules process has exited, so that the next call would first replay the battle in another one.
    fn is_cold(&self) -> bool {
        false
    }
}

/// Returns the protocol's name for an end reason (docs/protocol §5.6 `BATTLE_END`).
pub fn reason_on_wire(reason: EndReason) -> &'static str {
    reason.name()
}
