//! Writes a report's row: inserts it when the battle starts and completes it when the battle ends.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use serverv2_machine::{
    MissingReason, PlayerId, ReportDetails, ReportEnd, ReportResult, ReportRow, ReportsView, Score,
    Seats,
};
use serverv2_raft::Cluster;

use super::seats;
use crate::accounts::postgres::error::QueryError;
use crate::accounts::postgres::pool::{PgPool, PgTransaction};
use crate::accounts::postgres::{erase, lost};
use crate::reports::{Report, ReportBody, ReportMetadata, rules_failed};

/// Timeout for writing a battle's outcome, which may be several megabytes.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(20);
/// SQL that sets the statement timeout for that write.
const SET_STATEMENT_TIMEOUT: &str = "set local statement_timeout = '15s'";

/// Result of writing a battle's outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReportWrite {
    /// This call wrote the outcome and counted the battle.
    Written,
    /// The outcome had already been written.
    AlreadyWritten,
}

/// Returns the report with placeholders for the players who were erased from the database. The cluster may not know of
/// them, if it was restored from an older backup.
async fn without_erased(tx: &mut PgTransaction, row: &ReportRow) -> Result<ReportRow, QueryError> {
    let are_erased = erase::are_erased(tx, &row.players).await?;
    let mut anonymised = row.clone();
    for (_, player) in row.players.entries().filter(|(seat, _)| are_erased[*seat]) {
        anonymised.anonymise(*player);
    }
    Ok(anonymised)
}

/// Inserts the rows of the battle's players if they were deleted in the meantime (docs/protocol §6.1).
/// `conflict_action` is the SQL after `on conflict do`, for a player who still exists.
async fn ensure_players(
    tx: &mut PgTransaction,
    report: &Report,
    conflict_action: &'static str,
) -> Result<(), QueryError> {
    let sql = format!(
        "insert into players (id, name) \
         select id, name from unnest($1::text[], $2::text[]) as p (id, name) order by id \
         on conflict (id) do {conflict_action}"
    );
    let all =
        report.sides.iter().chain(report.players()).map(|it| (it.player.clone(), it.name.clone()));
    let (players, names): (Vec<_>, Vec<_>) = all.collect::<BTreeMap<_, _>>().into_iter().unzip();
    tx.run(&sql, &[players.into(), names.into()]).await?;
    Ok(())
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1_000.0
}

pub(super) async fn open(
    pool: &Arc<PgPool>,
    cluster: &Cluster,
    row: &ReportRow,
) -> Result<(), QueryError> {
    let mut tx = pool.begin().await?;
    let mut opened = without_erased(&mut tx, row).await?;
    opened.end = None;
    let details = cluster.read(|_, records| ReportsView::new(records).details(row.id())).value;
    let details = ReportDetails { rule_set: details.rule_set, ..ReportDetails::default() };
    let report = Report::from_row(&opened, &details);
    lost::restore(&mut tx, cluster, row.players.as_slice()).await?;
    ensure_players(&mut tx, &report, "update set last_login_at = now()").await?;
    let [a, b] = &report.sides;
    let sql = "insert into battle_records (id, player_a_id, player_a_name, player_b_id, player_b_name, \
               started_at, battle_result, end_reason, metadata) \
               values ($1, $2, $3, $4, $5, to_timestamp($6), $7, $8, $9::jsonb) \
               on conflict (id) do nothing";
    let values = [
        (&report.id).into(),
        (&a.player).into(),
        (&a.name).into(),
        (&b.player).into(),
        (&b.name).into(),
        seconds(report.started.0).into(),
        (&*report.result).into(),
        report.reason_in_column().into(),
        metadata(row, &report, None, None).into(),
    ];
    tx.run(sql, &values).await?;
    seats::write(&mut tx, &report).await?;
    tx.commit().await?;
    Ok(())
}

pub(super) async fn close(
    pool: &Arc<PgPool>,
    cluster: &Cluster,
    (row, details): (&ReportRow, &ReportDetails),
    body: Result<Option<&ReportBody>, &str>,
    error: Option<&str>,
) -> Result<ReportWrite, QueryError> {
    // The caller has checked that the battle has ended.
    let Some(end) = row.end else { return Ok(ReportWrite::AlreadyWritten) };
    let mut tx = pool.begin().await?;
    tx.run(SET_STATEMENT_TIMEOUT, &[]).await?;
    let row = &without_erased(&mut tx, row).await?;
    let (mut details, erased) = (details.clone(), MissingReason::PlayerErased.to_string());
    let (body, error) = if row.players.iter().any(|player| player.is_erased()) {
        // The messages and the texts from the rules may name the player.
        let is_played = matches!(end.result, ReportResult::Played(_));
        details.reason = details.reason.map(|it| if is_played { "finished".into() } else { it });
        (Err(erased.as_str()), None)
    } else {
        (body, error)
    };
    let report = Report::from_row(row, &details);
    let [a, b] = &report.sides;
    let winner = report.winner.map(|side| &*report.sides[side].player);
    let why = body.as_ref().err().copied();
    let (messages, state) = match body {
        Ok(Some(body)) => (replace_nul(body.messages.get()), replace_nul(body.final_state.get())),
        Ok(None) | Err(_) => ("[]".to_owned(), "{}".to_owned()),
    };
    lost::restore(&mut tx, cluster, row.players.as_slice()).await?;
    ensure_players(&mut tx, &report, "nothing").await?;
    let best_placed = match report.seats.len() > 2 {
        true => ", player_a_id = $2, player_a_name = $3, player_b_id = $4, player_b_name = $5",
        false => "",
    };
    let sql = format!(
        "insert into battle_records as r (id, player_a_id, player_a_name, player_b_id, player_b_name, \
               started_at, battle_result, end_reason, metadata, ended_at, duration_seconds, winner_id, \
               battle_messages, final_state) \
               values ($1, $2, $3, $4, $5, to_timestamp($6), $7, $8, $9::jsonb, to_timestamp($10), $11, $12, \
               $13::jsonb, $14::jsonb) \
               on conflict (id) do update set battle_result = excluded.battle_result, \
               end_reason = excluded.end_reason, metadata = excluded.metadata, ended_at = excluded.ended_at, \
               duration_seconds = excluded.duration_seconds, winner_id = excluded.winner_id, \
               battle_messages = excluded.battle_messages, final_state = excluded.final_state{best_placed} \
               where r.ended_at is null"
    );
    let values = [
        (&report.id).into(),
        (&a.player).into(),
        (&a.name).into(),
        (&b.player).into(),
        (&b.name).into(),
        seconds(report.started.0).into(),
        (&*report.result).into(),
        report.reason_in_column().into(),
        metadata(row, &report, why, error).into(),
        seconds(end.at.0).into(),
        i32::try_from(end.seconds).unwrap_or(i32::MAX).into(),
        winner.into(),
        messages.into(),
        state.into(),
    ];
    let written = match tx.run(&sql, &values).await? {
        0 => ReportWrite::AlreadyWritten,
        _ => ReportWrite::Written,
    };
    if written == ReportWrite::Written {
        seats::write(&mut tx, &report).await?;
        update_stats(&mut tx, &row.players, end).await?;
    }
    tx.commit().await?;
    Ok(written)
}

/// Adds a battle that was played to its end to its players' statistics.
async fn update_stats(
    tx: &mut PgTransaction,
    players: &Seats<PlayerId>,
    end: ReportEnd,
) -> Result<(), QueryError> {
    let ReportResult::Played(outcome) = end.result else { return Ok(()) };
    if !outcome.is_decided() {
        return Ok(());
    }
    let column = |score: Score| {
        outcome.standings().map(|(_, it)| i32::from(it.score == score)).collect::<Vec<_>>()
    };
    // Rows are locked in ID order, regardless of seat, so that two battles cannot deadlock.
    let sql = "insert into player_stats as s (player_id, total_battles, wins, losses, draws, updated_at) \
               select id, 1, wins, losses, draws, to_timestamp($5) \
               from unnest($1::text[], $2::int[], $3::int[], $4::int[]) as p (id, wins, losses, draws) \
               where id <> all($6::text[]) order by id \
               on conflict (player_id) do update set \
               total_battles = coalesce(s.total_battles, 0) + 1, \
               wins = coalesce(s.wins, 0) + excluded.wins, \
               losses = coalesce(s.losses, 0) + excluded.losses, \
               draws = coalesce(s.draws, 0) + excluded.draws, \
               updated_at = greatest(s.updated_at, excluded.updated_at)";
    let values = [
        players.iter().map(ToString::to_string).collect::<Vec<_>>().into(),
        column(Score::Won).into(),
        column(Score::Lost).into(),
        column(Score::Drew).into(),
        seconds(end.at.0).into(),
        PlayerId::PLACEHOLDERS.map(|id| id.to_string()).to_vec().into(),
    ];
    tx.run(sql, &values).await?;
    Ok(())
}

/// Builds the metadata JSON in the form that the routes return for an embedded report.
fn metadata(row: &ReportRow, report: &Report, why: Option<&str>, error: Option<&str>) -> String {
    let (room, true_reason) = match &report.metadata {
        ReportMetadata::Embedded { room, true_reason, .. } => (room, true_reason),
        ReportMetadata::Stored(stored) => return stored.get().to_owned(),
    };
    let mut metadata = json!({"battleId": room});
    if let Some(why) = error.map(rules_failed).or_else(|| why.map(|why| format!("missing: {why}")))
    {
        // `jsonb` cannot store NUL, which an exception message may contain.
        metadata["battleMessages"] = why.replace('\0', "\u{fffd}").into();
    }
    if let Some(reason) = true_reason {
        metadata["endReason"] = reason.as_str().into();
    }
    if let Some(game) = &report.game {
        metadata["game"] = game.as_str().into();
    }
    if *row.is_unlisted {
        metadata["isUnlisted"] = true.into();
    }
    metadata.to_string()
}

/// Replaces each NUL in JSON text with U+FFFD, because `jsonb` cannot store NUL. The text must be valid JSON, in which
/// NUL can only appear as the escape `\u0000`.
fn replace_nul(json: &str) -> String {
    const NUL_ESCAPE: &str = "\\u0000";
    if !json.contains(NUL_ESCAPE) {
        return json.to_owned();
    }
    let mut replaced = String::with_capacity(json.len());
    let mut rest = json;
    while let Some(at) = rest.find('\\') {
        let (before, escape) = rest.split_at(at);
        replaced.push_str(before);
        rest = if let Some(after) = escape.strip_prefix(NUL_ESCAPE) {
            replaced.push_str("\\ufffd");
            after
        } else {
            // Copy both characters of the escape, because the second may be a backslash.
            let mut characters = escape.chars();
            replaced.extend(characters.by_ref().take(2));
            characters.as_str()
        };
    }
    replaced.push_str(rest);
    replaced
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nul_is_replaced_in_json() {
        for (json, expected) in [
            (r#"["a"]"#, r#"["a"]"#),
            (r#"["a\u0000b\u0000"]"#, r#"["a\ufffdb\ufffd"]"#),
            (r#"["\\u0000","\\\u0000"]"#, r#"["\\u0000","\\\ufffd"]"#),
            (r#"["é\n\"\u0001\u0000é"]"#, r#"["é\n\"\u0001\ufffdé"]"#),
        ] {
            assert_eq!(replace_nul(json), expected);
        }
    }
}
