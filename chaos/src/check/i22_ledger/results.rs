//! Part of I22: the ledgers cover every timeout, forfeit, no-show and abort, and equally idle seats share a place.
//!
//! Forfeits, no-shows and aborts are judged only at tables with tight clocks, whose players state their deadlines.

use super::overlap;
use crate::check::Findings;
use crate::evidence::{Evidence, RecordedResult, seconds};
use crate::record::ledger::{Ledger, LedgerEntry, LedgerEvent, MS};
use crate::record::{Nanos, SeatResult};

/// The shortest time limit, which is assumed for a player who never saw their clock.
const LIMIT_MIN: Nanos = 1_000 * MS;

/// A seat's result, and its ledger at the end of the battle.
struct Seat<'a> {
    result: &'a SeatResult,
    entries: &'a [(Nanos, LedgerEntry)],
    ledger: Ledger,
}

pub(super) fn check(evidence: &Evidence, result: &RecordedResult, findings: &mut Findings) {
    // Without the log, it is unknown which session had a seat, and when the battle ended.
    let Some(history) = evidence.replay.rooms.get(&result.room) else { return };
    let logged_at = |index: u64| evidence.applied_log.first_logged_at.get(&index).copied();
    let Some((opened, ended)) = logged_at(history.opened).zip(history.ended.and_then(logged_at))
    else {
        return;
    };
    let seats = result.seats.iter().filter_map(|it| Seat::at_end(evidence, it, opened, ended));
    let (seats, room): (Vec<_>, _) = (seats.collect(), &result.room);
    // A forfeit before the start ends the battle, and whoever is not ready then counts as a no-show.
    let has_forfeit = seats.iter().any(Seat::covers_grace);
    for seat in &seats {
        let SeatResult { player, status, .. } = seat.result;
        let (is_covered, covered) = match (status.as_str(), seat.terms()) {
            ("timed_out", _) => (seat.covers_clock(), seat.ledger.covered_in_battle()),
            ("left", Some(_)) => (seat.covers_grace(), seat.ledger.covered_absence().unwrap_or(0)),
            ("no_show", Some((_, ready))) => {
                (has_forfeit || seat.ledger.covered() >= ready, seat.ledger.covered())
            }
            _ => continue,
        };
        findings.count_item();
        if !is_covered {
            let what = format!(
                "{player} has the status {status} in {room}, but the ledger covers only {:.2} s",
                seconds(covered)
            );
            findings.add_violation(ended, what);
        }
    }
    let is_blameless = |seat: &Seat<'_>| {
        seat.terms().is_some() && seat.result.status == "played" && !seat.covers_clock()
    };
    if !result.is_aborted {
        check_idle_seats(evidence, room, &seats, (opened, ended), findings);
    } else if !has_forfeit && seats.len() == result.seats.len() && seats.iter().all(is_blameless) {
        findings.add_violation(ended, format!("{room} was aborted, although all were playing"));
    }
}

/// Checks that the idle seats whose nodes had no trouble share a place.
fn check_idle_seats(
    evidence: &Evidence,
    room: &str,
    seats: &[Seat<'_>],
    (opened, ended): (Nanos, Nanos),
    findings: &mut Findings,
) {
    let is_trouble = |(_, entry): &(Nanos, LedgerEntry)| match entry.event {
        LedgerEvent::Opened { node } => {
            evidence.faults.iter().any(|it| it.targets(node) && overlap(it, opened, ended) > 0)
        }
        LedgerEvent::Lost => true,
        _ => false,
    };
    let is_idle = |seat: &&Seat<'_>| {
        seat.entries.iter().any(|(_, it)| it.event == LedgerEvent::Idles)
            && seat.events().any(|it| matches!(it, LedgerEvent::Clock(clock) if clock.is_running()))
            && !seat.entries.iter().any(is_trouble)
    };
    let idle: Vec<&SeatResult> = seats.iter().filter(is_idle).map(|it| it.result).collect();
    // The last player who remains wins before their own time runs out.
    if idle.len() < 2 || idle.iter().all(|it| it.status != "timed_out") {
        return;
    }
    findings.count_item();
    if idle.iter().any(|it| it.place != idle[0].place) {
        let places: Vec<_> = idle.iter().map(|it| it.place).collect();
        findings.add_violation(
            ended,
            format!("equally idle seats of {room} got the places {places:?}"),
        );
    }
}

impl<'a> Seat<'a> {
    /// Returns `None` unless exactly one of the player's sessions can have had the seat, and it has a ledger.
    fn at_end(
        evidence: &'a Evidence,
        result: &'a SeatResult,
        opened: Nanos,
        ended: Nanos,
    ) -> Option<Self> {
        let ledgers = evidence.ledgers.range((result.player.clone(), String::new())..);
        let ledgers = ledgers.take_while(|((player, _), _)| *player == result.player);
        let ledgers: Vec<_> = ledgers.map(|(_, entries)| entries.as_slice()).collect();
        let is_meanwhile = |entries: &&[(Nanos, LedgerEntry)]| {
            let is_over =
                |(at, it): &(Nanos, LedgerEntry)| *at < opened && it.event == LedgerEvent::Over;
            let has_finished =
                entries.iter().any(is_over) && entries.last().is_some_and(|(at, _)| *at < opened);
            !has_finished && entries.first().is_some_and(|(at, _)| *at < ended)
        };
        let [entries] = ledgers.into_iter().filter(is_meanwhile).collect::<Vec<_>>()[..] else {
            return None;
        };
        // A starved client reads a prompt only after its time has run out.
        let last =
            entries.iter().rposition(|(at, it)| at.saturating_sub(it.late_ms * MS) <= ended)?;
        let mut ledger = Ledger::default();
        entries[..=last].iter().for_each(|(at, entry)| ledger.add(*at, entry));
        ledger.advance(ended);
        Some(Self { result, entries, ledger })
    }

    fn events(&self) -> impl Iterator<Item = &LedgerEvent> {
        self.entries.iter().map(|(_, entry)| &entry.event)
    }

    /// Returns the grace period and the time to get ready.
    fn terms(&self) -> Option<(Nanos, Nanos)> {
        self.events().find_map(|event| match event {
            LedgerEvent::Terms { grace_ms, ready_ms } => Some((grace_ms * MS, ready_ms * MS)),
            _ => None,
        })
    }

    fn covers_grace(&self) -> bool {
        self.terms().is_some_and(|(grace, _)| self.ledger.covered_absence() >= Some(grace))
    }

    fn covers_clock(&self) -> bool {
        let (total, turn) = (self.ledger.covered_in_battle(), self.ledger.covered_in_one_turn());
        let clocks = self.events().filter_map(|event| match event {
            LedgerEvent::Clock(clock) => Some(clock),
            _ => None,
        });
        let covers = clocks.map(|clock| {
            clock.total.is_some_and(|it| total >= it.ms * MS)
                || clock.turn.is_some_and(|it| turn >= it.ms * MS)
        });
        covers.max().unwrap_or(total >= LIMIT_MIN)
    }
}
