//! A boardgame.io game's site: its pack's assets at `/`, for the paths that no route has.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use percent_encoding::percent_decode_str;
use serverv2_battle::scripted::assets;
use serverv2_machine::PackRef;

use super::assets::{find_any_spelling, respond};
use super::transfer;
use crate::app::App;

const HTML: &str = "text/html; charset=utf-8";
const SHARES_ORIGIN: &str = "This site is not served, because its scripts would share an origin with the operator \
                             console. Set CONSOLE_BIND, or CONSOLE=false.\n";

/// Returns whether a site's scripts would share an origin with the console.
pub(crate) fn is_refused(app: &App) -> bool {
    app.settings.pages.console && app.settings.pages.console_bind.is_none()
}

/// Middleware that replaces the landing page and the response for an unknown route.
pub(crate) async fn serve(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    let is_ours = ["/api/v1/", "/web/packs/"].iter().any(|it| request.uri().path().starts_with(it));
    if is_ours || ![Method::GET, Method::HEAD].contains(request.method()) {
        return next.run(request).await;
    }
    let (uri, headers) = (request.uri().clone(), request.headers().clone());
    let response = next.run(request).await;
    if uri.path() != "/" && response.status() != StatusCode::NOT_FOUND {
        return response;
    }
    let Some(pack) = app.boardgames.site().await else { return response };
    if is_refused(&app) {
        return (StatusCode::SERVICE_UNAVAILABLE, SHARES_ORIGIN).into_response();
    }
    let path = percent_decode_str(uri.path()).decode_utf8_lossy();
    match file(&app, &pack, path.trim_matches('/'), &headers).await {
        Err(StatusCode::NOT_FOUND) if response.status() == StatusCode::NOT_FOUND => response,
        found => found.into_response(),
    }
}

/// Returns the file at a path, or its directory's page, or the page that routes in the browser.
async fn file(
    app: &Arc<App>,
    pack: &PackRef,
    path: &str,
    headers: &HeaderMap,
) -> Result<Response, StatusCode> {
    let is_page = !path.starts_with("api/") && media_type(path).is_none_or(|it| it == HTML);
    let index = format!("{path}/index.html");
    for name in [path, &index].into_iter().chain(is_page.then_some("index.html")) {
        let source = match find_any_spelling(app, &Arc::default(), pack, name).await {
            Err(StatusCode::NOT_FOUND) => continue,
            found => found?,
        };
        let tag = transfer::etag(&transfer::hash([&pack.digest.0[..], name.as_bytes()]));
        let caching = [(CACHE_CONTROL, transfer::REVALIDATE)];
        if transfer::is_cached(headers, tag[0].1.as_bytes()) {
            return Ok((StatusCode::NOT_MODIFIED, tag, caching).into_response());
        }
        let media_type = media_type(name).unwrap_or("application/octet-stream");
        let kind = [(CONTENT_TYPE, media_type), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
        return Ok((tag, caching, respond(source, kind, headers)).into_response());
    }
    Err(StatusCode::NOT_FOUND)
}

fn media_type(name: &str) -> Option<&'static str> {
    Some(match &*name.rsplit_once('.')?.1.to_ascii_lowercase() {
        "html" | "htm" => HTML,
        "js" | "mjs" | "cjs" => "text/javascript; charset=utf-8",
        "map" => "application/json",
        "webmanifest" => "application/manifest+json",
        "pdf" => "application/pdf",
        _ => return assets::media_type(name),
    })
}
