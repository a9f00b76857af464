//! Operator actions. Each is logged with the operator's name, and recorded as an event that the console shows.

use std::time::Duration;

use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use serde::{Deserialize, Serialize};
use serverv2_gateway::announce::{Announcement, Heard, NotSent, To};
use serverv2_machine::limits::BLOCKS_MAX;
use serverv2_machine::{AbortBattle, BlockPlayer, NodeId, Rejection, RoomId};
use serverv2_raft::{Change, ProposeError};
use tracing::info;

use super::players::account;
use super::{Desk, Operator, Refusal};
use crate::rest::{self, NotErased, Receipt};

/// Timeout for a leadership transfer.
const TRANSFER_PATIENCE: Duration = Duration::from_secs(10);
/// Number of attempts to close a room whose players keep submitting inputs.
const CLOSE_TRIES: usize = 50;

/// Result of an action, as a sentence.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Done {
    /// The result, for display.
    pub message: String,
}

/// The new leader. Any other voter if absent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct NewLeader {
    #[serde(default)]
    pub(super) to: Option<u64>,
}

/// Another player, by id or unique name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Other {
    /// The other player's id or unique name.
    pub other: String,
}

/// An event to announce to players.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Announced {
    pub(crate) to: To,
    pub(crate) event: String,
    #[serde(default)]
    pub(crate) data: serde_json::Value,
}

impl Desk {
    pub(super) fn done(&self, Operator(by): &Operator, message: String) -> Done {
        info!(operator = %by, "{message}");
        self.history.add("operator", false, format!("{by}: {message}"));
        Done { message }
    }
}

pub(super) async fn transfer(desk: &Desk, by: &Operator, to: Option<u64>) -> Result<Done, Refusal> {
    let changed = desk.app.cluster.change(Change::TransferLead(to), TRANSFER_PATIENCE).await?;
    Ok(desk.done(by, changed.message))
}

pub(super) async fn drain(desk: &Desk, by: &Operator, node: u64) -> Result<Done, Refusal> {
    let is_live = desk
        .app
        .cluster
        .read(|machine, _| machine.nodes().any(|member| member.id == NodeId(node) && member.live));
    if !is_live.value {
        return Err(Refusal::unknown("NODE_UNKNOWN", format!("node {node} is not live")));
    }
    let heard = desk.app.announcer.drain(NodeId(node)).await;
    let Heard { nodes, of } = heard.map_err(|error| not_sent(&error))?;
    let message = if nodes == of {
        format!("requested that node {node} drain and stop")
    } else {
        format!(
            "requested that node {node} drain and stop; the request reached only {nodes} of {of} nodes, so check \
             that it does"
        )
    };
    Ok(desk.done(by, message))
}

pub(super) async fn kick(desk: &Desk, by: &Operator, player: &str) -> Result<Done, Refusal> {
    let player = account(&desk.app, player).await?;
    let heard = desk.app.announcer.disconnect(player.id).await;
    let Heard { nodes, of } = heard.map_err(|error| not_sent(&error))?;
    let (name, id) = (player.name.escape_debug(), player.id);
    Ok(desk.done(by, format!("{name} ({id}) was disconnected on {nodes} of {of} nodes")))
}

/// Blocks or unblocks another player on a player's behalf. Blocked players are not matched with each other.
pub(super) async fn block(
    desk: &Desk,
    by: &Operator,
    player: &str,
    Other { other }: &Other,
    blocked: bool,
) -> Result<Done, Refusal> {
    let (player, other) = (account(&desk.app, player).await?, account(&desk.app, other).await?);
    if player.id == other.id {
        return Err(Refusal::new("SAME_PLAYER", "a player cannot block themselves"));
    }
    let command = BlockPlayer { by: player.id, whom: other.id, blocked };
    desk.app.cluster.propose(command, None).await.map_err(|error| match error {
        ProposeError::Rejected(full @ Rejection::BlocksFull) => {
            let text = format!("{} has blocked {BLOCKS_MAX} players: unblock one first", player.id);
            Refusal::new(full.code(), text)
        }
        ProposeError::Rejected(older @ Rejection::NotEverywhere) => {
            let text = "blocks require a higher feature level: run `serverv2 cluster upgrade`";
            Refusal::new(older.code(), text)
        }
        other => Refusal::proposal(&other),
    })?;
    let [player, other] =
        [&player, &other].map(|it| format!("{} ({})", it.name.escape_debug(), it.id));
    let message = match blocked {
        true => format!("{player} has blocked {other}: they will no longer be matched"),
        false => format!("{player} no longer blocks {other}"),
    };
    Ok(desk.done(by, message))
}

/// Result of erasing a player, as a sentence and as a machine-readable receipt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Erased {
    /// The result, for display.
    pub message: String,
    #[serde(flatten)]
    pub(crate) receipt: Receipt,
}

/// Exports all of a player's data, exactly as the player would receive it.
pub(super) async fn take_data(
    desk: &Desk,
    by: &Operator,
    player: &str,
) -> Result<Response, Refusal> {
    let player = account(&desk.app, player).await?;
    desk.done(by, format!("the data of player {} was exported", player.id));
    let body = rest::export(desk.app.clone(), player).await?;
    Ok(([(CONTENT_TYPE, "application/json")], body).into_response())
}

/// Erases a player. Their name is not logged, because the logs would retain it.
pub(super) async fn erase(desk: &Desk, by: &Operator, player: &str) -> Result<Erased, Refusal> {
    let id = match player.parse() {
        // An id is accepted without an account, so that an interrupted erasure can be resumed.
        Ok(id) => id,
        Err(_) => account(&desk.app, player).await?.id,
    };
    let receipt = rest::erase(&desk.app, id).await.map_err(|error| match error {
        NotErased::BattleRuns => Refusal::for_now("BATTLE_RUNS", error.to_string()),
        NotErased::NotEverywhere => {
            Refusal::new(Rejection::NotEverywhere.code(), error.to_string())
        }
        NotErased::Records(error) => error.into(),
    })?;
    let battles = match receipt.battles {
        0 => String::new(),
        1 => "; one battle stays in an opponent's list, without a name".to_owned(),
        battles => format!("; {battles} battles stay in the lists of opponents, without a name"),
    };
    let Done { message } = desk.done(by, format!("player {id} was erased{battles}"));
    Ok(Erased { message, receipt })
}

/// Aborts a battle without a winner.
pub(super) async fn close(desk: &Desk, by: &Operator, id: &str) -> Result<Done, Refusal> {
    let unknown = || Refusal::unknown("ROOM_UNKNOWN", format!("there is no room {id}"));
    let room: RoomId = id.parse().map_err(|_| unknown())?;
    for _ in 0..CLOSE_TRIES {
        let last = desk
            .app
            .cluster
            .read(|machine, _| machine.room(room).map(|room| (room.is_live(), room.last_number())));
        let (is_live, after) = last.value.ok_or_else(unknown)?;
        if !is_live {
            return Err(Refusal::new("BATTLE_OVER", format!("the battle in room {id} has ended")));
        }
        match desk.app.cluster.propose(AbortBattle { room, after }, None).await {
            Ok(_) => {
                return Ok(desk.done(by, format!("room {id} was closed; its battle has no winner")));
            }
            // A player's input was committed first.
            Err(ProposeError::Rejected(Rejection::Overtaken)) => {}
            Err(error) => return Err(Refusal::proposal(&error)),
        }
    }
    let text = format!("the players in room {id} kept submitting inputs: try again");
    Err(Refusal::for_now("OVERTAKEN", text))
}

pub(super) async fn announce(
    desk: &Desk,
    by: &Operator,
    Announced { to, event, data }: Announced,
) -> Result<Done, Refusal> {
    let allowed = &desk.app.settings.announce.events;
    if !allowed.contains(&event) {
        let text = format!(
            "{event:?} cannot be announced; ANNOUNCE_EVENTS allows: {}",
            allowed.join(", ")
        );
        return Err(Refusal::new("EVENT_NOT_ALLOWED", text));
    }
    let whom = match to {
        To::All => "all players".to_owned(),
        To::Player(player) => format!("player {player}"),
        To::Room(room) => format!("room {room}"),
    };
    let heard = desk.app.announcer.announce(Announcement { to, event: event.clone(), data }).await;
    let Heard { nodes, of } = heard.map_err(|error| not_sent(&error))?;
    Ok(desk.done(by, format!("{event} was announced to {whom} on {nodes} of {of} nodes")))
}

fn not_sent(error: &NotSent) -> Refusal {
    match error {
        NotSent::Busy => Refusal::for_now("ANNOUNCER_BUSY", error.to_string()),
        NotSent::TooLarge => Refusal::new("TOO_LARGE", error.to_string()),
    }
}
