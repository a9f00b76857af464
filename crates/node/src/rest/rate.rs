//! Per-client rate limits (contract 1.5): a fixed window per router and IP address, which starts with the first
//! request. Unlike in the Node server, each router has its own counters.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use parking_lot::Mutex;
use serde::Serialize;
use serverv2_config::AuthSettings;
use serverv2_gateway::net::client;
use utoipa::ToSchema;

use super::App;
use super::error::json;
use super::responses::always_false;

const WINDOW: Duration = Duration::from_secs(60);
/// Maximum number of clients tracked. Beyond it, the oldest window is evicted.
pub const CLIENTS_MAX: usize = 100_000;

/// This process's rate limiters, one per router.
pub struct RateLimits {
    auth: WindowLimiter,
    email: WindowLimiter,
    assign: WindowLimiter,
    rejected: AtomicU64,
}

impl RateLimits {
    /// Creates the rate limiters.
    pub fn new(settings: &AuthSettings) -> Self {
        Self {
            auth: WindowLimiter::new(settings.rate_auth),
            email: WindowLimiter::new(settings.rate_email),
            assign: WindowLimiter::new(settings.rate_assign),
            rejected: AtomicU64::new(0),
        }
    }

    /// Returns the number of requests rejected so far.
    pub fn rejected(&self) -> u64 {
        self.rejected.load(Ordering::Relaxed)
    }

    fn for_path(&self, path: &str) -> Option<&WindowLimiter> {
        let under = |root: &str| {
            let rest = path.strip_prefix(root);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        if under("/api/v1/auth") {
            Some(&self.auth)
        } else if under("/api/v1/email") {
            Some(&self.email)
        } else if path == "/api/v1/cluster/assign" {
            Some(&self.assign)
        } else {
            None
        }
    }
}

/// The rate limit was exceeded.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct TooMany {
    #[schema(schema_with = always_false)]
    success: bool,
    message: &'static str,
    code: &'static str,
    /// Whole seconds until the window ends.
    retry_after: u64,
}

/// Middleware that rejects requests over the limit before any other processing.
pub(super) async fn limit(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    let Some(windows) = app.rates.for_path(request.uri().path()) else {
        return next.run(request).await;
    };
    let (parts, body) = request.into_parts();
    let client = client::address(&parts, &app.settings.auth.trusted_proxies);
    if let Some(retry_after) = client.and_then(|client| windows.check(client, Instant::now())) {
        app.rates.rejected.fetch_add(1, Ordering::Relaxed);
        let refusal = TooMany {
            success: false,
            message: "请求过于频繁，请稍后重试",
            code: "RATE_LIMIT_EXCEEDED",
            retry_after,
        };
        return json(StatusCode::TOO_MANY_REQUESTS, &refusal);
    }
    next.run(Request::from_parts(parts, body)).await
}

/// The rate limiter of one router.
struct WindowLimiter {
    limit: u32,
    open: Mutex<OpenWindows>,
}

#[derive(Default)]
struct OpenWindows {
    counts: HashMap<IpAddr, (u32, Instant)>,
    /// Clients in the order in which their windows started, and therefore end.
    order: VecDeque<IpAddr>,
}

impl WindowLimiter {
    fn new(limit: u32) -> Self {
        Self { limit, open: Mutex::default() }
    }

    /// Counts a request. If it exceeds the limit, returns the seconds until the window ends, rounded up.
    fn check(&self, client: IpAddr, now: Instant) -> Option<u64> {
        if self.limit == 0 {
            return None;
        }
        let client = client::limit_key(client);
        let mut open = self.open.lock();
        open.evict(now);
        if let Some((count, since)) = open.counts.get_mut(&client) {
            *count = count.saturating_add(1);
            let left = WINDOW.saturating_sub(now.saturating_duration_since(*since));
            return (*count > self.limit).then(|| left.as_millis().div_ceil(1_000) as u64);
        }
        open.counts.insert(client, (1, now));
        open.order.push_back(client);
        None
    }
}

impl OpenWindows {
    fn evict(&mut self, now: Instant) {
        while let Some(oldest) = self.order.front() {
            let is_expired = self
                .counts
                .get(oldest)
                .is_none_or(|(_, since)| now.saturating_duration_since(*since) >= WINDOW);
            if !is_expired && self.counts.len() < CLIENTS_MAX {
                break;
            }
            self.counts.remove(oldest);
            self.order.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn window_starts_with_first_request_and_lasts_a_minute() {
        let windows = WindowLimiter::new(2);
        let start = Instant::now();
        let at = |ms, client| windows.check(ip(client), start + Duration::from_millis(ms));
        assert_eq!([at(0, "10.0.0.1"), at(100, "10.0.0.1")], [None, None]);
        assert_eq!(at(18_500, "10.0.0.1"), Some(42));
        assert_eq!(at(18_500, "10.0.0.2"), None, "each client has its own window");
        assert_eq!(at(59_999, "10.0.0.1"), Some(1), "rejected requests do not extend the window");
        assert_eq!([at(60_000, "10.0.0.1"), at(60_000, "10.0.0.1")], [None, None]);
        assert_eq!(at(60_001, "10.0.0.1"), Some(60));
        assert_eq!([at(60_001, "fd00::1"), at(60_001, "fd00::2")], [None, None]);
        assert_eq!(at(60_001, "fd00::3"), Some(60), "one IPv6 network shares a window");
        assert_eq!(at(60_001, "fd00:0:0:1::3"), None);
    }

    #[test]
    fn number_of_tracked_clients_is_bounded() {
        let windows = WindowLimiter::new(1);
        let now = Instant::now();
        for number in 0..CLIENTS_MAX as u32 + 5 {
            assert_eq!(windows.check(IpAddr::from(number.to_be_bytes()), now), None);
        }
        assert_eq!(windows.open.lock().counts.len(), CLIENTS_MAX);
        assert_eq!(windows.open.lock().order.len(), CLIENTS_MAX);
        // The last client is still tracked, and the first was evicted.
        let last = CLIENTS_MAX as u32 + 4;
        assert!(windows.check(IpAddr::from(last.to_be_bytes()), now).is_some());
        assert!(windows.check(IpAddr::from(0_u32.to_be_bytes()), now).is_none());
    }

    #[test]
    fn zero_limit_disables_tracking() {
        let windows = WindowLimiter::new(0);
        assert!((0..100).all(|_| windows.check(ip("10.0.0.1"), Instant::now()).is_none()));
        assert!(windows.open.lock().counts.is_empty());
    }

    #[test]
    fn router_is_selected_by_path_prefix() {
        let settings =
            AuthSettings { rate_auth: 1, rate_email: 2, rate_assign: 3, ..AuthSettings::default() };
        let limits = RateLimits::new(&settings);
        let limit = |path| limits.for_path(path).map(|windows| windows.limit);
        assert_eq!(limit("/api/v1/auth/create-guest"), Some(1));
        assert_eq!(limit("/api/v1/auth"), Some(1));
        assert_eq!(limit("/api/v1/email/bind"), Some(2));
        assert_eq!(limit("/api/v1/cluster/assign"), Some(3));
        for path in [
            "/api/v1/authors",
            "/api/v1/cluster/announce",
            "/health",
            "/api/v1/sessions/sessions/x",
            "/",
        ] {
            assert_eq!(limit(path), None, "{path}");
        }
    }
}
