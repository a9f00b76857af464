//! Phase transitions of a battle (docs/protocol §5.7), and the messages emitted at each step.
//!
//! Each message is emitted right after the state change it describes and before any other change, because clients patch
//! their copy with the delta and may immediately request their available choices.

use serverv2_machine::{EndReason, Outcome, Seat};

use super::legality::{Choice, Prompt};
use super::random::RandomStream;
use super::state::RAGE_MAX;
use super::stats::RAGE_PER_TURN;
use super::{BuiltinBattle, TwoSeats as _};
use crate::arcadia::event::{Event, RageReason};
use crate::arcadia::view::{Phase, Status};
use crate::engine::message::Message;
use crate::engine::{Sink, reason_on_wire};

/// Context of one call that advances the battle: its message sink and random stream.
pub(super) struct Step<'a> {
    pub(super) sink: &'a mut dyn Sink,
    pub(super) random: RandomStream,
}

impl BuiltinBattle {
    /// Assigns the next sequence id to an event and emits it together with the current state.
    pub(super) fn emit(&mut self, event: Event, step: &mut Step<'_>) {
        let sequence_id = self.next_sequence;
        self.next_sequence += 1;
        step.sink.message(Message::to_all(sequence_id, self.battle_id, event), self);
    }

    pub(super) fn start_battle(&mut self, step: &mut Step<'_>) {
        self.status = Status::On;
        self.emit(Event::BattleStart {}, step);
        self.prompt_for_actions(step);
    }

    fn prompt_for_actions(&mut self, step: &mut Step<'_>) {
        self.phase = Phase::Selection;
        self.prompts = [Some(Prompt::Action); 2];
        self.chosen = [None; 2];
        self.clocks.new_turn();
        self.clocks.reset([true; 2]);
        let player = self.sides.each_ref().map(|side| side.player);
        self.emit(Event::TurnAction { player }, step);
    }

    /// Records a player's choice and updates their clock.
    pub(super) fn choose(&mut self, seat: Seat, choice: Choice, by_timeout: bool) {
        if self.chosen[seat.index()].replace(choice).is_none() && !by_timeout {
            self.clocks.count_move(seat);
        }
        self.clocks.chosen(seat, by_timeout);
    }

    /// Advances the battle if all prompted players have chosen.
    pub(super) fn resolve(&mut self, step: &mut Step<'_>) {
        if self.pending().next().is_some() || self.prompts == [None; 2] {
            return;
        }
        let prompts = std::mem::take(&mut self.prompts);
        let chosen = std::mem::take(&mut self.chosen);
        match self.phase {
            Phase::Selection => self.play_turn(chosen, step),
            Phase::Switch => self.make_switches(prompts, chosen, step),
            Phase::Execution | Phase::Ended => {}
        }
    }

    fn play_turn(&mut self, chosen: [Option<Choice>; 2], step: &mut Step<'_>) {
        self.turn += 1;
        self.phase = Phase::Execution;
        for side in &mut self.sides {
            side.scored_knockout = false;
        }
        self.emit(Event::TurnStart { turn: self.turn }, step);
        if self.end_by_surrender(chosen, step) {
            return;
        }
        for seat in self.order(chosen) {
            match chosen[seat.index()] {
                Some(Choice::Skill(index)) => self.use_skill(seat, index, step),
                Some(Choice::Switch(index)) => self.switch(seat, index, step),
                Some(Choice::Nothing | Choice::Surrender) | None => {}
            }
        }
        for seat in Seat::BOTH {
            let rage = self.sides[seat.index()].rage + RAGE_PER_TURN;
            self.set_rage(seat, rage, RageReason::Turn, step);
        }
        self.emit(Event::TurnEnd { turn: self.turn }, step);
        self.advance(step);
    }

    /// Returns the order of actions. Switches come before skills, and B's switch before A's. Skills are ordered by
    /// priority, then by speed, and A wins ties.
    fn order(&self, chosen: [Option<Choice>; 2]) -> [Seat; 2] {
        let b_first = match chosen {
            [_, Some(Choice::Switch(_))] => true,
            [Some(Choice::Skill(a)), Some(Choice::Skill(b))] => {
                let pets = self.sides.each_ref().map(|side| side.active());
                let priority = [(pets[0], a), (pets[1], b)]
                    .map(|(pet, skill)| pet.skills[skill].data.priority);
                let speed = pets.map(|pet| pet.stats.spe);
                priority[1] > priority[0] || (priority[1] == priority[0] && speed[1] > speed[0])
            }
            _ => false,
        };
        if b_first { [Seat::B, Seat::A] } else { Seat::BOTH }
    }

    pub(super) fn switch(&mut self, seat: Seat, index: usize, step: &mut Step<'_>) {
        let side = &mut self.sides[seat.index()];
        let from_pet = side.switch_to(index);
        let incoming = side.active();
        let (to_pet, current_hp) = (incoming.id, incoming.hp);
        let event = Event::PetSwitch { player: side.player, from_pet, to_pet, current_hp };
        self.emit(event, step);
    }

    /// Sets a player's rage, capped at the maximum, and emits an event even if the value is unchanged.
    pub(super) fn set_rage(
        &mut self,
        seat: Seat,
        rage: u32,
        reason: RageReason,
        step: &mut Step<'_>,
    ) {
        let side = &mut self.sides[seat.index()];
        let before = side.rage;
        side.rage = rage.min(RAGE_MAX);
        let (player, pet, after) = (side.player, side.active().id, side.rage);
        self.emit(Event::RageChange { player, pet, before, after, reason }, step);
    }

    /// Continues after a turn or a switch phase: ends the battle, prompts for replacements, or starts the next turn.
    fn advance(&mut self, step: &mut Step<'_>) {
        let alive = self.sides.each_ref().map(|side| side.alive() > 0);
        let winner = match alive {
            [true, true] => return self.prompt_for_replacements(step),
            [true, false] => Some(Seat::A),
            [false, true] => Some(Seat::B),
            [false, false] => None,
        };
        self.end(Outcome::new(2, winner, EndReason::AllPetFainted), step);
    }

    fn prompt_for_replacements(&mut self, step: &mut Step<'_>) {
        let fainted = self.sides.each_ref().map(|side| side.active().hp == 0);
        let follow_up = match fainted {
            [true, false] => Some(Seat::B),
            [false, true] => Some(Seat::A),
            [true, true] => None,
            [false, false] => return self.prompt_for_actions(step),
        };
        let follow_up = follow_up.filter(|seat| {
            let side = &self.sides[seat.index()];
            side.scored_knockout && side.bench().next().is_some()
        });
        self.phase = Phase::Switch;
        self.prompts = fainted.map(|fainted| fainted.then_some(Prompt::Replacement));
        if let Some(seat) = follow_up {
            self.prompts[seat.index()] = Some(Prompt::FollowUp);
        }
        self.clocks.reset(self.prompts.map(|prompt| prompt.is_some()));
        let forced = Seat::BOTH.into_iter().filter(|seat| fainted[seat.index()]);
        let player = forced.map(|seat| self.sides[seat.index()].player).collect();
        self.emit(Event::ForcedSwitch { player }, step);
        if let Some(seat) = follow_up {
            self.emit(Event::FaintSwitch { player: self.sides[seat.index()].player }, step);
        }
    }

    /// Performs the switches once all prompted players have chosen: first the forced ones (A, then B), then the
    /// optional one.
    fn make_switches(
        &mut self,
        prompts: [Option<Prompt>; 2],
        chosen: [Option<Choice>; 2],
        step: &mut Step<'_>,
    ) {
        if self.end_by_surrender(chosen, step) {
            return;
        }
        for prompt in [Prompt::Replacement, Prompt::FollowUp] {
            for seat in Seat::BOTH.into_iter().filter(|seat| prompts[seat.index()] == Some(prompt))
            {
                if let Some(Choice::Switch(index)) = chosen[seat.index()] {
                    self.switch(seat, index, step);
                }
            }
        }
        self.advance(step);
    }

    /// Ends the battle if a player surrendered. A is checked first, so B wins if both surrendered.
    fn end_by_surrender(&mut self, chosen: [Option<Choice>; 2], step: &mut Step<'_>) -> bool {
        let surrendered = |seat: &Seat| chosen[seat.index()] == Some(Choice::Surrender);
        let Some(loser) = Seat::BOTH.into_iter().find(surrendered) else { return false };
        self.end(Outcome::lost_by(2, loser, EndReason::Surrender), step);
        true
    }

    pub(super) fn stop(&mut self) {
        self.status = Status::Ended;
        self.phase = Phase::Ended;
        self.prompts = [None; 2];
        self.chosen = [None; 2];
        self.clocks.stop();
    }

    pub(super) fn end(&mut self, outcome: Outcome, step: &mut Step<'_>) {
        self.stop();
        self.outcome = Some(outcome);
        let winner = outcome.sole_winner().map(|seat| self.sides[seat.index()].player);
        let reason = reason_on_wire(outcome.reason);
        self.emit(Event::BattleEnd { winner, reason }, step);
    }
}
