//! What can be asked over the control socket; this file is its table of contents.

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

/// Why a node that was taken out does nothing any more.
const REMOVED: &str = "it was removed from its cluster, for ever. To bring its machine back, start it on an empty folder \
                       and under a new id";
/// Who gives a command, as its program says.
pub(super) const OPERATOR: &str = "x-operator";

/// What the routes work on.
#[derive(Clone)]
struct Operated {
    app: Arc<App>,
    /// Makes the process drain and end; further times change nothing.
    drain: CancellationToken,
}

/// The routes of a serving node; `drain` is cancelled when it is asked to stop.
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

/// Whoever may use the folder may also say who he is.
async fn name_operator(mut request: Request, next: Next) -> Response {
    let name = request.headers().get(OPERATOR).and_then(|name| name.to_str().ok());
    let operator = name.map_or_else(Operator::of_folder, |name| Operator(name.into()));
    request.extensions_mut().insert(operator);
    next.run(request).await
}

/// How this node is now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeState {
    pub node: u64,
    pub pid: u32,
    pub(crate) version: String,
    /// As at `/ready`.
    pub state: String,
    pub leader: Option<u64>,
    /// Players' connections.
    pub sockets: usize,
    /// Why it can't serve now.
    #[serde(default)]
    pub waits_for: Vec<String>,
}

/// Whom the console is for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WantedPass {
    pub role: Role,
    pub name: String,
    pub hours: u64,
}

/// The way in.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConsolePass {
    /// The console's address with the pass in it.
    pub url: String,
    pub until: String,
}

/// Who is in the cluster, and what this node waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterState {
    #[serde(flatten)]
    pub view: MembersView,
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

/// Begins what SIGTERM begins, once.
async fn drain_node(State(of): State<Operated>) -> Json<NodeState> {
    if !of.drain.is_cancelled() {
        tracing::info!("asked to drain");
        of.drain.cancel();
        // What the answer says has happened, then.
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
        let text = "this node serves no console: start it without CONSOLE=false";
        return Err(Refusal::new("NO_CONSOLE", text));
    }
    tracing::info!(operator = wanted.name, role = ?wanted.role, hours = wanted.hours, "a pass for the console is given");
    Ok(Json(console_pass(&of.app, wanted)))
}

/// Signs a pass, and says where it opens the console.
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
        // Whom it remembers to lead, or that it leads itself, says nothing then.
        view.leader = None;
    }
    Json(ClusterState { view, waits_for })
}

/// A change of the membership, and how long to wait for it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangeOrder {
    pub change: Change,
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
        format!("{method} {} is nothing that this version of the server can be asked", uri.path());
    (StatusCode::NOT_FOUND, Json(Refusal::new("UNKNOWN_COMMAND", text))).into_response()
}
