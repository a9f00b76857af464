//! Queries for the routes of contract 1.9. Rows written by other programs are returned as they are.

use std::sync::Arc;

use serde_json::value::RawValue;
use serverv2_machine::{PlayerId, PlayerStats, ReportStatistics, Seat, WallTime};
use tokio_postgres::Row;

use crate::records::postgres::pool::Pool;
use crate::records::postgres::trouble::Trouble;
use crate::records::postgres::value::Value;
use crate::reports::{End, FoundPlayer, Metadata, Page, PlayerReport, Report, ReportBody, Side};

/// The columns that [`report_of`] reads. Times are in milliseconds since the Unix epoch.
macro_rules! report_columns {
    () => {
        "id, player_a_id, player_a_name, player_b_id, player_b_name, \
         floor(extract(epoch from started_at) * 1000)::bigint, \
         floor(extract(epoch from coalesce(created_at, started_at)) * 1000)::bigint, \
         floor(extract(epoch from ended_at) * 1000)::bigint, coalesce(duration_seconds, 1)::bigint, \
         winner_id, battle_result::text, end_reason::text, coalesce(metadata, '{}')::text, \
         metadata ->> 'endReason'"
    };
}

/// Number of those columns.
const COLUMNS: usize = 14;

fn report_of(row: &Row) -> Result<Report, Trouble> {
    let text = |column| Ok::<String, Trouble>(row.try_get(column)?);
    let time = |column| Ok::<_, Trouble>(wall(row.try_get(column)?));
    let sides =
        [Side { player: text(1)?, name: text(2)? }, Side { player: text(3)?, name: text(4)? }];
    let winner: Option<String> = row.try_get(9)?;
    let winner = winner.and_then(|won| sides.iter().position(|side| side.player == won));
    let ended: Option<i64> = row.try_get(7)?;
    let seconds = count(row.try_get(8)?).try_into().unwrap_or(u32::MAX);
    Ok(Report {
        winner,
        end: ended.map(|at| End { at: wall(at), seconds }),
        id: text(0)?,
        sides,
        started: time(5)?,
        created: time(6)?,
        result: text(10)?.into(),
        reason: Report::reason_from_column(text(11)?, row.try_get(13)?).into(),
        metadata: Metadata::Stored(raw(text(12)?, "{}")),
    })
}

fn wall(ms: i64) -> WallTime {
    WallTime(count(ms))
}

fn count(number: i64) -> u64 {
    u64::try_from(number).unwrap_or_default()
}

/// Wraps JSON text from the database. Falls back to `otherwise` if it does not parse.
fn raw(text: String, otherwise: &str) -> Box<RawValue> {
    RawValue::from_string(text).unwrap_or_else(|_| {
        RawValue::from_string(otherwise.to_owned()).expect("the fallback is valid JSON")
    })
}

/// Returns whether the text contains NUL, which no row can contain and the database rejects as a parameter.
fn is_no_text(text: &str) -> bool {
    text.contains('\0')
}

fn place(offset: u64, limit: usize) -> (i64, i64) {
    (i64::try_from(offset).unwrap_or(i64::MAX), i64::try_from(limit).unwrap_or(i64::MAX))
}

/// Runs one query in its own transaction and returns its rows.
async fn rows(pool: &Arc<Pool>, sql: &str, values: &[Value<'_>]) -> Result<Vec<Row>, Trouble> {
    let mut work = pool.begin().await?;
    let rows = work.rows(sql, values).await?;
    work.was_looking();
    Ok(rows)
}

pub(super) async fn nothing(pool: &Arc<Pool>) -> Result<(), Trouble> {
    rows(pool, "select 1", &[]).await?;
    Ok(())
}

/// Returns a page of report rows and the total count.
async fn counted(
    pool: &Arc<Pool>,
    of: &'static str,
    player: Option<&str>,
    offset: u64,
    limit: usize,
) -> Result<(Vec<Row>, u64), Trouble> {
    let (offset, limit) = place(offset, limit);
    let mut work = pool.begin().await?;
    let mut values: Vec<Value<'_>> = player.map(Into::into).into_iter().collect();
    let total = work.row(&format!("select count(*) from battle_records{of}"), &values).await?;
    let total: i64 = total.map(|row| row.try_get(0)).transpose()?.unwrap_or_default();
    let sql = format!(
        "select {} from battle_records{of} order by started_at desc, id limit ${} offset ${}",
        report_columns!(),
        values.len() + 1,
        values.len() + 2,
    );
    values.extend([limit.into(), offset.into()]);
    let rows = work.rows(&sql, &values).await?;
    work.was_looking();
    Ok((rows, count(total)))
}

pub(super) async fn page(
    pool: &Arc<Pool>,
    offset: u64,
    limit: usize,
) -> Result<Page<Report>, Trouble> {
    let (rows, total) = counted(pool, "", None, offset, limit).await?;
    Ok(Page { rows: rows.iter().map(report_of).collect::<Result<_, _>>()?, total })
}

pub(super) async fn find(pool: &Arc<Pool>, id: &str) -> Result<Option<Report>, Trouble> {
    if is_no_text(id) {
        return Ok(None);
    }
    let sql = concat!("select ", report_columns!(), " from battle_records where id = $1");
    rows(pool, sql, &[id.into()]).await?.first().map(report_of).transpose()
}

/// Returns a report and its messages from a single query, so that they are consistent.
pub(super) async fn whole(
    pool: &Arc<Pool>,
    id: &str,
) -> Result<Option<(Report, ReportBody)>, Trouble> {
    let sql = concat!(
        "select ",
        report_columns!(),
        ", coalesce(battle_messages, '[]')::text, coalesce(final_state, '{}')::text \
         from battle_records where id = $1"
    );
    let rows = rows(pool, sql, &[id.into()]).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    let messages = raw(row.try_get(COLUMNS)?, "[]");
    let final_state = raw(row.try_get(COLUMNS + 1)?, "{}");
    Ok(Some((report_of(row)?, ReportBody { messages, final_state })))
}

pub(super) async fn page_of(
    pool: &Arc<Pool>,
    player: &str,
    offset: u64,
    limit: usize,
) -> Result<Page<PlayerReport>, Trouble> {
    if is_no_text(player) {
        return Ok(Page { rows: Vec::new(), total: 0 });
    }
    let of = " where player_a_id = $1 or player_b_id = $1";
    let (rows, total) = counted(pool, of, Some(player), offset, limit).await?;
    let seen = |row| {
        let report = report_of(row)?;
        Ok(PlayerReport { own: usize::from(report.sides[0].player != player), report })
    };
    Ok(Page { rows: rows.iter().map(seen).collect::<Result<_, Trouble>>()?, total })
}

/// Reads wins, losses, draws and the update time from a row, starting at column `first`.
fn stats_of(row: &Row, first: usize) -> Result<PlayerStats, Trouble> {
    let number = |column: usize| Ok::<_, Trouble>(count(row.try_get(first + column)?));
    Ok(PlayerStats {
        wins: number(0)?,
        losses: number(1)?,
        draws: number(2)?,
        updated: WallTime(number(3)?),
    })
}

pub(super) async fn stats(pool: &Arc<Pool>, player: &str) -> Result<Option<PlayerStats>, Trouble> {
    if is_no_text(player) {
        return Ok(None);
    }
    let sql = "select coalesce(wins, 0)::bigint, coalesce(losses, 0)::bigint, coalesce(draws, 0)::bigint, \
               coalesce(floor(extract(epoch from updated_at) * 1000), 0)::bigint \
               from player_stats where player_id = $1";
    rows(pool, sql, &[player.into()]).await?.first().map(|row| stats_of(row, 0)).transpose()
}

/// "Today" and "this week" use the database's date, as in `get_battle_statistics`.
pub(super) async fn statistics(pool: &Arc<Pool>) -> Result<ReportStatistics, Trouble> {
    let sql = "select count(*), count(distinct player_a_id) + count(distinct player_b_id), \
               count(*) filter (where started_at >= current_date), \
               count(*) filter (where started_at >= date_trunc('week', current_date::timestamptz)), \
               coalesce(sum(duration_seconds), 0)::bigint \
               from battle_records where ended_at is not null";
    let rows = rows(pool, sql, &[]).await?;
    let number = |column: usize| {
        let number = rows.first().map(|row| row.try_get(column)).transpose()?;
        Ok::<_, Trouble>(count(number.unwrap_or_default()))
    };
    Ok(ReportStatistics {
        battles: number(0)?,
        players: number(1)?,
        since_day: number(2)?,
        since_week: number(3)?,
        seconds: number(4)?,
    })
}

pub(super) async fn search(
    pool: &Arc<Pool>,
    term: &str,
    limit: usize,
) -> Result<Vec<FoundPlayer>, Trouble> {
    if is_no_text(term) {
        return Ok(Vec::new());
    }
    let sql = "select p.id, p.name, coalesce(s.wins, 0)::bigint, coalesce(s.losses, 0)::bigint, \
               coalesce(s.draws, 0)::bigint, 0::bigint \
               from players p left join player_stats s on s.player_id = p.id \
               where position(lower($1) in lower(p.name)) > 0 and p.id <> all ($3) \
               order by s.wins desc nulls last, p.name, p.id limit $2";
    let nobody = Seat::BOTH.map(|seat| PlayerId::erased(seat).to_string()).to_vec();
    let values = [term.into(), place(0, limit).1.into(), nobody.into()];
    let rows = rows(pool, sql, &values).await?;
    let found = |row: &Row| {
        Ok(FoundPlayer { id: row.try_get(0)?, name: row.try_get(1)?, stats: stats_of(row, 2)? })
    };
    rows.iter().map(found).collect()
}
