//! What the cluster has recorded about a battle's end, which sockets are told when its room closes.

use std::sync::Arc;

use serverv2_machine::{
    Machine, RULES_FAILED, Records, ReportId, ReportsView, ResultRecord, RoomId,
};

use crate::engine::owned::NodeTrouble;

/// The details of `roomClosed`.
#[derive(Clone, Debug, Default)]
pub struct Closing {
    /// Why the socket gets no `BATTLE_END`.
    pub reason: Option<&'static str>,
    /// The result, if the battle has ended.
    pub result: Option<Arc<ResultRecord>>,
}

impl Closing {
    /// Reads the end of a battle. Its rules may have failed on another node only, for example at their time limit.
    pub fn read(machine: &Machine, records: &dyn Records, room: RoomId) -> Self {
        let result = machine.result_of(records, room).map(Arc::new);
        let has_failed = match result.as_deref() {
            Some(it) if it.outcome.is_some() => false,
            Some(it) if &*it.reason == RULES_FAILED => true,
            _ => ReportsView::new(records).failure(ReportId::for_room(room)).is_some(),
        };
        Self { reason: has_failed.then_some(RULES_FAILED), result }
    }

    /// Adds a failure of the rules that only this replica knows of. A node that lacks a process has seen none.
    #[must_use]
    pub fn or_failure_of(self, replica: Option<&super::Replica>) -> Self {
        let replica = replica.filter(|it| !matches!(it.trouble(), Some(NodeTrouble::NoProcess(_))));
        let has_failed = replica.is_some_and(|it| it.error().is_some() && !it.is_over());
        Self { reason: has_failed.then_some(RULES_FAILED).or(self.reason), ..self }
    }
}
