//! Invariants for battle reports: the counters match a recount, and statistics count each battle once.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use serverv2_generator::DAY_MS;
use serverv2_machine::limits::{PENDING_BYTES_MAX, PENDING_REPORTS_MAX};
use serverv2_machine::{
    Applied, Effect, ErasuresView, Machine, MemoryRecords, Outcome, PlayerId, ReportId,
    ReportMessages, ReportRow, ReportStatistics, ReportsView, RoomId, Score, Seat, Seats,
};

use crate::{CheckResult, count_records};

/// Model of all battles, built only from the effects.
#[derive(Default)]
pub(crate) struct ReportModel {
    players: BTreeMap<RoomId, Seats<PlayerId>>,
    results: BTreeMap<RoomId, Option<Outcome>>,
    stats: BTreeMap<PlayerId, [u64; 3]>,
}

impl ReportModel {
    pub(crate) fn observe(&mut self, applied: &Applied, records: &MemoryRecords) -> CheckResult {
        for effect in &applied.effects {
            match effect {
                Effect::RoomOpened { room, setup, .. } => {
                    self.players.insert(*room, setup.player_ids());
                }
                Effect::BattleEnded { room, outcome, .. } => {
                    self.results.insert(*room, outcome.filter(Outcome::is_decided));
                }
                Effect::ReportClosed { room, .. } => {
                    let result = self.results.get(room).copied();
                    prop_assert!(result.is_some(), "a report was closed before its battle");
                    let Some(Some(outcome)) = result else { continue };
                    let row = ReportsView::new(records).find(ReportId::for_room(*room));
                    for (seat, &player) in self.players[room].entries() {
                        if row.as_ref().is_some_and(|it| it.players[seat].is_erased()) {
                            prop_assert!(ErasuresView::new(records).contains(player));
                            continue;
                        }
                        let result_index = score_index(outcome, seat);
                        self.stats.entry(player).or_default()[result_index] += 1;
                    }
                }
                Effect::PlayerErased { player } => drop(self.stats.remove(player)),
                _ => {}
            }
        }
        Ok(())
    }

    pub(crate) fn compare(&self, machine: &Machine, records: &MemoryRecords) -> CheckResult {
        let view = ReportsView::new(records);
        // The external database has the statistics and the lists.
        if machine.uses_external_database() {
            prop_assert_eq!(view.pending_count().0, view.pending(usize::MAX).len() as u64);
            return Ok(());
        }
        for player in self.players.values().flatten().collect::<BTreeSet<_>>() {
            let stats = view.stats(*player).map(|it| [it.wins, it.losses, it.draws]);
            prop_assert_eq!(stats, self.stats.get(player).copied());
        }
        recount(records)
    }
}

/// Returns the index of a seat's score among wins, losses and draws.
pub(crate) fn score_index(outcome: Outcome, seat: Seat) -> usize {
    [Score::Won, Score::Lost, Score::Drew]
        .iter()
        .position(|it| Some(*it) == outcome.score(seat))
        .unwrap()
}

fn recount(records: &MemoryRecords) -> CheckResult {
    let view = ReportsView::new(records);
    let rows = view.newest(0, usize::MAX);
    prop_assert_eq!(view.count(), rows.len() as u64);
    let ended: Vec<&ReportRow> = rows.iter().filter(|row| row.end.is_some()).collect();
    let side = |at: usize| {
        let players = ended
            .iter()
            .filter_map(|row| row.players.get(Seat::ALL[at]))
            .filter(|player| !player.is_erased());
        players.collect::<BTreeSet<_>>().len()
    };
    let statistics = ReportStatistics {
        battles: ended.len() as u64,
        players: (side(0) + side(1)) as u64,
        since_day: ended.len() as u64,
        since_week: ended.len() as u64,
        seconds: ended.iter().filter_map(|row| row.end).map(|end| u64::from(end.seconds)).sum(),
    };
    prop_assert_eq!(view.statistics(0), statistics);
    let since = |day| ended.iter().filter(|it| it.started.0 >= day * DAY_MS).count() as u64;
    prop_assert_eq!(view.statistics(1).since_day, since(1));
    // Day 0 is a Thursday.
    prop_assert_eq!([3, 4].map(|day| view.statistics(day).since_week), [since(0), since(4)]);
    prop_assert_eq!(view.open_count(usize::MAX), rows.len() - ended.len());
    let pending = view.pending(usize::MAX);
    let (waiting, bytes) = view.pending_count();
    prop_assert_eq!(waiting, pending.len() as u64);
    prop_assert!(waiting <= PENDING_REPORTS_MAX && bytes <= PENDING_BYTES_MAX);
    let pending_rows = rows.iter().rev().filter(|row| row.messages == ReportMessages::Pending);
    prop_assert!(pending_rows.map(|row| row.room).eq(pending.iter().map(|it| it.room)));
    let deferred: Vec<_> = rows.iter().filter_map(|row| view.deferred(row.id())).collect();
    let deferred_rows = rows.iter().filter(|row| row.messages == ReportMessages::Deferred);
    prop_assert!(deferred_rows.map(|row| row.room).eq(deferred.iter().map(|it| it.room)));
    for report in pending.iter().chain(&deferred) {
        prop_assert!(
            view.pending_battle(report).is_some(),
            "a pending report has no set-up and inputs"
        );
    }
    let mut of_player: BTreeMap<PlayerId, Vec<ReportRow>> = BTreeMap::new();
    for row in &rows {
        prop_assert_eq!(view.find(ReportId::for_room(row.room)), Some(row.clone()));
        let messages = view.messages(row.id()).map(|it| it.len());
        match row.messages {
            ReportMessages::Stored(bytes) => prop_assert_eq!(messages, Some(bytes as usize)),
            _ => prop_assert_eq!(messages, None),
        }
        let unerased = row.players.iter().filter(|player| !player.is_erased());
        unerased.for_each(|it| of_player.entry(*it).or_default().push(row.clone()));
    }
    for (player, own) in of_player {
        prop_assert_eq!(view.count_of(player), own.len() as u64);
        prop_assert_eq!(
            view.newest_of(player, 1, 2),
            own.get(1..).unwrap_or_default()[..].iter().take(2).cloned().collect::<Vec<_>>()
        );
    }
    // Each report has one row, one id and one index entry per unerased player, and there are no orphaned chunks.
    let unerased =
        rows.iter().flat_map(|row| row.players.clone()).filter(|player| !player.is_erased());
    let count = |tag: u8| count_records(records, tag);
    prop_assert_eq!(
        [count(b'r'), count(b'i'), count(b'b')],
        [rows.len(), rows.len(), unerased.count()]
    );
    let stored = rows.iter().filter_map(|row| match row.messages {
        ReportMessages::Stored(bytes) => Some((bytes as usize).div_ceil(16 * 1024)),
        _ => None,
    });
    prop_assert_eq!(count(b'a'), stored.sum::<usize>());
    let failed = rows.iter().filter(|row| view.failure(row.id()).is_some());
    prop_assert_eq!(count(b'f'), failed.count());
    prop_assert_eq!(count(b'Q'), deferred.len());
    let unrendered = pending.len() + deferred.len();
    prop_assert!(count(b'w') >= unrendered && (unrendered > 0 || count(b'w') == 0));
    Ok(())
}
