//! Settings for tokens, guest authentication and rate limits.

use serverv2_machine::{Network, TokenLifetimes};

use super::setting::InvalidValue;
use super::{Secret, TrustedProxies};
use crate::addresses::mail::is_address;

/// The values of `GUEST_AUTH`. An *open* guest has neither a token nor a secret id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GuestAuth {
    /// New guests get a secret id. There are no open guests, or the node does not start.
    #[default]
    Unset,
    /// New guests get a secret id. Open guests play by their public id, which does nothing permanent.
    Secret,
    /// New guests are open.
    Open,
    /// All guests need a token.
    Token,
    /// Only players with an email address or an external id may play.
    Off,
}

impl GuestAuth {
    pub(super) fn parse(text: &str) -> Option<Self> {
        match &*text.to_ascii_lowercase() {
            "secret" => Some(Self::Secret),
            "open" => Some(Self::Open),
            "token" => Some(Self::Token),
            "off" => Some(Self::Off),
            _ => None,
        }
    }

    /// Returns whether no id is enough to act as a guest, not even a secret one.
    pub fn needs_tokens(self) -> bool {
        matches!(self, Self::Token | Self::Off)
    }

    /// Returns whether a new guest who asks for no token gets a secret id.
    pub fn issues_secret_ids(self) -> bool {
        matches!(self, Self::Unset | Self::Secret)
    }

    /// Returns whether the public id is enough to play as an open guest.
    pub fn admits_open_guests(self) -> bool {
        matches!(self, Self::Secret | Self::Open)
    }

    /// Returns the text that nodes compare.
    pub(super) fn shared(self) -> String {
        match self.issues_secret_ids() {
            true => "secret".to_owned(),
            false => format!("{} {}", self.needs_tokens(), self == Self::Off),
        }
    }
}

/// Token and rate limit settings.
#[derive(Clone, Debug, Default)]
pub struct AuthSettings {
    /// Previous signing secret. Its tokens are accepted in addition to those of `JWT_SECRET`.
    pub previous_secret: Option<Secret>,
    /// The secrets before surrounding whitespace was trimmed. Other services may have signed tokens with these.
    pub untrimmed_secrets: Vec<Secret>,
    /// Lifetime of access tokens.
    pub access_lifetime: Lifetime,
    /// Lifetime of refresh tokens.
    pub refresh_lifetime: Lifetime,
    /// What a guest needs in order to play.
    pub guests: GuestAuth,
    /// The current and the previous secret with which the studio's backend logs its users in.
    pub external_login_secrets: [Option<Secret>; 2],
    /// Whether the studio's backend alone names its users and logs them in.
    pub is_external_login_only: bool,
    /// The current and the previous secret with which the studio's backend manages battles.
    pub backend_secrets: [Option<Secret>; 2],
    /// The current and the previous secret with which `serverv2 deploy` deploys games.
    pub deploy_secrets: [Option<Secret>; 2],
    /// The secret that boardgame.io's lobby routes require.
    pub api_secret: Option<Secret>,
    /// Time without a visit after which a guest is deleted, in milliseconds; `None` to keep all guests.
    pub guest_expiry_ms: Option<u64>,
    /// Email addresses of admins, in lower case.
    pub admin_emails: Vec<String>,
    /// Rate limit for `/auth`, in requests per client per minute. 0 means no limit.
    pub rate_auth: u32,
    /// Rate limit for `/email`, in requests per client per minute. 0 means no limit.
    pub rate_email: u32,
    /// Rate limit for `/cluster/assign`, in requests per client per minute. 0 means no limit.
    pub rate_assign: u32,
    /// Rate limit for new boardgame.io matches, per client per minute. 0 means no limit.
    pub rate_matches: u32,
    /// Limit on the bytes of all boardgame.io matches, unless it follows the disks.
    pub match_bytes_max: Option<u64>,
    /// Limit on the bytes that one client stores in them, unless it follows the disks. 0 means no limit.
    pub match_bytes_per_address: Option<u64>,
    /// Whether the operator set `rate_auth`. It then applies alone, without the limits on new guests and per player.
    pub has_explicit_rate_auth: bool,
    /// Whether the operator set `rate_email`. It then applies alone, without the limit per player.
    pub has_explicit_rate_email: bool,
    /// Whether the operator set the limit on verification codes per IP address. There is then no limit per player.
    pub has_explicit_codes_per_ip: bool,
    /// Proxies that are trusted to report the client's IP address.
    pub trusted_proxies: TrustedProxies,
}

impl AuthSettings {
    /// Returns the lifetimes of new tokens.
    pub fn lifetimes(&self) -> TokenLifetimes {
        TokenLifetimes { access_ms: self.access_lifetime.ms, refresh_ms: self.refresh_lifetime.ms }
    }

    /// Returns the secrets that are used only to verify tokens, not to sign them.
    pub fn verification_secrets(&self) -> impl Iterator<Item = &Secret> {
        self.previous_secret.iter().chain(&self.untrimmed_secrets)
    }
}

/// Lifetime of a token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lifetime {
    /// The lifetime in milliseconds.
    pub ms: u64,
    /// The lifetime reported to clients, in seconds (docs/protocol §1.6). The Node server computes it only for hours,
    /// minutes and days, and reports one day for any other unit.
    pub reported_s: u64,
}

impl AuthSettings {
    /// Returns default settings that trust the given proxies.
    pub fn trusting(list: &str) -> Self {
        let networks = networks(&super::normalise::split_list(list)).expect("a list of networks");
        let trusted_proxies = TrustedProxies { networks, ..TrustedProxies::default() };
        Self { trusted_proxies, ..Self::default() }
    }
}

const DAY_S: u64 = 86_400;
/// 365.25 days, as in the Node server's library.
const YEAR_MS: u64 = 365 * DAY_S * 1_000 + DAY_S * 250;
/// Maximum lifetime in milliseconds: 100 years.
const LIFETIME_MAX_MS: u64 = 100 * YEAR_MS;

impl Lifetime {
    /// Parses a number with a unit, or a number of milliseconds: `180d`, `12h`, `30m`, `45s`, `2w`, `1y`, `60000`. Like
    /// the Node server's library, it also accepts full unit names.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let (number, unit) = text.split_at(digits);
        let number: u64 = number.parse().ok()?;
        let unit_ms = match &*unit.trim().to_ascii_lowercase() {
            "" | "ms" | "msec" | "msecs" | "millisecond" | "milliseconds" => 1,
            "s" | "sec" | "secs" | "second" | "seconds" => 1_000,
            "m" | "min" | "mins" | "minute" | "minutes" => 60_000,
            "h" | "hr" | "hrs" | "hour" | "hours" => 3_600_000,
            "d" | "day" | "days" => DAY_S * 1_000,
            "w" | "week" | "weeks" => 7 * DAY_S * 1_000,
            "y" | "yr" | "yrs" | "year" | "years" => YEAR_MS,
            _ => return None,
        };
        let ms = number.checked_mul(unit_ms)?;
        let reported_s = if matches!(unit, "h" | "m" | "d") { ms / 1_000 } else { DAY_S };
        (1_000..=LIFETIME_MAX_MS).contains(&ms).then_some(Self { ms, reported_s })
    }
}

/// Parses the time after which guests expire. A bare number and `m` are rejected, because reading days as milliseconds
/// or months as minutes would delete almost every guest.
pub(super) fn guest_expiry_ms(text: &str) -> Option<u64> {
    let unit = text.trim_start_matches(|it: char| it.is_ascii_digit()).trim();
    Lifetime::parse(text).filter(|_| matches!(unit, "s" | "h" | "d" | "w" | "y")).map(|it| it.ms)
}

pub(super) fn networks(parts: &[&str]) -> Result<Vec<Network>, InvalidValue> {
    let parse = |part: &&str| part.parse::<Network>().map_err(|_| InvalidValue::part(part));
    parts.iter().map(parse).collect()
}

pub(super) fn emails(parts: &[&str]) -> Result<Vec<String>, InvalidValue> {
    let parse = |part: &&str| {
        let valid = is_address(part).then(|| part.to_lowercase());
        valid.ok_or_else(|| InvalidValue::part(part))
    };
    parts.iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guest_expiry_needs_an_unambiguous_unit() {
        assert_eq!(guest_expiry_ms("90d"), Some(7_776_000_000));
        for text in ["", "0", "0d", "3600", "3m", "3M", "5000ms", "101y"] {
            assert_eq!(guest_expiry_ms(text), None, "{text}");
        }
    }

    #[test]
    fn lifetimes_parse_like_the_node_server() {
        for (text, ms, reported_s) in [
            ("180d", 15_552_000_000, 15_552_000),
            ("12h", 43_200_000, 43_200),
            ("30m", 1_800_000, 1_800),
            ("45s", 45_000, 86_400),
            ("2w", 1_209_600_000, 86_400),
            ("1y", 31_557_600_000, 86_400),
            ("100y", 3_155_760_000_000, 86_400),
            ("7 Days", 604_800_000, 86_400),
            ("60000", 60_000, 86_400),
        ] {
            assert_eq!(Lifetime::parse(text), Some(Lifetime { ms, reported_s }), "{text}");
        }
        for text in
            ["", "d", "1", "999", "0d", "-1d", "1.5h", "1x", "101y", "99999999999999999999d"]
        {
            assert_eq!(Lifetime::parse(text), None, "{text}");
        }
    }
}
