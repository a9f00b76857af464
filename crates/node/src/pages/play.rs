//! `/play/`: a page on which anybody can play, where the settings want one. What the server's pages have in common is
//! below `/web/`.

use std::sync::Arc;

use axum::Router;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;

use super::files;
use crate::rest::App;

/// Where pages are, for whoever looks for another spelling.
pub(crate) const ROUTES: [&str; 5] =
    ["/play", "/play/{*file}", "/console", "/console/{*file}", "/web/{*file}"];

/// The routes; none where no page is served.
pub(crate) fn routes(app: &App) -> Router<Arc<App>> {
    let pages = &app.settings.pages;
    let mut routes = Router::new();
    if pages.play {
        routes = routes
            .route("/play", get(async || Redirect::permanent("play/")))
            .route("/play/", get(async || page("index.html")))
            .route("/play/{*file}", get(async |Path(file): Path<String>| page(&file)));
    }
    if pages.play || pages.console {
        routes = routes.route("/web/{*file}", get(files::shared));
    }
    routes
}

fn page(file: &str) -> Response {
    let found = files::file(&format!("play/{file}"));
    found.unwrap_or_else(|| StatusCode::NOT_FOUND.into_response())
}
