//! Log of the calls made to a battle's scripted rules, which their authors can replay.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_rules::form::{EarlierChoices, OPTIONAL};
use serverv2_rules::record::{Record, Step, StepAction, StepTime};
use serverv2_rules::rng::BattleSeed;
use serverv2_rules::{Pool, RulesCommand};

/// Number of a player's latest choices, and of the others', with which `validate` is tried.
const EARLIER_CHOICES_MAX: usize = 16;

/// The calls that have advanced a scripted battle.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct CallLog {
    start: Option<StepTime>,
    steps: Vec<Step>,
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
            let choices = steps.filter_map(|step| match &step.action {
                StepAction::Choose(choice) if choice.get(OPTIONAL).is_none() => {
                    Some(choice.clone())
                }
                _ => None,
            });
            choices.take(EARLIER_CHOICES_MAX).collect()
        };
        EarlierChoices { own: latest(true), others: latest(false) }
    }

    /// Returns the complete record, or `None` if the battle has not started.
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
