//! Counts requests against the per-player and per-IP limits that REST shares with sockets. Enforcement has the same
//! three steps: a warning in a header, a rejection, and closing the connection.

use std::cell::Cell;

use axum::extract::Request;
use axum::http::header::{ACCESS_CONTROL_EXPOSE_HEADERS, CONNECTION};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::Response;
use serverv2_gateway::sockets::rate_limiter::{RateDecision, RateSubject};

use super::App;
use super::error::ApiError;

const WARNING: HeaderName = HeaderName::from_static("rate-limit-warning");

tokio::task_local! {
    /// The rate limiter's decision for the current request. It is task-local because only the route learns who the
    /// player is.
    static DECISION: Cell<RateDecision>;
}

/// Counts the current request.
pub(super) fn count(app: &App, subject: RateSubject) -> Result<(), ApiError> {
    let decision = app.gateway.rate_limiter.check(subject, 1.0);
    if decision != RateDecision::Allowed {
        // The console also calls this, outside the middleware that sets the headers.
        let _ = DECISION.try_with(|cell| cell.set(decision));
    }
    if decision.is_served() { Ok(()) } else { Err(ApiError::rate_limited()) }
}

/// Middleware that adds response headers for the decision of [`count`].
pub(super) async fn add_headers(request: Request, next: Next) -> Response {
    let handling = async { (next.run(request).await, DECISION.with(Cell::get)) };
    let (mut response, decision) = DECISION.scope(Cell::new(RateDecision::Allowed), handling).await;
    let headers = response.headers_mut();
    match decision {
        RateDecision::Warned(warning) => {
            headers.insert(WARNING, HeaderValue::from_static(warning.limit.name()));
            headers.append(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_name(WARNING));
        }
        RateDecision::Flood => drop(headers.insert(CONNECTION, HeaderValue::from_static("close"))),
        RateDecision::Allowed | RateDecision::Rejected => {}
    }
    response
}
