//! Redis addresses: `redis://USER:PASSWORD@HOST:PORT/DB`, or `rediss://` for TLS. A comma-separated list of hosts gives
//! the seed nodes of a Redis Cluster.

use std::fmt;

use redis::{ConnectionInfo, IntoConnectionInfo};
use serverv2_base::text::secret::{Secret, hide};

/// Maximum length of the key prefix, in bytes.
const PREFIX_BYTES_MAX: usize = 64;

/// Address of a single Redis server, of the seed nodes of a Redis Cluster, or of Sentinels. Formatting omits the user
/// and password.
#[derive(Clone)]
pub struct RedisAddress {
    servers: Vec<ConnectionInfo>,
    sentinel: Option<SentinelSettings>,
}

/// Redis Sentinel settings: the monitored service and the credentials for the Sentinels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentinelSettings {
    /// Name under which the Sentinels monitor the primary and its replicas.
    pub name: String,
    /// User name for the Sentinels.
    pub user: Option<String>,
    /// Password for the Sentinels.
    pub password: Option<Secret>,
}

/// Error returned for an invalid Redis URL. The message never contains the password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidRedisAddress(String);

impl RedisAddress {
    /// Parses a Redis URL.
    pub fn parse(url: &str) -> Result<Self, InvalidRedisAddress> {
        let bad = |text: &str| InvalidRedisAddress(text.to_owned());
        let (scheme, rest) = url.split_once("://").ok_or_else(|| bad("the URL has no scheme"))?;
        if !matches!(scheme, "redis" | "rediss" | "valkey" | "valkeys") {
            return Err(bad("the scheme must be redis or rediss, or valkey or valkeys"));
        }
        let (credentials, rest) =
            rest.rsplit_once('@').map_or(("", rest), |(credentials, rest)| (credentials, rest));
        let (hosts, path) = rest.split_once('/').unwrap_or((rest, ""));
        // The library would take a part of the password for the host, which messages name.
        let is_query = credentials.contains('=') && !credentials.contains('#');
        if credentials.contains(['#', '?', '/']) && !is_query {
            return Err(bad("write #, ? and / in the password as %23, %3F and %2F"));
        }
        if hosts.split('?').next().is_some_and(|hosts| hosts.contains('=')) {
            return Err(bad("a host contains `=`: write the password as redis://:PASSWORD@HOST"));
        }
        let separator = if credentials.is_empty() { "" } else { "@" };
        let servers: Result<Vec<_>, _> = hosts
            .split(',')
            .map(|host| {
                let url = format!("{scheme}://{credentials}{separator}{host}/{path}");
                if host.is_empty() {
                    return Err(bad("a host is empty"));
                }
                // Discard the library's error, which may quote the URL.
                let info = url.into_connection_info();
                let info = info.map_err(|_| bad("not a valid Redis URL"))?;
                // Make sure that the first command is ours: a server at its connection limit returns that error in
                // reply to the first command, then closes the connection.
                let settings = info.redis_settings().clone().set_skip_set_lib_name();
                Ok(info.set_redis_settings(settings))
            })
            .collect();
        Ok(Self { servers: servers?, sentinel: None })
    }

    /// Treats the hosts as Sentinels. The URL's user, password, database and TLS setting apply to the monitored
    /// servers.
    pub fn with_sentinel(self, sentinel: SentinelSettings) -> Self {
        Self { sentinel: Some(sentinel), ..self }
    }

    /// Returns the Sentinel settings, if Sentinel is used.
    pub fn sentinel(&self) -> Option<&SentinelSettings> {
        self.sentinel.as_ref()
    }

    /// Describes an error without the passwords. A server that lacks `AUTH` or `HELLO` quotes their arguments, and may
    /// cut them short.
    pub fn describe(&self, error: &dyn fmt::Display) -> String {
        let text = error.to_string();
        let text = text.split(", with args beginning with").next().unwrap_or_default();
        let passwords = self.servers.iter().filter_map(|server| server.redis_settings().password());
        let sentinel = self.sentinel.iter().filter_map(|it| it.password.as_ref());
        hide(text, passwords.chain(sentinel.map(Secret::reveal)))
    }

    /// Returns the servers and the database, in a form that depends on neither their order nor the credentials.
    pub(crate) fn location(&self) -> String {
        let name = self.sentinel.as_ref().map_or("", |it| &it.name);
        let place =
            |it: &ConnectionInfo| format!("{name}@{}/{}", it.addr(), it.redis_settings().db());
        crate::setting::sorted(&Vec::from_iter(self.servers.iter().map(place)))
    }

    /// Returns the configured servers, which are the Sentinels if Sentinel is used.
    pub fn servers(&self) -> &[ConnectionInfo] {
        &self.servers
    }
}

impl fmt::Display for RedisAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(SentinelSettings { name, .. }) = &self.sentinel {
            write!(f, "{name} at ")?;
        }
        for (at, server) in self.servers.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            write!(f, "{comma}{}", server.addr())?;
        }
        Ok(())
    }
}

impl fmt::Debug for RedisAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Whether `text` is a valid key prefix. It must not contain characters that are special to Redis or its tools.
pub fn is_valid_prefix(text: &str) -> bool {
    text.len() <= PREFIX_BYTES_MAX
        && text.bytes().all(|byte| byte.is_ascii_graphic() && !b"{}*?[]\\".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_formatted_without_password() {
        let address = RedisAddress::parse("redis://ann:s3cret@one:6379,two:6380/0").unwrap();
        assert_eq!(address.to_string(), "one:6379,two:6380");
        assert!(!format!("{:?}", InvalidRedisAddress("x".into())).contains("s3cret"));
        let user = address.servers()[1].redis_settings().username();
        assert_eq!(user, Some("ann"), "the user applies to all hosts");
        let named = RedisAddress::parse("redis://one:6379/0?client_name=game@eu").unwrap();
        assert_eq!(named.to_string(), "one:6379");
    }

    #[test]
    fn invalid_address_is_rejected_without_quoting_it() {
        for bad in [
            "",
            "one:6379",
            "http://one",
            "redis://",
            "redis://a:s3cret@one:port",
            "redis://one,,two",
            "redis://one:6379,password=s3cret",
            "redis://a:b@s3cret#c@one",
        ] {
            let refused = RedisAddress::parse(bad).unwrap_err().to_string();
            assert!(!refused.contains("s3cret"), "{refused}");
        }
    }
}
