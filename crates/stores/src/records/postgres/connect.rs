//! Opens connections to the first reachable and suitable server, using TLS as `sslmode` specifies.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serverv2_config::addresses::postgres::{Host, Mode, Target};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use tokio_postgres::config::{SslMode, SslNegotiation, TargetSessionAttrs};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config};

use super::tls::TlsProblem;
use super::trouble::{Trouble, is_read_only};

/// The `application_name` that identifies our connections in the database's system views.
const APPLICATION: &str = "serverv2";
/// Timeout for connecting to one of several servers.
const HOST_PATIENCE: Duration = Duration::from_secs(1);
/// Timeout for connecting to one of a server's IP addresses. Allows for the OS retransmitting the SYN after one second.
const ADDRESS_PATIENCE: Duration = Duration::from_millis(1_200);
/// TCP keep-alive: the idle time before the first probe, the interval between probes, and the number of probes.
const ALIVE_AFTER: Duration = Duration::from_secs(30);
const ALIVE_PAUSE: Duration = Duration::from_secs(10);
const ALIVE_TRIES: u32 = 3;
/// TCP user timeout: how long sent data may remain unacknowledged.
const RECEIPT_PATIENCE: Duration = Duration::from_secs(10);
/// Timeout for closing a dropped connection gracefully.
const GOODBYE: Duration = Duration::from_secs(1);

/// A database connection. Closed on drop.
pub(super) struct Link {
    pub(super) client: Client,
    /// The time at which connecting started.
    pub(super) made: Instant,
    _needed: oneshot::Sender<()>,
}

/// Opens connections to the configured servers.
pub(super) struct Connector {
    target: Target,
    /// Index of the server that was last used successfully.
    last: AtomicUsize,
}

impl Connector {
    pub(super) fn new(target: Target) -> Self {
        Self { target, last: AtomicUsize::new(0) }
    }

    /// Opens a connection. Host names are resolved again each time, because their addresses may have changed.
    pub(super) async fn connect(&self) -> Result<Link, Trouble> {
        let count = self.target.hosts.len();
        if count == 1 {
            return self.connect_to(&self.target.hosts[0], self.target.must_write).await;
        }
        let (first, mut reader, mut problem) = (self.last.load(Ordering::Relaxed), None, None);
        for at in (first..first + count).map(|at| at % count) {
            let connecting = self.connect_to(&self.target.hosts[at], true);
            match timeout(HOST_PATIENCE, connecting).await.unwrap_or(Err(Trouble::Late)) {
                Ok(link) => {
                    self.last.store(at, Ordering::Relaxed);
                    return Ok(link);
                }
                Err(Trouble::Connect(error)) if is_read_only(&error) => {
                    reader.get_or_insert(at);
                    problem = Some(Trouble::Connect(error));
                }
                Err(other) => {
                    problem.get_or_insert(other);
                }
            }
        }
        match reader {
            // Fall back to a read-only server, so that reads still work.
            Some(at) if !self.target.must_write => {
                self.connect_to(&self.target.hosts[at], false).await
            }
            _ => Err(problem.unwrap_or(Trouble::Late)),
        }
    }

    async fn connect_to(&self, host: &Host, must_write: bool) -> Result<Link, Trouble> {
        let mode = if host.name.starts_with('/') { Mode::Disable } else { self.target.tls.mode };
        let (first, second) = match mode {
            Mode::Disable => (SslMode::Disable, None),
            Mode::Allow => (SslMode::Disable, Some(SslMode::Require)),
            Mode::Prefer => (SslMode::Prefer, Some(SslMode::Disable)),
            Mode::Require | Mode::VerifyCa | Mode::VerifyFull => (SslMode::Require, None),
        };
        match (self.connect_by(host, first, must_write).await, second) {
            (Err(Trouble::Connect(error)), Some(second)) if wants_other_way(&error) => {
                // If the fallback fails too, the first error is more informative.
                let again = self.connect_by(host, second, must_write).await;
                again.map_err(|_| Trouble::Connect(error))
            }
            (outcome, _) => outcome,
        }
    }

    async fn connect_by(
        &self,
        host: &Host,
        mode: SslMode,
        must_write: bool,
    ) -> Result<Link, Trouble> {
        let target = &self.target;
        let mut config = Config::new();
        config
            .host(&host.name)
            .port(host.port)
            .application_name(APPLICATION)
            .ssl_mode(mode)
            .channel_binding(target.binding)
            .connect_timeout(ADDRESS_PATIENCE)
            .keepalives_idle(ALIVE_AFTER)
            .keepalives_interval(ALIVE_PAUSE)
            .keepalives_retries(ALIVE_TRIES)
            .tcp_user_timeout(RECEIPT_PATIENCE);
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
            config.password(password.reveal());
        }
        if let Some(database) = &target.database {
            config.dbname(database);
        }
        if let Some(options) = &target.options {
            config.options(options);
        }
        let made = Instant::now();
        let connector = super::tls::connector(&target.tls).map_err(Trouble::Tls)?;
        let connected = config.connect(connector).await.map_err(Trouble::Connect)?;
        let (client, mut connection) = connected;
        let (needed, unneeded) = oneshot::channel::<()>();
        tokio::spawn(async move {
            tokio::select! {
                // The client reports the cause to its user.
                _ = &mut connection => return,
                _ = unneeded => {}
            }
            let _ = timeout(GOODBYE, connection).await;
        });
        Ok(Link { client, made, _needed: needed })
    }
}

/// Returns whether to retry with TLS after a failure without it, or the reverse.
fn wants_other_way(error: &tokio_postgres::Error) -> bool {
    let is_tls = std::error::Error::source(error).is_some_and(|source| source.is::<TlsProblem>());
    is_tls || error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
}
