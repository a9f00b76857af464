//! Log of the calls made to a battle's scripted rules, which their authors can replay.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_rules::record::{Deed, Moment, Played, RECORD_FORMAT, Record, Step};
use serverv2_rules::{Order, Pool};

/// The calls that have advanced a scripted battle.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Diary {
    start: Option<Moment>,
    steps: Vec<Step>,
}

impl Diary {
    /// Records a call to the rules.
    pub(super) fn write(&mut self, moment: Moment, order: &Order<'_>) {
        let (seat, deed) = match order {
            Order::Start { .. } => {
                self.start = Some(moment);
                return;
            }
            Order::Choose { seat, choice } => {
                let choice = serde_json::from_str(choice.get()).unwrap_or_default();
                (*seat, Deed::Choose(choice))
            }
            Order::Timeout { seat } => (*seat, Deed::Timeout(true)),
            Order::Leave { seat, .. } => (*seat, Deed::Leave(true)),
            Order::Look | Order::Team { .. } => return,
        };
        let reason = match order {
            Order::Leave { reason, .. } => Some((*reason).to_owned()),
            _ => None,
        };
        self.steps.push(Step { moment, seat, deed, reason });
    }

    /// Returns the complete record, or `None` if the battle has not started.
    pub(super) fn record(
        &self,
        pool: &Arc<Pool>,
        seed: &[u8; 16],
        players: &RawValue,
        fault: Option<&str>,
    ) -> Option<Record> {
        Some(Record {
            format: RECORD_FORMAT,
            rules: Played::from(&**pool.bundle()),
            seed: seed.iter().map(|byte| format!("{byte:02x}")).collect(),
            players: serde_json::from_str(players.get()).ok()?,
            rule_set: None,
            start: self.start?,
            steps: self.steps.clone(),
            fault: fault.map(str::to_owned),
        })
    }
}
