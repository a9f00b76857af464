//! Applies proposals to the state machine in log order, producing replies and effects.
//!
//! Each proposal goes through these steps, identically on every node:
//!
//! 1. Log time advances to the proposal's `at`. It never goes backwards.
//! 2. A duplicate request gets its cached reply, and a stale one is rejected ([`crate::state::dedup`]). Neither has
//!    effects.
//! 3. Due timers fire: grace periods expire, old rooms are aborted, and ended rooms are removed. A command therefore
//!    never sees expired state, whether or not a [`Tick`](crate::Tick) preceded it.
//! 4. The command is applied ([`crate::commands`]).
//! 5. Tickets are paired until no pair is left.

use crate::applied::Applied;
use crate::commands::Command;
use crate::entry::{Entry, Proposal};
use crate::records::Records;
use crate::state::{Machine, Position, Turn};

impl Machine {
    /// Applies an entry: first its floors, then its proposals in order. Returns one result per proposal.
    pub fn apply_entry(
        &mut self,
        records: &mut dyn Records,
        index: u64,
        entry: &Entry,
    ) -> Vec<Applied> {
        for floor in &entry.floors {
            self.windows.forget_below(*floor);
        }
        (0..)
            .zip(&entry.proposals)
            .map(|(offset, proposal)| self.apply(records, Position { index, offset }, proposal))
            .collect()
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
        let quiet = |outcome| Applied { request, outcome, effects: Vec::new() };

        let starts = matches!(proposal.command, Command::NodeUp(_));
        if let Some(outcome) = self.windows.answer(request) {
            return quiet(outcome);
        }
        if let Err(refusal) = self.nodes.admit(request, starts) {
            return quiet(Err(refusal));
        }
        if let Some(key) = &proposal.client_key
            && let Some(outcome) = self.keys.answer(key, proposal.command.kind(), self.now)
        {
            self.windows.remember(request, &outcome);
            return quiet(outcome);
        }

        let mut turn = Turn {
            records,
            request,
            client_key: proposal.client_key.as_ref(),
            now: self.now,
            wall: proposal.wall,
            seed: proposal.seed,
            position,
            pairs: 0,
            effects: Vec::new(),
        };
        self.happen_due(&mut turn);
        let outcome = proposal.command.apply(self, &mut turn);
        self.pair(&mut turn);

        self.windows.remember(request, &outcome);
        if let (Some(key), Ok(reply)) = (&proposal.client_key, &outcome) {
            self.keys.remember(key, proposal.command.kind(), self.now, reply);
        }
        Applied { request, outcome, effects: turn.effects }
    }
}
