//! Log of the calls made to a battle's scripted rules, which their authors can replay.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_rules::record::{Record, Step, StepAction, StepTime};
use serverv2_rules::rng::BattleSeed;
use serverv2_rules::{Pool, RulesCommand};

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
