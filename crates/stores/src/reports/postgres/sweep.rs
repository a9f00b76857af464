//! The cleanup that the Node server does daily and hourly (docs/protocol §6.3), in small statements so that no row
//! stays locked for long. Concurrent sweeps by two nodes are harmless, and locked rows are left for the next sweep.
//!
//! Rows that other programs have written are swept only with a period that the operator has set.

use serverv2_config::Retention;

use crate::accounts::postgres::IS_OWN_REPORT;
use crate::accounts::postgres::pool::{SCAN_TIMEOUT, SET_SCAN_TIMEOUT};
use crate::accounts::{Database, StoreError};

/// Maximum number of rows that one statement updates or deletes.
const BATCH_ROWS: i64 = 500;

/// Marks battles as abandoned if they have no end `open_ms` after their start. Skips the ids in `unwritten`, whose
/// reports the cluster has yet to write.
pub(super) async fn close_abandoned(
    database: &Database,
    retention: Retention,
    unwritten: &[String],
) -> Result<u64, StoreError> {
    let rows = rows_covered(retention.closes_foreign);
    let sql = format!(
        "update battle_records set ended_at = now(), battle_result = 'abandoned', \
               end_reason = 'timeout', \
               duration_seconds = \
                   least(greatest(1, round(extract(epoch from now() - started_at))), 2147483647)::integer \
               where id in (select id from battle_records \
                   where ended_at is null and started_at < now() - $1 * interval '1 millisecond' \
                   and id <> all($2) and {rows} limit $3 for update skip locked)"
    );
    run_in_batches(database, &sql, retention.open_ms, unwritten).await
}

/// Deletes the rows of battles that started more than `reports_ms` ago. A battle that lasted longer than a live one
/// can counts from its end.
pub(super) async fn delete_old(
    database: &Database,
    retention: Retention,
    unwritten: &[String],
) -> Result<u64, StoreError> {
    let rows = rows_covered(retention.deletes_foreign);
    let sql = format!(
        "delete from battle_records where id in (select id from battle_records \
                   where started_at < now() - $1 * interval '1 millisecond' \
                   and (ended_at is null or ended_at < started_at + interval '4 hours' \
                        or ended_at < now() - $1 * interval '1 millisecond') \
                   and id <> all($2) and {rows} limit $3 for update skip locked)"
    );
    run_in_batches(database, &sql, retention.reports_ms, unwritten).await
}

fn rows_covered(includes_foreign: bool) -> &'static str {
    if includes_foreign { "true" } else { IS_OWN_REPORT }
}

async fn run_in_batches(
    database: &Database,
    sql: &str,
    age_ms: u64,
    unwritten: &[String],
) -> Result<u64, StoreError> {
    let mut total = 0;
    loop {
        let swept = database.query_with_timeout(SCAN_TIMEOUT, |_| {
            Box::pin(async {
                let mut tx = database.pool.begin().await?;
                // It may have to pass over years of foreign rows.
                tx.run(SET_SCAN_TIMEOUT, &[]).await?;
                let values = [(age_ms as f64).into(), unwritten.to_vec().into(), BATCH_ROWS.into()];
                let swept = tx.run(sql, &values).await?;
                tx.commit().await?;
                Ok(swept)
            })
        });
        let swept = swept.await?;
        total += swept;
        if swept < BATCH_ROWS.unsigned_abs() {
            return Ok(total);
        }
        tokio::time::sleep(crate::reports::SWEEP_STEP_DELAY).await;
    }
}
