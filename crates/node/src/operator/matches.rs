//! Operator routes for the matches of boardgame.io games.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::{GameId, Machine, Match, MatchKey, MatchTotal, MatchesView};
use serverv2_service::matches::{MatchError, MatchFilter, Sweep};

use super::players::resolve::catch_up;
use super::{
    Acting, Action, ActionResult, Body, JsonResult, ListQuery, OperatorError, Params, invalid,
};
use crate::app::App;

/// Matches, the last updated first.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MatchList {
    /// Number of stored matches, of all games.
    pub total: u64,
    /// Their size, as it counts against the limit.
    pub bytes: u64,
    /// That limit.
    pub bytes_max: u64,
    /// The latest ones, including unlisted ones.
    pub matches: Vec<MatchRow>,
}

/// Summary of a match.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MatchRow {
    /// The game's id.
    pub game: String,
    /// The match's id, which can be any text.
    pub match_id: String,
    /// In the order of their seats.
    pub players: Vec<MatchPlayer>,
    /// Number of moves.
    pub moves: u32,
    /// Its size, as it counts against the limits.
    pub bytes: u64,
    /// Whether the game is over.
    pub has_ended: bool,
    is_unlisted: bool,
    /// Time of the last move, or else of the creation, in UTC.
    pub updated_at: String,
}

/// One seat of a match.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MatchPlayer {
    /// Absent while the seat is free.
    pub name: Option<String>,
    is_connected: bool,
}

/// What to remove of a game: one match, all, or those that meet all conditions. A misspelt condition would remove more, so
/// an unknown field is an error.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Removal {
    game: String,
    match_id: Option<String>,
    #[serde(default)]
    all: bool,
    idle_seconds: Option<u64>,
    created_within_seconds: Option<u64>,
    min_bytes: Option<u64>,
    #[serde(default)]
    ended: bool,
    address: Option<IpAddr>,
    #[serde(default)]
    dry_run: bool,
}

impl Removal {
    /// Returns its conditions, if it has any.
    fn filter(&self) -> Option<MatchFilter> {
        let numbers = [self.idle_seconds, self.created_within_seconds, self.min_bytes];
        let has_any = self.ended || self.address.is_some() || numbers.iter().any(Option::is_some);
        let ms = |seconds: u64| seconds.saturating_mul(1_000);
        has_any.then(|| MatchFilter {
            idle_ms: self.idle_seconds.map_or(0, ms),
            age_ms_max: self.created_within_seconds.map(ms),
            bytes_min: self.min_bytes.unwrap_or(0),
            only_ended: self.ended,
            creator: self.address.map(|it| it.to_canonical()),
        })
    }
}

fn row(machine: &Machine, it: &Match) -> MatchRow {
    let players =
        it.seats.iter().zip(it.connected(machine)).map(|(seat, is_connected)| MatchPlayer {
            name: seat.name.as_deref().map(str::to_owned),
            is_connected: is_connected == Some(true),
        });
    MatchRow {
        game: it.game.to_string(),
        match_id: it.id.to_string(),
        players: players.collect(),
        moves: it.moves,
        bytes: it.paid_bytes(),
        has_ended: it.gameover.is_some(),
        is_unlisted: it.is_unlisted,
        updated_at: iso_timestamp(it.updated),
    }
}

/// Lists the latest matches, or those whose id is `search`.
pub(super) async fn list(
    State(app): State<Arc<App>>,
    Params(query): Params<ListQuery>,
) -> JsonResult<MatchList> {
    catch_up(&app).await;
    let (chosen, limit) = (query.game(&app)?, query.limit());
    let search = query.search.as_deref().filter(|id| !id.is_empty());
    let bytes_max = app.service.match_limits().cluster_bytes;
    let list = app.cluster.read(|machine, records| {
        let view = MatchesView::new(records);
        let games = machine.games().map(|game| game.id);
        let games: Vec<GameId> = chosen.clone().map_or_else(|| games.collect(), |id| vec![id]);
        let keys: Vec<MatchKey> = if let Some(id) = search {
            games.iter().map(|game| MatchKey::new(game, id)).collect()
        } else {
            let mut latest = Vec::new();
            for game in &games {
                latest.extend(view.latest(game, false).take(limit));
                latest.extend(view.latest(game, true).take(limit));
            }
            latest.sort_unstable();
            latest.into_iter().rev().map(|(_, key)| key).collect()
        };
        let found = keys.into_iter().filter_map(|key| view.get(key)).take(limit);
        let mut matches: Vec<MatchRow> = found.map(|it| row(machine, &it)).collect();
        matches.sort_by(|a, b| b.updated_at.cmp(&a.updated_at));
        MatchList {
            total: view.count(),
            bytes: MatchTotal::Cluster.read(records),
            bytes_max,
            matches,
        }
    });
    Ok(Json(list.value))
}

/// Deletes matches with their names, states and logs. A client can choose an id, so it is neither logged nor kept.
pub(super) async fn remove(acting: Acting, Body(removal): Body<Removal>) -> Action {
    catch_up(&acting.app).await;
    let query = ListQuery { game: Some(removal.game.clone()), ..ListQuery::default() };
    let game = query.game(&acting.app)?.ok_or_else(|| invalid("name a game".to_owned()))?;
    let filter = match (&removal.match_id, removal.all, removal.filter()) {
        (Some(id), false, None) if !removal.dry_run => return remove_one(&acting, &game, id).await,
        (None, true, None) => MatchFilter::default(),
        (None, false, Some(filter)) => filter,
        _ => {
            return Err(invalid(
                "name either one match, or all, or conditions; a dry run takes no match".to_owned(),
            ));
        }
    };
    if removal.dry_run {
        let count = acting.app.service.sweep_matches(&game, filter, Sweep::Count).await;
        let message =
            format!("matches of {game} that would be removed: {}", count.map_err(failed)?);
        return Ok(Json(ActionResult { message }));
    }
    // In a task, so that it is finished and recorded even if its caller stops waiting.
    let sweep = tokio::spawn(async move {
        let count = acting.app.service.sweep_matches(&game, filter, Sweep::Remove).await;
        count.map(|count| acting.done(format!("matches of {game} that were removed: {count}")))
    });
    sweep.await.unwrap_or(Err(MatchError::Unavailable)).map_err(failed)
}

async fn remove_one(acting: &Acting, game: &GameId, id: &str) -> Action {
    acting.app.service.remove_match(MatchKey::new(game, id)).await.map_err(
        |error| match error {
            MatchError::Unknown => {
                OperatorError::not_found("MATCH_NOT_FOUND", format!("{game} has no match {id:?}"))
            }
            other => failed(other),
        },
    )?;
    Ok(acting.done(format!("a match of {game} was removed, with its names and moves")))
}

fn failed(error: MatchError) -> OperatorError {
    match error {
        MatchError::Refused(text) => invalid(text),
        other => OperatorError::retryable("CLUSTER_UNAVAILABLE", other.to_string()),
    }
}
