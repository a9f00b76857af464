//! Serves the static files in `web/` to browsers.
//!
//! A browser keeps a file for good if its URL has the query `v=` with the version of this node's files. It revalidates
//! any other, so a node never leaves its own file in a cache under another version's URL.

mod comments;

use axum::Router;
use axum::body::Bytes;
use axum::extract::Path;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{StatusCode, Uri};
use axum::middleware::from_fn;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;

use super::{transfer, web};

const HTML: &str = "text/html; charset=utf-8";
/// Content security policy: no resources from other hosts, and no embedding in frames.
pub(super) const CSP: &str = "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; \
                              connect-src 'self' ws: wss:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
/// The document in which a pack's look runs.
pub(super) const LOOK_FRAME: &str = "look/frame.html";
/// Its policy. The sandbox gives it an origin of its own, and so no access to the pages or their storage, whoever embeds
/// it. The document narrows `'self'` to the look's assets, whose path only the browser knows behind a proxy.
const LOOK_CSP: &str = "sandbox allow-scripts allow-forms; default-src 'self' data: blob:; \
                        script-src 'unsafe-inline' 'unsafe-eval' data: blob:; \
                        style-src 'self' 'unsafe-inline' data: blob:; frame-src 'none'; object-src 'none'; \
                        base-uri 'none'; form-action 'none'";

/// Returns the query that names the version of this node's files.
pub(super) fn version_query() -> String {
    format!("v={}", web::version())
}

/// Returns the response for a file, given its path relative to `web/`.
pub(crate) fn file(path: &str, uri: &Uri) -> Option<Response> {
    let policy = if path == LOOK_FRAME { LOOK_CSP } else { CSP };
    let (content_type, policy) = match path.rsplit('.').next()? {
        "html" => (HTML, Some(policy)),
        "svg" => ("image/svg+xml", Some(policy)),
        "css" => ("text/css; charset=utf-8", None),
        "js" => ("text/javascript; charset=utf-8", None),
        _ => return None,
    };
    let mut bytes = web::read(path)?;
    if path.ends_with(".js") && !path.starts_with("vendor/") {
        bytes = comments::strip(str::from_utf8(&bytes).ok()?).into();
    }
    let is_current = uri.query().is_some_and(|it| it == version_query());
    let caching = if is_current { transfer::IMMUTABLE } else { transfer::REVALIDATE };
    Some(respond(content_type, policy, caching, bytes))
}

/// Returns the response for a page that is made for each request.
pub(super) fn page(html: String, policy: &str) -> Response {
    respond(HTML, Some(policy), transfer::REVALIDATE, html.into())
}

fn respond(content_type: &str, policy: Option<&str>, caching: &str, bytes: Bytes) -> Response {
    let headers = [
        (CONTENT_TYPE, content_type),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, caching),
    ];
    // A cache may keep the old policy after a 304.
    let etag = transfer::etag(&transfer::hash([policy.unwrap_or_default().as_bytes(), &bytes[..]]));
    (headers, policy.map(|it| [(CONTENT_SECURITY_POLICY, it)]), etag, bytes).into_response()
}

/// Returns the routes of a page at `/NAME/`, whose files are in that directory of `web/`.
pub(super) fn page_routes(name: &'static str) -> Router {
    let serve = move |path: &str, uri: &Uri| {
        file(&format!("{name}/{path}"), uri).ok_or(StatusCode::NOT_FOUND)
    };
    Router::new()
        .route(&format!("/{name}"), get(async move || Redirect::permanent(&format!("{name}/"))))
        .route(&format!("/{name}/"), get(async move || serve("index.html", &Uri::default())))
        .route(
            &format!("/{name}/{{*file}}"),
            get(async move |Path(path): Path<String>, uri: Uri| serve(&path, &uri)),
        )
        .layer(from_fn(transfer::save_bytes))
}

/// `GET /web/…`: assets shared by the pages, and the npm packages. Each page has its own route.
pub(crate) async fn shared(Path(path): Path<String>, uri: Uri) -> Response {
    let is_page = ["play/", "console/", "rules/"].iter().any(|page| path.starts_with(page));
    let found = file(&path, &uri).filter(|_| !is_page).or_else(|| super::packages::tarball(&path));
    found.unwrap_or_else(|| StatusCode::NOT_FOUND.into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_served_and_other_paths_are_not() {
        for path in ["theme.css", "play/index.html", "console/index.html", "rules/index.html"] {
            assert!(file(path, &Uri::default()).is_some(), "{path}");
        }
        for path in [
            "",
            "/theme.css",
            "../Cargo.toml",
            "play/../theme.css",
            "client/package.json",
            "play",
            "play/",
        ] {
            assert!(file(path, &Uri::default()).is_none(), "{path}");
        }
    }

    #[test]
    fn file_is_kept_only_under_its_own_version() {
        let caching = |query: &str| {
            let uri = format!("/web/dom.js{query}").parse().unwrap();
            file("dom.js", &uri).unwrap().headers()[CACHE_CONTROL].clone()
        };
        assert_eq!(caching(&format!("?{}", version_query())), transfer::IMMUTABLE);
        assert_eq!([caching(""), caching("?v=0123456789abcdef")], [transfer::REVALIDATE; 2]);
    }
}
