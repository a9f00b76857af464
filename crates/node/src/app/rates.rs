//! The counters behind the rate limits of the REST API. `rest/rate.rs` applies them.

mod window;

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serverv2_config::AuthSettings;
use serverv2_machine::PlayerId;

pub(crate) use self::window::WindowLimiter;

pub(crate) const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3_600);

/// Maximum number of clients tracked per limit. Beyond it, the oldest window is evicted.
pub const CLIENTS_MAX: usize = 100_000;
/// Maximum number of guests created from one IP address in a minute.
pub const GUESTS_PER_MINUTE: u32 = 600;
/// Maximum number of guests created from one IP address in an hour. Accounts are kept, so this limits their growth.
pub const GUESTS_PER_HOUR: u32 = 3_000;
/// Maximum number of one player's requests to `/auth` in a minute.
pub const PLAYER_AUTH_PER_MINUTE: u32 = 50;
/// Maximum number of one player's requests to `/email` in a minute.
pub const PLAYER_EMAIL_PER_MINUTE: u32 = 20;
/// Maximum number of email addresses that one IP address looks up in a minute. Players do not need these lookups, and
/// they reveal who has an account.
pub const EMAIL_LOOKUPS_PER_MINUTE: u32 = 20;
/// Maximum number of verification codes that one player requests in an hour.
pub const PLAYER_CODES_PER_HOUR: u32 = 20;
/// Maximum number of lookups of one player in a minute. It is high because anyone can look up any player, and a client
/// whose lookup fails replaces its account with a new guest.
pub const LOOKUPS_PER_MINUTE: u32 = 600;
/// Maximum number of wrong values of `DEPLOY_SECRET` from one IP address in a minute. After that, the right one is
/// refused too.
const DEPLOY_GUESSES_PER_MINUTE: u32 = 10;

/// This process's rate limiters.
pub struct RateLimits {
    pub(crate) auth: WindowLimiter<IpAddr>,
    pub(crate) email: WindowLimiter<IpAddr>,
    pub(crate) assign: WindowLimiter<IpAddr>,
    pub(crate) guests_per_minute: WindowLimiter<IpAddr>,
    pub(crate) guests_per_hour: WindowLimiter<IpAddr>,
    pub(crate) email_lookups: WindowLimiter<IpAddr>,
    pub(crate) player_auth: WindowLimiter<(IpAddr, PlayerId)>,
    pub(crate) player_email: WindowLimiter<(IpAddr, PlayerId)>,
    pub(crate) lookups: WindowLimiter<(IpAddr, PlayerId)>,
    pub(crate) codes: WindowLimiter<(IpAddr, PlayerId)>,
    pub(crate) deploy_guesses: WindowLimiter<IpAddr>,
    pub(crate) rejected: AtomicU64,
}

impl RateLimits {
    /// Creates the rate limiters.
    pub fn new(settings: &AuthSettings) -> Self {
        let auth = settings.rate_auth > 0 && !settings.has_explicit_rate_auth;
        let email = settings.rate_email > 0 && !settings.has_explicit_rate_email;
        let codes = !settings.has_explicit_codes_per_ip;
        let only_if = |applies: bool, limit: u32| if applies { limit } else { 0 };
        Self {
            auth: WindowLimiter::new(settings.rate_auth, MINUTE),
            email: WindowLimiter::new(settings.rate_email, MINUTE),
            assign: WindowLimiter::new(settings.rate_assign, MINUTE),
            guests_per_minute: WindowLimiter::new(only_if(auth, GUESTS_PER_MINUTE), MINUTE),
            guests_per_hour: WindowLimiter::new(only_if(auth, GUESTS_PER_HOUR), HOUR),
            email_lookups: WindowLimiter::new(only_if(email, EMAIL_LOOKUPS_PER_MINUTE), MINUTE),
            player_auth: WindowLimiter::new(only_if(auth, PLAYER_AUTH_PER_MINUTE), MINUTE),
            player_email: WindowLimiter::new(only_if(email, PLAYER_EMAIL_PER_MINUTE), MINUTE),
            lookups: WindowLimiter::new(only_if(auth, LOOKUPS_PER_MINUTE), MINUTE),
            codes: WindowLimiter::new(only_if(codes, PLAYER_CODES_PER_HOUR), HOUR),
            deploy_guesses: WindowLimiter::new(DEPLOY_GUESSES_PER_MINUTE, MINUTE),
            rejected: AtomicU64::new(0),
        }
    }

    /// Returns the number of requests rejected so far.
    pub fn rejected(&self) -> u64 {
        self.rejected.load(Ordering::Relaxed)
    }
}
