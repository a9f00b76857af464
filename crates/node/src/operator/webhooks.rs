//! Operator routes for webhooks: the state of the delivery, the events that were given up, and a test event.

use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::extract::{Query, State};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use serde::{Deserialize, Serialize};
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::{ChangeWebhooks, OutboxEntry, Swept, WebhookChange, WebhooksView};

use super::players::resolve::catch_up;
use super::{
    ActionResult, JsonResult, ListQuery, Operator, OperatorError, OperatorState, parse_body,
    parse_query,
};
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

/// Returns the routes. Each request must have an [`Operator`] extension.
pub(crate) fn webhook_routes(state: OperatorState) -> Router {
    Router::new()
        .route("/v1/webhooks", get(status))
        .route("/v1/webhooks/resend", post(resend))
        .route("/v1/webhooks/discard", post(discard))
        .route("/v1/webhooks/test", post(test))
        .with_state(state)
}

async fn status(
    State(OperatorState { app }): State<OperatorState>,
    params: Result<Query<ListQuery>, QueryRejection>,
) -> JsonResult<WebhookStatus> {
    let params = parse_query(params)?;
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

async fn propose(app: &App, change: WebhookChange) -> Result<Swept, OperatorError> {
    let changed = app.cluster.propose(ChangeWebhooks { change }, None).await;
    Ok(changed.map_err(|error| OperatorError::proposal(&error))?.reply)
}

/// Applies a change to all failed events in a range, and returns their number.
async fn change_all(
    app: &App,
    WebhookRange { from, to }: WebhookRange,
    change: fn(u64, u64) -> WebhookChange,
) -> Result<u32, OperatorError> {
    let (mut next, mut count) = (Some(from), 0);
    while let Some(from) = next.filter(|from| *from <= to) {
        let swept = propose(app, change(from, to)).await?;
        (next, count) = (swept.next, count + swept.affected);
    }
    if count == 0 && from == to {
        let text = format!("there is no failed event {from}: see `serverv2 webhook list`");
        return Err(OperatorError::not_found("WEBHOOK_UNKNOWN", text));
    }
    Ok(count)
}

async fn resend(
    State(state): State<OperatorState>,
    Extension(by): Extension<Operator>,
    range: Result<Json<WebhookRange>, JsonRejection>,
) -> JsonResult<ActionResult> {
    catch_up(&state.app).await;
    if !state.app.cluster.read(|_, records| WebhooksView::new(records).is_enabled()).value {
        return Err(OperatorError::new("WEBHOOKS_DISABLED", "no node has WEBHOOK_URL"));
    }
    let count = change_all(&state.app, parse_body(range)?, WebhookChange::Resend).await?;
    Ok(Json(
        state.record_action(&by, format!("failed webhooks that are being sent again: {count}")),
    ))
}

async fn discard(
    State(state): State<OperatorState>,
    Extension(by): Extension<Operator>,
    range: Result<Json<WebhookRange>, JsonRejection>,
) -> JsonResult<ActionResult> {
    let count = change_all(&state.app, parse_body(range)?, WebhookChange::Discard).await?;
    Ok(Json(state.record_action(&by, format!("failed webhooks that were discarded: {count}"))))
}

/// Sends an event from this node. A receiver that accepts it is no longer gone.
async fn test(
    State(state): State<OperatorState>,
    Extension(by): Extension<Operator>,
) -> JsonResult<ActionResult> {
    let app = &state.app;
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
    let was_gone = app.cluster.read(|_, records| WebhooksView::new(records).gone().is_some()).value;
    if was_gone {
        propose(app, WebhookChange::Gone(None)).await?;
    }
    let resumed = if was_gone { "; delivery has resumed" } else { "" };
    Ok(Json(state.record_action(&by, format!("the receiver has accepted a test event{resumed}"))))
}
