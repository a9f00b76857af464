//! The routes of the control socket.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::JsonRejection;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, Uri};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use serde::{Deserialize, Serialize};
use serverv2_base::text::time::iso_timestamp;
use serverv2_config::addresses::reachable;
use serverv2_gateway::health;
use serverv2_machine::WallTime;
use serverv2_raft::{ChangeApplied, MembersView, MembershipChange};
use serverv2_stores::credentials::Role;
use tokio_util::sync::CancellationToken;

use super::{lifecycle, removal};
use crate::app::App;
use crate::operator::warnings::{NodeWarning, node_warnings};
use crate::operator::{self, Operator, OperatorError, OperatorState};

/// Reason reported by a node that was removed from its cluster.
const REMOVED_REASON: &str = "this node was permanently removed from its cluster. To reuse its host, start a node with an empty data directory \
 and a new id";
/// Header in which the client sends the operator's name.
pub(super) const OPERATOR_HEADER: &str = "x-operator";

/// State shared by the route handlers.
#[derive(Clone)]
struct ControlState {
    app: Arc<App>,
    /// Cancel to make the process drain and exit. Cancelling again has no effect.
    drain: CancellationToken,
}

/// Returns the routes of a node that has started. `drain` is cancelled when the node is asked to stop.
pub fn router(context: OperatorState, drain: CancellationToken) -> Router {
    let app = context.app.clone();
    let operator_routes = operator::query_routes(context.clone())
        .merge(operator::erasure_routes(context.clone()))
        .merge(operator::console_tokens::routes(context.clone()))
        .merge(operator::webhook_routes(context.clone()))
        .merge(operator::action_routes(context))
        .merge(crate::rest::backend::routes().split_for_parts().0.with_state(app.clone()));
    let operator_routes = crate::rest::with_first_use(operator_routes, &app);
    let lifecycle_routes = Router::new()
        .route("/v1/backup", get(lifecycle::backup))
        .route("/v1/engines", post(super::engines::page))
        .route("/v1/levels", get(lifecycle::levels))
        .route("/v1/upgrade", post(lifecycle::upgrade))
        .route("/v1/packs/find", post(lifecycle::find_pack))
        .route("/v1/deploy", post(crate::deploy::answer))
        .with_state(app.clone());
    Router::new()
        .route("/v1/node", get(node))
        .route("/v1/drain", post(drain_node))
        .route("/v1/cluster", get(members))
        .route("/v1/cluster/change", post(change))
        .route("/v1/console", post(console))
        .with_state(ControlState { app, drain })
        .merge(lifecycle_routes)
        .merge(operator_routes)
        .layer(from_fn(identify_operator))
        .fallback(unknown)
        .method_not_allowed_fallback(unknown)
}

/// Middleware that records the operator's name. The header is trusted, because the client has access to the data
/// directory.
async fn identify_operator(mut request: Request, next: Next) -> Response {
    let name = request.headers().get(OPERATOR_HEADER).and_then(|name| name.to_str().ok());
    let operator = name.map_or_else(Operator::control_socket, |name| Operator(name.into()));
    request.extensions_mut().insert(operator);
    next.run(request).await
}

/// The current state of this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeState {
    /// The node's id.
    pub node: u64,
    /// The node's process id.
    pub pid: u32,
    pub(crate) version: String,
    /// The state as reported by `/ready`.
    pub state: String,
    /// The leader's node id, if a leader is known.
    pub leader: Option<u64>,
    /// Number of player connections.
    pub sockets: usize,
    /// Reasons why the node cannot serve at the moment.
    #[serde(default)]
    pub waits_for: Vec<String>,
}

/// Request for a console token.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConsoleTokenRequest {
    /// The role that the token grants.
    pub role: Role,
    /// User name, for the logs.
    pub name: String,
    /// Lifetime of the token, in hours.
    pub hours: u64,
}

/// A console login link.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConsoleLogin {
    /// URL of the console, including the token.
    pub url: String,
    /// Expiry time of the token, in UTC.
    pub until: String,
}

/// The cluster's members, and the reasons why this node cannot serve.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterState {
    /// The members, as seen by this node.
    #[serde(flatten)]
    pub view: MembersView,
    /// Reasons why the node cannot serve at the moment.
    #[serde(default, rename = "waitsFor")]
    pub waits_for: Vec<String>,
    /// Problems of single nodes.
    #[serde(default)]
    pub warnings: Vec<NodeWarning>,
}

async fn node(State(state): State<ControlState>) -> Json<NodeState> {
    Json(node_state(&state.app))
}

fn node_state(app: &App) -> NodeState {
    NodeState {
        node: app.settings.node_id,
        pid: std::process::id(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        state: app.readiness.now().0.name().to_owned(),
        leader: app.cluster.status().leader.map(|node| node.0),
        sockets: app.service.sessions.count(),
        waits_for: app.readiness.waits_for(),
    }
}

/// Starts draining, like SIGTERM. Idempotent.
async fn drain_node(
    State(state): State<ControlState>,
    Extension(by): Extension<Operator>,
) -> Json<NodeState> {
    if !state.drain.is_cancelled() {
        by.record(&state.app, "drain requested");
        state.drain.cancel();
        // Wait, so that the response reports the draining state.
        state.app.readiness.reached(health::ReadinessState::Draining).await;
    }
    Json(node_state(&state.app))
}

async fn console(
    State(state): State<ControlState>,
    request: Result<Json<ConsoleTokenRequest>, JsonRejection>,
) -> Result<Json<ConsoleLogin>, OperatorError> {
    let Json(request) =
        request.map_err(|error| OperatorError::new("VALIDATION_ERROR", error.body_text()))?;
    if !state.app.settings.pages.console {
        let text = "the console is disabled on this node: start it without CONSOLE=false";
        return Err(OperatorError::new("NO_CONSOLE", text));
    }
    let role_name = match request.role {
        Role::Viewer => "viewer",
        Role::Operator => "operator",
    };
    tracing::info!(
        operator = request.name,
        role = role_name,
        hours = request.hours,
        "issued a console token"
    );
    Ok(Json(issue_console_login(&state.app, request)))
}

/// Signs a console token and returns the login link.
pub fn issue_console_login(
    app: &App,
    ConsoleTokenRequest { role, name, hours }: ConsoleTokenRequest,
) -> ConsoleLogin {
    let (token, expires_at_s) = operator::console_tokens::issue(app, role, name, hours);
    let settings = &app.settings;
    let address = settings.pages.console_bind;
    let address =
        reachable(address.unwrap_or_else(|| SocketAddr::new(settings.bind_host, settings.port)));
    ConsoleLogin {
        url: format!("http://{address}/console/#token={token}"),
        until: iso_timestamp(WallTime(expires_at_s.saturating_mul(1_000))),
    }
}

async fn members(State(state): State<ControlState>) -> Json<ClusterState> {
    let mut view = state.app.cluster.members().await;
    let mut waits_for = state.app.readiness.waits_for_cluster();
    if state.app.cluster.is_removed() {
        waits_for.push(REMOVED_REASON.to_owned());
    }
    if !waits_for.is_empty() {
        // While the node cannot serve, its view of the leader may be stale, even if that is the node itself.
        view.leader = None;
    }
    Json(ClusterState { warnings: node_warnings(&state.app), view, waits_for })
}

/// Request for a membership change, with a timeout.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MembershipChangeRequest {
    /// The membership change to make.
    pub change: MembershipChange,
    /// Timeout for the change, in milliseconds.
    pub timeout_ms: u64,
}

async fn change(
    State(state): State<ControlState>,
    Extension(by): Extension<Operator>,
    request: Result<Json<MembershipChangeRequest>, JsonRejection>,
) -> Result<Json<ChangeApplied>, OperatorError> {
    let Json(request) =
        request.map_err(|error| OperatorError::new("VALIDATION_ERROR", error.body_text()))?;
    let timeout = Duration::from_millis(request.timeout_ms);
    let applied = if let MembershipChange::Remove(node) = request.change {
        // A separate task completes the removal even if the client disconnects.
        let app = state.app.clone();
        let removed = tokio::spawn(async move { removal::remove(&app, node, timeout).await }).await;
        removed.map_err(|error| OperatorError::retryable("UNKNOWN", error.to_string()))??
    } else {
        state.app.cluster.change(request.change, timeout).await?
    };
    by.record(&state.app, &applied.message);
    Ok(Json(applied))
}

async fn unknown(method: Method, uri: Uri) -> Response {
    let text = format!("{method} {} is not supported by this version of the server", uri.path());
    (StatusCode::NOT_FOUND, Json(OperatorError::new("UNKNOWN_COMMAND", text))).into_response()
}
