//! CORS (docs/protocol §1.1). Requests from other origins are served too; the browser withholds the response from the
//! page.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_REQUEST_HEADERS, ORIGIN, VARY,
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use serverv2_config::origin;

use crate::balance::Balance;

/// The allowed origins.
#[derive(Clone)]
pub(super) struct Origins {
    /// Those of `CORS_ORIGIN`, in the form that browsers send.
    pub(super) listed: Arc<[String]>,
    /// Knows the other nodes, whose play page comes here when its own node has died.
    pub(super) nodes: Option<Arc<Balance>>,
}

const METHODS: HeaderValue = HeaderValue::from_static("GET,HEAD,PUT,PATCH,POST,DELETE");

/// Responds to preflight requests and adds CORS headers to all other responses.
pub(super) async fn cors(State(origins): State<Origins>, request: Request, next: Next) -> Response {
    let origin =
        request.headers().get(ORIGIN).filter(|candidate| allows(&origins, candidate)).cloned();
    if request.method() == Method::OPTIONS {
        return preflight(request.headers(), origin);
    }
    let mut response = next.run(request).await;
    add_cors_headers(response.headers_mut(), origin);
    response
}

/// Returns whether the origin is allowed. Browsers send a canonical origin; one from another client is normalised
/// first.
fn allows(Origins { listed, nodes }: &Origins, candidate: &HeaderValue) -> bool {
    let Ok(candidate) = candidate.to_str() else { return false };
    let is_listed = |candidate: &str| {
        listed.iter().any(|allowed| allowed == candidate)
            || nodes.as_ref().is_some_and(|it| it.is_origin_of_node(candidate))
    };
    is_listed(candidate) || origin(candidate).is_some_and(|candidate| is_listed(&candidate))
}

/// Builds a preflight response. HTTP forbids `Content-Length` on a 204, so it is omitted, although the Node server
/// sends 0.
fn preflight(request_headers: &HeaderMap, origin: Option<HeaderValue>) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    add_cors_headers(headers, origin);
    headers.append(VARY, HeaderValue::from_name(ACCESS_CONTROL_REQUEST_HEADERS));
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, METHODS);
    if let Some(requested) = request_headers.get(ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.insert(ACCESS_CONTROL_ALLOW_HEADERS, requested.clone());
    }
    response
}

fn add_cors_headers(headers: &mut HeaderMap, origin: Option<HeaderValue>) {
    if let Some(origin) = origin {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
    headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    headers.append(VARY, HeaderValue::from_name(ORIGIN));
}
