//! Parser for PostgreSQL connection strings. Accepts the standard URL format, the variants shown by hosting providers
//! and poolers, and passwords that are not percent-encoded. As in `psql`, missing parameters are read from `PGHOST`,
//! `PGPASSWORD` and the other `PG*` environment variables.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use serverv2_base::text::secret::Secret;
use tokio_postgres::config::ChannelBinding;

pub mod passfile;
mod text;
mod tls;

pub use tls::{Authorities, Mode, Wish};

/// Supported parameters, each with the environment variable used as its fallback.
const PARAMETERS: [(&str, &str); 15] = [
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("port", "PGPORT"),
    ("dbname", "PGDATABASE"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("passfile", "PGPASSFILE"),
    ("options", "PGOPTIONS"),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
];
/// Parameters meant for other clients, which are safe to ignore: this server works through poolers without
/// configuration and has its own setting for the number of connections.
const NEEDLESS: [&str; 12] = [
    "application_name",
    "client_encoding",
    "connect_timeout",
    "connection_limit",
    "fallback_application_name",
    "pgbouncer",
    "pool_timeout",
    "prepared_statements",
    "statement-cache-capacity",
    "statement_cache_size",
    "supa",
    "workaround",
];
/// Directories searched for PostgreSQL's Unix socket if no host is given.
const SOCKET_FOLDERS: [&str; 3] = ["/var/run/postgresql", "/private/tmp", "/tmp"];
const PORT: u16 = 5432;
/// Password placeholder in the connection strings shown by Supabase.
const PLACEHOLDER: &str = "[YOUR-PASSWORD]";

/// A candidate database server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// Host name, IP address or Unix socket directory.
    pub name: String,
    /// IP address from `hostaddr`, which avoids a DNS lookup.
    pub address: Option<IpAddr>,
    /// TCP port, or the suffix of the Unix socket's file name.
    pub port: u16,
    /// Password for this server.
    pub password: Option<Secret>,
}

/// A parsed connection string.
#[derive(Clone, Debug)]
pub struct Target {
    /// Candidate servers, in the order listed.
    pub hosts: Vec<Host>,
    /// User name.
    pub user: Option<String>,
    /// Database name.
    pub database: Option<String>,
    /// Value of `options`, sent to the server at startup.
    pub options: Option<String>,
    /// TLS options.
    pub tls: Wish,
    /// Value of `channel_binding`.
    pub binding: ChannelBinding,
    /// Whether read-only servers must be skipped.
    pub must_write: bool,
    /// Warnings to show to the operator.
    pub warnings: Vec<String>,
}

/// Parses a connection string, falling back to the process's environment variables.
pub(crate) fn target(text: &str) -> Result<Target, String> {
    read(text, &|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
}

fn read(text: &str, variable: &dyn Fn(&str) -> Option<String>) -> Result<Target, String> {
    let mut said = text::parts(text)?;
    let mut warnings = Vec::new();
    // JDBC syntax.
    if said.remove("ssl").is_some_and(|value| value == "true") {
        said.entry("sslmode".into()).or_insert_with(|| "require".into());
    }
    let is_known = |name: &str| PARAMETERS.iter().any(|(known, _)| *known == name);
    let unknown: Vec<&str> = said
        .iter()
        .filter(|(name, value)| {
            let is_default = *name == "schema" && *value == "public";
            !is_known(name) && !NEEDLESS.contains(&name.as_str()) && !is_default
        })
        .map(|(name, _)| name.as_str())
        .collect();
    if !unknown.is_empty() {
        warnings.push(format!("ignoring unsupported parameters: {}", unknown.join(", ")));
    }
    for (name, of) in PARAMETERS {
        // Do not combine a host from the connection string with `PGHOSTADDR`, which may refer to another server.
        let is_elsewhere = name == "hostaddr" && said.contains_key("host");
        if !said.contains_key(name)
            && !is_elsewhere
            && let Some(value) = variable(of)
        {
            said.insert(name.into(), value);
        }
    }
    let take = |name: &str| said.get(name).filter(|value| !value.is_empty()).cloned();
    if take("password").is_some_and(|password| password == PLACEHOLDER) {
        return Err(format!("replace {PLACEHOLDER} with the database password"));
    }
    let must_write = match take("target_session_attrs").as_deref() {
        None | Some("any") => false,
        Some("read-write" | "primary") => true,
        Some("read-only" | "standby" | "prefer-standby") => {
            return Err(
                "target_session_attrs must be any, read-write or primary: the server writes players to the \
                 database, and a standby rejects writes"
                    .into(),
            );
        }
        Some(_) => return Err("target_session_attrs must be any, read-write or primary".into()),
    };
    let binding = match take("channel_binding").as_deref() {
        None | Some("prefer") => ChannelBinding::Prefer,
        Some("disable") => ChannelBinding::Disable,
        Some("require") => ChannelBinding::Require,
        Some(_) => return Err("channel_binding must be disable, prefer or require".into()),
    };
    let (user, database) = (take("user"), take("dbname"));
    Ok(Target {
        hosts: hosts(&said, user.as_deref(), database.as_deref(), &mut warnings)?,
        tls: tls(&take, &mut warnings)?,
        options: take("options"),
        user,
        database,
        binding,
        must_write,
        warnings,
    })
}

fn hosts(
    said: &BTreeMap<String, String>,
    user: Option<&str>,
    database: Option<&str>,
    warnings: &mut Vec<String>,
) -> Result<Vec<Host>, String> {
    let list = |name: &str| -> Vec<&str> {
        let value = said.get(name).map(String::as_str).unwrap_or_default();
        if value.is_empty() { Vec::new() } else { value.split(',').collect() }
    };
    let (names, addresses, ports) = (list("host"), list("hostaddr"), list("port"));
    let count = names.len().max(addresses.len()).max(1);
    if ![names.len(), addresses.len()].iter().all(|len| [0, count].contains(len))
        || ![0, 1, count].contains(&ports.len())
    {
        return Err("host, hostaddr and port must list the same number of servers".into());
    }
    let mut hosts = Vec::new();
    for at in 0..count {
        let address = addresses.get(at).filter(|address| !address.is_empty());
        let address: Option<IpAddr> = address
            .map(|address| address.parse().map_err(|_| "hostaddr must be an IP address"))
            .transpose()?;
        let port = match ports.get(at).or_else(|| ports.first()).filter(|port| !port.is_empty()) {
            Some(port) => port.parse().ok().filter(|port| *port > 0),
            None => Some(PORT),
        };
        let port = port.ok_or("the port must be a number from 1 to 65535")?;
        let named = names.get(at).filter(|name| !name.is_empty());
        let name = match (named, address) {
            (Some(name), _) => (*name).to_owned(),
            (None, Some(address)) => address.to_string(),
            (None, None) => here(port),
        };
        let password = said.get("password").cloned().or_else(|| {
            let file = said.get("passfile").map(String::as_str);
            passfile::password(file, [&name, &port.to_string()], [user, database], warnings)
        });
        let password = password.map(Secret::new);
        hosts.push(Host { name, address, port, password });
    }
    Ok(hosts)
}

/// Returns the default host: the directory of a local Unix socket for `port`, or else `localhost`.
fn here(port: u16) -> String {
    let is_there = |folder: &&str| Path::new(folder).join(format!(".s.PGSQL.{port}")).exists();
    SOCKET_FOLDERS.into_iter().find(|folder| is_there(folder)).unwrap_or("localhost").to_owned()
}

fn tls(take: &dyn Fn(&str) -> Option<String>, warnings: &mut Vec<String>) -> Result<Wish, String> {
    let authorities = match take("sslrootcert") {
        None => None,
        Some(system) if system == "system" => Some(Authorities::System),
        Some(file) => Some(Authorities::given(file)),
    };
    let mode = match take("sslmode") {
        None if authorities == Some(Authorities::System) => Mode::VerifyFull,
        None => Mode::Prefer,
        Some(mode) => Mode::parse(&mode)
            .ok_or("sslmode must be disable, allow, prefer, require, verify-ca or verify-full")?,
    };
    if authorities == Some(Authorities::System) && mode != Mode::VerifyFull {
        return Err(
            "sslrootcert=system needs sslmode=verify-full: anyone can get a certificate from a public CA"
                .into(),
        );
    }
    if let Some(Authorities::File(file)) = &authorities
        && !mode.must_verify()
        && mode != Mode::Disable
        && !Path::new(file).exists()
    {
        warnings
            .push("the sslrootcert file does not exist: the server certificate is not verified".into());
    }
    let client = match (take("sslcert"), take("sslkey")) {
        (None, None) => None,
        (Some(certificate), Some(key)) => Some((certificate, key)),
        _ => return Err("sslcert and sslkey must be given together".into()),
    };
    let is_direct = match take("sslnegotiation").as_deref() {
        None | Some("postgres") => false,
        Some("direct") if mode.must_encrypt() => true,
        Some("direct") => return Err("sslnegotiation=direct needs sslmode=require or stricter".into()),
        Some(_) => return Err("sslnegotiation must be postgres or direct".into()),
    };
    Ok(Wish { mode, authorities, client, is_direct })
}

#[cfg(test)]
mod tests;
