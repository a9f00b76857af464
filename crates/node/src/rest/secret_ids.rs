//! Lets a secret id stand for its player's public id in any request and its response.
//!
//! Handlers see only public ids. The secret id that a request has presented is a task-local value, because it can be in
//! the path, the query or the body.

use std::cell::Cell;

use axum::Router;
use axum::body::{Body, HttpBody as _, to_bytes};
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use serverv2_gateway::secret_id::Alias;
use serverv2_machine::{PlayerId, SecretId};
use serverv2_raft::Cluster;
use tower::ServiceExt as _;

use super::App;
use super::error::ApiError;

tokio::task_local! {
    static PRESENTED: Cell<Option<Alias>>;
}

/// Replaces a secret id in the path or the query. This has to precede routing, and so keeps it out of logs and traces.
pub(super) fn in_uris(service: Router, cluster: Cluster) -> Router {
    Router::new().fallback(async move |request: Request| {
        service.oneshot(resolve_uri(&cluster, request).await).await
    })
}

async fn resolve_uri(cluster: &Cluster, mut request: Request) -> Request {
    let uri = request.uri().path_and_query().map_or("", |it| it.as_str());
    if !uri.starts_with("/api/") || !uri.contains(SecretId::PREFIX) {
        return request;
    }
    let id = uri.split(['/', '?', '=', '&']).find(|part| part.parse::<SecretId>().is_ok());
    // After an error, the route looks it up again and reports that.
    if let Ok(Some(alias)) = Alias::find(cluster, id.unwrap_or_default()).await
        && let Some(Ok(public)) = alias.to_public(uri).map(|it| it.parse())
    {
        *request.uri_mut() = public;
        request.extensions_mut().insert(alias);
    }
    request
}

/// Middleware that puts the secret id of a request into its JSON response. Downloads are streamed, and stay as they are.
pub(super) async fn answer_with_alias(request: Request, next: Next) -> Response {
    let in_uri = Cell::new(request.extensions().get().copied());
    let serve = async { (next.run(request).await, PRESENTED.with(Cell::get)) };
    let (response, alias) = PRESENTED.scope(in_uri, serve).await;
    let kind = response.headers().get(CONTENT_TYPE);
    let is_json = kind.is_some_and(|it| it.as_bytes().starts_with(b"application/json"));
    let is_whole = response.body().size_hint().exact().is_some();
    let Some(alias) = alias.filter(|_| is_json && is_whole) else { return response };
    let (parts, body) = response.into_parts();
    let Ok(body) = to_bytes(body, usize::MAX).await else {
        return ApiError::unavailable().into_response();
    };
    let own = std::str::from_utf8(&body).ok().and_then(|json| alias.to_secret(json));
    Response::from_parts(parts, own.map_or_else(|| Body::from(body), Body::from))
}

/// Returns the public id for an id that a client has sent, which may be a secret one.
pub(super) async fn public_id(app: &App, id: &str) -> Result<PlayerId, ApiError> {
    match Alias::find(&app.cluster, id).await.map_err(|_| ApiError::unavailable())? {
        Some(alias) => {
            PRESENTED.with(|it| it.set(Some(alias)));
            Ok(alias.player)
        }
        None => id.parse().map_err(|_| ApiError::player_unknown()),
    }
}

/// Returns the secret id by which the current request has named this player.
pub(super) fn presented(player: PlayerId) -> Option<SecretId> {
    PRESENTED.with(Cell::get).filter(|alias| alias.player == player).map(|alias| alias.secret)
}

/// Makes the response have a new secret id in place of its player's public id.
pub(super) fn present(player: PlayerId, secret: Option<SecretId>) {
    if let Some(secret) = secret {
        PRESENTED.with(|it| it.set(Some(Alias { secret, player })));
    }
}
