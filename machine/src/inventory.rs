//! Counts what a state holds, for an operator who checks a backup.

use crate::records::{Counter, KeyKind, MemoryRecords, Records};
use crate::reports::ReportReader as _;
use crate::state::Machine;

/// Collects the few records that have the totals.
#[derive(Default)]
pub struct Inventory(MemoryRecords);

impl Inventory {
    /// Takes note of a record.
    pub fn add(&mut self, key: Vec<u8>, value: &[u8]) {
        if KeyKind::COUNTER.contains(&key) {
            self.0.set(key, Some(value.into()));
        }
    }

    /// Returns the totals with their names. Those that an external database has are left out.
    pub fn totals(&self, machine: &Machine) -> Vec<(&'static str, u64)> {
        let records: &dyn Records = &self.0;
        let count = |counter| records.counter(counter);
        let span = |first, next| count(next).saturating_sub(count(first));
        let live = machine.rooms.iter().filter(|(_, it)| it.is_live() && !it.is_correspondence());
        let mut totals = vec![
            ("live battles", live.count() as u64),
            ("correspondence battles", count(Counter::RunningGames)),
            ("results", span(Counter::FirstResult, Counter::NextResult)),
            ("logins", machine.token_counts(records).0 as u64),
            ("bans", count(Counter::Bans)),
            ("erasures", count(Counter::Erasures)),
            ("unsent webhooks", count(Counter::PendingWebhooks)),
        ];
        if !machine.uses_external_database() {
            totals.push(("players", count(Counter::Players)));
            totals.push(("reports", span(Counter::FirstReport, Counter::NextReport)));
        }
        totals
            .extend(Some(("boardgame.io matches", count(Counter::Matches))).filter(|it| it.1 > 0));
        totals
    }
}
