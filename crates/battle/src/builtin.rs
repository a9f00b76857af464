//! The built-in battle rules. They implement the wire behaviour of docs/protocol §5.2 to 5.9, without the scripting
//! language of the Node server (docs/glossary.md).
//!
//! Each call that advances a battle carries its time and input number. A battle never reads a clock and only uses the
//! call's own random stream, so equal inputs produce equal messages on every node. No choice, team or id from a client
//! can cause a panic: invalid input yields a [`ChoiceResult`] or a [`SetupError`]. Behaviour that the protocol leaves
//! open is documented in the relevant file.
//!
//! A pack's effects and marks are ignored: abilities and emblems are displayed but have no effect.

mod damage;
mod legality;
mod phases;
mod random;
mod skills;
mod state;
mod stats;

use std::collections::BTreeSet;
use std::sync::Arc;

use serverv2_machine::{
    BattleSetup, EndReason, LeaveReason, LogTime, NanoId, Outcome, PackRef, Seat, Seats, WallTime,
};

use self::legality::{Choice, Prompt};
use self::phases::Step;
use self::random::RandomStream;
use self::state::Side;
use super::arcadia::pack::Pack;
use super::arcadia::team;
use super::arcadia::view::{BattleView, MarkView, Phase, Status};
use super::clocks::Clocks;
use super::engine::view::View;
use super::engine::{
    ActualEnd, AnimationRequest, AnimationStart, Battle, BattleEngine, CallContext, ChoiceResult,
    ClockSnapshot, DISCONNECT, Progress, Selection, SetupError, Sink, TeamFormat, Viewer, Visible,
};
use super::rulesets::RuleSets;

/// The two seats of a battle under these rules. [`BuiltinEngine::init`] accepts no other number.
trait TwoSeats: Sized {
    /// Both seats, in the order in which they are always processed.
    const BOTH: [Self; 2];

    fn opponent(self) -> Self;
}

impl TwoSeats for Seat {
    const BOTH: [Self; 2] = [Self::A, Self::B];

    fn opponent(self) -> Self {
        if self == Self::A { Self::B } else { Self::A }
    }
}

/// Engine that creates battles with the built-in rules and one pack.
pub struct BuiltinEngine {
    pack: Arc<Pack>,
    reference: PackRef,
}

impl BuiltinEngine {
    /// Creates an engine for `pack`.
    pub fn new(pack: Arc<Pack>) -> Self {
        let reference = pack.reference();
        Self { pack, reference }
    }

    /// Returns the pack reference to which this engine's battles are pinned.
    pub fn reference(&self) -> &PackRef {
        &self.reference
    }

    /// Whether every species, skill, ability and emblem that a normalized team names exists in the pack.
    pub fn knows_team(&self, team: &str) -> bool {
        serde_json::from_str(team).is_ok_and(|team| self.pack.contains_team(&team))
    }

    /// Builds one player's side. `used_ids` collects the pet ids of both teams.
    fn side(
        &self,
        setup: &BattleSetup,
        seat: Seat,
        used_ids: &mut BTreeSet<NanoId>,
        random: &mut RandomStream,
    ) -> Result<Side, SetupError> {
        let reject = |reason: &str| SetupError(format!("team of player {seat}: {reason}"));
        let player = &setup.players[seat];
        let payload = serde_json::from_str(&player.team).map_err(|_| reject("not valid JSON"))?;
        let team = team::read(Some(&payload), &mut || random.id());
        let mut team = team.map_err(|error| reject(&error.to_string()))?;
        if team.id != player.player {
            return Err(reject("belongs to another player"));
        }
        // Pet ids must be unique across both teams. On a clash, the newer ticket's pet gets a new id.
        for pet in &mut team.team {
            while !used_ids.insert(pet.id) {
                pet.id = random.id();
            }
        }
        Side::new(team, &self.pack, random)
            .ok_or_else(|| reject("uses content that is not in this pack"))
    }
}

impl BattleEngine for BuiltinEngine {
    fn team_format(&self) -> TeamFormat<'_> {
        TeamFormat::Builtin(&self.pack)
    }

    fn rule_sets(&self) -> &RuleSets {
        self.pack.rule_sets()
    }

    fn init(&self, setup: &BattleSetup) -> Result<Box<dyn Battle>, SetupError> {
        if !self.pack.matches(&setup.pack) {
            return Err(SetupError(format!(
                "the engine's pack is {}, but the battle needs {}",
                self.reference, setup.pack
            )));
        }
        if setup.players.count() != 2 {
            return Err(SetupError("the built-in rules need two players".into()));
        }
        let mut random = RandomStream::new(&setup.seed, 0);
        let battle_id = random.id();
        let mut used_ids = BTreeSet::new();
        let a = self.side(setup, Seat::A, &mut used_ids, &mut random)?;
        let b = self.side(setup, Seat::B, &mut used_ids, &mut random)?;
        Ok(Box::new(BuiltinBattle {
            pack: self.pack.clone(),
            seed: setup.seed,
            battle_id,
            status: Status::Unstarted,
            phase: Phase::Selection,
            turn: 0,
            next_sequence: 0,
            sides: [a, b],
            prompts: [None; 2],
            chosen: [None; 2],
            clocks: Clocks::new(setup.clocks, &setup.players, setup.at),
            outcome: None,
            no_marks: Arc::default(),
        }))
    }
}

/// A battle under the built-in rules.
struct BuiltinBattle {
    pack: Arc<Pack>,
    seed: [u8; 16],
    battle_id: NanoId,
    status: Status,
    phase: Phase,
    turn: u32,
    /// Sequence id of the next message.
    next_sequence: u64,
    sides: [Side; 2],
    /// What each seat is asked to choose, if anything.
    prompts: [Option<Prompt>; 2],
    chosen: [Option<Choice>; 2],
    clocks: Clocks,
    outcome: Option<Outcome>,
    /// Battlefield marks. Always empty, because the built-in rules create none.
    no_marks: Arc<[MarkView]>,
}

impl BuiltinBattle {
    /// Returns the seats that have been prompted and have not chosen yet.
    fn pending(&self) -> impl Iterator<Item = Seat> {
        let is_pending = |seat: &Seat| {
            self.prompts[seat.index()].is_some() && self.chosen[seat.index()].is_none()
        };
        Seat::BOTH.into_iter().filter(is_pending)
    }

    fn step<'a>(&self, call: CallContext, sink: &'a mut dyn Sink) -> Step<'a> {
        Step { sink, random: RandomStream::new(&self.seed, call.input) }
    }

    /// Handles expired clocks: ends the battle if a player's total time has run out, and otherwise chooses for each
    /// player whose turn time has. If both have lost in the same instant, the battle is aborted.
    fn time_out(&mut self, step: &mut Step<'_>) {
        if self.clocks.tied_losers().is_some() {
            return self.stop();
        }
        if let Some(loser) = self.clocks.loser() {
            return self.end(Outcome::lost_by(2, loser, EndReason::TotalTimeTimeout), step);
        }
        for seat in Seat::BOTH {
            if self.clocks.is_turn_over(seat)
                && let Some(first) = self.choices(seat).first()
            {
                self.choose(seat, *first, true);
            }
        }
        self.resolve(step);
    }
}

impl Visible for BuiltinBattle {
    fn view(&self, viewer: Viewer) -> View {
        let side = |seat: Seat| {
            let is_owner = viewer == Viewer::Unrestricted || viewer == Viewer::Player(seat);
            self.sides[seat.index()].view(is_owner)
        };
        View::Pets(BattleView {
            status: self.status,
            current_phase: self.phase,
            current_turn: self.turn,
            marks: self.no_marks.clone(),
            players: Seat::BOTH.map(side),
            sequence_id: self.next_sequence.checked_sub(1),
        })
    }
}

impl Battle for BuiltinBattle {
    fn start(&mut self, call: CallContext, sink: &mut dyn Sink) -> Progress {
        if self.status == Status::Unstarted {
            self.clocks.settle(call.now);
            let mut step = self.step(call, sink);
            self.start_battle(&mut step);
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
        let result = match self.find_choice(seat, selection) {
            Ok(choice) => {
                let mut step = self.step(call, sink);
                self.choose(seat, choice, false);
                self.resolve(&mut step);
                ChoiceResult::Accepted
            }
            Err(result) => result,
        };
        (result, self.progress())
    }

    fn set_rule_set(&mut self, rule_set: &crate::rulesets::RuleSet) {
        self.clocks.rules = rule_set.clock_rules();
    }

    fn tick(&mut self, call: CallContext, sink: &mut dyn Sink) -> Progress {
        if self.status == Status::On {
            self.clocks.settle(call.now);
            let mut step = self.step(call, sink);
            self.time_out(&mut step);
        }
        self.progress()
    }

    fn start_animation(
        &mut self,
        animation: &AnimationRequest<'_>,
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> (AnimationStart, Progress) {
        self.clocks.settle(call.now);
        let id = self.step(call, sink).random.id();
        let AnimationRequest { by, expected_ms, .. } = *animation;
        let started = self.status == Status::On && self.clocks.start_animation(id, by, expected_ms);
        let start = match started {
            true => AnimationStart::Started { id: id.to_string() },
            false => AnimationStart::Disabled,
        };
        (start, self.progress())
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
        _reason: LeaveReason,
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> Progress {
        if self.status != Status::Ended {
            self.clocks.settle(call.now);
            let mut step = self.step(call, sink);
            step.sink.ending(ActualEnd { reason: DISCONNECT, protocol_reasons_only: true });
            self.end(Outcome::lost_by(2, seat, EndReason::Surrender), &mut step);
        }
        self.progress()
    }

    fn is_surrender(&self, _seat: Seat, selection: &Selection) -> bool {
        *selection == Selection::Surrender
    }

    fn surrender(&mut self, seat: Seat, call: CallContext, sink: &mut dyn Sink) {
        // If it is the last missing choice, the phase resolves with the messages of docs/protocol §5.7.
        self.submit(seat, &Selection::Surrender, call, sink);
        if self.status != Status::Ended {
            let outcome = Outcome::lost_by(2, seat, EndReason::Surrender);
            self.end(outcome, &mut self.step(call, sink));
        }
    }

    fn progress(&self) -> Progress {
        let wake_at = self.clocks.wake_at().filter(|_| self.status == Status::On);
        Progress { pending: self.pending().collect(), wake_at, result: self.outcome }
    }

    fn available(&self, seat: Seat) -> Vec<Selection> {
        let choices = self.choices(seat).into_iter();
        choices.map(|choice| self.selection(seat, choice)).collect()
    }

    fn check(&self, seat: Seat, selection: &Selection) -> ChoiceResult {
        self.find_choice(seat, selection).map_or_else(|result| result, |_| ChoiceResult::Accepted)
    }

    fn clocks(&self, now: LogTime, wall: WallTime) -> Seats<ClockSnapshot> {
        self.clocks.snapshots(&self.sides.each_ref().map(|side| side.player).into(), now, wall)
    }

    fn adjust_clocks(&mut self, input: &serverv2_machine::Input, call: CallContext) {
        self.clocks.adjust(input, call.now);
    }

    fn clock_state(&self) -> &Clocks {
        &self.clocks
    }

    fn clock_state_mut(&mut self) -> &mut Clocks {
        &mut self.clocks
    }

    fn is_aborted(&self) -> bool {
        self.status == Status::Ended && self.outcome.is_none()
    }

    fn animations(&self) -> usize {
        self.clocks.animations()
    }
}

pub mod testing;
#[cfg(test)]
mod tests;
