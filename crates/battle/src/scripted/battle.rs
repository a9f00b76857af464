//! A battle with scripted rules.
//!
//! The rules define the available choices, the events, each viewer's view and the outcome. The server adds the messages
//! that clients of any game need: `BATTLE_START`, `TURN_ACTION` whenever a player is prompted, `PLAYER_LEFT` and
//! `BATTLE_END`. Rules whose `wire` is `battle` emit the first two themselves.
//!
//! If the rules fail, the error is stored ([`Battle::error`]) and the battle stops advancing. The host then ends it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value as Json;
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use serverv2_machine::{
    BattleSetup, BattleVersion, EndReason, GameId, Input, LeaveReason, LogTime, NanoId, Outcome,
    PerSeat, PlayerId, RoomId, Seat, Seats, Sides, WallTime,
};
use serverv2_rules::author::find_secret;
use serverv2_rules::rng::{BattleSeed, Generator};
use serverv2_rules::{BattleHandle, Pool, RulesCommand};
use sha2::{Digest as _, Sha256};

mod attempts;
mod blocked;
mod calls;
mod checkpoint;
mod ends;
mod forms;
mod leavers;
mod limits;
mod offers;
mod owned;
mod places;
mod prepare;
mod results;
mod steps;
mod ties;
mod timeouts;
mod views;

use self::blocked::ValidateCrashes;
use self::ends::Ending;
use self::forms::RateBudget;
use self::leavers::Departures;
use self::owned::Ownership;
use self::results::Results;
use self::steps::Verification;
use self::views::ViewCache;
use super::call_log::CallLog;
use crate::clocks::Clocks;
use crate::engine::forms::BattleForms;
use crate::engine::owned::OwnedBattle;
use crate::engine::steps::BattleSteps;
use crate::engine::{
    AnimationRequest, AnimationStart, Battle, CallContext, ChoiceResult, ClockSnapshot, DISCONNECT,
    Progress, Selection, SetupError, Sink, reason_on_wire,
};
use crate::rulesets::RuleSet;

/// Selection type for surrendering, in every game.
const SURRENDER: &str = "surrender";

/// Lifecycle state of a battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lifecycle {
    Unstarted,
    On,
    Ended,
    /// Over without a result.
    Aborted,
}

pub(super) struct ScriptedBattle {
    pool: Arc<Pool>,
    version: BattleVersion,
    battle_handle: Mutex<BattleHandle>,
    seed: BattleSeed,
    battle_id: NanoId,
    /// For the log. The cluster's first game is not named.
    room: Option<RoomId>,
    game: Option<GameId>,
    players: Seats<PlayerId>,
    /// The players, as JSON for the rules.
    setup: Box<RawValue>,
    /// The rule set's id and settings, as JSON for the rules.
    rule_set: Box<RawValue>,
    /// The host's options, as JSON.
    options: Option<Arc<str>>,
    sides: Sides,
    departures: Departures,
    /// Multiplier for the CPU limit of a call.
    cpu_factor: u32,
    clocks: Clocks,
    has_time_limit: bool,
    status: Lifecycle,
    offers: PerSeat<Vec<Arc<str>>>,
    /// Number of each seat's choices so far, and of its optional ones.
    chosen: PerSeat<u32>,
    optional_chosen: PerSeat<u32>,
    /// Total size of each seat's values that needed the rules' `valueBytes`.
    long_value_bytes: PerSeat<usize>,
    optional_budgets: Mutex<PerSeat<RateBudget>>,
    /// The reason why the last submitted choice was refused, if it was a value for a form.
    refusal: Option<String>,
    refusal_budgets: Mutex<PerSeat<RateBudget>>,
    validate_crashes: ValidateCrashes,
    outcome: Option<Outcome>,
    /// The actual end reason, from the rules or from the server.
    end_reason: Option<String>,
    ending: Ending,
    error: Option<String>,
    next_sequence: u64,
    /// Number of messages so far that each player did not receive.
    hidden_counts: PerSeat<u64>,
    /// Number of messages so far for one player.
    private_count: u64,
    /// Input number and time of the last call that advanced the rules. Computing a view changes neither.
    last: (u32, u64),
    views: Mutex<ViewCache>,
    /// The rules' total CPU time at the last checkpoint.
    saved_at: Duration,
    /// Number of the last step in the last checkpoint of a replicated state.
    saved_input: u32,
    /// The calls so far, for replay by the rules' authors.
    call_log: CallLog,
    /// Log time and wall time at the start. The rules' clock follows log time, offset so that it shows real dates.
    started_at: (LogTime, WallTime),
    verification: Verification,
    /// Set if each step is computed once, and stored with its result.
    results: Option<Results>,
    /// Log time at which all players were ready, if the start is a step of its own.
    ready_at: Option<LogTime>,
    ownership: Ownership,
}

/// Returns a handle that runs the rules as a battle of this version needs.
fn handle_for(pool: &Arc<Pool>, version: BattleVersion) -> BattleHandle {
    let handle = pool.battle_handle().muted(crate::rules_log::is_muted());
    handle.lenient(!version.is_strict()).legacy(!version.guards_state()).guarded_by(find_secret)
}

impl ScriptedBattle {
    pub(super) fn new(pool: &Arc<Pool>, setup: &BattleSetup) -> Result<Self, SetupError> {
        let invalid_team = |error: serde_json::Error| SetupError(format!("invalid team: {error}"));
        let mut players = Vec::new();
        for seat in &setup.players {
            let team: Json = serde_json::from_str(&seat.team).map_err(invalid_team)?;
            players.push(json!({"id": seat.player, "name": seat.name, "team": team}));
        }
        let players = to_raw_value(&players).map_err(invalid_team)?;
        let hash = Sha256::new().chain_update(b"serverv2 studio battle").chain_update(setup.seed);
        let version = BattleVersion::of(setup);
        let generator =
            if version.has_secure_generator() { Generator::ChaCha } else { Generator::Xoshiro };
        Ok(Self {
            pool: pool.clone(),
            version,
            battle_handle: Mutex::new(handle_for(pool, version).with_seats(setup.players.count())),
            seed: BattleSeed { bytes: setup.seed, generator },
            battle_id: NanoId::from_entropy(&hash.finalize().into()),
            room: None,
            game: None,
            players: setup.player_ids(),
            setup: players,
            rule_set: Box::default(),
            options: setup.options.0.clone(),
            sides: Sides::default(),
            departures: Departures::default(),
            cpu_factor: 1,
            clocks: Clocks::new(setup.clocks, &setup.players, setup.at),
            has_time_limit: setup.clocks.turn_s > 0 || setup.clocks.total_s > 0,
            status: Lifecycle::Unstarted,
            offers: Default::default(),
            chosen: PerSeat::default(),
            optional_chosen: PerSeat::default(),
            long_value_bytes: PerSeat::default(),
            optional_budgets: Mutex::default(),
            refusal: None,
            refusal_budgets: Mutex::default(),
            validate_crashes: ValidateCrashes::default(),
            outcome: None,
            end_reason: None,
            ending: Ending::default(),
            error: None,
            next_sequence: 0,
            hidden_counts: PerSeat::default(),
            private_count: 0,
            last: (0, 0),
            views: Mutex::default(),
            saved_at: Duration::ZERO,
            saved_input: 0,
            call_log: CallLog::default(),
            started_at: (setup.at, setup.wall),
            verification: Verification::default(),
            results: (version.can_replicate_state() && pool.info().replicates_state)
                .then(Results::default),
            ready_at: None,
            ownership: Ownership::new(version),
        })
    }

    /// Returns whether the rules use the built-in engine's message format (`wire: 'battle'`).
    fn has_battle_wire(&self) -> bool {
        self.pool.info().wire == "battle"
    }

    /// Whether the start, each timeout and each call of `leave` is a step that is run before it is committed.
    fn runs_before_commit(&self) -> bool {
        self.results.is_some() || self.ownership.has_owner
    }

    /// Returns the seats that have to choose.
    fn pending(&self) -> impl Iterator<Item = Seat> {
        let is_active = self.status == Lifecycle::On && self.error.is_none();
        self.players.seats().filter(move |seat| is_active && self.is_prompted(*seat))
    }
}

impl Battle for ScriptedBattle {
    fn start(&mut self, call: CallContext, sink: &mut dyn Sink) -> Progress {
        if self.runs_before_commit() {
            self.ready_at = Some(call.now);
        } else if self.status == Lifecycle::Unstarted {
            self.clocks.settle(call.now);
            self.status = Lifecycle::On;
            let (players, rule_set) = (self.setup.clone(), self.rule_set.clone());
            self.play(
                &RulesCommand::Start { players: &players, rule_set: &rule_set },
                call,
                None,
                sink,
            );
        }
        self.progress()
    }

    fn submit(
        &mut self,
        seat: Seat,
        selection: &Selection,
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> (ChoiceResult, Progress) {
        self.clocks.settle(call.now);
        self.refusal = None;
        let validated = match self.as_value(seat, selection) {
            None => self.validate_choice(seat, selection),
            Some((forms, value)) => match self.admit_committed_value(seat, &forms, value) {
                true => Ok(Some(Arc::from(value))),
                false => Err(ChoiceResult::NotLegal),
            },
        };
        let result = match validated {
            Ok(Some(offer)) => {
                let actor = self.count_choice(seat, &offer);
                if let Ok(choice) = RawValue::from_string(offer.to_string()) {
                    let command = RulesCommand::Choose { seat: seat.index(), choice: &choice };
                    self.play(&command, call, actor, sink);
                }
                ChoiceResult::Accepted
            }
            Ok(None) => {
                self.forfeit(seat, (EndReason::Surrender, SURRENDER), call, sink);
                ChoiceResult::Accepted
            }
            Err(result) => result,
        };
        (result, self.progress())
    }

    fn tick(&mut self, call: CallContext, sink: &mut dyn Sink) -> Progress {
        if self.status != Lifecycle::On {
            return self.progress();
        }
        self.clocks.settle(call.now);
        let reason = EndReason::TotalTimeTimeout;
        if let Some(losers) = self.clocks.tied_losers() {
            self.forfeit_together(&losers, (reason, reason_on_wire(reason)), call, sink);
            return self.progress();
        }
        if let Some(loser) = self.loser(&self.clocks) {
            match self.clocks.has_left(loser) {
                true => self.end_for_remaining(sink),
                false => self.forfeit(loser, (reason, reason_on_wire(reason)), call, sink),
            }
            return self.progress();
        }
        for seat in self.players.seats() {
            if !self.runs_before_commit() && self.has_timed_out(seat, &self.clocks) {
                let command = RulesCommand::Timeout { seat: seat.index() };
                self.play(&command, call, Some((seat, true)), sink);
            }
        }
        self.progress()
    }

    fn start_animation(
        &mut self,
        animation: &AnimationRequest<'_>,
        call: CallContext,
        _sink: &mut dyn Sink,
    ) -> (AnimationStart, Progress) {
        (self.begin_animation(animation, call), self.progress())
    }

    fn end_animation(&mut self, id: &str, call: CallContext, _sink: &mut dyn Sink) -> Progress {
        self.clocks.settle(call.now);
        if let Ok(id) = id.parse() {
            self.clocks.end_animation(id);
        }
        self.progress()
    }

    fn leave(
        &mut self,
        seat: Seat,
        reason: LeaveReason,
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> Progress {
        self.clocks.settle(call.now);
        let reasons = (EndReason::Surrender, DISCONNECT);
        match reason {
            LeaveReason::Erased => self.end_for_erasure(seat, reasons, call, sink),
            _ => self.forfeit(seat, reasons, call, sink),
        }
        self.progress()
    }

    fn is_surrender(&self, seat: Seat, selection: &Selection) -> bool {
        self.gives_up(seat, selection)
    }

    fn surrender(&mut self, seat: Seat, call: CallContext, sink: &mut dyn Sink) {
        self.clocks.settle(call.now);
        // If it is the last missing choice, the rules end the battle with their own messages.
        let is_last = self.has_battle_wire() && self.pending().eq([seat]);
        // As a choice, it would count as this player's first move.
        let is_choice = is_last && !self.is_unplayed(|_| true);
        if let Some(offer) = self.offered_surrender(seat).filter(|_| is_choice) {
            self.submit(seat, &Selection::Own(offer), call, sink);
        }
        self.forfeit(seat, (EndReason::Surrender, SURRENDER), call, sink);
    }

    fn progress(&self) -> Progress {
        let is_running = self.status == Lifecycle::On && self.error.is_none();
        let leave_at = self.departures.due.front().map(|_| self.started_at.0);
        let wake_at = leave_at
            .or_else(|| self.clocks.wake_at())
            .filter(|_| is_running)
            .or_else(|| self.start_due_at());
        let pending = self.pending().filter(|seat| !self.clocks.has_left(*seat)).collect();
        Progress { pending, wake_at, result: self.outcome }
    }

    fn available(&self, seat: Seat) -> Vec<Selection> {
        let offers = self.offers_of(seat, false).filter(|_| !self.clocks.has_left(seat));
        offers.cloned().map(Selection::Own).collect()
    }

    fn check(&self, seat: Seat, selection: &Selection) -> ChoiceResult {
        self.validate_choice(seat, selection)
            .map_or_else(|result| result, |_| ChoiceResult::Accepted)
    }

    fn clocks(&self, now: LogTime, wall: WallTime) -> Seats<ClockSnapshot> {
        self.clock_snapshots(now, wall)
    }

    fn animations(&self) -> usize {
        self.clocks.animations()
    }

    fn parse_selection(&self, text: &str) -> Option<Selection> {
        // A battle that stores results takes a choice only with its result.
        self.results.is_none().then(|| Selection::Own(text.into()))
    }

    fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    fn record(&self) -> Option<String> {
        let mut record =
            self.call_log.record(&self.pool, &self.seed, &self.setup, self.error.as_deref())?;
        record.rule_set = serde_json::from_str(self.rule_set.get()).ok();
        let mut record = serde_json::to_value(record).ok()?;
        if let Some(winner) = self.outcome.map(Outcome::sole_winner) {
            record["end"] = json!({"winner": winner.map(Seat::index), "reason": self.end_reason});
        }
        Some(record.to_string())
    }

    fn set_time_limit_factor(&mut self, factor: u32) {
        self.cpu_factor = factor;
    }

    fn set_room(&mut self, room: RoomId, game: Option<GameId>) {
        (self.room, self.game) = (Some(room), game);
    }

    fn set_rule_set(&mut self, rule_set: &RuleSet) {
        self.apply_rule_set(rule_set);
    }

    fn resolve(&self, seat: Seat, selection: Selection) -> Result<Selection, ChoiceResult> {
        self.resolve_choice(seat, selection)
    }

    fn forms(&self) -> Option<&dyn BattleForms> {
        Some(self)
    }

    fn steps(&mut self) -> Option<&mut dyn BattleSteps> {
        Some(self)
    }

    fn owned(&self) -> Option<&dyn OwnedBattle> {
        Some(self)
    }

    fn owned_mut(&mut self) -> Option<&mut dyn OwnedBattle> {
        Some(self)
    }

    fn has_diverged(&self) -> bool {
        self.verification.has_diverged
    }

    fn pause(&mut self, seat: Seat, ms: u32, call: CallContext) {
        self.pause_clocks(&format!("pause {seat}"), ms, call.now);
    }

    fn adjust_clocks(&mut self, input: &Input, call: CallContext) {
        self.apply_clock_input(input, call.now);
    }

    fn clock_state(&self) -> &Clocks {
        &self.clocks
    }

    fn clock_state_mut(&mut self) -> &mut Clocks {
        &mut self.clocks
    }

    fn end_as(&mut self, outcome: Outcome, reason: &str, sink: &mut dyn Sink) {
        self.adopt_result(outcome, reason, sink);
    }

    fn is_aborted(&self) -> bool {
        self.status == Lifecycle::Aborted
    }

    fn scripted_end_reason(&self) -> Option<&str> {
        let is_rules_end = self.outcome?.reason == EndReason::Rules;
        self.end_reason.as_deref().filter(|_| is_rules_end)
    }

    fn end_sides(&self) -> serverv2_machine::EndSides {
        self.sides_at_end()
    }

    fn save_if_due(&mut self) -> Option<Box<RawValue>> {
        self.saved()
    }

    fn load(&mut self, saved: &RawValue) -> Result<(), String> {
        self.restore(saved)
    }

    fn is_cold(&self) -> bool {
        self.error.is_none() && self.results.is_none() && self.battle_handle.lock().is_cold()
    }
}
