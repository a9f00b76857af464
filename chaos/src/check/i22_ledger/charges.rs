//! Part of I22: after each move, the player's clock has been charged no more than their own time, and not much less than
//! the time for which they deliberately held a prompt.

use super::{AFTER_FAULT, overlap};
use crate::check::Findings;
use crate::evidence::{Evidence, seconds};
use crate::record::Nanos;
use crate::record::ledger::{Clock, Ledger, LedgerEntry, LedgerEvent, MS, Request};

/// What may go uncharged without a fault, besides half of the time. A node does not charge the time for which a busy host
/// has starved it.
const UNCHARGED_MAX: Nanos = 500 * MS;

/// Reports the first wrong charge in a session's ledger.
pub(super) fn check(
    evidence: &Evidence,
    player: &str,
    entries: &[(Nanos, LedgerEntry)],
    findings: &mut Findings,
) {
    let (mut ledger, mut thought) = (Ledger::default(), 0);
    // The clock that shows a move can arrive before its ack, or after it.
    let (mut since_choice, mut awaits_clock) = (None, false);
    for (at, entry) in entries {
        let moves = ledger.moves();
        ledger.add(*at, entry);
        let mut shown = None;
        match &entry.event {
            LedgerEvent::Thought { ms } => thought += ms * MS,
            LedgerEvent::Sent { request: Request::Choice(_), .. } => since_choice = None,
            LedgerEvent::Clock(clock) => {
                since_choice = Some(clock);
                shown = since_choice.filter(|_| std::mem::take(&mut awaits_clock));
                if let Some(what) = early_timeout(clock, &ledger) {
                    return findings.add_violation(*at, format!("{player} {what}"));
                }
            }
            _ if ledger.moves() > moves => (shown, awaits_clock) = (since_choice, true),
            _ => {}
        }
        let Some((clock, charged)) = shown.and_then(|it| Some((it, charged(it)?))) else {
            continue;
        };
        findings.count_item();
        let reason = if charged > ledger.covered_in_battle() {
            format!("the ledger covers {:.2} s", seconds(ledger.covered_in_battle()))
        } else if !clock.is_running() && charged < least_charge(evidence, entries, thought, *at) {
            format!("had thought for {:.2} s", seconds(thought))
        } else {
            continue;
        };
        let (charged, moves) = (seconds(charged), ledger.moves());
        let what = format!("{player} was charged {charged:.2} s by move {moves}, but {reason}");
        return findings.add_violation(*at, what);
    }
}

/// Returns the least that this much thinking must have cost by `now`.
fn least_charge(
    evidence: &Evidence,
    entries: &[(Nanos, LedgerEntry)],
    thought: Nanos,
    now: Nanos,
) -> Nanos {
    let first = |event| entries.iter().find(|(_, it)| it.event == event).map(|(at, _)| *at);
    let matched_at = first(LedgerEvent::Matched).unwrap_or_default();
    // A busy host can cause an election or the loss of a node, for a time that is not recorded.
    let term_at = |time| {
        let samples = evidence.samples.iter().take_while(|(at, ..)| *at <= time);
        samples.map(|(.., status)| status.term).max()
    };
    if thought == 0
        || first(LedgerEvent::Lost).is_some_and(|at| at < now)
        || term_at(matched_at) != term_at(now + AFTER_FAULT)
    {
        return 0;
    }
    let faults = evidence.faults.iter().filter(|fault| fault.is_node_fault());
    let trouble: Nanos = faults.map(|fault| overlap(fault, matched_at, now)).sum();
    (thought / 2).saturating_sub(UNCHARGED_MAX + trouble)
}

/// Returns the time that a clock shows for the turns that are over, if it can be told.
fn charged(clock: &Clock) -> Option<Nanos> {
    let current = match clock.state.as_str() {
        "paused" => 0,
        "running" => {
            clock.turn.filter(|it| it.left_ms > 0).map(|it| it.ms.saturating_sub(it.left_ms))?
        }
        _ => return None,
    };
    clock.total.map(|it| it.ms.saturating_sub(it.left_ms + current) * MS)
}

/// Describes a turn in which the server chose for the player, unless their ledger covers it.
fn early_timeout(clock: &Clock, ledger: &Ledger) -> Option<String> {
    let (limit, covered) = (clock.turn?.ms * MS, ledger.covered_in_one_turn());
    (clock.state == "timeout" && covered < limit).then(|| {
        let (limit, covered) = (seconds(limit), seconds(covered));
        format!("ran out of a turn of {limit} s, but the ledger covers {covered:.2} s")
    })
}
