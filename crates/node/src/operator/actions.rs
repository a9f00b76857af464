//! Operator actions. Each is logged with the operator's name, and recorded as an event that the console shows.

use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::Path;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use serde::{Deserialize, Serialize};
use serverv2_base::events::Push;
use serverv2_gateway::announce::{AnnounceError, Announcement, NoticeReach, To};
use serverv2_gateway::socketio::SessionClosing;
use serverv2_machine::limits::{BAN_TEXT_BYTES_MAX, BLOCKS_MAX};
use serverv2_machine::{BlocksView, NodeId, PlayerId, Rejection, RoomId};
use serverv2_raft::MembershipChange;
use serverv2_service::accounts::AccountError;
use serverv2_service::backend::AbortError;
use serverv2_service::erasure::Receipt;
use tokio::time::{Instant, sleep};

use super::players::resolve::{self, Reference, account, catch_up, is_connected, mention};
use super::{Acting, Action, Body, JsonResult, OperatorError};
use crate::app::App;
use crate::export::{Recipient, export};

/// Timeout for a leadership transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a player's sessions to close, if not every node has confirmed the request.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Result of an action, as a sentence.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ActionResult {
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
pub struct OtherPlayer {
    /// The other player's id or unique name.
    pub other: String,
}

/// An event to announce to players.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AnnounceRequest {
    pub(crate) to: To,
    pub(crate) event: String,
    #[serde(default)]
    pub(crate) data: serde_json::Value,
}

pub(super) async fn transfer(acting: Acting, Body(NewLeader { to }): Body<NewLeader>) -> Action {
    let changed =
        acting.app.cluster.change(MembershipChange::TransferLead(to), TRANSFER_TIMEOUT).await?;
    Ok(acting.done(changed.message))
}

pub(super) async fn drain(acting: Acting, Path(node): Path<u64>) -> Action {
    let is_live = acting
        .app
        .cluster
        .read(|machine, _| machine.nodes().any(|member| member.id == NodeId(node) && member.live));
    if !is_live.value {
        return Err(OperatorError::not_found("NODE_UNKNOWN", format!("node {node} is not live")));
    }
    let reach = acting.app.announcer.drain(NodeId(node)).await;
    let NoticeReach { nodes, total } = reach.map_err(|error| announce_error(&error))?;
    let message = if nodes == total {
        format!("requested that node {node} drain and stop")
    } else {
        format!(
            "requested that node {node} drain and stop; the request reached only {nodes} of {total} nodes, so check \
             that it does"
        )
    };
    Ok(acting.done(message))
}

pub(super) async fn kick(acting: Acting, Path(player): Path<String>, body: Bytes) -> Action {
    // The body is optional.
    let body: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
    let reason = body["reason"].as_str().unwrap_or_default();
    if reason.len() > BAN_TEXT_BYTES_MAX {
        return Err(AccountError::ReasonTooLong.into());
    }
    let player = account(&acting.app, &player).await?;
    let (name, was_connected) = (mention(&player), is_connected(&acting.app, player.id));
    if !reason.is_empty() {
        let (to, event) = (To::Player(player.id), Push::SessionClosing.name().to_owned());
        let data = serde_json::json!(SessionClosing::kicked(reason));
        let told = acting.app.announcer.announce(Announcement { to, event, data }).await;
        told.map_err(|error| announce_error(&error))?;
    }
    // Sent in any case, because a socket is open shortly before its session is committed.
    let reach = acting.app.announcer.disconnect(player.id).await;
    let NoticeReach { nodes, total } = reach.map_err(|error| announce_error(&error))?;
    if !was_connected {
        return Err(not_connected(&name.shown));
    }
    let started = Instant::now();
    while nodes < total && is_connected(&acting.app, player.id) {
        if started.elapsed() > DISCONNECT_TIMEOUT {
            let text = format!(
                "{} may still be connected, because the request reached only {nodes} of {total} nodes: try again",
                name.shown
            );
            return Err(OperatorError::retryable("NODE_AWAY", text));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(acting.done_about([&name], |[name]| {
        format!("{name} was disconnected on {nodes} of {total} nodes")
    }))
}

fn not_connected(name: &str) -> OperatorError {
    OperatorError::not_found("PLAYER_OFFLINE", format!("{name} is not connected"))
}

/// Blocks or unblocks another player on a player's behalf. Blocked players are not matched with each other.
pub(super) async fn block<const BLOCKED: bool>(
    acting: Acting,
    Path(player): Path<String>,
    Body(OtherPlayer { other }): Body<OtherPlayer>,
) -> Action {
    let (app, player) = (&*acting.app, account(&acting.app, &player).await?);
    let blocks = app.cluster.read(|_, records| BlocksView::new(records).list(player.id)).value;
    // A block can outlast the account of the blocked player.
    let other = resolve::player(app, &other, |id| !BLOCKED && blocks.contains(&id)).await?;
    let (name, other_name) = (mention(&player), other.mention());
    let was_blocked = blocks.contains(&other.id);
    if !was_blocked && !BLOCKED {
        if player.id == other.id {
            return Err(AccountError::SelfBlock.into());
        }
        let text = format!("{} has not blocked {}", name.shown, other_name.shown);
        return Err(OperatorError::new("NOT_BLOCKED", text));
    }
    let changed = app.service.set_blocked(player.id, other.id, BLOCKED).await;
    changed.map_err(|error| match error.rejection() {
        Some(rejection @ Rejection::BlocksFull) => {
            let text = format!("{} has blocked {BLOCKS_MAX} players: unblock one first", player.id);
            OperatorError::new(rejection.code(), text)
        }
        _ => error.into(),
    })?;
    Ok(acting.done_about([&name, &other_name], |[name, other]| match (was_blocked, BLOCKED) {
        (false, true) => format!("{name} has blocked {other}: they will no longer be matched"),
        (true, true) => format!("{name} had already blocked {other}"),
        (_, false) => format!("{name} no longer blocks {other}"),
    }))
}

/// Undoes a binding of an email address that was made with a guest's public id alone.
pub(super) async fn unbind(acting: Acting, Path(player): Path<String>) -> Action {
    let player = account(&acting.app, &player).await?;
    let name = mention(&player);
    if !acting.app.service.undo_unproven_binding(&player).await? {
        let text =
            format!("no email address was bound to {} with their public id alone", name.shown);
        return Err(OperatorError::new("NOT_UNPROVEN", text));
    }
    Ok(acting.done_about([&name], |[name]| {
        format!("{name} is a guest again, without the email address and its logins")
    }))
}

/// Result of erasing a player, as a sentence and as a machine-readable receipt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EraseResult {
    /// The result, for display.
    pub message: String,
    #[serde(flatten)]
    pub(crate) receipt: Receipt,
}

/// Exports all of a player's data, exactly as the player would receive it.
pub(super) async fn export_data(
    acting: Acting,
    Path(player): Path<String>,
) -> Result<Response, OperatorError> {
    let player = account(&acting.app, &player).await?;
    let id = player.id;
    let body = export(acting.app.clone(), player, Recipient::Operator).await?;
    acting.by.record(&acting.app, &format!("the data of player {id} was exported"));
    Ok(([(CONTENT_TYPE, "application/json")], body).into_response())
}

/// Erases a player. Their name is not logged, because the logs would retain it.
pub(super) async fn erase(acting: Acting, Path(player): Path<String>) -> JsonResult<EraseResult> {
    let id = player_to_erase(&acting.app, &player).await?;
    let receipt = acting.app.service.erase(id).await?;
    let battles = match receipt.battles {
        0 => String::new(),
        1 => "; one battle stays in an opponent's list, without a name".to_owned(),
        battles => format!("; {battles} battles stay in the lists of opponents, without a name"),
    };
    let message = format!("player {id} was erased{battles}");
    acting.by.record_as(&acting.app, &message, "a player was erased");
    Ok(Json(EraseResult { message, receipt }))
}

/// Resolves the player to erase. An id needs no account if the cluster has data about it, as after an interrupted
/// erasure or a restore. An erasure by id also starts while the database is down, so that the player is locked out.
async fn player_to_erase(app: &App, text: &str) -> Result<PlayerId, OperatorError> {
    let error = match resolve::player(app, text, |id| app.service.has_data(id)).await {
        Ok(player) => return Ok(player.id),
        Err(error) => error,
    };
    let is_database_down = error.retryable && app.reports.database.is_some();
    let Reference { id, name } = Reference::parse(text);
    id.filter(|id| is_database_down && (name.is_none() || app.service.has_data(*id))).ok_or(error)
}

/// Aborts a battle without a winner.
pub(super) async fn close(acting: Acting, Path(id): Path<String>) -> Action {
    let unknown = || OperatorError::not_found("ROOM_UNKNOWN", format!("there is no room {id}"));
    let room: RoomId = id.parse().map_err(|_| unknown())?;
    acting.app.service.abort_battle(room).await.map_err(|error| match error {
        AbortError::Unknown => unknown(),
        AbortError::Over => {
            OperatorError::new("BATTLE_OVER", format!("the battle in room {id} has ended"))
        }
        AbortError::Overtaken => {
            let text = format!("the players in room {id} kept submitting inputs: try again");
            OperatorError::retryable("OVERTAKEN", text)
        }
        AbortError::Proposal(error) => error.into(),
    })?;
    Ok(acting.done(format!("room {id} was closed; its battle has no winner")))
}

pub(super) async fn announce(
    acting: Acting,
    Body(AnnounceRequest { to, event, data }): Body<AnnounceRequest>,
) -> Action {
    let allowed = &acting.app.settings.announce.events;
    if !allowed.contains(&event) {
        let text = format!(
            "{event:?} cannot be announced; ANNOUNCE_EVENTS allows: {}",
            allowed.join(", ")
        );
        return Err(OperatorError::new("EVENT_NOT_ALLOWED", text));
    }
    catch_up(&acting.app).await;
    let exists = |room| acting.app.cluster.read(|machine, _| machine.room(room).is_some()).value;
    let recipients = match to {
        To::Player(player) if !is_connected(&acting.app, player) => {
            return Err(not_connected(&format!("player {player}")));
        }
        To::Room(room) if !exists(room) => {
            let text = format!("there is no room {room}");
            return Err(OperatorError::not_found("ROOM_UNKNOWN", text));
        }
        To::All => "all players".to_owned(),
        To::Player(player) => format!("player {player}"),
        To::Room(room) => format!("room {room}"),
    };
    let reach =
        acting.app.announcer.announce(Announcement { to, event: event.clone(), data }).await;
    let NoticeReach { nodes, total } = reach.map_err(|error| announce_error(&error))?;
    Ok(acting.done(format!("{event} was announced to {recipients} on {nodes} of {total} nodes")))
}

fn announce_error(error: &AnnounceError) -> OperatorError {
    match error {
        AnnounceError::Busy => OperatorError::retryable("ANNOUNCER_BUSY", error.to_string()),
        AnnounceError::TooLarge => OperatorError::new("TOO_LARGE", error.to_string()),
    }
}
