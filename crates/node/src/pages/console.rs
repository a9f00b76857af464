//! `/console/`: the web page on which operators monitor and manage a cluster.
//!
//! The page's files are in `web/console/`, and its API is in `operator`. The API requires a console token signed by
//! `serverv2 console`, or the access token of an admin. Viewers have read-only access; operators can also perform
//! actions. The token is only accepted in a header, which prevents cross-site request forgery.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, Request, State};
use axum::http::StatusCode;
use axum::http::header::AUTHORIZATION;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{any, get};
use axum::{Extension, Json, Router};
use serde::Serialize;
use serverv2_base::system::random;
use serverv2_base::text::time::zulu;
use serverv2_gateway::net::LocalConnections;
use serverv2_machine::WallTime;
use serverv2_stores::credentials::Role;

use super::files;
use crate::operator::{self, Desk, Operator, Refusal};
use crate::rest;

/// Maximum number of concurrent connections when the console has its own port.
pub const CONNECTIONS_MAX: usize = 256;
/// Idle timeout for such a connection.
const IDLE_MAX: Duration = Duration::from_secs(120);
/// Timeout for a client that stops reading a response.
const STALL_MAX: Duration = Duration::from_secs(30);

/// The authenticated console user and their role.
#[derive(Clone, Debug)]
struct Visitor {
    role: Role,
    name: Arc<str>,
    /// Expiry of the console token, in seconds since the Unix epoch.
    until_s: Option<u64>,
}

/// Returns the routes of the page and its API.
pub fn router(desk: &Desk) -> Router {
    let api = operator::views(desk.clone())
        .merge(operator::deeds(desk.clone()).layer(from_fn(only_operators)))
        .route("/v1/me", get(me).with_state(desk.clone()))
        // A fallback would not work here: the route for the page's files would take precedence.
        .route(
            "/{*unknown}",
            any(async || {
                refused(StatusCode::NOT_FOUND, "UNKNOWN_COMMAND", "unknown API route")
            }),
        )
        .layer(from_fn_with_state(desk.clone(), admit));
    Router::new()
        .nest("/console/api", api)
        .route("/console", get(async || Redirect::permanent("console/")))
        .route("/console/", get(async || page("index.html")))
        .route("/console/{*file}", get(async |Path(file): Path<String>| page(&file)))
}

/// Returns the routes and connection limits of a console that has a port of its own.
pub fn standalone(desk: &Desk) -> (Router, Arc<LocalConnections>) {
    let service = router(desk).route("/web/{*file}", get(files::shared));
    let service = service.route("/", get(async || Redirect::temporary("console/")));
    let connections = LocalConnections::with_patience(CONNECTIONS_MAX, Some(IDLE_MAX), STALL_MAX);
    (service, connections)
}

fn page(file: &str) -> Response {
    let found = files::file(&format!("console/{file}"));
    found.unwrap_or_else(|| StatusCode::NOT_FOUND.into_response())
}

fn refused(status: StatusCode, code: &str, text: &str) -> Refusal {
    Refusal::new(code, text).with_status(status)
}

/// Middleware that authenticates the request and adds the user to its extensions.
async fn admit(State(desk): State<Desk>, mut request: Request, next: Next) -> Response {
    let header = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let Some(text) = header.and_then(|value| value.split_whitespace().nth(1)) else {
        let text =
            "a console token is required: run `serverv2 console` on a node's host to get one";
        return refused(StatusCode::UNAUTHORIZED, "TOKEN_MISSING", text).into_response();
    };
    let visitor = match desk.app.tokens.pass(text, random::wall_ms()) {
        Ok(pass) => {
            Some(Visitor { role: pass.role, name: pass.name.into(), until_s: Some(pass.exp) })
        }
        Err(_) => {
            let admin = rest::admin(&desk.app, request.headers()).await;
            admin.map(|name| Visitor { role: Role::Operator, name: name.into(), until_s: None })
        }
    };
    let Some(visitor) = visitor else {
        let text = "the console token is invalid or has expired: run `serverv2 console` to get a new one";
        return refused(StatusCode::UNAUTHORIZED, "TOKEN_INVALID", text).into_response();
    };
    let extensions = request.extensions_mut();
    extensions.insert(Operator(visitor.name.clone()));
    extensions.insert(visitor);
    next.run(request).await
}

async fn only_operators(
    Extension(visitor): Extension<Visitor>,
    request: Request,
    next: Next,
) -> Response {
    if visitor.role == Role::Operator {
        return next.run(request).await;
    }
    let text = "this console token is read-only: run `serverv2 console` to get an operator token";
    refused(StatusCode::FORBIDDEN, "OPERATOR_REQUIRED", text).into_response()
}

/// Response of `/v1/me`: the current user and the node that serves them.
#[derive(Serialize)]
struct Me<'a> {
    role: Role,
    name: &'a str,
    until: Option<String>,
    node: u64,
    version: &'a str,
    cluster: &'a str,
}

async fn me(State(desk): State<Desk>, Extension(visitor): Extension<Visitor>) -> Response {
    let settings = &desk.app.settings;
    let me = Me {
        role: visitor.role,
        name: &visitor.name,
        until: visitor.until_s.map(|until| zulu(WallTime(until.saturating_mul(1_000)))),
        node: settings.node_id,
        version: env!("CARGO_PKG_VERSION"),
        cluster: &settings.cluster_name,
    };
    Json(me).into_response()
}
