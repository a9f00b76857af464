//! Serves the static files in `web/` to browsers.

use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::{IntoResponse, Response};
use serverv2_gateway::health::Instance;

use super::web;

/// Content security policy: no resources from other hosts, and no embedding in frames.
const CSP: &str = "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; \
                              connect-src 'self' ws: wss:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
/// The document in which a pack's look runs.
pub(super) const LOOK_FRAME: &str = "look/frame.html";
/// Its policy. The sandbox gives it an origin of its own, and so no access to the pages or their storage, whoever embeds
/// it. The document narrows `'self'` to the look's assets, whose path only the browser knows behind a proxy.
const LOOK_CSP: &str = "sandbox allow-scripts allow-forms; default-src 'self' data: blob:; \
                        script-src 'unsafe-inline' 'unsafe-eval' data: blob:; \
                        style-src 'self' 'unsafe-inline' data: blob:; frame-src 'none'; object-src 'none'; \
                        base-uri 'none'; form-action 'none'";
/// The files change with the server version, so browsers must revalidate them.
const REVALIDATE: &str = "no-cache";

/// Returns the response for a file, given its path relative to `web/`.
pub(crate) fn file(path: &str) -> Option<Response> {
    let content_type = match path.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => return None,
    };
    let headers = [
        (CONTENT_TYPE, content_type),
        (CONTENT_SECURITY_POLICY, if path == LOOK_FRAME { LOOK_CSP } else { CSP }),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, REVALIDATE),
    ];
    Some((headers, web::read(path)?).into_response())
}

/// Returns a page that may also load from these other nodes, for the case that its own dies.
pub(super) fn page_with_nodes(
    path: &str,
    nodes: impl Iterator<Item = Instance>,
) -> Option<Response> {
    let is_plain =
        |host: &str| host.bytes().all(|it| it.is_ascii_alphanumeric() || b".-".contains(&it));
    let nodes = nodes.filter(|node| is_plain(&node.host));
    let sources =
        nodes.map(|node| format!("{}:{}", node.host, node.port)).collect::<Vec<_>>().join(" ");
    let policy =
        CSP.replace("connect-src", &format!("frame-src 'self' {sources}; connect-src {sources}"));
    let mut response = file(path)?;
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, policy.parse().ok()?);
    Some(response)
}

/// `GET /web/…`: assets shared by the pages, and the npm packages. Each page has its own route.
pub(crate) async fn shared(Path(path): Path<String>) -> Response {
    let is_page = ["play/", "console/", "rules/"].iter().any(|page| path.starts_with(page));
    let found = file(&path).filter(|_| !is_page).or_else(|| super::packages::tarball(&path));
    found.unwrap_or_else(|| StatusCode::NOT_FOUND.into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_served_and_other_paths_are_not() {
        for path in ["theme.css", "play/index.html", "console/index.html", "rules/index.html"] {
            assert!(file(path).is_some(), "{path}");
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
            assert!(file(path).is_none(), "{path}");
        }
    }
}
