//! I22: a player loses only time that was their own. Each session's ledger must cover what its clock was charged, and every
//! timeout, forfeit and no-show. No fault excuses more.

mod charges;
mod results;

use super::Findings;
use crate::evidence::{Evidence, Fault};
use crate::record::Nanos;
use crate::record::ledger::{LedgerEvent, MS};

/// Time before and after a fault that it can make the server give back: a node reports once per second, and a lost one is
/// noticed after three.
const BEFORE_FAULT: Nanos = 1_500 * MS;
const AFTER_FAULT: Nanos = 3_000 * MS;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    for ((player, _), entries) in &evidence.ledgers {
        charges::check(evidence, player, entries, &mut findings);
        if let Some((at, _)) = entries.iter().find(|(_, it)| it.event == LedgerEvent::Stuck) {
            findings
                .add_violation(*at, format!("the battle of {player} did not end after healing"));
        }
    }
    for result in &evidence.results {
        results::check(evidence, result, &mut findings);
    }
    let unread = evidence.observations.iter().filter(|it| it.kind == "results-unread");
    findings.undecided.extend(unread.map(|it| format!("the results are unknown: {}", it.result)));
    findings
}

/// Returns how much of this interval a fault can have affected.
fn overlap(fault: &Fault, from: Nanos, to: Nanos) -> Nanos {
    let begins = fault.begins.saturating_sub(BEFORE_FAULT);
    fault.ends.saturating_add(AFTER_FAULT).min(to).saturating_sub(begins.max(from))
}

#[cfg(test)]
mod tests;
