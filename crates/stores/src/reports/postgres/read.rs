//! Queries for the routes of docs/protocol §1.9. Rows written by other programs are returned as they are.

use std::sync::Arc;

use serde_json::value::RawValue;
use serverv2_machine::{PlayerId, PlayerStats, ReportStatistics, WallTime};
use tokio_postgres::Row;

use super::seats;
use crate::accounts::postgres::erase::has_battle_seats;
use crate::accounts::postgres::error::QueryError;
use crate::accounts::postgres::pool::{PgPool, PgTransaction};
use crate::accounts::postgres::value::SqlValue;
use crate::reports::{
    FoundPlayer, Listing, Page, PlayerReport, Report, ReportBody, ReportEndTime, ReportMetadata,
    ReportSide,
};

/// The columns that [`report_from_row`] reads. Times are in milliseconds since the Unix epoch.
macro_rules! report_columns {
    () => {
        "id, player_a_id, player_a_name, player_b_id, player_b_name, \
         floor(extract(epoch from started_at) * 1000)::bigint, \
         floor(extract(epoch from coalesce(created_at, started_at)) * 1000)::bigint, \
         floor(extract(epoch from ended_at) * 1000)::bigint, coalesce(duration_seconds, 1)::bigint, \
         winner_id, battle_result::text, end_reason::text, coalesce(metadata, '{}')::text, \
         metadata ->> 'endReason', metadata ->> 'game'"
    };
}

/// Number of those columns.
const COLUMNS: usize = 15;

fn report_from_row(row: &Row) -> Result<Report, QueryError> {
    let text = |column| Ok::<String, QueryError>(row.try_get(column)?);
    let time = |column| Ok::<_, QueryError>(wall(row.try_get(column)?));
    let sides = [
        ReportSide { player: text(1)?, name: text(2)? },
        ReportSide { player: text(3)?, name: text(4)? },
    ];
    let winner: Option<String> = row.try_get(9)?;
    let winner =
        winner.and_then(|winner_id| sides.iter().position(|side| side.player == winner_id));
    let ended: Option<i64> = row.try_get(7)?;
    let seconds = count(row.try_get(8)?).try_into().unwrap_or(u32::MAX);
    Ok(Report {
        winner,
        end: ended.map(|at| ReportEndTime { at: wall(at), seconds }),
        id: text(0)?,
        game: row.try_get::<_, Option<&str>>(14)?.and_then(|game| game.parse().ok()),
        sides,
        seats: Vec::new(),
        started: time(5)?,
        created: time(6)?,
        result: text(10)?.into(),
        reason: Report::reason_from_column(text(11)?, row.try_get(13)?).into(),
        metadata: ReportMetadata::Stored(raw_json(text(12)?, "{}")),
    })
}

/// Converts rows, and reads the seats that they lack.
async fn reports(tx: &mut PgTransaction, rows: &[Row]) -> Result<Vec<Report>, QueryError> {
    let reports = rows.iter().map(report_from_row).collect::<Result<Vec<_>, _>>()?;
    let seats = seats::read(tx, reports.iter().map(|it| it.id.clone()).collect()).await?;
    Ok(reports.into_iter().zip(seats).map(|(report, seats)| Report { seats, ..report }).collect())
}

/// Returns the report with this id, and its row.
async fn one(pool: &Arc<PgPool>, sql: &str, id: &str) -> Result<Option<(Report, Row)>, QueryError> {
    let mut tx = pool.begin().await?;
    let rows = tx.rows(sql, &[id.into()]).await?;
    let reports = reports(&mut tx, &rows).await?;
    tx.end_read_only();
    Ok(reports.into_iter().zip(rows).next())
}

fn wall(ms: i64) -> WallTime {
    WallTime(count(ms))
}

fn count(number: i64) -> u64 {
    u64::try_from(number).unwrap_or_default()
}

/// Wraps JSON text from the database. Falls back to `fallback` if it does not parse.
fn raw_json(text: String, fallback: &str) -> Box<RawValue> {
    RawValue::from_string(text).unwrap_or_else(|_| {
        RawValue::from_string(fallback.to_owned()).expect("the fallback is valid JSON")
    })
}

/// Returns whether the text contains NUL, which no row can contain and the database rejects as a parameter.
fn contains_nul(text: &str) -> bool {
    text.contains('\0')
}

fn offset_and_limit(offset: u64, limit: usize) -> (i64, i64) {
    (i64::try_from(offset).unwrap_or(i64::MAX), i64::try_from(limit).unwrap_or(i64::MAX))
}

/// Runs one query in its own transaction and returns its rows.
async fn rows(
    pool: &Arc<PgPool>,
    sql: &str,
    values: &[SqlValue<'_>],
) -> Result<Vec<Row>, QueryError> {
    let mut tx = pool.begin().await?;
    let rows = tx.rows(sql, values).await?;
    tx.end_read_only();
    Ok(rows)
}

pub(super) async fn ping(pool: &Arc<PgPool>) -> Result<(), QueryError> {
    rows(pool, "select 1", &[]).await?;
    Ok(())
}

/// Returns a page of all reports, or of one player's.
pub(super) async fn page(
    pool: &Arc<PgPool>,
    listing: Listing,
    player: Option<&str>,
    offset: u64,
    limit: usize,
) -> Result<Page<Report>, QueryError> {
    let (offset, limit) = offset_and_limit(offset, limit);
    let mut tx = pool.begin().await?;
    let filter = match player {
        None => "true",
        Some(_) if has_battle_seats(&mut tx).await? => {
            "player_a_id = $1 or player_b_id = $1 \
             or id = any (array(select battle_id from serverv2.battle_seats where player_id = $1))"
        }
        Some(_) => "player_a_id = $1 or player_b_id = $1",
    };
    let filter = match listing {
        Listing::All => format!(" where {filter}"),
        Listing::Public => format!(" where ({filter}) and metadata ->> 'isUnlisted' is null"),
    };
    let mut values: Vec<SqlValue<'_>> = player.map(Into::into).into_iter().collect();
    let total = tx.row(&format!("select count(*) from battle_records{filter}"), &values).await?;
    let total: i64 = total.map(|row| row.try_get(0)).transpose()?.unwrap_or_default();
    let sql = format!(
        "select {} from battle_records{filter} order by started_at desc, id limit ${} offset ${}",
        report_columns!(),
        values.len() + 1,
        values.len() + 2,
    );
    values.extend([limit.into(), offset.into()]);
    let rows = tx.rows(&sql, &values).await?;
    let rows = reports(&mut tx, &rows).await?;
    tx.end_read_only();
    Ok(Page { rows, total: count(total) })
}

pub(super) async fn find(pool: &Arc<PgPool>, id: &str) -> Result<Option<Report>, QueryError> {
    if contains_nul(id) {
        return Ok(None);
    }
    let sql = concat!("select ", report_columns!(), " from battle_records where id = $1");
    Ok(one(pool, sql, id).await?.map(|(report, _)| report))
}

/// Returns a report and its messages from a single query, so that they are consistent.
pub(super) async fn find_with_body(
    pool: &Arc<PgPool>,
    id: &str,
) -> Result<Option<(Report, ReportBody)>, QueryError> {
    let sql = concat!(
        "select ",
        report_columns!(),
        ", coalesce(battle_messages, '[]')::text, coalesce(final_state, '{}')::text \
         from battle_records where id = $1"
    );
    let Some((report, row)) = one(pool, sql, id).await? else { return Ok(None) };
    let messages = raw_json(row.try_get(COLUMNS)?, "[]");
    let final_state = raw_json(row.try_get(COLUMNS + 1)?, "{}");
    Ok(Some((report, ReportBody { messages, final_state })))
}

pub(super) async fn page_of(
    pool: &Arc<PgPool>,
    listing: Listing,
    player: &str,
    offset: u64,
    limit: usize,
) -> Result<Page<PlayerReport>, QueryError> {
    if contains_nul(player) {
        return Ok(Page { rows: Vec::new(), total: 0 });
    }
    let Page { rows, total } = page(pool, listing, Some(player), offset, limit).await?;
    Ok(Page {
        rows: rows.into_iter().map(|report| PlayerReport::new(report, player)).collect(),
        total,
    })
}

/// Reads wins, losses, draws and the update time from a row, starting at column `first`.
fn stats_from_row(row: &Row, first: usize) -> Result<PlayerStats, QueryError> {
    let number = |column: usize| Ok::<_, QueryError>(count(row.try_get(first + column)?));
    Ok(PlayerStats {
        wins: number(0)?,
        losses: number(1)?,
        draws: number(2)?,
        updated: WallTime(number(3)?),
    })
}

pub(super) async fn stats(
    pool: &Arc<PgPool>,
    player: &str,
) -> Result<Option<PlayerStats>, QueryError> {
    if contains_nul(player) {
        return Ok(None);
    }
    let sql = "select coalesce(wins, 0)::bigint, coalesce(losses, 0)::bigint, coalesce(draws, 0)::bigint, \
               coalesce(floor(extract(epoch from updated_at) * 1000), 0)::bigint \
               from player_stats where player_id = $1";
    rows(pool, sql, &[player.into()]).await?.first().map(|row| stats_from_row(row, 0)).transpose()
}

/// "Today" and "this week" use the database's date, as in `get_battle_statistics`.
pub(super) async fn statistics(pool: &Arc<PgPool>) -> Result<ReportStatistics, QueryError> {
    let sql = "select count(*), count(distinct player_a_id) + count(distinct player_b_id), \
               count(*) filter (where started_at >= current_date), \
               count(*) filter (where started_at >= date_trunc('week', current_date::timestamptz)), \
               coalesce(sum(duration_seconds), 0)::bigint \
               from battle_records where ended_at is not null";
    let rows = rows(pool, sql, &[]).await?;
    let number = |column: usize| {
        let number = rows.first().map(|row| row.try_get(column)).transpose()?;
        Ok::<_, QueryError>(count(number.unwrap_or_default()))
    };
    Ok(ReportStatistics {
        battles: number(0)?,
        players: number(1)?,
        since_day: number(2)?,
        since_week: number(3)?,
        seconds: number(4)?,
    })
}

pub(super) async fn named(
    pool: &Arc<PgPool>,
    name: &str,
    limit: usize,
) -> Result<Vec<PlayerId>, QueryError> {
    if contains_nul(name) {
        return Ok(Vec::new());
    }
    let sql = "select id from players where name = $1 and id <> all ($3) order by id limit $2";
    let placeholders = PlayerId::PLACEHOLDERS.map(|id| id.to_string()).to_vec();
    let values = [name.into(), offset_and_limit(0, limit).1.into(), placeholders.into()];
    let mut found = Vec::new();
    for row in rows(pool, sql, &values).await? {
        // A row with a malformed ID is not an account.
        found.extend(row.try_get::<_, String>(0)?.parse::<PlayerId>().ok());
    }
    Ok(found)
}

pub(super) async fn search(
    pool: &Arc<PgPool>,
    term: &str,
    limit: usize,
) -> Result<Page<FoundPlayer>, QueryError> {
    if contains_nul(term) {
        return Ok(Page { rows: Vec::new(), total: 0 });
    }
    let sql = "select p.id, p.name, coalesce(s.wins, 0)::bigint, coalesce(s.losses, 0)::bigint, \
               coalesce(s.draws, 0)::bigint, 0::bigint, count(*) over () \
               from players p left join player_stats s on s.player_id = p.id \
               where position(lower($1) in lower(p.name)) > 0 and p.id <> all ($3) \
               order by s.wins desc nulls last, p.name, p.id limit $2";
    let placeholders = PlayerId::PLACEHOLDERS.map(|id| id.to_string()).to_vec();
    let values = [term.into(), offset_and_limit(0, limit).1.into(), placeholders.into()];
    let rows = rows(pool, sql, &values).await?;
    let found = |row: &Row| {
        Ok(FoundPlayer {
            id: row.try_get(0)?,
            name: row.try_get(1)?,
            stats: stats_from_row(row, 2)?,
        })
    };
    let total = rows.first().map_or(Ok(0), |row| row.try_get(6))?;
    Ok(Page {
        rows: rows.iter().map(found).collect::<Result<_, QueryError>>()?,
        total: count(total),
    })
}
