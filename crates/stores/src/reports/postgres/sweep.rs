//! The cleanup that the Node server does daily and hourly (contract 6.3), in small statements so that no row stays
//! locked for long. Concurrent sweeps by two nodes are harmless, and locked rows are left for the next sweep.

use crate::records::{Database, RecordsError};

/// Maximum number of rows that one statement updates or deletes.
const ROWS: i64 = 500;

/// Closes rows that have been open for longer than `open_ms`.
pub(super) async fn abandoned(
    database: &Database,
    open_ms: u64,
    ours: &[String],
) -> Result<u64, RecordsError> {
    let sql = "update battle_records set ended_at = now(), battle_result = 'abandoned', \
               end_reason = 'timeout', \
               duration_seconds = \
                   least(greatest(1, round(extract(epoch from now() - started_at))), 2147483647)::integer \
               where id in (select id from battle_records \
                   where ended_at is null and started_at < now() - $1 * interval '1 millisecond' \
                   and id <> all($2) limit $3 for update skip locked)";
    repeat(database, sql, open_ms, ours).await
}

/// Deletes the rows of battles that started more than `reports_ms` ago.
pub(super) async fn old(
    database: &Database,
    reports_ms: u64,
    ours: &[String],
) -> Result<u64, RecordsError> {
    let sql = "delete from battle_records where id in (select id from battle_records \
                   where started_at < now() - $1 * interval '1 millisecond' \
                   and id <> all($2) limit $3 for update skip locked)";
    repeat(database, sql, reports_ms, ours).await
}

async fn repeat(
    database: &Database,
    sql: &'static str,
    age_ms: u64,
    ours: &[String],
) -> Result<u64, RecordsError> {
    let mut all = 0;
    loop {
        let swept = database.ask(|_| async {
            let mut work = database.pool.begin().await?;
            let values = [(age_ms as f64).into(), ours.to_vec().into(), ROWS.into()];
            let swept = work.run(sql, &values).await?;
            work.commit().await?;
            Ok(swept)
        });
        let swept = swept.await?;
        all += swept;
        if swept < ROWS.unsigned_abs() {
            return Ok(all);
        }
        tokio::time::sleep(crate::reports::SWEEP_PACE).await;
    }
}
