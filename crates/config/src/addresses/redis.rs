//! Where Redis is: `redis://USER:PASSWORD@HOST:PORT/DB`, `rediss://` with TLS, several hosts with commas between
//! them as ways into one Redis Cluster.

use std::fmt;

use redis::{ConnectionInfo, IntoConnectionInfo};
use serverv2_base::text::secret::Secret;

/// Longest prefix, bytes.
const PREFIX_BYTES_MAX: usize = 64;

/// One server, or several of one cluster, or Sentinels that know the server. Prints without user and password.
#[derive(Clone)]
pub struct Address {
    servers: Vec<ConnectionInfo>,
    watched: Option<Watched>,
}

/// What Sentinels watch, and how they are spoken with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watched {
    /// Their name for the primary and its replicas.
    pub name: String,
    /// A user whom they know.
    pub user: Option<String>,
    /// Their password.
    pub password: Option<Secret>,
}

/// Not an address, with what is wrong; the password is not in it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadAddress(String);

impl Address {
    /// Reads a URL.
    pub fn parse(url: &str) -> Result<Self, BadAddress> {
        let bad = |text: &str| BadAddress(text.to_owned());
        let (scheme, rest) = url.split_once("://").ok_or_else(|| bad("it has no scheme"))?;
        if !matches!(scheme, "redis" | "rediss" | "valkey" | "valkeys") {
            return Err(bad("its scheme is neither redis nor rediss"));
        }
        let (who, rest) = rest.rsplit_once('@').map_or(("", rest), |(who, rest)| (who, rest));
        let (hosts, path) = rest.split_once('/').unwrap_or((rest, ""));
        let at = if who.is_empty() { "" } else { "@" };
        let servers: Result<Vec<_>, _> = hosts
            .split(',')
            .map(|host| {
                let url = format!("{scheme}://{who}{at}{host}/{path}");
                if host.is_empty() {
                    return Err(bad("a host is empty"));
                }
                // What the library says may quote the URL.
                let info = url.into_connection_info();
                let info = info.map_err(|_| bad("it is no URL of a Redis"))?;
                // The first command is one of ours: a server that is full says so in answer to it, and closes.
                let settings = info.redis_settings().clone().set_skip_set_lib_name();
                Ok(info.set_redis_settings(settings))
            })
            .collect();
        Ok(Self { servers: servers?, watched: None })
    }

    /// The same, where Sentinels are that watch this. User, password, database and TLS are those of the servers.
    pub fn of_sentinels(self, watched: Watched) -> Self {
        Self { watched: Some(watched), ..self }
    }

    pub fn watched(&self) -> Option<&Watched> {
        self.watched.as_ref()
    }

    pub fn servers(&self) -> &[ConnectionInfo] {
        &self.servers
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(Watched { name, .. }) = &self.watched {
            write!(f, "{name} at ")?;
        }
        for (at, server) in self.servers.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            write!(f, "{comma}{}", server.addr())?;
        }
        Ok(())
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Whether this may stand before all keys: nothing that Redis or its tools read in another way.
pub fn is_prefix(text: &str) -> bool {
    text.len() <= PREFIX_BYTES_MAX
        && text.bytes().all(|byte| byte.is_ascii_graphic() && !b"{}*?[]\\".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_prints_without_its_password() {
        let address = Address::parse("redis://ann:s3cret@one:6379,two:6380/0").unwrap();
        assert_eq!(address.to_string(), "one:6379,two:6380");
        assert!(!format!("{:?}", BadAddress("x".into())).contains("s3cret"));
        let user = address.servers()[1].redis_settings().username();
        assert_eq!(user, Some("ann"), "for all of them");
    }

    #[test]
    fn what_is_no_address_is_refused_without_being_quoted() {
        for bad in [
            "",
            "one:6379",
            "http://one",
            "redis://",
            "redis://a:s3cret@one:port",
            "redis://one,,two",
        ] {
            let refused = Address::parse(bad).unwrap_err().to_string();
            assert!(!refused.contains("s3cret"), "{refused}");
        }
    }
}
