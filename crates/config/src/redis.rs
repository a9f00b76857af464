//! Settings for a Redis that is shared with other services.

use std::time::Duration;

use super::{Secret, SettingError};
use crate::addresses::redis::{RedisAddress, SentinelSettings};

/// Redis connection and usage settings. Redis is disabled unless a URL or a host is set.
#[derive(Clone, Debug, Default)]
pub struct RedisSettings {
    /// The address, from `REDIS_URL` or built from its components.
    pub address: Option<RedisAddress>,
    /// Components of the address, under the Node server's setting names.
    pub(super) host: Option<String>,
    pub(super) port: u16,
    pub(super) user: Option<String>,
    pub(super) password: Option<Secret>,
    pub(super) db: u64,
    pub(super) tls: bool,
    /// The primary's name in Sentinel, and the Sentinel credentials.
    pub(super) sentinel_master: Option<String>,
    pub(super) sentinel_user: Option<String>,
    pub(super) sentinel_password: Option<Secret>,
    /// Prefix of all keys.
    pub key_prefix: String,
    /// Timeout for a Redis command.
    pub timeout: Duration,
    /// Whether to overwrite and delete keys that this cluster has not written.
    pub mirror_takeover: bool,
    /// Interval at which all keys of the mirror are rewritten.
    pub mirror_sweep: Duration,
    /// Whether published logins include their tokens.
    pub session_tokens: bool,
    /// Minimum delay between connection attempts.
    pub retry_delay: Duration,
    /// Settings of the Node server that are accepted but have no effect.
    pub(super) retries_given: bool,
    pub(super) ready_check: bool,
    pub(super) lazy_connect: bool,
}

impl RedisSettings {
    /// Returns a warning for each setting that is ignored.
    pub fn ignored(&self) -> impl Iterator<Item = &'static str> {
        [
            (
                self.retries_given,
                "REDIS_MAX_RETRIES is ignored: commands are not retried, because nothing waits for them; \
                 connecting is retried indefinitely",
            ),
            (
                !self.ready_check,
                "REDIS_ENABLE_READY_CHECK=false is ignored: a Redis that is still loading its data is treated as \
                 unavailable",
            ),
            (
                self.lazy_connect,
                "REDIS_LAZY_CONNECT=true is ignored: the server connects immediately, in the background",
            ),
        ]
        .into_iter()
        .filter_map(|(is_ignored, text)| is_ignored.then_some(text))
    }

    /// Builds `address` from the component settings and the Sentinel settings.
    pub(super) fn resolve(&mut self, problems: &mut Vec<SettingError>) {
        match (&self.address, self.url_from_parts()) {
            (Some(_), Some(_)) => problems.push(SettingError::text(
                "REDIS_URL and REDIS_HOST are both set: set only one of them".into(),
            )),
            (None, Some(url)) => match RedisAddress::parse(url.reveal()) {
                Ok(address) => self.address = Some(address),
                Err(problem) => problems.push(SettingError::text(format!(
                    "REDIS_HOST and its related settings cannot be used: {problem}"
                ))),
            },
            (_, None) => {}
        }
        let Some(name) = self.sentinel_master.clone() else { return };
        let (user, password) = (self.sentinel_user.clone(), self.sentinel_password.clone());
        match self.address.take() {
            Some(address) => {
                self.address = Some(address.with_sentinel(SentinelSettings { name, user, password }));
            }
            None => problems.push(SettingError::text(
                "REDIS_SENTINEL_MASTER is set and REDIS_URL is not: REDIS_URL must list the Sentinels"
                    .into(),
            )),
        }
    }

    /// Builds a URL from the component settings, if a host is set.
    fn url_from_parts(&self) -> Option<Secret> {
        let host = self.host.as_ref()?;
        let scheme = if self.tls { "rediss" } else { "redis" };
        let password = self.password.as_ref().map(|password| percent_encode(password.reveal()));
        let user = percent_encode(self.user.as_deref().unwrap_or_default());
        let userinfo = password.map_or_else(String::new, |password| format!("{user}:{password}@"));
        Some(Secret::new(format!("{scheme}://{userinfo}{host}:{}/{}", self.port, self.db)))
    }
}

/// Percent-encodes everything except ASCII letters and digits.
fn percent_encode(text: &str) -> String {
    let mut out = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() {
            out.push(char::from(byte));
        } else {
            out.push_str(&format!("%{byte:02X}"));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ignored_settings_produce_warnings() {
        let supported = RedisSettings { ready_check: true, ..RedisSettings::default() };
        assert_eq!(supported.ignored().count(), 0);
        let names = |settings: RedisSettings| -> Vec<&str> {
            settings.ignored().filter_map(|text| text.split([' ', '=']).next()).collect()
        };
        assert_eq!(
            names(RedisSettings { retries_given: true, ..supported.clone() }),
            ["REDIS_MAX_RETRIES"]
        );
        assert_eq!(
            names(RedisSettings { ready_check: false, ..supported.clone() }),
            ["REDIS_ENABLE_READY_CHECK"]
        );
        assert_eq!(
            names(RedisSettings { lazy_connect: true, ..supported }),
            ["REDIS_LAZY_CONNECT"]
        );
    }

    #[test]
    fn url_is_built_from_component_settings() {
        let mut settings = RedisSettings { port: 6379, ..RedisSettings::default() };
        assert_eq!(settings.url_from_parts(), None);
        settings.host = Some("cache".into());
        assert_eq!(settings.url_from_parts().unwrap().reveal(), "redis://cache:6379/0");
        settings.password = Some(Secret::new("p@ss/word"));
        settings.tls = true;
        settings.db = 2;
        assert_eq!(
            settings.url_from_parts().unwrap().reveal(),
            "rediss://:p%40ss%2Fword@cache:6379/2"
        );
    }
}
