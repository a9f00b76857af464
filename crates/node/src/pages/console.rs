//! `/console/`: the web page on which operators monitor and manage a cluster.
//!
//! The page's files are in `web/console/`, and its API is in `operator`. The API requires a console token signed by
//! `serverv2 console`, or the access token of an admin. Viewers have read-only access; operators can also perform
//! actions. The token is only accepted in a header, which prevents cross-site request forgery.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::AUTHORIZATION;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{any, get, post};
use axum::{Extension, Json, Router};
use serde::Serialize;
use serverv2_base::text::time::iso_timestamp;
use serverv2_gateway::net::LocalConnections;
use serverv2_machine::WallTime;
use serverv2_stores::credentials::{ConsoleToken, Role};

use super::{files, transfer};
use crate::operator::{self, ActionResult, Operator, OperatorError, OperatorState, console_tokens};
use crate::rest;

/// Maximum number of concurrent connections when the console has its own port.
pub const CONNECTIONS_MAX: usize = 256;
/// Idle timeout for such a connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for a client that stops reading a response.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The authenticated console user and their role.
#[derive(Clone, Debug)]
struct ConsoleUser {
    role: Role,
    name: Arc<str>,
    /// `None` for an admin's access token.
    token: Option<ConsoleToken>,
}

/// Returns the routes of the page and its API.
pub fn router(context: &OperatorState) -> Router {
    let actions =
        crate::rest::with_first_use(operator::action_routes(context.clone()), &context.app);
    let api = operator::query_routes(context.clone())
        .merge(actions.layer(from_fn(require_operator)))
        .route("/v1/me", get(me).with_state(context.clone()))
        .route("/v1/logout", post(log_out).with_state(context.clone()))
        // A fallback would not work here: the route for the page's files would take precedence.
        .route(
            "/{*unknown}",
            any(async || rejection(StatusCode::NOT_FOUND, "UNKNOWN_COMMAND", "unknown API route")),
        )
        .layer(from_fn_with_state(context.clone(), authenticate));
    Router::new().nest("/console/api", api).merge(files::page_routes("console"))
}

/// Returns the routes and connection limits of a console that has a port of its own.
pub fn standalone(context: &OperatorState) -> (Router, Arc<LocalConnections>) {
    let shared = get(files::shared).layer(from_fn(transfer::save_bytes));
    let service = router(context).route("/web/{*file}", shared);
    let service = service.route("/", get(async || Redirect::temporary("console/")));
    let connections =
        LocalConnections::with_write_timeout(CONNECTIONS_MAX, Some(IDLE_TIMEOUT), STALL_TIMEOUT);
    (service, connections)
}

fn rejection(status: StatusCode, code: &str, text: &str) -> OperatorError {
    OperatorError::new(code, text).with_status(status)
}

/// Middleware that authenticates the request and adds the user to its extensions.
async fn authenticate(
    State(context): State<OperatorState>,
    mut request: Request,
    next: Next,
) -> Response {
    let header = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let Some(text) = header.and_then(|value| value.split_whitespace().nth(1)) else {
        let text =
            "a console token is required: run `serverv2 console` on a node's host to get one";
        return rejection(StatusCode::UNAUTHORIZED, "TOKEN_MISSING", text).into_response();
    };
    let user = match console_tokens::verify(&context.app, text) {
        Some(claims) => Some(ConsoleUser {
            role: claims.role,
            name: claims.name.as_str().into(),
            token: Some(claims),
        }),
        None => {
            let admin = rest::admin_label(&context.app, request.headers()).await;
            admin.map(|name| ConsoleUser { role: Role::Operator, name: name.into(), token: None })
        }
    };
    let Some(user) = user else {
        let text = "the console token is invalid or has expired, or was revoked: run `serverv2 console` to get a new one";
        return rejection(StatusCode::UNAUTHORIZED, "TOKEN_INVALID", text).into_response();
    };
    let extensions = request.extensions_mut();
    extensions.insert(Operator(user.name.clone()));
    extensions.insert(user);
    next.run(request).await
}

async fn require_operator(
    Extension(user): Extension<ConsoleUser>,
    request: Request,
    next: Next,
) -> Response {
    if user.role == Role::Operator {
        return next.run(request).await;
    }
    let text = "this console token is read-only: run `serverv2 console` to get an operator token";
    rejection(StatusCode::FORBIDDEN, "OPERATOR_REQUIRED", text).into_response()
}

/// Revokes the caller's console token. An admin's access token stays valid, because it is also their login to the game.
async fn log_out(
    State(context): State<OperatorState>,
    Extension(user): Extension<ConsoleUser>,
) -> Result<Json<ActionResult>, OperatorError> {
    let message = "logged out of the console".to_owned();
    if let Some(token) = &user.token {
        console_tokens::revoke(&context.app, token).await?;
        Operator(user.name).record(&context.app, &message);
    }
    Ok(Json(ActionResult { message }))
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

async fn me(
    State(context): State<OperatorState>,
    Extension(user): Extension<ConsoleUser>,
) -> Response {
    let settings = &context.app.settings;
    let me = Me {
        role: user.role,
        name: &user.name,
        until: user.token.map(|it| iso_timestamp(WallTime(it.exp.saturating_mul(1_000)))),
        node: settings.node_id,
        version: env!("CARGO_PKG_VERSION"),
        cluster: &settings.cluster_name,
    };
    Json(me).into_response()
}
