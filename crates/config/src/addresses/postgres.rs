//! Parser for PostgreSQL connection strings. Accepts the standard URL format, the variants shown by hosting providers
//! and poolers, and passwords that are not percent-encoded. As in `psql`, missing parameters are read from `PGHOST`,
//! `PGPASSWORD` and the other `PG*` environment variables.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use serverv2_base::text::secret::Secret;
use tokio_postgres::config::ChannelBinding;

pub mod passfile;
mod text;
mod tls;

pub use tls::{PostgresTlsOptions, RootCertificates, SslMode};

/// Supported parameters, each with the environment variable used as its fallback.
const PARAMETERS: [(&str, &str); 16] = [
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
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
];
/// Parameters meant for other clients, which are safe to ignore: this server works through poolers without
/// configuration and has its own setting for the number of connections.
const IGNORED_PARAMETERS: [&str; 11] = [
    "application_name",
    "client_encoding",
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
const SOCKET_DIRS: [&str; 3] = ["/var/run/postgresql", "/private/tmp", "/tmp"];
const PORT: u16 = 5432;
/// The default of `connect_timeout` in seconds, and its maximum, which also stands for "no timeout".
const CONNECT_TIMEOUT_S: u64 = 5;
const CONNECT_TIMEOUT_MAX_S: u64 = 60;
/// Password placeholder in the connection strings shown by Supabase.
const PLACEHOLDER: &str = "[YOUR-PASSWORD]";

/// A candidate database server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PostgresHost {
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
pub struct PostgresTarget {
    /// Candidate servers, in the order listed.
    pub hosts: Vec<PostgresHost>,
    /// User name.
    pub user: Option<String>,
    /// Database name.
    pub database: Option<String>,
    /// Value of `options`, sent to the server at startup.
    pub options: Option<String>,
    /// TLS options.
    pub tls: PostgresTlsOptions,
    /// Value of `channel_binding`.
    pub binding: ChannelBinding,
    /// Whether read-only servers must be skipped.
    pub must_write: bool,
    /// Timeout for connecting to one server.
    pub connect_timeout: Duration,
    /// Warnings to show to the operator.
    pub warnings: Vec<String>,
    /// The directory in which the node remembers that the servers have TLS.
    pub data_dir: Option<std::path::PathBuf>,
}

/// Parses a connection string, falling back to the process's environment variables.
pub(crate) fn parse_target(text: &str) -> Result<PostgresTarget, String> {
    parse_with_env(text, &|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
}

fn parse_with_env(
    text: &str,
    env_var: &dyn Fn(&str) -> Option<String>,
) -> Result<PostgresTarget, String> {
    let mut parameters = text::parts(text)?;
    let mut warnings = Vec::new();
    // JDBC syntax.
    if parameters.remove("ssl").is_some_and(|value| value == "true") {
        parameters.entry("sslmode".into()).or_insert_with(|| "require".into());
    }
    let is_known = |name: &str| PARAMETERS.iter().any(|(known, _)| *known == name);
    let unknown: Vec<&str> = parameters
        .iter()
        .filter(|(name, value)| {
            let is_default = *name == "schema" && *value == "public";
            !is_known(name) && !IGNORED_PARAMETERS.contains(&name.as_str()) && !is_default
        })
        .map(|(name, _)| name.as_str())
        .collect();
    if unknown.iter().any(|name| name.contains('@') || parameters[*name].contains('@')) {
        warnings.push("ignoring unsupported parameters: write a ? in the password as %3F".into());
    } else if !unknown.is_empty() {
        warnings.push(format!("ignoring unsupported parameters: {}", unknown.join(", ")));
    }
    for (name, env_name) in PARAMETERS {
        // Do not combine a host from the connection string with `PGHOSTADDR`, which may refer to another server.
        let host_is_explicit = name == "hostaddr" && parameters.contains_key("host");
        if !parameters.contains_key(name)
            && !host_is_explicit
            && let Some(value) = env_var(env_name)
        {
            parameters.insert(name.into(), value);
        }
    }
    let parameter = |name: &str| parameters.get(name).filter(|value| !value.is_empty()).cloned();
    if parameter("password").is_some_and(|password| password == PLACEHOLDER) {
        return Err(format!("replace {PLACEHOLDER} with the database password"));
    }
    let must_write = match parameter("target_session_attrs").as_deref() {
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
    let binding = match parameter("channel_binding").as_deref() {
        None | Some("prefer") => ChannelBinding::Prefer,
        Some("disable") => ChannelBinding::Disable,
        Some("require") => ChannelBinding::Require,
        Some(_) => return Err("channel_binding must be disable, prefer or require".into()),
    };
    let connect_timeout_s = match parameter("connect_timeout").map(|it| it.trim().parse::<i64>()) {
        None => CONNECT_TIMEOUT_S,
        Some(Ok(..=0)) => CONNECT_TIMEOUT_MAX_S,
        Some(Ok(seconds)) => seconds.unsigned_abs().min(CONNECT_TIMEOUT_MAX_S),
        Some(Err(_)) => return Err("connect_timeout must be a whole number of seconds".into()),
    };
    let (user, database) = (parameter("user"), parameter("dbname"));
    Ok(PostgresTarget {
        hosts: hosts(&parameters, user.as_deref(), database.as_deref(), &mut warnings)?,
        tls: tls(&parameter, &mut warnings)?,
        options: parameter("options"),
        user,
        database,
        binding,
        must_write,
        connect_timeout: Duration::from_secs(connect_timeout_s),
        warnings,
        data_dir: None,
    })
}

fn hosts(
    parameters: &BTreeMap<String, String>,
    user: Option<&str>,
    database: Option<&str>,
    warnings: &mut Vec<String>,
) -> Result<Vec<PostgresHost>, String> {
    let list = |name: &str| -> Vec<&str> {
        let value = parameters.get(name).map(String::as_str).unwrap_or_default();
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
    for index in 0..count {
        let address = addresses.get(index).filter(|address| !address.is_empty());
        let address: Option<IpAddr> = address
            .map(|address| address.parse().map_err(|_| "hostaddr must be an IP address"))
            .transpose()?;
        let port = match ports.get(index).or_else(|| ports.first()).filter(|port| !port.is_empty())
        {
            Some(port) => port.parse().ok().filter(|port| *port > 0),
            None => Some(PORT),
        };
        let port = port.ok_or("the port must be a number from 1 to 65535")?;
        let named = names.get(index).filter(|name| !name.is_empty());
        let name = match (named, address) {
            (Some(name), _) => (*name).to_owned(),
            (None, Some(address)) => address.to_string(),
            (None, None) => default_host(port),
        };
        let password = parameters.get("password").cloned().or_else(|| {
            let file = parameters.get("passfile").map(String::as_str);
            passfile::password(file, [&name, &port.to_string()], [user, database], warnings)
        });
        let password = password.map(Secret::new);
        hosts.push(PostgresHost { name, address, port, password });
    }
    Ok(hosts)
}

/// Returns the default host: the directory of a local Unix socket for `port`, or else `localhost`.
fn default_host(port: u16) -> String {
    let has_socket = |dir: &&str| Path::new(dir).join(format!(".s.PGSQL.{port}")).exists();
    SOCKET_DIRS.into_iter().find(|dir| has_socket(dir)).unwrap_or("localhost").to_owned()
}

fn tls(
    parameter: &dyn Fn(&str) -> Option<String>,
    warnings: &mut Vec<String>,
) -> Result<PostgresTlsOptions, String> {
    let authorities = match parameter("sslrootcert") {
        None => None,
        Some(system) if system == "system" => Some(RootCertificates::System),
        Some(file) => Some(RootCertificates::from_pem_or_path(file)),
    };
    let mode = match parameter("sslmode") {
        None if authorities == Some(RootCertificates::System) => SslMode::VerifyFull,
        None => SslMode::Prefer,
        Some(mode) => SslMode::parse(&mode)
            .ok_or("sslmode must be disable, allow, prefer, require, verify-ca or verify-full")?,
    };
    if authorities == Some(RootCertificates::System) && mode != SslMode::VerifyFull {
        return Err(
            "sslrootcert=system needs sslmode=verify-full: anyone can get a certificate from a public CA"
                .into(),
        );
    }
    if let Some(RootCertificates::File(file)) = &authorities
        && !mode.must_verify()
        && mode != SslMode::Disable
        && matches!(Path::new(file).try_exists(), Ok(false))
    {
        warnings.push(
            "the sslrootcert file does not exist: the server certificate is not verified".into(),
        );
    }
    let client = match (parameter("sslcert"), parameter("sslkey")) {
        (None, None) => None,
        (Some(certificate), Some(key)) => Some((certificate, key)),
        _ => return Err("sslcert and sslkey must be given together".into()),
    };
    let is_direct = match parameter("sslnegotiation").as_deref() {
        None | Some("postgres") => false,
        Some("direct") if mode.must_encrypt() => true,
        Some("direct") => {
            return Err("sslnegotiation=direct needs sslmode=require or stricter".into());
        }
        Some(_) => return Err("sslnegotiation must be postgres or direct".into()),
    };
    Ok(PostgresTlsOptions { mode, authorities, client, is_direct })
}

#[cfg(test)]
mod tests;
