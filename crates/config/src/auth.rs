//! Settings of tokens, of who may act without one, and of how often a client may ask.

use serverv2_machine::{Lifetimes, Network};

use super::Secret;
use super::setting::NotAllowed;
use crate::addresses::mail::is_address;

/// Everything about tokens and rates.
#[derive(Clone, Debug, Default)]
pub struct AuthSettings {
    /// A secret whose tokens are accepted beside those of `JWT_SECRET`.
    pub previous_secret: Option<Secret>,
    /// The secrets with the blanks around them that were left out: others may have signed with those.
    pub secrets_as_given: Vec<Secret>,
    /// How long access tokens are valid.
    pub access_lifetime: Lifetime,
    /// How long refresh tokens are valid.
    pub refresh_lifetime: Lifetime,
    /// Whether a guest, too, has to prove by token to be himself.
    pub guests_need_tokens: bool,
    /// E-mail addresses whose owners are admins, in lower case.
    pub admin_emails: Vec<String>,
    /// Requests of one client to `/auth` in a minute; 0: no limit.
    pub rate_auth: u32,
    /// Requests of one client to `/email` in a minute; 0: no limit.
    pub rate_email: u32,
    /// Requests of one client to `/cluster/assign` in a minute; 0: no limit.
    pub rate_assign: u32,
    /// Proxies whose `X-Forwarded-For` counts.
    pub trusted_proxies: Vec<Network>,
}

impl AuthSettings {
    /// How long new tokens are valid.
    pub fn lifetimes(&self) -> Lifetimes {
        Lifetimes { access_ms: self.access_lifetime.ms, refresh_ms: self.refresh_lifetime.ms }
    }

    /// Secrets whose tokens are accepted though none is signed with them.
    pub fn other_secrets(&self) -> impl Iterator<Item = &Secret> {
        self.previous_secret.iter().chain(&self.secrets_as_given)
    }
}

/// How long a token is valid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lifetime {
    /// Milliseconds.
    pub ms: u64,
    /// What clients are told, seconds (contract 1.6): the existing server knows it for hours, minutes
    /// and days only, and says a day for everything else.
    pub told_s: u64,
}

#[cfg(any(test, feature = "testing"))]
impl AuthSettings {
    /// Settings that trust these proxies and say nothing else.
    pub fn trusting(list: &str) -> Self {
        let trusted_proxies = networks(&super::typed::parts(list)).expect("a list of networks");
        Self { trusted_proxies, ..Self::default() }
    }
}

const DAY_S: u64 = 86_400;
/// As the existing server's library counts.
const YEAR_MS: u64 = 365 * DAY_S * 1_000 + DAY_S * 250;
/// Longest lifetime, milliseconds: a hundred years.
const LIFETIME_MAX_MS: u64 = 100 * YEAR_MS;

impl Lifetime {
    /// A number with a unit, or of milliseconds: `180d`, `12h`, `30m`, `45s`, `2w`, `1y`, `60000`. The units'
    /// whole names are taken too, as that library does.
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
        let told_s = if matches!(unit, "h" | "m" | "d") { ms / 1_000 } else { DAY_S };
        (1_000..=LIFETIME_MAX_MS).contains(&ms).then_some(Self { ms, told_s })
    }
}

pub(super) fn networks(parts: &[&str]) -> Result<Vec<Network>, NotAllowed> {
    let parse = |part: &&str| part.parse::<Network>().map_err(|_| NotAllowed::part(part));
    parts.iter().map(parse).collect()
}

pub(super) fn emails(parts: &[&str]) -> Result<Vec<String>, NotAllowed> {
    let parse = |part: &&str| {
        let fine = is_address(part).then(|| part.to_lowercase());
        fine.ok_or_else(|| NotAllowed::part(part))
    };
    parts.iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lifetimes_are_read_as_the_existing_server_reads_them() {
        for (text, ms, told_s) in [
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
            assert_eq!(Lifetime::parse(text), Some(Lifetime { ms, told_s }), "{text}");
        }
        for text in
            ["", "d", "1", "999", "0d", "-1d", "1.5h", "1x", "101y", "99999999999999999999d"]
        {
            assert_eq!(Lifetime::parse(text), None, "{text}");
        }
    }
}
