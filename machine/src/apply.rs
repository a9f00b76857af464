//! Applies proposals to the state machine in log order, producing replies and effects.
//!
//! Each proposal goes through these steps, identically on every node:
//!
//! 1. Log time advances to the proposal's `at`. It never goes backwards.
//! 2. A duplicate request gets its cached reply, and a stale one is rejected ([`crate::dedup`]). Neither has
//!    effects.
//! 3. Due timers fire: grace periods expire, old rooms are aborted, and ended rooms are removed. A command therefore
//!    never sees expired state, whether or not a [`Tick`](crate::Tick) preceded it.
//! 4. The command is applied ([`crate::commands`]).
//! 5. Tickets are paired until no pair is left.

use crate::applied::Applied;
use crate::battles::input::Input;
use crate::commands::Command;
use crate::effect::Effect;
use crate::entry::{Entry, Proposal};
use crate::limits::INPUTS_MAX;
use crate::records::Records;
use crate::state::{ApplyContext, Machine, Position};

impl Machine {
    /// Applies an entry: first its [deduplication floors](crate::DedupFloor), then its proposals in order. Returns one
    /// result per proposal.
    pub fn apply_entry(
        &mut self,
        records: &mut dyn Records,
        index: u64,
        entry: &Entry,
    ) -> Vec<Applied> {
        for floor in &entry.floors {
            self.windows.advance_floor(*floor);
        }
        (0..)
            .zip(&entry.proposals)
            .map(|(offset, proposal)| self.apply(records, Position { index, offset }, proposal))
            .collect()
    }

    /// Returns whether these proposals only append or confirm battle inputs: no battle ends, and nothing else becomes due. Applying
    /// them next then takes little time, and does not access the records.
    pub fn only_appends_inputs(&self, proposals: &[Proposal]) -> bool {
        let at = proposals.iter().fold(self.now, |at, proposal| at.max(proposal.at));
        let only_appends = |proposal: &Proposal| {
            let (room, input) = match &proposal.command {
                Command::AppendInput(append) => (append.room, &append.input),
                Command::AppendStep(append) => (append.room, &append.input),
                Command::CommitStep(step) => (step.room, &step.input),
                other => return matches!(other, Command::ConfirmStep(_)),
            };
            let inputs = self.rooms.get(room).map_or(0, |room| room.inputs.len());
            !matches!(input, Input::Surrender(_)) && inputs + proposals.len() <= INPUTS_MAX as usize
        };
        proposals.iter().all(only_appends)
            && self.due.first().is_none_or(|due| due > at)
            && self.has_rule_set_queues()
            && !self.queue.by_rule_set.is_due(at)
    }

    /// Applies one proposal: deduplicates it, fires due timers, runs the command and pairs tickets.
    pub fn apply(
        &mut self,
        records: &mut dyn Records,
        position: Position,
        proposal: &Proposal,
    ) -> Applied {
        self.now = self.now.max(proposal.at);
        let request = proposal.request;
        let without_effects = |outcome| Applied { request, outcome, effects: Vec::new() };

        let is_node_up = matches!(proposal.command, Command::NodeUp(_));
        if let Some(outcome) = self.windows.deduplicate(request) {
            return without_effects(outcome);
        }
        if let Err(rejection) = self.nodes.admit(request, is_node_up) {
            return without_effects(Err(rejection));
        }
        if let Some(key) = &proposal.client_key
            && let Some(outcome) = self.keys.deduplicate(key, proposal.command.kind(), self.now)
        {
            self.windows.insert(request, &outcome);
            return without_effects(outcome);
        }

        let mut ctx = ApplyContext {
            records,
            request,
            client_key: proposal.client_key.as_ref(),
            now: self.now,
            wall: proposal.wall,
            seed: proposal.seed,
            position,
            rooms_opened: 0,
            effects: Vec::new(),
        };
        self.run_due(&mut ctx);
        let outcome = proposal.command.apply(self, &mut ctx);
        self.pair(&mut ctx);
        if ctx.effects.iter().any(|it| matches!(it, Effect::TicketAdded { .. })) && self.is_busy() {
            ctx.emit(Effect::QueueHeld);
        }

        self.windows.insert(request, &outcome);
        if let (Some(key), Ok(reply)) = (&proposal.client_key, &outcome) {
            self.keys.insert(key, proposal.command.kind(), self.now, reply);
        }
        Applied { request, outcome, effects: ctx.effects }
    }
}
