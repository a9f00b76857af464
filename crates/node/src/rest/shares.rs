//! Counts requests against the per-player and per-IP limits that REST shares with sockets. Enforcement has the same
//! three steps: a warning in a header, a rejection, and closing the connection.

use std::cell::Cell;

use axum::extract::Request;
use axum::http::header::{ACCESS_CONTROL_EXPOSE_HEADERS, CONNECTION};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::Response;
use serverv2_gateway::sockets::gates::{Pass, Who};

use super::App;
use super::error::ApiError;

const WARNING: HeaderName = HeaderName::from_static("rate-limit-warning");

tokio::task_local! {
    /// The rate limiter's verdict for the current request. It is task-local because only the route learns who the
    /// player is.
    static SAID: Cell<Pass>;
}

/// Counts the current request.
pub(super) fn count(app: &App, who: Who) -> Result<(), ApiError> {
    let pass = app.gateway.gates.pass(who, 1.0);
    if pass != Pass::Free {
        // The console also calls this, outside the middleware that sets the headers.
        let _ = SAID.try_with(|said| said.set(pass));
    }
    if pass.is_served() { Ok(()) } else { Err(ApiError::too_many()) }
}

/// Middleware that adds response headers for the verdict of [`count`].
pub(super) async fn tell(request: Request, next: Next) -> Response {
    let answering = async { (next.run(request).await, SAID.with(Cell::get)) };
    let (mut response, said) = SAID.scope(Cell::new(Pass::Free), answering).await;
    let headers = response.headers_mut();
    match said {
        Pass::Warned(warning) => {
            headers.insert(WARNING, HeaderValue::from_static(warning.limit.name()));
            headers.append(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_name(WARNING));
        }
        Pass::Flood => drop(headers.insert(CONNECTION, HeaderValue::from_static("close"))),
        Pass::Free | Pass::Held => {}
    }
    response
}
