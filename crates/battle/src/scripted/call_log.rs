//! Log of the calls made to a battle's scripted rules, which their authors can replay.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use serde_json::value::RawValue;
use serverv2_machine::limits::SEATS_MAX;
use serverv2_rules::form::{EarlierChoices, OPTIONAL};
use serverv2_rules::record::{Record, Step, StepAction, StepTime};
use serverv2_rules::rng::BattleSeed;
use serverv2_rules::{Pool, RulesCommand};

/// Number of a player's latest choices, and of the others', that are tried before a failure is blamed on the state.
const EARLIER_CHOICES_MAX: usize = 16;

/// The calls that have advanced a scripted battle.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct CallLog {
    /// `None` before the start, and if steps are missing.
    start: Option<StepTime>,
    steps: Vec<Step>,
}

fn required_choice(step: &Step) -> Option<&Json> {
    match &step.action {
        StepAction::Choose(choice) if choice.get(OPTIONAL).is_none() => Some(choice),
        _ => None,
    }
}

impl CallLog {
    /// Records a call to the rules.
    pub(super) fn append(&mut self, moment: StepTime, command: &RulesCommand<'_>) {
        let (seat, action) = match command {
            RulesCommand::Start { .. } => {
                self.start = Some(moment);
                return;
            }
            RulesCommand::Choose { seat, choice } => {
                let choice = serde_json::from_str(choice.get()).unwrap_or_default();
                (*seat, StepAction::Choose(choice))
            }
            RulesCommand::Timeout { seat } => (*seat, StepAction::Timeout(true)),
            RulesCommand::Leave { seat, .. } => (*seat, StepAction::Leave(true)),
            RulesCommand::View | RulesCommand::Team { .. } | RulesCommand::Options { .. } => return,
        };
        let reason = match command {
            RulesCommand::Leave { reason, .. } => Some((*reason).to_owned()),
            _ => None,
        };
        self.steps.push(Step { moment, seat, action, reason });
    }

    /// Returns the latest choices that were not optional.
    pub(super) fn earlier_choices(&self, seat: usize) -> EarlierChoices {
        let latest = |is_own: bool| {
            let steps = self.steps.iter().rev().filter(|it| (it.seat == seat) == is_own);
            steps.filter_map(required_choice).take(EARLIER_CHOICES_MAX).cloned().collect()
        };
        EarlierChoices { own: latest(true), others: latest(false) }
    }

    /// Returns a log with only the steps that [`Self::earlier_choices`] needs.
    pub(super) fn shortened(&self) -> Self {
        let mut counts = [0; SEATS_MAX];
        let choices = self.steps.iter().rev().filter(|it| required_choice(it).is_some());
        let latest = choices.filter(|it| {
            counts[it.seat] += 1;
            counts[it.seat] <= EARLIER_CHOICES_MAX
        });
        let mut steps: Vec<Step> = latest.cloned().collect();
        steps.reverse();
        Self { start: None, steps }
    }

    /// Returns the complete record, or `None` if the battle has not started or steps are missing.
    pub(super) fn record(
        &self,
        pool: &Arc<Pool>,
        seed: &BattleSeed,
        players: &RawValue,
        error: Option<&str>,
    ) -> Option<Record> {
        Some(Record {
            format: Record::format_for(seed.generator),
            rules: pool.version(),
            seed: seed.bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
            players: serde_json::from_str(players.get()).ok()?,
            rule_set: None,
            start: self.start?,
            steps: self.steps.clone(),
            error: error.map(str::to_owned),
        })
    }
}
