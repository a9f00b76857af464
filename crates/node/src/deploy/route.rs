//! The route for deployments on the players' port, and its guard.

use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::post;
use serverv2_gateway::net::client;

use super::wire::{PATH, USER_HEADER};
use crate::app::{App, Operator};
use crate::operator::OperatorError;
use crate::rest::has_secret;

/// Maximum length of a user's name in the history.
const USER_LEN_MAX: usize = 64;

/// Returns the route, or none without `DEPLOY_SECRET`.
pub(crate) fn routes(app: &Arc<App>) -> Router<Arc<App>> {
    if app.settings.auth.deploy_secrets[0].is_none() {
        return Router::new();
    }
    Router::new()
        .route(PATH, post(super::answer).route_layer(from_fn_with_state(app.clone(), guard)))
}

/// Admits a request with the secret, before its body is read, unless its address has sent too many wrong ones.
async fn guard(
    State(app): State<Arc<App>>,
    request: Request,
    next: Next,
) -> Result<Response, OperatorError> {
    let (mut parts, body) = request.into_parts();
    let address = client::address(&parts, &app.settings.auth.trusted_proxies);
    let (guesses, key) = (&app.rates.deploy_guesses, address.map(client::limit_key));
    if let Some(seconds) = key.and_then(|key| guesses.check(key, Instant::now())) {
        let text = format!("this address has sent too many wrong secrets: wait {seconds} s");
        let error = OperatorError::retryable("RATE_LIMIT_EXCEEDED", text);
        return Err(error.with_status(StatusCode::TOO_MANY_REQUESTS));
    }
    if !has_secret(&app.settings.auth.deploy_secrets, &parts.headers) {
        let error = OperatorError::new("SECRET_INVALID", "DEPLOY_SECRET is not that of the node");
        return Err(error.with_status(StatusCode::UNAUTHORIZED));
    }
    if let Some(key) = key {
        guesses.refund(key);
    }
    let user = parts.headers.get(USER_HEADER).and_then(|it| it.to_str().ok());
    let user =
        user.filter(|it| it.len() <= USER_LEN_MAX && it.bytes().all(|it| it.is_ascii_graphic()));
    let place = address.map(|it| format!(" at {it}")).unwrap_or_default();
    let by = format!("{}{place}, with DEPLOY_SECRET", user.unwrap_or("unknown"));
    parts.extensions.insert(Operator(by.into()));
    Ok(next.run(Request::from_parts(parts, body)).await)
}
