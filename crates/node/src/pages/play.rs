//! `/play/`: a public page for playing, if the settings enable it. Assets that the server's pages share are under
//! `/web/`.

use std::sync::Arc;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use axum::{Extension, Router};

use super::{assets, files, game};
use crate::rest::App;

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
            .route("/play/", get(async || page("index.html")))
            .route("/play/api/game", get(game::describe))
            .route("/play/{*file}", get(async |Path(file): Path<String>| page(&file)));
    }
    if pages.play || pages.console {
        let embedded = Extension(Arc::new(assets::EmbeddedAssets::default()));
        routes = routes
            .route("/web/packs/{digest}/{*file}", get(assets::serve).layer(embedded))
            .route("/web/{*file}", get(files::shared));
    }
    routes
}

fn page(file: &str) -> Response {
    let found = files::file(&format!("play/{file}"));
    found.unwrap_or_else(|| StatusCode::NOT_FOUND.into_response())
}
