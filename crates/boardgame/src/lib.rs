//! Serves boardgame.io's lobby API and Socket.IO protocol to its stock clients, from 0.39 to 0.50. It only translates to
//! the use cases in `serverv2_service::matches`, and serves nothing until a game with a `boardgame` section is deployed.

mod cors;
mod events;
mod game;
mod json;
mod listing;
pub mod lobby;
mod registry;
mod wire;

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::Method;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use serverv2_config::Settings;
use serverv2_gateway::socketio::Gateway;
use serverv2_gateway::socketio::visitors::names_player;
use serverv2_service::Service;
use tower::ServiceExt as _;

pub use self::registry::Boardgames;

/// Returns a node's games, which follow those of its cluster.
pub fn start(service: Arc<Service>, gateway: Arc<Gateway>, settings: &Settings) -> Arc<Boardgames> {
    Boardgames::start(service, gateway, settings, |all, visitor, events| {
        Box::pin(events::run(all, visitor, events))
    })
}

/// Puts the [`lobby::routes`] in front of a node's service, and lets every origin use the games' sockets.
pub fn wrap(service: Router, lobby: Router, all: Arc<Boardgames>) -> Router {
    service.layer(from_fn(move |request, next| dispatch(all.clone(), lobby.clone(), request, next)))
}

async fn dispatch(
    all: Arc<Boardgames>,
    lobby: Router,
    mut request: Request,
    next: Next,
) -> Response {
    let (path, query) = (request.uri().path(), request.uri().query().unwrap_or_default());
    if path.starts_with("/socket.io") && !names_player(query) {
        // A handshake must find the namespace of a game that has just been deployed.
        let is_handshake = !query.split('&').any(|pair| pair.starts_with("sid="));
        let games = if is_handshake { all.games().await } else { all.known_games() };
        if !games.is_empty() {
            return cors::allow_socket(request, |it| next.run(it)).await;
        }
    } else if let Some(route) = lobby::Route::of(request.uri(), request.method() == Method::GET) {
        let games = all.games().await;
        if !games.is_empty() {
            let named = games.iter().find(|it| Some(&it.name) == route.game.as_ref());
            let allows = |origin: &str| match named {
                Some(game) => game.allows(origin),
                None => games.iter().any(|it| it.allows(origin)),
            };
            let origin = cors::origin(&request, allows);
            *request.uri_mut() = route.uri;
            request.extensions_mut().insert(games);
            let run = |it: Request| async move { lobby.oneshot(it).await.into_response() };
            return cors::allow(origin, request, run).await;
        }
    }
    next.run(request).await
}
