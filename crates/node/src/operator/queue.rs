//! Operator routes for the queue: which players are waiting, for how long, and why. Clients get the same information
//! from `rest/matchmaking.rs`.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use serde::{Deserialize, Serialize};
use serverv2_base::language::Language;
use serverv2_base::system::random;
use serverv2_machine::{GameId, Machine, PlayerId, SessionKey, TicketView, WallTime};
use serverv2_service::explanation::{ExplainContext, Explained, Waiting, explain_player};

use super::players::account;
use super::{JsonResult, ListQuery, Params, ROWS_MAX};
use crate::app::{App, language};

/// The oldest tickets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QueueList {
    /// Total number of tickets.
    pub total: usize,
    /// The listed tickets, oldest first.
    pub tickets: Vec<QueueTicketRow>,
}

/// A ticket in the queue.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueTicketRow {
    pub player_id: String,
    pub player_name: String,
    pub(crate) session_id: String,
    /// The game's id.
    #[serde(default)]
    pub game: String,
    /// Rule set of the ticket's queue.
    pub rule_set_id: Option<String>,
    /// The player's rating in that rule set.
    pub(crate) rating: u32,
    /// The node that holds the player's connection.
    pub node: Option<u64>,
    pub waited_ms: u64,
    /// `waiting` or `suspended`.
    pub(crate) state: String,
    /// Reason why there is no match yet, as a sentence fragment.
    pub why: String,
}

/// Lists the queue, oldest ticket first.
pub(super) async fn list(
    State(app): State<Arc<App>>,
    Params(params): Params<ListQuery>,
) -> JsonResult<QueueList> {
    let game = params.game(&app)?;
    let (total, oldest) = app
        .cluster
        .read(|machine, _| {
            let is_wanted = |it: &TicketView<'_>| {
                game.as_ref().is_none_or(|game| *game == game_of(machine, it))
            };
            let tickets = || machine.queue().filter(is_wanted);
            let oldest = tickets().take(ROWS_MAX).map(|ticket| ticket.session.clone());
            (tickets().count(), oldest.collect::<Vec<_>>())
        })
        .value;
    // Read each ticket separately, because finding the reason can be slow and a read blocks the applying of entries.
    let mut rows: Vec<_> = oldest.iter().filter_map(|session| row(&app, session)).collect();
    let players: Vec<PlayerId> = rows.iter().map(|(player, _)| *player).collect();
    let names = app.accounts.names(players).await.unwrap_or_default();
    for (player, ticket) in &mut rows {
        ticket.player_name = names.get(player).map(|name| name.to_string()).unwrap_or_default();
    }
    Ok(Json(QueueList { total, tickets: rows.into_iter().map(|(_, ticket)| ticket).collect() }))
}

pub(super) fn game_of(machine: &Machine, ticket: &TicketView<'_>) -> GameId {
    machine.game_id(ticket.queue.map(|(queue, _)| &queue.rule_set))
}

/// Returns `None` if the ticket has since been matched.
fn row(app: &App, session: &SessionKey) -> Option<(PlayerId, QueueTicketRow)> {
    let (now, wall) =
        (ExplainContext::now(&app.cluster, Language::English), WallTime(random::wall_ms()));
    let read = app.cluster.read(|machine, records| {
        let ticket = machine.ticket(session)?;
        let Waiting { session_id, rule_set_id, rating, why, .. } =
            Waiting::explain(machine, records, &ticket, now)?;
        let state = if ticket.suspended { "suspended" } else { "waiting" };
        let row = QueueTicketRow {
            player_id: session.player.to_string(),
            player_name: String::new(),
            session_id,
            game: game_of(machine, &ticket).to_string(),
            rule_set_id: Some(rule_set_id),
            rating,
            node: machine.session(session).map(|open| open.node.0),
            waited_ms: wall.0.saturating_sub(ticket.wall.0),
            state: state.to_owned(),
            why,
        };
        Some((session.player, row))
    });
    read.value
}

/// Explains why a player has no opponent yet.
pub(super) async fn explain(
    State(app): State<Arc<App>>,
    Path(player): Path<String>,
) -> JsonResult<Explained> {
    let player = account(&app, &player).await?;
    Ok(Json(explain_player(&app.cluster, &player, language::current())))
}
