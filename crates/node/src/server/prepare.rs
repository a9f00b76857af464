//! Loads and checks everything on this host that the settings name. A server starts from the result, and `config check`
//! only reports it, so the two agree.
//!
//! Nothing here changes a file, takes a lock, occupies a configured port or contacts another host, because the node may
//! be running. Whatever can be found out within those limits belongs here, and not in `start.rs`.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{Access, access};
use serverv2_base::certificates::{self, CertificateError, PeerTls, PeerTlsError, PublicTls};
use serverv2_battle::engines::{Engines, EnginesError};
use serverv2_config::{MailProvider, Mode, Settings};
use serverv2_machine::NodeId;
use serverv2_raft::StartError;
use serverv2_rules::nodejs::{self, Nodejs};
use serverv2_stores::accounts::postgres::{DatabaseError, check_target};
use serverv2_stores::credentials::{SecretError, generated_secret};
use tracing::{info, warn};

use super::rehearsal;
use crate::mail::{MailSetupError, Mailer};
use crate::traces;

/// What a server has loaded before it starts.
pub struct Prepared {
    /// The certificate for the players' port, if that uses TLS.
    pub public_tls: Option<Arc<PublicTls>>,
    pub(super) peer_tls: Arc<PeerTls>,
    pub(super) engines: Engines,
    pub(super) mailer: Mailer,
}

/// A setting that is well formed, but cannot be used on this host.
#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error("PACKS_DIR: {0}")]
    Packs(#[from] EnginesError),
    #[error("TLS_CERTS: {0}")]
    PublicCertificates(CertificateError),
    #[error(transparent)]
    PeerTls(#[from] PeerTlsError),
    #[error(transparent)]
    Mail(#[from] MailSetupError),
    #[error(transparent)]
    Database(#[from] DatabaseError),
    #[error("DATA_DIR: {0}")]
    DataDir(#[from] StartError),
    #[error("DATA_DIR: cannot write to {}: {error}; use a directory that this user may write to", .path.display())]
    ReadOnly { path: PathBuf, error: io::Error },
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error("{0}")]
    ClusterSecret(String),
    #[error("listen on {1}: no interface on this host has that address: correct {0}")]
    ForeignAddress(&'static str, SocketAddr),
    #[error("{0} and {1} both use port {2}: give each its own")]
    SharedPort(&'static str, &'static str, u16),
}

/// Error that lists all settings which cannot be used, one per line.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n  "))]
pub struct UnusableSettings(Vec<Problem>);

impl UnusableSettings {
    fn keep<T>(&mut self, result: Result<T, impl Into<Problem>>) -> Option<T> {
        result.map_err(|problem| self.0.push(problem.into())).ok()
    }
}

/// Loads the packs and certificates, checks the data directory and the addresses, and logs warnings. Blocks.
pub fn prepare(settings: &Settings) -> Result<Prepared, UnusableSettings> {
    log_warnings(settings);
    let mut problems = UnusableSettings(check_addresses(settings));
    let public_tls = settings.tls_certs.as_deref().map(PublicTls::open).transpose();
    let public_tls = problems.keep(public_tls.map_err(Problem::PublicCertificates));
    let (peer_certs, peer_mode) = settings.peer_encryption();
    let peer_tls = problems.keep(PeerTls::open(peer_certs, peer_mode));
    find_nodejs(settings);
    let engines = Engines::load_with(settings.packs_dir.as_deref(), settings.mode == Mode::Dev);
    let engines = problems.keep(engines);
    // A node with data may have stored its pack already.
    let new_engines = engines.as_ref().filter(|_| !has_data(settings));
    problems.keep(new_engines.map(check_first_pack).transpose());
    let mailer = problems.keep(Mailer::new(&settings.mail).inspect(Mailer::remember_tls));
    if !has_data(settings) || rehearsal::is_restored(&settings.data_dir) {
        problems.keep(settings.check_cluster_secret().map_err(Problem::ClusterSecret));
    }
    problems.keep(settings.database.target.as_ref().map(check_target).transpose());
    problems.keep(check_data_dir(settings));
    match (public_tls, peer_tls, engines, mailer) {
        (Some(public_tls), Some(peer_tls), Some(engines), Some(mailer))
            if problems.0.is_empty() =>
        {
            Ok(Prepared { public_tls, peer_tls, engines, mailer })
        }
        _ => Err(problems),
    }
}

/// Like [`prepare`], for `config check`. Also warns of a first pack that would stop a node without data.
pub fn check(settings: &Settings) -> Result<(), UnusableSettings> {
    let Prepared { engines, .. } = prepare(settings)?;
    if has_data(settings)
        && let Err(error) = check_first_pack(&engines)
    {
        warn!(%error, "the first pack in PACKS_DIR has a mistake: run `serverv2 rules test` on it");
    }
    Ok(())
}

fn has_data(settings: &Settings) -> bool {
    serverv2_raft::written_paths(&settings.data_dir).iter().any(|it| it.exists())
}

/// Checks the pack that a new cluster would deploy.
fn check_first_pack(engines: &Engines) -> Result<(), EnginesError> {
    Ok(engines.packs().first().map_or(Ok(()), |pack| engines.check_first(pack))?)
}

/// Probes the executables of Node.js. One that cannot be used stops the node only if rules need it.
fn find_nodejs(settings: &Settings) {
    if settings.mode == Mode::Dev && settings.nodejs_paths.is_empty() {
        // Any pack may be edited to choose Node.js, and a node looks for executables only once.
        if settings.packs_dir.is_some() {
            nodejs::installed();
        }
        return;
    }
    let installed = nodejs::install(&settings.nodejs_paths);
    for Nodejs { engine, version, .. } in &installed.usable {
        info!(engine, version, "found Node.js");
    }
    for problem in &installed.problems {
        warn!(problem, "an executable in NODEJS_PATHS cannot be used");
    }
}

fn log_warnings(settings: &Settings) {
    if let Err(error) = certificates::check_system_file() {
        warn!(%error, "SSL_CERT_FILE cannot be used in full: TLS connections to other services may fail");
    }
    if settings.redis.session_tokens {
        warn!(
            "REDIS_SESSION_TOKENS is true: anyone who can read that Redis can act as any logged-in player"
        );
    }
    if serverv2_raft::is_data_dir_shared(&settings.data_dir) {
        warn!(
            "other users have access to DATA_DIR, and lose it when the node starts: run programs that read it as its owner"
        );
    }
    match settings.mail.provider {
        MailProvider::None if !settings.database.is_rehearsal => warn!(
            "players cannot register or log in by email, because there is no email provider: set SMTP_HOST"
        ),
        MailProvider::Console if settings.mode == Mode::Run => warn!(
            "EMAIL_PROVIDER is console: verification codes are logged and not emailed, so anyone who reads the logs can log in as any registered player"
        ),
        _ => {}
    }
    for ignored in settings.redis.ignored() {
        warn!("{ignored}");
    }
    traces::check_certificates(&settings.traces);
}

fn check_data_dir(settings: &Settings) -> Result<(), Problem> {
    let dir = &settings.data_dir;
    serverv2_raft::check_data_dir(dir, NodeId(settings.node_id))?;
    // A missing directory is created in its nearest existing ancestor.
    let existing = dir.ancestors().find(|path| path.symlink_metadata().is_ok());
    let existing = existing.unwrap_or_else(|| Path::new(".")).to_owned();
    let inside = serverv2_raft::written_paths(dir).into_iter().filter(|path| path.exists());
    for path in std::iter::once(existing).chain(inside) {
        let enter = if path.is_dir() { Access::EXEC_OK } else { Access::empty() };
        access(&path, Access::WRITE_OK | enter)
            .map_err(|error| Problem::ReadOnly { path, error: error.into() })?;
    }
    generated_secret(settings)?;
    Ok(())
}

/// Checks that the node's listeners have addresses of this host, and different ports.
fn check_addresses(settings: &Settings) -> Vec<Problem> {
    // A single node starts without its default peer port.
    let needs_peer_port =
        !settings.peers.is_empty() || (settings.is_joinable() && settings.peer_bind.is_some());
    let listeners = [
        ("PORT", Some(SocketAddr::new(settings.bind_host, settings.port))),
        ("PEER_BIND", needs_peer_port.then(|| settings.peer_address())),
        ("AGENT_BIND", settings.agent_bind),
        ("CONSOLE_BIND", settings.pages.console_bind.filter(|_| settings.pages.console)),
    ];
    let listeners: Vec<_> =
        listeners.iter().filter_map(|(name, at)| Some((*name, (*at)?))).collect();
    let mut problems = Vec::new();
    for (index, &(name, address)) in listeners.iter().enumerate() {
        let is_foreign = |it: io::Error| {
            matches!(it.kind(), ErrorKind::AddrNotAvailable | ErrorKind::InvalidInput)
        };
        if bind(address, 0).is_err_and(is_foreign) {
            let name = if address.ip() == settings.bind_host { "BIND_HOST" } else { name };
            problems.push(Problem::ForeignAddress(name, address));
        }
        let shared = listeners[..index].iter().find(|(_, other)| overlap(address, *other));
        problems.extend(shared.map(|(other, _)| Problem::SharedPort(other, name, address.port())));
    }
    problems
}

fn bind(mut address: SocketAddr, port: u16) -> io::Result<TcpListener> {
    address.set_port(port);
    TcpListener::bind(address)
}

/// Tries both on a free port, because the host decides whether an IPv6 listener also takes IPv4.
fn overlap(a: SocketAddr, b: SocketAddr) -> bool {
    let both = || bind(a, 0).and_then(|first| bind(b, first.local_addr()?.port()));
    a.port() == b.port()
        && a.port() != 0
        && both().is_err_and(|it| it.kind() == ErrorKind::AddrInUse)
}
