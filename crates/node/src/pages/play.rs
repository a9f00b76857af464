//! `/play/`: a public page for playing, if the settings enable it. Assets that the server's pages share are under
//! `/web/`.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, CACHE_CONTROL};
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::map_response;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use axum::{Extension, Router};

use super::{assets, files, game, link};
use crate::app::App;

/// Paths of the page routes, for path normalisation.
pub(crate) const ROUTES: [&str; 5] =
    ["/play", "/play/{*file}", "/console", "/console/{*file}", "/web/{*file}"];

/// Returns the routes of the pages that are enabled.
pub(crate) fn routes(app: &App) -> Router<Arc<App>> {
    let pages = &app.settings.pages;
    let mut routes = Router::new();
    if pages.play {
        routes = routes
            .route("/play", get(async || Redirect::permanent("play/")))
            .route("/play/", get(index))
            .route("/play/api/game", get(game::describe).layer(map_response(for_any_node)))
            .route("/play/api/link", get(link::describe).layer(map_response(for_any_node)))
            .route("/play/{*file}", get(async |Path(file): Path<String>| page(&file)));
    }
    if pages.play || pages.console {
        let embedded = Extension(Arc::new(assets::EmbeddedAssets::default()));
        routes = routes
            .route(
                "/web/packs/{digest}/{*file}",
                get(assets::serve).layer((embedded, map_response(for_any_node))),
            )
            .route("/web/{*file}", get(files::shared).layer(map_response(for_any_node)));
    }
    routes
}

/// Lets any origin read a public response: a page whose own node has died, or a look, whose frame has no origin.
async fn for_any_node(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

async fn index(State(app): State<Arc<App>>) -> Result<Response, StatusCode> {
    let nodes = app.balance.conditions().into_values().map(|node| node.instance);
    files::page_with_nodes("play/index.html", nodes).ok_or(StatusCode::NOT_FOUND)
}

fn page(file: &str) -> Response {
    let found = files::file(&format!("play/{file}"));
    found.unwrap_or_else(|| StatusCode::NOT_FOUND.into_response())
}
