//! Routes for the list of erasures (the hashed ids of all erased players), and for scrubbing (rewriting each node's
//! files without the erased data). Only the control socket serves them.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use serverv2_machine::{ErasedId, ErasureStep, ErasuresView, NodeId, PlayerId, RoomId};
use serverv2_service::erasure::{self, ErasePlayerError};
use serverv2_stores::accounts::StoreError;

use super::{Acting, Action, Body, JsonResult, OperatorError, OperatorState, invalid};
use crate::app::App;

/// Number of hashes in a page of the list, and the maximum number of unfinished erasures that are counted.
const PAGE_SIZE: usize = 2_000;

/// The progress of all erasures.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ErasureStatus {
    /// Length of the list of erasures.
    pub erased: u64,
    /// Number of erasures that are not finished, counted up to 2,000.
    pub unfinished: usize,
    /// Erasures that are finished but for running battles of other players, with those battles.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting_for_battles: Vec<WaitingErasure>,
    /// Whether the unfinished erasures are waiting for the database.
    pub waits_for_database: bool,
    /// Members whose files may still contain erased data.
    pub unscrubbed_nodes: Vec<u64>,
    /// Members that have yet to complete a scrub that an operator requested.
    pub scrubbing_nodes: Vec<u64>,
}

/// An erased player whom the state of running battles still names.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WaitingErasure {
    /// The player.
    pub player: PlayerId,
    /// The battles.
    pub battles: BTreeSet<RoomId>,
}

/// Returns the routes. Each request must have an [`Operator`](super::Operator) extension.
pub(crate) fn erasure_routes(state: OperatorState) -> Router {
    Router::new()
        .route("/v1/erasures", get(status))
        .route("/v1/erasures/list", post(list))
        .route("/v1/erasures/apply", post(apply))
        .route("/v1/erasures/scrub", post(scrub))
        .route("/v1/erasures/end-battles", post(end_battles))
        .with_state(state.app)
}

impl From<ErasePlayerError> for OperatorError {
    fn from(error: ErasePlayerError) -> Self {
        let text = error.to_string();
        match error {
            ErasePlayerError::BattleRunning => Self::retryable("BATTLE_RUNS", text),
            ErasePlayerError::Store(cause) | ErasePlayerError::Unfinished(cause) => {
                let mut converted = Self::from(cause);
                converted.message = text;
                converted
            }
        }
    }
}

async fn status(State(app): State<Arc<App>>) -> JsonResult<ErasureStatus> {
    let members = app.cluster.members().await.members;
    let waits_for_database = erasure::check_database(&app.service).is_err();
    let status = app.cluster.read_linearizable(|machine, records| {
        let view = ErasuresView::new(records);
        let nodes_behind = |request: u64| -> Vec<u64> {
            let nodes = members.iter().map(|member| member.node);
            nodes.filter(|node| view.scrubbed(NodeId(*node)) < request).collect()
        };
        let pending = view.pending(None, PAGE_SIZE);
        let waiting = pending.iter().filter(|(_, it)| *it.waits_for_battles);
        let waiting_for_battles: Vec<_> = waiting
            .map(|&(player, _)| WaitingErasure {
                player,
                battles: machine.running_battles_naming(records, player),
            })
            .collect();
        let unfinished = pending.len() - waiting_for_battles.len();
        ErasureStatus {
            erased: view.count(),
            unfinished,
            waiting_for_battles,
            waits_for_database: waits_for_database && unfinished > 0,
            unscrubbed_nodes: nodes_behind(view.scrub_requested()),
            scrubbing_nodes: nodes_behind(view.scrub_urgent()),
        }
    });
    Ok(Json(status.await.map_err(ErasePlayerError::from)?.value))
}

fn parse_hash(text: &str) -> Result<ErasedId, OperatorError> {
    text.parse::<ErasedId>().map_err(|error| invalid(error.to_string()))
}

/// Returns the page of the list that follows the hash in the body, or the first page for `null`.
async fn list(
    State(app): State<Arc<App>>,
    Body(after): Body<Option<String>>,
) -> JsonResult<Vec<String>> {
    let after = after.as_deref().map(parse_hash).transpose()?;
    let cluster = &app.cluster;
    let page = cluster
        .read_linearizable(|_, records| ErasuresView::new(records).list(after, PAGE_SIZE))
        .await;
    let page = page.map_err(ErasePlayerError::from)?.value;
    Ok(Json(page.iter().map(ErasedId::to_string).collect()))
}

/// Erases the listed players, and returns how many of them had data here.
async fn apply(acting: Acting, Body(hashes): Body<Vec<String>>) -> JsonResult<usize> {
    let hashes = hashes.iter().map(|text| parse_hash(text)).collect::<Result<Vec<_>, _>>()?;
    let app = acting.app.clone();
    // Spawned, so that it continues if the command times out.
    let applying = tokio::spawn(async move {
        Box::pin(erasure::apply(&app.service, hashes)).await.map(|found| found.len())
    });
    let stopped = |_| ErasePlayerError::Store(StoreError::NoCluster);
    let players = applying.await.map_err(stopped)??;
    acting.by.record(&acting.app, &format!("applied a list of erasures; players found: {players}"));
    Ok(Json(players))
}

/// Aborts the battles that these erasures wait for.
async fn end_battles(acting: Acting, Body(players): Body<Vec<PlayerId>>) -> Action {
    for player in &players {
        erasure::propose(&acting.app.service, ErasureStep::EndBattles(*player)).await?;
    }
    let text = format!("aborted the battles that name erased players; players: {}", players.len());
    Ok(acting.done(text))
}

async fn scrub(acting: Acting) -> Action {
    erasure::propose(&acting.app.service, ErasureStep::ScrubNow).await?;
    Ok(acting.done("requested that all nodes scrub their files".to_owned()))
}
