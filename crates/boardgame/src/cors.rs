//! CORS as boardgame.io's server has it.

use axum::extract::Request;
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD,
    ORIGIN, VARY,
};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse as _, Response};

/// Returns a request's origin, if it is allowed.
pub(crate) fn origin(request: &Request, allows: impl Fn(&str) -> bool) -> Option<HeaderValue> {
    request.headers().get(ORIGIN).filter(|it| it.to_str().is_ok_and(allows)).cloned()
}

/// Answers the preflight of this origin, or lets it read the response.
pub(crate) async fn allow<F: Future<Output = Response>>(
    origin: Option<HeaderValue>,
    request: Request,
    run: impl FnOnce(Request) -> F,
) -> Response {
    let is_preflight = request.method() == Method::OPTIONS
        && request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD);
    let mut response = if is_preflight && origin.is_some() {
        let methods = [(ACCESS_CONTROL_ALLOW_METHODS, "GET,HEAD,PUT,POST,DELETE,PATCH")];
        let headers = request.headers().get(ACCESS_CONTROL_REQUEST_HEADERS).cloned();
        let headers = headers.map(|it| [(ACCESS_CONTROL_ALLOW_HEADERS, it)]);
        (StatusCode::NO_CONTENT, methods, headers, ()).into_response()
    } else {
        run(request).await
    };
    let headers = response.headers_mut();
    headers.insert(VARY, HeaderValue::from_static("Origin"));
    if let Some(origin) = origin {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
    response
}

/// Allows every origin. Socket.IO 2 polls with credentials, which no socket uses.
pub(crate) async fn allow_socket<F: Future<Output = Response>>(
    request: Request,
    run: impl FnOnce(Request) -> F,
) -> Response {
    let origin = origin(&request, |_| true);
    let mut response = allow(origin, request, run).await;
    response
        .headers_mut()
        .insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    response
}
