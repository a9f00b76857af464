//! Writes the result, the report and the ratings of an ended battle again, from the cluster's result record.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serverv2_base::system::random::wall_ms;
use serverv2_config::Retention;
use serverv2_machine::limits::{RATINGS_SYNCED_MAX, RESTORED_MAX, RESULT_MS, ROOM_AGE_MAX_MS};
use serverv2_machine::{RatingsView, ReportId, ReportsView, ResultRecord, ResultsView};
use serverv2_raft::log_limited;

use super::is_rejected;
use crate::accounts::StoreError;
use crate::accounts::postgres::error::QueryError;
use crate::accounts::postgres::pool::PgTransaction;
use crate::accounts::postgres::{lost, marks, results};
use crate::reports::postgres::{CLOSE_TIMEOUT, PostgresReports, ReportWrite, write};

const MARK: &str = "checked battles";
/// Maximum number of battles in one check. While that many are incomplete, later ones wait.
const CHECKED_MAX: usize = 1_000;
/// Why a report that is written again has no messages. The cluster has dropped them.
const MESSAGES_LOST: &str = "lost by the database";

/// Up to which result the database has everything.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Mark {
    /// The number of the first result that has not been checked.
    next: u64,
    /// The earlier ones of which something was missing, usually a report that was still being rendered.
    incomplete: BTreeSet<u64>,
}

/// What the database lacks, by the numbers of the results.
#[derive(Default)]
struct Gaps {
    results: BTreeSet<u64>,
    reports: BTreeSet<u64>,
    ratings: BTreeSet<u64>,
    /// Whether the check has advanced, and has left later results for the next.
    has_more: bool,
}

impl PostgresReports {
    /// Returns whether there is more to do.
    pub(super) async fn repair_battles(
        &self,
        cluster: &str,
        retention: Retention,
    ) -> Result<bool, StoreError> {
        let check = |_| Box::pin(self.check_battles(cluster, retention));
        let Some(gaps) = self.database.query_with_timeout(CLOSE_TIMEOUT, check).await? else {
            return self.place_mark(cluster).await.map(|()| false);
        };
        let mut has_failed = false;
        for batch in self.results_at(gaps.results).chunks(RESTORED_MAX) {
            let records = || batch.iter().map(|(_, it)| it.clone()).collect();
            let write = |_| results::write(&self.database.pool, records());
            has_failed |= is_rejected(self.database.query(write).await)?;
        }
        for number in gaps.reports {
            has_failed |= is_rejected(self.rewrite_report(number).await)?;
        }
        has_failed |= is_rejected(self.rewrite_ratings(gaps.ratings).await)?;
        if has_failed && !gaps.has_more { Err(StoreError::Failed) } else { Ok(gaps.has_more) }
    }

    /// Gives this cluster its first mark. Earlier reports that are missing may have been deleted, and must not count twice.
    async fn place_mark(&self, cluster: &str) -> Result<(), StoreError> {
        let end = self.cluster.read(|_, records| ResultsView::new(records).numbers().end).value;
        let mark = Mark { next: self.first_missing(end).await?, ..Mark::default() };
        let place = |_| async {
            marks::commit(self.database.pool.begin().await?, cluster, MARK, &mark).await
        };
        self.database.query(place).await
    }

    /// Checks the next battles and advances the mark. Returns `None` if there is no mark.
    async fn check_battles(
        &self,
        cluster: &str,
        retention: Retention,
    ) -> Result<Option<Gaps>, QueryError> {
        let mut tx = self.database.pool.begin().await?;
        let Some(mark) = marks::read::<Mark>(&mut tx, cluster, MARK).await? else {
            return Ok(None);
        };
        let stored = self.cluster.read(|_, records| {
            let view = ResultsView::new(records);
            view.numbers().start..view.first_unstored()
        });
        let from = mark.next.max(stored.value.start);
        let room = CHECKED_MAX.saturating_sub(mark.incomplete.len()) as u64;
        let next = stored.value.end.clamp(from, from + room);
        let battles = self.results_at(mark.incomplete.iter().copied().chain(from..next));
        let mut gaps = Gaps { has_more: from < next && next < stored.value.end, ..Gaps::default() };
        let players: Vec<_> = battles.iter().flat_map(|(_, it)| it.players()).collect();
        let has_restored = lost::restore(&mut tx, &self.cluster, &players).await?;
        if !battles.is_empty() {
            gaps.results = lacking_results(&mut tx, &battles).await?;
            gaps.reports = lacking_reports(&mut tx, &battles, retention).await?;
            gaps.ratings = lacking_ratings(&mut tx, &battles).await?;
        }
        let incomplete = gaps.results.iter().chain(&gaps.reports).chain(&gaps.ratings);
        let advanced = Mark { next, incomplete: incomplete.copied().collect() };
        if advanced == mark && !has_restored {
            tx.end_read_only();
        } else {
            marks::commit(tx, cluster, MARK, &advanced).await?;
        }
        Ok(Some(gaps))
    }

    /// Returns the results with these numbers that have not expired. Log time, in which the cluster's expire, can be behind.
    fn results_at(&self, numbers: impl IntoIterator<Item = u64>) -> Vec<(u64, ResultRecord)> {
        let kept_from = wall_ms().saturating_sub(RESULT_MS);
        let read = |at| Some((at, self.cluster.read(|_, it| ResultsView::new(it).at(at)).value?));
        numbers.into_iter().filter_map(read).filter(|(_, it)| it.ended.0 > kept_from).collect()
    }

    /// Writes a report without its messages, unless the cluster still has the whole one, which the renderer writes.
    async fn rewrite_report(&self, number: u64) -> Result<(), StoreError> {
        let record = self.cluster.read(|_, records| {
            let record = ResultsView::new(records).at(number)?;
            let report = ReportsView::new(records).find(ReportId::for_room(record.room));
            report.is_none().then_some(record)
        });
        let Some(record) = record.value else { return Ok(()) };
        let (row, details) = record.to_report();
        let body = if record.outcome.is_some() { Err(MESSAGES_LOST) } else { Ok(None) };
        let close = |_| {
            Box::pin(write::close(&self.database.pool, &self.cluster, (&row, &details), body, None))
        };
        if self.database.query_with_timeout(CLOSE_TIMEOUT, close).await? == ReportWrite::Written {
            log_limited!(warn, ""; room.id = %record.room, "the database had lost a report; wrote it again without messages");
        }
        Ok(())
    }

    /// Writes the current ratings of these battles' players.
    async fn rewrite_ratings(&self, numbers: BTreeSet<u64>) -> Result<(), StoreError> {
        let mut current = BTreeMap::new();
        for (_, record) in self.results_at(numbers) {
            let Some(rule_set) = &record.rule_set else { continue };
            for player in record.players() {
                let rating =
                    self.cluster.read(|_, it| RatingsView::new(it).rating(player, rule_set));
                current.extend(rating.value.map(|it| ((player, rule_set.clone()), it)));
            }
        }
        let ratings = current.into_iter().map(|((player, rule_set), it)| (player, rule_set, it));
        for batch in Vec::from_iter(ratings).chunks(RATINGS_SYNCED_MAX) {
            self.write_results_first().await?;
            // The writer of ratings merges the older rows that this returns.
            self.write_ratings(batch).await?;
        }
        Ok(())
    }
}

async fn lacking_results(
    tx: &mut PgTransaction,
    battles: &[(u64, ResultRecord)],
) -> Result<BTreeSet<u64>, QueryError> {
    let ids: Vec<_> = battles.iter().map(|(_, it)| ReportId::for_room(it.room)).collect();
    let stored = results::stored(tx, &ids).await?;
    Ok(battles.iter().zip(ids).filter(|(_, id)| !stored.contains(id)).map(|(it, _)| it.0).collect())
}

/// Skips the reports that a sweep may have deleted (`sweep.rs`), by the same clock.
async fn lacking_reports(
    tx: &mut PgTransaction,
    battles: &[(u64, ResultRecord)],
    retention: Retention,
) -> Result<BTreeSet<u64>, QueryError> {
    let sql = "select b.number from unnest($1::bigint[], $2::text[], $3::bigint[]) as b (number, id, since) \
        where to_timestamp(b.since / 1000.0) > clock_timestamp() - $4 * interval '1 millisecond' \
        and not exists (select from battle_records r where r.id = b.id and r.ended_at is not null)";
    let (mut numbers, mut ids, mut since) = (Vec::new(), Vec::new(), Vec::new());
    for (number, it) in battles.iter().filter(|(_, it)| it.has_report) {
        let is_long = it.ended.0.saturating_sub(it.started.0) > ROOM_AGE_MAX_MS;
        numbers.push(number.cast_signed());
        ids.push(ReportId::for_room(it.room).to_string());
        since.push(if is_long { it.ended } else { it.started }.0.cast_signed());
    }
    let values = [numbers.into(), ids.into(), since.into(), (retention.reports_ms as f64).into()];
    numbers_in(&tx.rows(sql, &values).await?)
}

/// Skips the players who have no row, as a write of ratings does.
async fn lacking_ratings(
    tx: &mut PgTransaction,
    battles: &[(u64, ResultRecord)],
) -> Result<BTreeSet<u64>, QueryError> {
    let sql = "select b.number from unnest($1::bigint[], $2::text[], $3::text[], $4::bigint[], $5::bigint[]) \
        as b (number, player, rule_set, games, updated) join players p on p.id = b.player \
        where not exists (select from player_elo_ratings r where r.player_id = b.player and r.rule_set_id = b.rule_set \
            and r.games_played >= b.games and r.updated_at >= to_timestamp(b.updated / 1000.0))";
    let (mut players, mut rule_sets) = (Vec::new(), Vec::new());
    let (mut numbers, mut games, mut updated) = (Vec::new(), Vec::new(), Vec::new());
    for (number, record) in battles {
        for seat in &record.seats {
            if let (Some(rule_set), Some((_, after))) = (&record.rule_set, &seat.rating) {
                numbers.push(number.cast_signed());
                players.push(seat.player.to_string());
                rule_sets.push(rule_set.to_string());
                games.push(i64::from(after.games()));
                updated.push(after.updated.0.cast_signed());
            }
        }
    }
    let values = [numbers.into(), players.into(), rule_sets.into(), games.into(), updated.into()];
    numbers_in(&tx.rows(sql, &values).await?)
}

fn numbers_in(rows: &[tokio_postgres::Row]) -> Result<BTreeSet<u64>, QueryError> {
    rows.iter().map(|row| Ok(row.try_get::<_, i64>(0)?.cast_unsigned())).collect()
}
