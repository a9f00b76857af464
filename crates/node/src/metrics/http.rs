//! HTTP request counts and durations, by method, route template and status.
//!
//! Requests that match no route are counted under [`NO_ROUTE`], so clients cannot create new series. As in the Node
//! server, CORS preflights are handled earlier and not counted. A Socket.IO polling request lasts until there is
//! something to send.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use axum::extract::{MatchedPath, Request, State};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::Response;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use tracing::Instrument;

use super::LocalMetrics;

/// Route label for requests that match no route.
const NO_ROUTE: &str = "none";
/// Path of Socket.IO, which is handled before routing.
const SOCKET_IO: &str = "/socket.io/";
/// Histogram buckets for durations, in seconds (docs/protocol §8.6).
const BUCKETS: [f64; 9] = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 10.0];

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    method: &'static str,
    route: String,
    status_code: u16,
}

/// HTTP request metrics of this node.
pub(super) struct LocalRequests {
    count: Family<Labels, Counter>,
    duration: Family<Labels, Histogram, fn() -> Histogram>,
    failed: AtomicU64,
}

impl Default for LocalRequests {
    fn default() -> Self {
        let histogram: fn() -> Histogram = || Histogram::new(BUCKETS);
        let duration = Family::new_with_constructor(histogram);
        Self { count: Family::default(), duration, failed: AtomicU64::new(0) }
    }
}

impl LocalRequests {
    /// Registers the metrics under both the Node server's names and this server's.
    pub(super) fn register(&self, registry: &mut Registry) {
        let (count, duration) = ("http_requests", "http_request_duration_seconds");
        registry.register(count, "Same as serverv2_http_requests", self.count.clone());
        let help = "Same as serverv2_http_request_duration_seconds";
        registry.register(duration, help, self.duration.clone());
        let ours = registry.sub_registry_with_prefix("serverv2");
        ours.register(count, "Completed HTTP requests", self.count.clone());
        ours.register(
            duration,
            "Time from receiving the request headers to sending the response headers",
            self.duration.clone(),
        );
    }

    /// Returns the number of 5xx responses.
    pub(super) fn failed(&self) -> u64 {
        self.failed.load(Ordering::Relaxed)
    }
}

/// Middleware that records the metrics of each request.
pub(crate) async fn measure(
    State(metrics): State<Arc<LocalMetrics>>,
    request: Request,
    next: Next,
) -> Response {
    let started = Instant::now();
    let method = method(request.method());
    let route = match request.extensions().get::<MatchedPath>() {
        _ if request.uri().path().starts_with(SOCKET_IO) => SOCKET_IO,
        Some(route) => route.as_str(),
        None => NO_ROUTE,
    };
    let route = route.to_owned();
    // Log lines in this span link a request to its proposals.
    let span = tracing::debug_span!("http", http.method = method, http.route = route);
    let response = next.run(request).instrument(span).await;
    let status = response.status();
    let labels = Labels { method, route, status_code: status.as_u16() };
    let requests = &metrics.requests;
    requests.duration.get_or_create(&labels).observe(started.elapsed().as_secs_f64());
    requests.count.get_or_create(&labels).inc();
    if status.is_server_error() {
        requests.failed.fetch_add(1, Ordering::Relaxed);
    }
    response
}

/// Returns the label for a method. Unknown methods share one label, because clients can send arbitrary ones.
fn method(method: &Method) -> &'static str {
    const KNOWN: [(&Method, &str); 7] = [
        (&Method::GET, "GET"),
        (&Method::HEAD, "HEAD"),
        (&Method::POST, "POST"),
        (&Method::PUT, "PUT"),
        (&Method::PATCH, "PATCH"),
        (&Method::DELETE, "DELETE"),
        (&Method::OPTIONS, "OPTIONS"),
    ];
    KNOWN.iter().find(|(known, _)| *known == method).map_or("other", |(_, name)| name)
}
