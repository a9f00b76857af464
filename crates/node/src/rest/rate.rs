//! Per-client rate limits (docs/protocol §1.5): a fixed window per router and IP address, which starts with the first
//! request. Unlike in the Node server, each router has its own counters.
//!
//! The default limits are high enough for hundreds of players behind one IP address, so narrower limits on new guests
//! and on each player apply with them. A request that a narrower limit rejects does not count for its address, which
//! keeps one client from locking out the others. A player is counted separately at each address, so a stranger
//! elsewhere cannot use up their allowance. A limit that the operator has set applies alone.

use std::cell::Cell;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use serde::Serialize;
use serverv2_gateway::net::client;
use serverv2_machine::PlayerId;
use utoipa::ToSchema;

use super::App;
use super::error::{ApiError, json};
use super::language;
use super::responses::always_false;
pub use crate::app::rates::*;

const CREATE_GUEST: &str = "/api/v1/auth/create-guest";
const CHECK_BINDING: &str = "/api/v1/email/check-binding";

/// A group of routes that share a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RouteGroup {
    Auth,
    Email,
    Assign,
}

impl RouteGroup {
    fn of(path: &str) -> Option<Self> {
        let under = |root: &str| {
            let rest = path.strip_prefix(root);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        if under("/api/v1/auth") {
            Some(Self::Auth)
        } else if under("/api/v1/email") {
            Some(Self::Email)
        } else {
            (path == "/api/v1/cluster/assign").then_some(Self::Assign)
        }
    }
}

/// What a route counts for a player.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PlayerLimit {
    /// A request that is authenticated as the player.
    Requests,
    /// A lookup of the player, by anyone.
    Lookups,
    /// A verification code. It counts only if the request succeeds.
    Codes,
}

impl RateLimits {
    fn per_address(&self, group: RouteGroup) -> &WindowLimiter<IpAddr> {
        match group {
            RouteGroup::Auth => &self.auth,
            RouteGroup::Email => &self.email,
            RouteGroup::Assign => &self.assign,
        }
    }

    /// Counts a new guest. If a limit has been reached, returns the seconds to wait instead.
    fn check_guest(&self, client: IpAddr, now: Instant) -> Option<u64> {
        if let Some(wait) = self.guests_per_hour.check(client, now) {
            return Some(wait);
        }
        let wait = self.guests_per_minute.check(client, now)?;
        self.guests_per_hour.refund(client);
        Some(wait)
    }

    fn refund_guest(&self, client: IpAddr) {
        self.guests_per_minute.refund(client);
        self.guests_per_hour.refund(client);
    }

    fn reject(&self, retry_after: u64) -> Response {
        self.rejected.fetch_add(1, Ordering::Relaxed);
        let body = TooMany {
            success: false,
            message: language::text("请求过于频繁，请稍后重试"),
            code: "RATE_LIMIT_EXCEEDED",
            retry_after,
        };
        json(StatusCode::TOO_MANY_REQUESTS, &body)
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

/// How a request has been counted so far.
#[derive(Clone, Copy)]
struct Counted {
    group: RouteGroup,
    client: IpAddr,
    /// The player for whom a verification code was counted.
    code_for: Option<PlayerId>,
    /// The seconds to wait, if a player's limit rejected the request.
    retry_after: Option<u64>,
}

tokio::task_local! {
    /// The current request. It is task-local because only the route learns who the player is.
    static CURRENT: Cell<Counted>;
}

/// Middleware that rejects requests over an IP address's limit before any other processing, and responds to those that
/// [`count_player`] rejects.
pub(super) async fn limit(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    let Some(group) = RouteGroup::of(request.uri().path()) else {
        return next.run(request).await;
    };
    let creates_guest = request.uri().path() == CREATE_GUEST;
    let looks_up_email = request.uri().path() == CHECK_BINDING;
    let (parts, body) = request.into_parts();
    let address = client::address(&parts, &app.settings.auth.trusted_proxies);
    let request = Request::from_parts(parts, body);
    let Some(client) = address.map(client::limit_key) else {
        return next.run(request).await;
    };
    let (rates, now) = (&app.rates, Instant::now());
    if let Some(retry_after) = rates.per_address(group).check(client, now) {
        return rates.reject(retry_after);
    }
    let guest = || creates_guest.then(|| rates.check_guest(client, now))?;
    let lookup = || looks_up_email.then(|| rates.email_lookups.check(client, now))?;
    if let Some(retry_after) = guest().or_else(lookup) {
        rates.per_address(group).refund(client);
        return rates.reject(retry_after);
    }
    let counted = Counted { group, client, code_for: None, retry_after: None };
    let handling = async { (next.run(request).await, CURRENT.with(Cell::get)) };
    let (response, counted) = CURRENT.scope(Cell::new(counted), handling).await;
    if let Some(retry_after) = counted.retry_after {
        rates.per_address(group).refund(client);
        return rates.reject(retry_after);
    }
    // Retries during an outage must not use up an hourly limit.
    if !response.status().is_success() {
        if creates_guest {
            rates.refund_guest(client);
        }
        if let Some(player) = counted.code_for {
            rates.codes.refund((client, player));
        }
    }
    response
}

/// Counts the current request for a player. Does nothing on routes that have no rate limit of their own.
pub(super) fn count_player(app: &App, what: PlayerLimit, player: PlayerId) -> Result<(), ApiError> {
    let Ok(mut counted) = CURRENT.try_with(Cell::get) else { return Ok(()) };
    let limiter = match what {
        PlayerLimit::Requests if counted.group == RouteGroup::Email => &app.rates.player_email,
        PlayerLimit::Requests => &app.rates.player_auth,
        PlayerLimit::Lookups => &app.rates.lookups,
        PlayerLimit::Codes => &app.rates.codes,
    };
    counted.retry_after = limiter.check((counted.client, player), Instant::now());
    if what == PlayerLimit::Codes {
        counted.code_for = Some(player);
    }
    CURRENT.with(|current| current.set(counted));
    if counted.retry_after.is_none() { Ok(()) } else { Err(ApiError::rate_limited()) }
}

#[cfg(test)]
mod tests {
    use serverv2_config::AuthSettings;

    use super::*;

    fn defaults() -> AuthSettings {
        AuthSettings { rate_auth: 1, rate_email: 2, rate_assign: 3, ..AuthSettings::default() }
    }

    #[test]
    fn router_is_selected_by_path_prefix() {
        let limits = RateLimits::new(&defaults());
        let limit = |path: &str| RouteGroup::of(path).map(|group| limits.per_address(group).limit);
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

    #[test]
    fn new_guests_are_limited_per_minute_and_per_hour() {
        let (limits, start) = (RateLimits::new(&defaults()), Instant::now());
        let client = IpAddr::from([192, 0, 2, 1]);
        let created_in = |minute: u32| {
            let attempts = 0..2 * GUESTS_PER_MINUTE;
            let now = start + MINUTE * minute;
            attempts.map(|_| u32::from(limits.check_guest(client, now).is_none())).sum::<u32>()
        };
        assert_eq!(created_in(0), GUESTS_PER_MINUTE);
        assert_eq!((1..60).map(created_in).sum::<u32>(), GUESTS_PER_HOUR - GUESTS_PER_MINUTE);
        assert_eq!(created_in(60), GUESTS_PER_MINUTE);
    }

    #[test]
    fn explicit_limits_apply_alone() {
        let limits = RateLimits::new(&AuthSettings {
            has_explicit_rate_auth: true,
            has_explicit_rate_email: true,
            has_explicit_codes_per_ip: true,
            ..defaults()
        });
        let per_player = [limits.player_auth, limits.player_email, limits.lookups, limits.codes];
        assert!(per_player.iter().all(|limiter| limiter.limit == 0));
        assert_eq!([limits.guests_per_minute.limit, limits.guests_per_hour.limit], [0, 0]);
    }
}
