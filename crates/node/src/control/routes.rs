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
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use serverv2_base::system::random;
use serverv2_base::text::time::zulu;
use serverv2_config::addresses::reachable;
use serverv2_gateway::health;
use serverv2_machine::WallTime;
use serverv2_raft::{Change, Changed, MembersView};
use serverv2_stores::credentials::{Pass, Role};
use tokio_util::sync::CancellationToken;

use super::lifecycle;
use crate::operator::{self, Desk, Operator, Refusal};
use crate::rest::App;

/// Reason reported by a node that was removed from its cluster.
const REMOVED: &str = "this node was permanently removed from its cluster. To reuse its host, start a node with an empty data directory \
 and a new id";
/// Header in which the client sends the operator's name.
pub(super) const OPERATOR: &str = "x-operator";

/// State shared by the route handlers.
#[derive(Clone)]
struct Operated {
    app: Arc<App>,
    /// Cancel to make the process drain and exit. Cancelling again has no effect.
    drain: CancellationToken,
}

/// Returns the routes of a node that has started. `drain` is cancelled when the node is asked to stop.
pub fn router(desk: Desk, drain: CancellationToken) -> Router {
    let app = desk.app.clone();
    let operated =
        operator::views(desk.clone()).merge(operator::deeds(desk)).layer(from_fn(name_operator));
    let life = Router::new()
        .route("/v1/backup", get(lifecycle::backup))
        .route("/v1/levels", get(lifecycle::levels))
        .route("/v1/upgrade", post(lifecycle::upgrade))
        .route("/v1/packs/activate", post(lifecycle::activate))
        .with_state(app.clone());
    Router::new()
        .route("/v1/node", get(node))
        .route("/v1/drain", post(drain_node))
        .route("/v1/cluster", get(members))
        .route("/v1/cluster/change", post(change))
        .route("/v1/console", post(console))
        .with_state(Operated { app, drain })
        .merge(life)
        .merge(operated)
        .fallback(unknown)
        .method_not_allowed_fallback(unknown)
}

/// Middleware that records the operator's name. The header is trusted, because the client has access to the data
/// directory.
async fn name_operator(mut request: Request, next: Next) -> Response {
    let name = request.headers().get(OPERATOR).and_then(|name| name.to_str().ok());
    let operator = name.map_or_else(Operator::of_folder, |name| Operator(name.into()));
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
pub struct WantedPass {
    /// The role that the token grants.
    pub role: Role,
    /// User name, for the logs.
    pub name: String,
    /// Lifetime of the token, in hours.
    pub hours: u64,
}

/// A console login link.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConsolePass {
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
}

async fn node(State(of): State<Operated>) -> Json<NodeState> {
    Json(look(&of.app))
}

fn look(app: &App) -> NodeState {
    NodeState {
        node: app.settings.node_id,
        pid: std::process::id(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        state: app.readiness.now().0.name().to_owned(),
        leader: app.cluster.status().leader.map(|node| node.0),
        sockets: app.gateway.socket_count(),
        waits_for: app.readiness.waits_for(),
    }
}

/// Starts draining, like SIGTERM. Idempotent.
async fn drain_node(State(of): State<Operated>) -> Json<NodeState> {
    if !of.drain.is_cancelled() {
        tracing::info!("drain requested");
        of.drain.cancel();
        // Wait, so that the response reports the draining state.
        of.app.readiness.reached(health::State::Draining).await;
    }
    Json(look(&of.app))
}

async fn console(
    State(of): State<Operated>,
    wanted: Result<Json<WantedPass>, JsonRejection>,
) -> Result<Json<ConsolePass>, Refusal> {
    let Json(wanted) = wanted.map_err(|why| Refusal::new("VALIDATION_ERROR", why.body_text()))?;
    if !of.app.settings.pages.console {
        let text = "the console is disabled on this node: start it without CONSOLE=false";
        return Err(Refusal::new("NO_CONSOLE", text));
    }
    tracing::info!(operator = wanted.name, role = ?wanted.role, hours = wanted.hours, "issued a console token");
    Ok(Json(console_pass(&of.app, wanted)))
}

/// Signs a console token and returns the login link.
pub fn console_pass(app: &App, WantedPass { role, name, hours }: WantedPass) -> ConsolePass {
    let until_s = random::wall_ms() / 1_000 + hours.saturating_mul(3_600);
    let pass = app.tokens.sign_pass(&Pass::new(role, name, until_s));
    let settings = &app.settings;
    let at = settings.pages.console_bind;
    let at = reachable(at.unwrap_or_else(|| SocketAddr::new(settings.bind_host, settings.port)));
    ConsolePass {
        url: format!("http://{at}/console/#token={pass}"),
        until: zulu(WallTime(until_s.saturating_mul(1_000))),
    }
}

async fn members(State(of): State<Operated>) -> Json<ClusterState> {
    let mut view = of.app.cluster.members().await;
    let mut waits_for = of.app.readiness.waits_for();
    if of.app.cluster.is_removed() {
        waits_for.push(REMOVED.to_owned());
    }
    if !waits_for.is_empty() {
        // While the node cannot serve, its view of the leader may be stale, even if that is the node itself.
        view.leader = None;
    }
    Json(ClusterState { view, waits_for })
}

/// Request for a membership change, with a timeout.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangeOrder {
    /// The membership change to make.
    pub change: Change,
    /// Timeout for the change, in milliseconds.
    pub timeout_ms: u64,
}

async fn change(
    State(of): State<Operated>,
    order: Result<Json<ChangeOrder>, JsonRejection>,
) -> Result<Json<Changed>, Refusal> {
    let Json(order) = order.map_err(|why| Refusal::new("VALIDATION_ERROR", why.body_text()))?;
    let patience = Duration::from_millis(order.timeout_ms);
    Ok(Json(of.app.cluster.change(order.change, patience).await?))
}

async fn unknown(method: Method, uri: Uri) -> Response {
    let text =
        format!("{method} {} is not supported by this version of the server", uri.path());
    (StatusCode::NOT_FOUND, Json(Refusal::new("UNKNOWN_COMMAND", text))).into_response()
}
