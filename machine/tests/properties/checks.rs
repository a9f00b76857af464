//! Runs all models and invariants after one proposal.

use std::collections::BTreeMap;

use proptest::prelude::*;
use serverv2_machine::limits::REMATCH_MS;
use serverv2_machine::{
    Applied, Command, Effect, Issued, LogTime, Machine, Proposal, Rejection, Reply, RequestId,
};

use crate::invariants::{self, Handling};
use crate::log::State;
use crate::{
    CheckResult, backend, codes, erasures, games, matches, model, packs, private_rooms, queues,
    reports, steps,
};

#[derive(Default)]
pub(crate) struct Checks {
    /// Number of proposals between the costliest checks, which recount the reports and restore a snapshot.
    interval: usize,
    proposals: usize,
    searches_late_until: LogTime,
    outcomes: BTreeMap<RequestId, Result<Reply, Rejection>>,
    effects: model::EffectModel,
    backend: backend::BackendModel,
    codes: codes::CodeModel,
    games: games::GameModel,
    matches: matches::MatchModel,
    packs: packs::PackModel,
    private_rooms: private_rooms::PrivateRoomModel,
    queues: queues::QueueModel,
    reports: reports::ReportModel,
    steps: steps::StepModel,
}

impl Checks {
    pub(crate) fn new(interval: usize) -> Self {
        Self { interval, ..Self::default() }
    }

    pub(crate) fn check(
        &mut self,
        before: &Machine,
        proposal: &Proposal,
        applied: &Applied,
        state: &State,
    ) -> CheckResult {
        let (State { machine, records }, command) = (state, &proposal.command);
        let handling = self.request_is_applied_once(before, proposal, applied)?;
        if handling != Handling::Skipped {
            prop_assert!(applied.outcome.is_err() || command.since_level() <= before.level());
            if let Ok(Reply::Issued(Issued { pair, .. })) = &applied.outcome {
                prop_assert!(!machine.is_revoked(records, pair.access), "issued a revoked token");
            }
            if !machine.uses_external_database() {
                self.codes.check_command(machine.last_at(), command, applied, records)?;
            }
            self.backend.check(proposal, applied, state)?;
            self.steps.check(command, applied, machine)?;
        }
        let assigned = match &applied.outcome {
            Ok(Reply::Started(started)) => Some(started.room),
            _ => None,
        };
        for effect in &applied.effects {
            let is_assigned =
                matches!(effect, Effect::MatchFound { room, .. } if assigned == Some(*room));
            self.effects.observe(effect, is_assigned)?;
        }
        self.effects.check_issued(applied)?;
        self.effects.compare(machine, records)?;
        self.reports.observe(applied, records)?;
        self.proposals += 1;
        if self.proposals.is_multiple_of(self.interval) {
            self.reports.compare(machine, records)?;
            invariants::snapshot_restores_equal_state(machine)?;
        }
        self.games.check(before, command, applied, state)?;
        self.matches.check(command, applied, state)?;
        self.packs.compare(machine, records)?;
        self.queues.observe(applied, machine, records)?;
        self.queues.compare(machine, records)?;
        self.private_rooms.observe(applied, machine)?;
        self.private_rooms.compare(machine, records)?;
        erasures::erased_players_are_locked_out(state)?;
        // Level 13 does not search again when an erasure ends the delay of two other players' rematch.
        let is_erasure = applied.effects.iter().any(|it| matches!(it, Effect::PlayerErased { .. }));
        if is_erasure && machine.level() == 13 {
            self.searches_late_until = machine.last_at().plus_ms(REMATCH_MS);
        }
        if machine.last_at() >= self.searches_late_until {
            invariants::no_pairable_tickets_remain(machine, records, handling)?;
        }
        invariants::check_all(machine, records, applied, handling)
    }

    fn request_is_applied_once(
        &mut self,
        before: &Machine,
        proposal: &Proposal,
        applied: &Applied,
    ) -> Result<Handling, TestCaseError> {
        use Rejection::{NodeUnknown, PlayerUnknown, StaleIncarnation, StaleRequest};
        let Applied { request, outcome, effects } = applied;
        // A forgotten node has no cached replies.
        if before.nodes().all(|it| it.id != request.node) {
            self.outcomes.retain(|it, _| it.node != request.node);
        }
        if matches!(outcome, Err(StaleRequest | StaleIncarnation | NodeUnknown)) {
            prop_assert!(effects.is_empty(), "a stale request had effects");
            return Ok(Handling::Skipped);
        }
        if let Some(first) = self.outcomes.get(request) {
            let has_account = matches!(first, Ok(Reply::Player(_) | Reply::Issued(_)));
            let is_erased = has_account && *outcome == Err(PlayerUnknown);
            prop_assert!(effects.is_empty() && (outcome == first || is_erased), "applied twice");
            return Ok(Handling::Skipped);
        }
        // A process whose `NodeUp` was rejected has no cached replies either.
        if outcome.is_ok() || !matches!(proposal.command, Command::NodeUp(_)) {
            self.outcomes.insert(*request, outcome.clone());
        }
        let is_keyed =
            proposal.client_key.iter().any(|it| before.cached_reply_for_key(it).is_some());
        Ok(match proposal.command {
            _ if is_keyed && effects.is_empty() || before.cached_reply(*request).is_some() => {
                Handling::Skipped
            }
            Command::Tick(_) => Handling::Ticked,
            _ => Handling::Applied,
        })
    }
}
