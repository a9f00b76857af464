//! `GET /`: a landing page for browsers, with links to the server's other pages. Other clients get a 404, as from the
//! Node server.
//!
//! Links are relative, so that they work if a proxy serves the server under a path prefix. For a prefix without a
//! trailing slash, such as `/battle`, the proxy must also send it in `X-Forwarded-Prefix`.

use std::sync::LazyLock;

use axum::http::header::{ACCEPT, CONTENT_SECURITY_POLICY, VARY};
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{Html, IntoResponse, Response};
use serverv2_config::PageSettings;

use super::error::ApiError;

static PAGE: LazyLock<String> =
    LazyLock::new(|| include_str!("home.html").replace("{version}", env!("CARGO_PKG_VERSION")));
/// Content security policy: the page has inline styles and loads nothing else.
const LANDING_CSP: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; \
                            base-uri 'self'; form-action 'none'; frame-ancestors 'none'";
const PREFIX_HEADER: &str = "x-forwarded-prefix";

/// `GET /`.
pub(super) async fn page(links: &str, method: Method, uri: Uri, headers: HeaderMap) -> Response {
    let mut response = match accepts(&headers, "text/html") {
        true => {
            let page = PAGE.replace("{base}", &base(&headers)).replace("{pages}", links);
            ([(CONTENT_SECURITY_POLICY, LANDING_CSP)], Html(page)).into_response()
        }
        false => not_found(method, uri, headers).await,
    };
    response.headers_mut().append(VARY, ACCEPT.into());
    response
}

/// Returns the links to the optional pages that are enabled.
pub(super) fn links(pages: &PageSettings, has_workbench: bool) -> String {
    let link = |is_enabled: bool, path: &str, text: &str| {
        let line = format!("<li><a href=\"{path}\"><b>{text}</b><code>/{path}</code></a></li>\n");
        if is_enabled { line } else { String::new() }
    };
    link(has_workbench, "rules/", "Workbench: try out your rules")
        + &link(pages.play, "play/", "Play against another player or a bot")
        + &link(pages.console && pages.console_bind.is_none(), "console/", "Operator console")
}

/// Returns a `<base>` element for the proxy's path prefix, if there is one and it contains only unreserved characters.
fn base(headers: &HeaderMap) -> String {
    let prefix =
        headers.get(PREFIX_HEADER).and_then(|prefix| prefix.to_str().ok()).unwrap_or_default();
    let mut segments = prefix.trim_matches('/').split('/');
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '~');
    if !segments.all(|segment| !segment.is_empty() && segment.chars().all(plain)) {
        return String::new();
    }
    format!("<base href=\"/{}/\">", prefix.trim_matches('/'))
}

/// Responds with 404 for an unknown route: as JSON if the client accepts it, otherwise as text.
pub(super) async fn not_found(method: Method, uri: Uri, headers: HeaderMap) -> Response {
    let text = format!("Cannot {method} {}", uri.path());
    match accepts(&headers, "application/json") {
        true => ApiError::new(StatusCode::NOT_FOUND, text, "NOT_FOUND").into_response(),
        false => (StatusCode::NOT_FOUND, text).into_response(),
    }
}

/// Returns whether `Accept` explicitly lists this media type. `*/*` does not match.
fn accepts(headers: &HeaderMap, wanted: &str) -> bool {
    let lines = headers.get_all(ACCEPT).iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).any(|range| {
        let mut parts = range.split(';').map(str::trim);
        let named = parts.next().is_some_and(|name| name.eq_ignore_ascii_case(wanted));
        let has_zero_weight = |part: &str| {
            let weight = part.strip_prefix("q=").or_else(|| part.strip_prefix("Q="));
            weight.is_some_and(|weight| weight.trim().parse() == Ok(0.0))
        };
        named && !parts.any(has_zero_weight)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn media_type_must_be_listed_explicitly() {
        for (line, html) in [
            ("text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8", true),
            ("application/json, Text/HTML;q=0.1", true),
            ("text/html;q=0, application/json", false),
            ("text/html ; Q=0.000", false),
            ("*/*", false),
            ("text/*", false),
            ("", false),
        ] {
            let headers = HeaderMap::from_iter([(ACCEPT, line.parse().unwrap())]);
            assert_eq!(accepts(&headers, "text/html"), html, "{line}");
        }
        assert!(!accepts(&HeaderMap::new(), "text/html"));
    }

    #[test]
    fn base_uses_only_safe_forwarded_prefix() {
        for (prefix, path) in [
            ("/battle", "<base href=\"/battle/\">"),
            ("/a-b/c.d/", "<base href=\"/a-b/c.d/\">"),
            ("//evil.example", "<base href=\"/evil.example/\">"),
            ("", ""),
            ("/", ""),
            ("/a//b", ""),
            ("/a\"><script>", ""),
            ("https://evil.example", ""),
        ] {
            let headers =
                HeaderMap::from_iter([(PREFIX_HEADER.parse().unwrap(), prefix.parse().unwrap())]);
            assert_eq!(base(&headers), path, "{prefix}");
        }
    }

    #[test]
    fn page_has_only_relative_links() {
        let links = PAGE.split("href=\"").skip(1).map(|rest| rest.split('"').next().unwrap());
        for link in links {
            assert!(!link.starts_with('/') && !link.contains("//"), "{link}");
        }
        assert!(!PAGE.contains("://") && !PAGE.contains("{version}"));
    }
}
