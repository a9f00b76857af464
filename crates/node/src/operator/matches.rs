//! Operator routes for the matches of boardgame.io games.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::{GameId, Machine, Match, MatchKey, MatchesView};
use serverv2_service::matches::MatchError;

use super::players::resolve::catch_up;
use super::{Acting, Action, Body, JsonResult, ListQuery, OperatorError, Params, invalid};
use crate::app::App;

/// Matches, the last updated first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MatchList {
    /// Number of stored matches, of all games.
    pub total: u64,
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

/// The match to remove.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Removal {
    game: String,
    match_id: String,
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
        MatchList { total: view.count(), matches }
    });
    Ok(Json(list.value))
}

/// Deletes a match with its names, states and log. A client can choose the id, so it is neither logged nor kept.
pub(super) async fn remove(
    acting: Acting,
    Body(Removal { game, match_id }): Body<Removal>,
) -> Action {
    catch_up(&acting.app).await;
    let game = ListQuery { game: Some(game), ..ListQuery::default() }.game(&acting.app)?;
    let game = game.ok_or_else(|| invalid("name a game".to_owned()))?;
    let key = MatchKey::new(&game, &match_id);
    acting.app.service.remove_match(key).await.map_err(|error| match error {
        MatchError::Unknown => {
            OperatorError::not_found("MATCH_NOT_FOUND", format!("{game} has no match {match_id:?}"))
        }
        other => OperatorError::retryable("CLUSTER_UNAVAILABLE", other.to_string()),
    })?;
    Ok(acting.done(format!("a match of {game} was removed, with its names and moves")))
}
