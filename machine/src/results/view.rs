//! Finds the result of any ended battle, with or without a record.

use std::sync::Arc;

use super::{DISCONNECT, ResultRecord, ResultsView};
use crate::battles::input::Input;
use crate::battles::outcome::BattleResult;
use crate::clock::WallTime;
use crate::correspondence::CorrespondenceView;
use crate::ids::RoomId;
use crate::records::Records;
use crate::reports::{ReportId, ReportsView};
use crate::state::Machine;

impl Machine {
    /// Returns the result of an ended battle, for as long as the cluster has its record, its room or its summary.
    pub fn result_of(&self, records: &dyn Records, id: RoomId) -> Option<ResultRecord> {
        ResultsView::new(records).get(id).or_else(|| self.derived_result(records, id))
    }

    /// Returns whether a restore would keep a battle's result as far as this cluster can ensure it: the external database
    /// has it, or there is none.
    pub fn is_result_final(&self, records: &dyn Records, id: RoomId) -> bool {
        let view = ResultsView::new(records);
        !self.uses_external_database()
            || view.number_of(ReportId::for_room(id)).is_none_or(|at| at < view.first_unstored())
    }

    fn derived_result(&self, records: &dyn Records, id: RoomId) -> Option<ResultRecord> {
        if let Some(row) = CorrespondenceView::new(records).get(id) {
            let (told, ended) = row.end?;
            let mut record = ResultRecord::derived(id, &row.players, &told, ended);
            record.seats.iter_mut().zip(row.names).for_each(|(seat, name)| seat.name = name);
            (record.rule_set, record.started) = (Some(row.rule_set), row.started);
            return Some(ResultRecord { is_correspondence: true, is_scripted: true, ..record });
        }
        let room = self.rooms.get(id)?;
        let end = room.end.as_ref()?;
        let outcome = end.result.map(|(outcome, _)| outcome);
        let has_left = outcome.is_some_and(|it| it.is_disconnect(&room.inputs));
        let (reports, report) = (ReportsView::new(records), ReportId::for_room(id));
        let reason = match room.inputs.last().map(|it| &it.input) {
            Some(Input::FinalResult { reason, .. }) => Some(Arc::clone(reason)),
            _ => reports.details(report).reason.or_else(|| has_left.then(|| DISCONNECT.into())),
        };
        let estimate = WallTime(room.setup.wall.0.saturating_add(end.at.ms_since(room.setup.at)));
        let ended = reports.find(report).and_then(|it| it.end).map_or(estimate, |it| it.at);
        Some(self.result_in(records, (id, room), &BattleResult { outcome, reason }, ended))
    }
}
