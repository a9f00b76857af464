//! Opens connections to the first reachable and suitable server, using TLS as `sslmode` specifies. Once any of them has
//! had TLS, only `disable` connects without it.
//!
//! Several servers are tried with staggered starts. A slow attempt continues beside the later ones, because the primary may
//! be the most distant.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use serverv2_base::certificates::memory::TlsMemory;
use serverv2_config::addresses::postgres::{PostgresHost, PostgresTarget, SslMode};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::config::{SslMode as DriverSslMode, SslNegotiation, TargetSessionAttrs};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config};
use tracing::warn;

use super::error::{QueryError, is_read_only};
use super::tls::PgTlsError;

/// The `application_name` that identifies our connections in the database's system views.
const APPLICATION_NAME: &str = "serverv2";
/// Time after which the next server is tried too.
const STAGGER: Duration = Duration::from_millis(250);
/// Timeout for connecting to one of a server's IP addresses. Allows for the OS retransmitting the SYN after one second.
const ADDRESS_TIMEOUT: Duration = Duration::from_millis(1_200);
/// TCP keep-alive: the idle time before the first probe, the interval between probes, and the number of probes.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_RETRIES: u32 = 3;
/// TCP user timeout: how long sent data may remain unacknowledged.
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for closing a dropped connection gracefully.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A database connection. Closed on drop.
pub(super) struct PgConnection {
    pub(super) client: Client,
    /// The time at which connecting started.
    pub(super) created: Instant,
    is_encrypted: bool,
    _close_on_drop: oneshot::Sender<()>,
}

#[derive(Clone, PartialEq)]
enum HostState {
    Unknown,
    Primary,
    Standby,
    /// The error's description and advice.
    Failed(String, Option<&'static str>),
}

/// Opens connections to the configured servers.
pub(super) struct PgConnector {
    target: PostgresTarget,
    /// The outcome of the latest attempt at each of several servers.
    states: Mutex<Vec<HostState>>,
    /// Why the latest connection fell back to plain text, if it did.
    fallback: Mutex<Option<String>>,
    pub(super) tls_memory: TlsMemory,
}

impl PgConnector {
    pub(super) fn new(target: PostgresTarget) -> Self {
        let states = Mutex::new(vec![HostState::Unknown; target.hosts.len()]);
        let hosts = target.hosts.iter().map(|it| format!("{}:{}\n", it.name, it.port));
        let address = hosts.collect::<BTreeSet<_>>().into_iter().collect();
        let tls_memory = TlsMemory::read(target.data_dir.as_deref(), "database", address);
        Self { target, states, fallback: Mutex::new(None), tls_memory }
    }

    /// Returns the timeout for connecting to one server.
    pub(super) fn timeout(&self) -> Duration {
        self.target.connect_timeout
    }

    /// Opens a connection. Host names are resolved again each time, because their addresses may have changed.
    pub(super) fn connect(&self) -> BoxFuture<'_, Result<PgConnection, QueryError>> {
        Box::pin(async move {
            if let [host] = &self.target.hosts[..] {
                return self.connect_to(host, self.target.must_write).await;
            }
            let (count, first) = (self.target.hosts.len(), self.find(&HostState::Primary));
            let mut waiting = (0..count).map(|at| (first.unwrap_or(0) + at) % count);
            let mut attempts = FuturesUnordered::new();
            loop {
                attempts.extend(waiting.next().map(|index| self.try_primary(index)));
                tokio::select! {
                    attempt = attempts.next() => match attempt {
                        Some(Some(connection)) => return Ok(connection),
                        Some(None) => {}
                        None => break,
                    },
                    () = sleep(STAGGER), if waiting.len() > 0 => {}
                }
            }
            self.connect_to_standby().await.ok_or_else(|| self.failure())
        })
    }

    /// Connects to a read-only server, so that reads still work, if one is known and no primary is.
    pub(super) async fn connect_to_standby(&self) -> Option<PgConnection> {
        let is_wanted = !self.target.must_write && self.find(&HostState::Primary).is_none();
        let index = self.find(&HostState::Standby).filter(|_| is_wanted)?;
        let connected = self.connect_to(&self.target.hosts[index], false).await;
        connected.inspect_err(|error| self.record_error(index, error)).ok()
    }

    /// Returns the error for a caller who has got no connection. It names the latest error of each of several servers.
    pub(super) fn failure(&self) -> QueryError {
        let states = self.states.lock();
        if states.len() == 1 {
            return QueryError::Timeout;
        }
        let (mut errors, mut advice) = (Vec::new(), Vec::new());
        for (host, state) in self.target.hosts.iter().zip(&*states) {
            let (error, own_advice) = match state {
                HostState::Unknown | HostState::Primary => ("no answer yet", None),
                HostState::Standby => ("read-only", None),
                HostState::Failed(error, advice) => (error.as_str(), *advice),
            };
            errors.push(format!("{}:{}: {error}", host.name, host.port));
            advice.push(own_advice);
        }
        QueryError::Hosts(errors.join("; "), advice.into_iter().reduce(Option::and).flatten())
    }

    fn find(&self, state: &HostState) -> Option<usize> {
        self.states.lock().iter().position(|it| it == state)
    }

    async fn try_primary(&self, index: usize) -> Option<PgConnection> {
        let connected = self.connect_to(&self.target.hosts[index], true).await;
        let connection = connected.inspect_err(|error| self.record_error(index, error)).ok()?;
        let mut states = self.states.lock();
        for former in states.iter_mut().filter(|it| **it == HostState::Primary) {
            *former = HostState::Unknown;
        }
        states[index] = HostState::Primary;
        Some(connection)
    }

    fn record_error(&self, index: usize, error: &QueryError) {
        self.states.lock()[index] = match error {
            QueryError::Connect(error) if is_read_only(error) => HostState::Standby,
            _ => HostState::Failed(error.describe(), error.advice()),
        };
    }

    async fn connect_to(
        &self,
        host: &PostgresHost,
        must_write: bool,
    ) -> Result<PgConnection, QueryError> {
        let connecting = Box::pin(self.negotiate(host, must_write));
        timeout(self.target.connect_timeout, connecting).await.unwrap_or(Err(QueryError::Timeout))
    }

    /// Connects with TLS or without.
    async fn negotiate(
        &self,
        host: &PostgresHost,
        must_write: bool,
    ) -> Result<PgConnection, QueryError> {
        let mode = if host.name.starts_with('/') { SslMode::Disable } else { self.target.tls.mode };
        if matches!(mode, SslMode::Allow | SslMode::Prefer) && self.tls_memory.has_had_tls() {
            let connected = self.connect_with_mode(host, DriverSslMode::Require, must_write).await;
            return connected.map_err(explain_lost_tls);
        }
        let (first, second) = match mode {
            SslMode::Disable => (DriverSslMode::Disable, None),
            SslMode::Allow => (DriverSslMode::Disable, Some(DriverSslMode::Require)),
            SslMode::Prefer => (DriverSslMode::Prefer, Some(DriverSslMode::Disable)),
            SslMode::Require | SslMode::VerifyCa | SslMode::VerifyFull => {
                (DriverSslMode::Require, None)
            }
        };
        let (connection, failure) =
            match (self.connect_with_mode(host, first, must_write).await, second) {
                (Err(QueryError::Connect(error)), Some(second))
                    if should_try_other_tls_mode(&error) =>
                {
                    let error = QueryError::Connect(error);
                    match self.connect_with_mode(host, second, must_write).await {
                        Ok(connection) => (connection, Some(error.describe())),
                        // If the fallback fails too, the first error is more informative.
                        Err(_) => return Err(error),
                    }
                }
                (outcome, _) => (outcome?, None),
            };
        if mode == SslMode::Prefer {
            let why = failure.unwrap_or_else(|| "the server does not offer TLS".to_owned());
            self.record_fallback(host, (!connection.is_encrypted).then_some(why));
        }
        Ok(connection)
    }

    /// Logs a fallback to plain text, unless the previous connection fell back for the same reason.
    fn record_fallback(&self, host: &PostgresHost, why: Option<String>) {
        let why = why.map(|why| format!("{}:{}: {why}", host.name, host.port));
        let previous = std::mem::replace(&mut *self.fallback.lock(), why.clone());
        if let Some(why) = why.filter(|why| previous.as_ref() != Some(why)) {
            let advice = "set sslmode=require in DATABASE_URL to forbid this, or sslmode=disable to accept it";
            warn!(why, advice, "connected to the database without TLS");
        }
    }

    async fn connect_with_mode(
        &self,
        host: &PostgresHost,
        mode: DriverSslMode,
        must_write: bool,
    ) -> Result<PgConnection, QueryError> {
        let target = &self.target;
        let mut config = Config::new();
        config
            .host(&host.name)
            .port(host.port)
            .application_name(APPLICATION_NAME)
            .ssl_mode(mode)
            .channel_binding(target.binding)
            .connect_timeout(ADDRESS_TIMEOUT)
            .keepalives_idle(KEEPALIVE_IDLE)
            .keepalives_interval(KEEPALIVE_INTERVAL)
            .keepalives_retries(KEEPALIVE_RETRIES)
            .tcp_user_timeout(TCP_USER_TIMEOUT);
        if target.tls.is_direct {
            config.ssl_negotiation(SslNegotiation::Direct);
        }
        if must_write {
            config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        }
        if let Some(address) = host.address {
            config.hostaddr(address);
        }
        if let Some(user) = &target.user {
            config.user(user);
        }
        if let Some(password) = &host.password {
            super::error::hide_password(password);
            config.password(password.reveal());
        }
        if let Some(database) = &target.database {
            config.dbname(database);
        }
        if let Some(options) = &target.options {
            config.options(options);
        }
        let created = Instant::now();
        let connector = super::tls::connector(&target.tls).map_err(QueryError::Tls)?;
        let is_encrypted = connector.is_encrypted.clone();
        let connected = config.connect(connector).await;
        let connected = connected.map_err(QueryError::Connect)?;
        let (client, mut connection) = connected;
        let (close_on_drop, dropped) = oneshot::channel::<()>();
        tokio::spawn(async move {
            tokio::select! {
                // The client reports the cause to its user.
                _ = &mut connection => return,
                _ = dropped => {}
            }
            let _ = timeout(CLOSE_TIMEOUT, connection).await;
        });
        let is_encrypted = is_encrypted.load(Ordering::Relaxed);
        if is_encrypted {
            self.tls_memory.record();
        }
        Ok(PgConnection { client, created, is_encrypted, _close_on_drop: close_on_drop })
    }
}

/// Says why TLS is required, if the server has answered that it has none.
fn explain_lost_tls(error: QueryError) -> QueryError {
    if !error.describe().contains("does not support TLS") {
        return error;
    }
    QueryError::Tls(PgTlsError::new(
        "the database has had TLS, and now offers none; if that is intended, set sslmode=disable"
            .into(),
    ))
}

/// Returns whether to retry with TLS after a failure without it, or the reverse.
fn should_try_other_tls_mode(error: &tokio_postgres::Error) -> bool {
    let is_tls = std::error::Error::source(error).is_some_and(|source| source.is::<PgTlsError>());
    is_tls || error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
}
