//! Keeps other sites out of the routes that need no secret, because `dev` listens only on loopback.
//!
//! A site can make its own name resolve to loopback, and a tunnel brings requests from anywhere. Both name another host.

use std::net::IpAddr;

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};

/// Middleware that refuses a request for another host, or from another host's page.
pub(super) async fn only(request: Request, next: Next) -> Response {
    if is_local(request.headers()) {
        return next.run(request).await;
    }
    let text = "this page is only for its own computer: open it at localhost or 127.0.0.1\n";
    (StatusCode::FORBIDDEN, text).into_response()
}

fn is_local(headers: &HeaderMap) -> bool {
    let names = ["host", "origin", "x-forwarded-host"];
    names.into_iter().flat_map(|name| headers.get_all(name)).all(names_loopback)
}

fn names_loopback(value: &HeaderValue) -> bool {
    let Ok(uri) = Uri::try_from(value.as_bytes()) else { return false };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).to_ascii_lowercase();
    host.rsplit('.').next() == Some("localhost")
        || host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_names_are_local() {
        for (name, value, expected) in [
            ("host", "localhost:8102", true),
            ("host", "game.localhost", true),
            ("host", "[::1]:8102", true),
            ("origin", "http://127.0.0.1:5173", true),
            ("host", "localhost.site.example:8102", false),
            ("host", "127.0.0.1.site.example", false),
            ("origin", "https://site.example", false),
            ("origin", "null", false),
            ("x-forwarded-host", "tunnel.example", false),
        ] {
            let headers = HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())]);
            assert_eq!(is_local(&headers), expected, "{name}: {value}");
        }
    }
}
