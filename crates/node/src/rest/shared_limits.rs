//! Counts requests against the per-player and per-IP limits that REST shares with sockets. Enforcement has the same
//! three steps: a warning in a header, a rejection, and closing the connection.

use std::cell::Cell;

use axum::extract::Request;
use axum::http::header::{ACCESS_CONTROL_EXPOSE_HEADERS, CONNECTION};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::Response;
use serverv2_gateway::sockets::rate_limiter::{RateSubject, RateVerdict};

use super::App;
use super::error::ApiError;

const WARNING: HeaderName = HeaderName::from_static("rate-limit-warning");

tokio::task_local! {
    /// The rate limiter's verdict for the current request. It is task-local because only the route learns who the
    /// player is.
    static VERDICT: Cell<RateVerdict>;
}

/// Counts the current request.
pub(super) fn count(app: &App, subject: RateSubject) -> Result<(), ApiError> {
    let pass = app.gateway.rate_limiter.check(subject, 1.0);
    if pass != RateVerdict::Allowed {
        // The console also calls this, outside the middleware that sets the headers.
        let _ = VERDICT.try_with(|verdict| verdict.set(pass));
    }
    if pass.is_served() { Ok(()) } else { Err(ApiError::rate_limited()) }
}

/// Middleware that adds response headers for the verdict of [`count`].
pub(super) async fn add_headers(request: Request, next: Next) -> Response {
    let handling = async { (next.run(request).await, VERDICT.with(Cell::get)) };
    let (mut response, verdict) = VERDICT.scope(Cell::new(RateVerdict::Allowed), handling).await;
    let headers = response.headers_mut();
    match verdict {
        RateVerdict::Warned(warning) => {
            headers.insert(WARNING, HeaderValue::from_static(warning.limit.name()));
            headers.append(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_name(WARNING));
        }
        RateVerdict::Flood => drop(headers.insert(CONNECTION, HeaderValue::from_static("close"))),
        RateVerdict::Allowed | RateVerdict::Rejected => {}
    }
    response
}
