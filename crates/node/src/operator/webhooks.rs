//! Operator routes for webhooks: the state of the delivery, the events that were given up, and a test event.

use std::sync::Arc;

use axum::extract::State;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::{OutboxEntry, WebhookChange, WebhooksView};

use super::players::resolve::catch_up;
use super::{Acting, Action, Body, JsonResult, ListQuery, OperatorError, OperatorState, Params};
use crate::app::App;
use crate::webhooks::request::{Event, Receiver};
use crate::webhooks::roles;

/// The state of the delivery, and a page of the failed events.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WebhookStatus {
    /// Whether events are written.
    pub is_enabled: bool,
    /// Whether delivery has stopped because the receiver has answered 410.
    pub is_gone: bool,
    /// The node that sends.
    pub sender: Option<u64>,
    /// The members that have no `WEBHOOK_URL`.
    pub nodes_without_url: Vec<u64>,
    /// Number of events that wait for delivery.
    pub pending: u64,
    /// Number of events that were given up and are kept.
    pub failed: u64,
    /// The oldest of those, from the requested number on.
    pub events: Vec<FailedWebhook>,
}

/// An event that was given up.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedWebhook {
    /// The number by which it is resent or discarded.
    pub number: u64,
    /// Its `webhook-id`.
    pub id: String,
    /// Its type.
    #[serde(rename = "type")]
    pub kind: String,
    /// The time of the event, in UTC.
    pub timestamp: String,
    /// Its battle.
    pub room_id: Option<String>,
    /// Why its last attempt has failed.
    pub reason: String,
}

/// An inclusive range of the numbers of failed events.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct WebhookRange {
    /// The first number.
    pub from: u64,
    /// The last number.
    pub to: u64,
}

/// Returns the routes. Each request must have an [`Operator`](super::Operator) extension.
pub(crate) fn webhook_routes(state: OperatorState) -> Router {
    Router::new()
        .route("/v1/webhooks", get(status))
        .route("/v1/webhooks/resend", post(resend))
        .route("/v1/webhooks/discard", post(discard))
        .route("/v1/webhooks/test", post(test))
        .with_state(state.app)
}

async fn status(
    State(app): State<Arc<App>>,
    Params(params): Params<ListQuery>,
) -> JsonResult<WebhookStatus> {
    catch_up(&app).await;
    let (node, url) =
        (app.cluster.status(), Receiver::new(&app.settings.webhooks).map(|it| it.digest()));
    let status = app.cluster.read(|machine, records| {
        let view = WebhooksView::new(records);
        let failed = |(number, entry): (u64, OutboxEntry)| {
            let event = Event::of(machine, records, number, &entry);
            FailedWebhook {
                number,
                id: event.id,
                kind: event.kind.to_owned(),
                timestamp: iso_timestamp(entry.times().1),
                room_id: entry.battle().map(|it| it.room.to_string()),
                reason: entry.failure.as_deref().unwrap_or_default().to_owned(),
            }
        };
        let without_url = node.members.iter().filter(|it| view.has_receiver(**it) == Some(false));
        WebhookStatus {
            is_enabled: view.is_enabled(),
            is_gone: view.gone().is_some_and(|gone| url.is_none_or(|url| url == gone)),
            sender: roles::sender(&node, machine, records).map(|it| it.0),
            nodes_without_url: without_url.map(|it| it.0).collect(),
            pending: view.pending(),
            failed: view.failed(),
            events: view.list_failed(params.from, params.limit()).into_iter().map(failed).collect(),
        }
    });
    Ok(Json(status.value))
}

/// Applies a change to all failed events in a range, and returns their number.
async fn change_all(
    app: &App,
    WebhookRange { from, to }: WebhookRange,
    change: fn(u64, u64) -> WebhookChange,
) -> Result<u32, OperatorError> {
    let count = app.service.change_failed_webhooks((from, to), change).await?;
    if count == 0 && from == to {
        let text = format!("there is no failed event {from}: see `serverv2 webhook list`");
        return Err(OperatorError::not_found("WEBHOOK_UNKNOWN", text));
    }
    Ok(count)
}

async fn resend(acting: Acting, Body(range): Body<WebhookRange>) -> Action {
    catch_up(&acting.app).await;
    if !acting.app.cluster.read(|_, records| WebhooksView::new(records).is_enabled()).value {
        return Err(OperatorError::new("WEBHOOKS_DISABLED", "no node has WEBHOOK_URL"));
    }
    let count = change_all(&acting.app, range, WebhookChange::Resend).await?;
    Ok(acting.done(format!("failed webhooks that are being sent again: {count}")))
}

async fn discard(acting: Acting, Body(range): Body<WebhookRange>) -> Action {
    let count = change_all(&acting.app, range, WebhookChange::Discard).await?;
    Ok(acting.done(format!("failed webhooks that were discarded: {count}")))
}

/// Sends an event from this node. A receiver that accepts it is no longer gone.
async fn test(acting: Acting) -> Action {
    let app = &acting.app;
    let receiver = Receiver::new(&app.settings.webhooks);
    let receiver = receiver
        .ok_or_else(|| OperatorError::new("WEBHOOKS_DISABLED", "this node has no WEBHOOK_URL"))?;
    receiver.send(Event::test()).await.map_err(|failure| {
        OperatorError::new(
            "WEBHOOK_FAILED",
            format!("the test event was not delivered: {}", failure.reason),
        )
    })?;
    catch_up(app).await;
    let resumed = if app.service.resume_webhooks().await? { "; delivery has resumed" } else { "" };
    Ok(acting.done(format!("the receiver has accepted a test event{resumed}")))
}
