//! Settings of a Redis that other services share.

use std::time::Duration;

use super::{Problem, Secret};
use crate::addresses::redis::{Address, Watched};

/// Where it is and how it is used. Without a URL or a host there is none.
#[derive(Clone, Debug, Default)]
pub struct RedisSettings {
    /// Its address, by whichever settings it was given.
    pub address: Option<Address>,
    /// The parts of one, under the names of the existing server.
    pub(super) host: Option<String>,
    pub(super) port: u16,
    pub(super) user: Option<String>,
    pub(super) password: Option<Secret>,
    pub(super) db: u64,
    pub(super) tls: bool,
    /// What Sentinels call the primary, and how they are spoken with.
    pub(super) sentinel_master: Option<String>,
    pub(super) sentinel_user: Option<String>,
    pub(super) sentinel_password: Option<Secret>,
    /// What stands before all keys.
    pub key_prefix: String,
    /// How long a call may take.
    pub timeout: Duration,
    /// Whether another cluster's mirror is overwritten.
    pub mirror_takeover: bool,
    /// How often all keys of the mirror are written again.
    pub mirror_sweep: Duration,
    /// Whether logins are told with their tokens.
    pub session_tokens: bool,
    /// Shortest pause between two tries to connect.
    pub retry_delay: Duration,
    /// Settings of the existing server that were given and mean nothing here.
    pub(super) retries_given: bool,
    pub(super) ready_check: bool,
    pub(super) lazy_connect: bool,
}

impl RedisSettings {
    /// What was asked for and is not done, one sentence for each.
    pub fn ignored(&self) -> impl Iterator<Item = &'static str> {
        [
            (
                self.retries_given,
                "REDIS_MAX_RETRIES is ignored: no call is repeated, since nothing waits for one; connecting is tried for ever",
            ),
            (
                !self.ready_check,
                "REDIS_ENABLE_READY_CHECK=false is ignored: a Redis that still loads its data is not taken to be there",
            ),
            (
                self.lazy_connect,
                "REDIS_LAZY_CONNECT=true is ignored: it is connected to at once, and nothing waits for it",
            ),
        ]
        .into_iter()
        .filter_map(|(is_ignored, text)| is_ignored.then_some(text))
    }

    /// One address for what was given in parts.
    pub(super) fn unite(&mut self, problems: &mut Vec<Problem>) {
        match (&self.address, self.in_parts()) {
            (Some(_), Some(_)) => problems.push(Problem::text(
                "REDIS_URL and REDIS_HOST are both set: set one of them".into(),
            )),
            (None, Some(url)) => match Address::parse(url.reveal()) {
                Ok(address) => self.address = Some(address),
                Err(problem) => problems.push(Problem::text(format!(
                    "REDIS_HOST and what belongs to it can't be used: {problem}"
                ))),
            },
            (_, None) => {}
        }
        let Some(name) = self.sentinel_master.clone() else { return };
        let (user, password) = (self.sentinel_user.clone(), self.sentinel_password.clone());
        match self.address.take() {
            Some(address) => {
                self.address = Some(address.of_sentinels(Watched { name, user, password }));
            }
            None => problems.push(Problem::text(
                "REDIS_SENTINEL_MASTER is set and REDIS_URL is not: it must name the Sentinels"
                    .into(),
            )),
        }
    }

    /// The address that the parts make, if there is a host.
    fn in_parts(&self) -> Option<Secret> {
        let host = self.host.as_ref()?;
        let scheme = if self.tls { "rediss" } else { "redis" };
        let password = self.password.as_ref().map(|password| encoded(password.reveal()));
        let user = encoded(self.user.as_deref().unwrap_or_default());
        let who = password.map_or_else(String::new, |password| format!("{user}:{password}@"));
        Some(Secret::new(format!("{scheme}://{who}{host}:{}/{}", self.port, self.db)))
    }
}

/// Everything but letters and digits as percent and two digits.
fn encoded(text: &str) -> String {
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
    fn what_is_asked_for_and_not_done_is_said_and_nothing_else() {
        let done = RedisSettings { ready_check: true, ..RedisSettings::default() };
        assert_eq!(done.ignored().count(), 0);
        let names = |settings: RedisSettings| -> Vec<&str> {
            settings.ignored().filter_map(|text| text.split([' ', '=']).next()).collect()
        };
        assert_eq!(
            names(RedisSettings { retries_given: true, ..done.clone() }),
            ["REDIS_MAX_RETRIES"]
        );
        assert_eq!(
            names(RedisSettings { ready_check: false, ..done.clone() }),
            ["REDIS_ENABLE_READY_CHECK"]
        );
        assert_eq!(names(RedisSettings { lazy_connect: true, ..done }), ["REDIS_LAZY_CONNECT"]);
    }

    #[test]
    fn the_parts_make_one_address() {
        let mut settings = RedisSettings { port: 6379, ..RedisSettings::default() };
        assert_eq!(settings.in_parts(), None);
        settings.host = Some("cache".into());
        assert_eq!(settings.in_parts().unwrap().reveal(), "redis://cache:6379/0");
        settings.password = Some(Secret::new("p@ss/word"));
        settings.tls = true;
        settings.db = 2;
        assert_eq!(settings.in_parts().unwrap().reveal(), "rediss://:p%40ss%2Fword@cache:6379/2");
    }
}
