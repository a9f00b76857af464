//! `/play/`: a public page for playing, if the settings enable it. Assets that the server's pages share are under
//! `/web/`.

mod index;

use std::sync::Arc;

use axum::extract::Path;
use axum::http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, CACHE_CONTROL};
use axum::http::{HeaderValue, StatusCode, Uri};
use axum::middleware::{from_fn, map_response};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use axum::{Extension, Router};

use super::{assets, files, game, link, transfer};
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
            .route("/play/", get(index::serve))
            .route("/play/api/game", get(game::describe).layer(map_response(for_any_node)))
            .route("/play/api/link", get(link::describe).layer(map_response(for_any_node)))
            .route("/play/{*file}", get(page));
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
    routes.layer(from_fn(transfer::save_bytes))
}

/// Lets any origin read a public response: a page whose own node has died, or a look, whose frame has no origin.
async fn for_any_node(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

async fn page(Path(file): Path<String>, uri: Uri) -> Response {
    let found = files::file(&format!("play/{file}"), &uri);
    found.unwrap_or_else(|| StatusCode::NOT_FOUND.into_response())
}
