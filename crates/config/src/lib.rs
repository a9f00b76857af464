//! Loading and validation of the server's settings.
//!
//! Each setting is one row in `table.rs`, the only place that defines its name, flag, default, range and
//! description, so `--help`, error messages and parsing cannot disagree. The order of precedence is: flag, environment,
//! the `--config` file, default.
//!
//! All settings are validated before anything is opened. Invalid settings are reported together, each with its name,
//! value, source and allowed values. Secret values are never shown. Unknown keys in the file are rejected, so that a
//! misspelt limit is not silently ignored. Only the `OTEL_` settings ignore an invalid value, with a warning.
//!
//! An empty value is treated as unset, because Compose files pass such values. Surrounding whitespace and quotes are
//! stripped (`normalise.rs`). Settings that were given but have no effect are reported in [`Settings::warnings`].

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

pub mod addresses;
mod announce;
mod auth;
mod constraints;
mod database;
mod defaults;
pub mod file;
mod guessable;
mod legacy;
mod load;
mod mail;
mod misspelt;
mod normalise;
mod origin;
mod pages;
mod peers;
mod platform;
mod proxies;
mod redis;
mod reports;
pub mod secret_files;
mod setting;
mod sources;
mod table;
mod traces;
mod value;
mod webhooks;

pub use announce::AnnounceSettings;
pub use auth::{AuthSettings, GuestAuth, Lifetime};
pub use database::DatabaseSettings;
pub use guessable::is_guessable;
pub use load::{EffectiveSetting, load, load_only, shown};
pub use mail::{MailProvider, MailSettings};
pub use misspelt::misspelt_variables;
pub use origin::origin;
pub use pages::PageSettings;
pub use proxies::{ProxyProtocol, TrustedProxies};
pub use redis::RedisSettings;
pub use reports::ReportSettings;
pub use reports::Retention;
pub use secret_files::{SECRET_FILES, SecretFile};
pub use serverv2_base::certificates::PeerTlsMode;
pub use serverv2_machine::Network;
pub use setting::Setting;
pub use sources::Sources;
pub use table::SETTINGS;
pub use traces::{Sampler, TraceSettings};
pub use value::LogFormat;
pub use webhooks::WebhookSettings;

pub use serverv2_base::text::secret::Secret;

use constraints::check_constraints;
use serverv2_base::events::Event;
use setting::InvalidValue;
use sources::ValueOrigin;

/// The mode that the server was started in. It selects the defaults and the checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// `serverv2 dev`: listens on loopback and needs no configuration.
    Dev,
    /// `serverv2 run`: production.
    Run,
}

/// All settings, parsed and validated.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The mode that the server was started in.
    pub mode: Mode,

    /// IP address that HTTP and Socket.IO listen on.
    pub bind_host: IpAddr,
    /// Port for HTTP and Socket.IO. 0 picks a free port.
    pub port: u16,
    /// Allowed CORS origins, normalised as browsers send them.
    pub cors_origins: Vec<String>,
    /// Maximum number of concurrent connections, if set. Further connections are closed as soon as they are accepted.
    pub connections_max: Option<usize>,
    /// Timeout for a connection that is idle between requests, if set.
    pub http_idle_timeout: Option<Duration>,
    /// Maximum request body size, in bytes.
    pub body_bytes_max: usize,

    /// This node's id in the cluster.
    pub node_id: u64,
    /// Directory for this node's Raft log, snapshots and records.
    pub data_dir: PathBuf,
    /// Whether other nodes may join and the cluster routes return full responses.
    pub cluster_enabled: bool,
    /// Name that distinguishes this cluster from others on the same network.
    pub cluster_name: String,
    /// Shared secret with which nodes authenticate each other.
    pub cluster_secret: Option<Secret>,
    /// Peer addresses of the nodes that form the cluster, by node id. Empty for a single-node cluster.
    pub peers: BTreeMap<u64, String>,
    /// Socket address to listen on for peers, if set.
    pub peer_bind: Option<SocketAddr>,
    /// Directory of this node's peer certificates.
    pub peer_certs: Option<PathBuf>,
    /// TLS mode for peer connections, if set.
    pub peer_tls: Option<PeerTlsMode>,
    /// Directory of the public certificate, if this node terminates TLS for players itself.
    pub tls_certs: Option<PathBuf>,
    /// Time without contact after which a node is marked dead.
    pub node_gone_after: Duration,
    /// Delay between a draining node reporting that it is not ready and disconnecting its first client.
    pub drain_notice: Duration,
    /// Period over which a draining node disconnects its clients.
    pub drain_period: Duration,
    /// Name of this node in responses to operators.
    pub instance_id: String,
    /// Host name of this node in responses to operators.
    pub instance_host: String,
    /// Socket address for HAProxy agent checks, if enabled.
    pub agent_bind: Option<SocketAddr>,
    /// Whether this node limits and moves battles by its load.
    pub load_control: bool,
    /// Key for signing access tokens.
    pub jwt_secret: Option<Secret>,
    /// Token and rate limit settings.
    pub auth: AuthSettings,

    /// Interval between the Raft leader's heartbeats.
    pub raft_heartbeat: Duration,
    /// Minimum election timeout.
    pub raft_election_min: Duration,
    /// Maximum election timeout.
    pub raft_election_max: Duration,
    /// Number of Raft log entries between snapshots.
    pub raft_snapshot_entries: u64,
    /// Number of Raft log entries retained before the latest snapshot.
    pub raft_keep_entries: u64,
    /// Whether `raft_keep_entries` was set explicitly. If so, the Raft log has no size limit.
    pub has_explicit_keep_entries: bool,
    /// Free disk space below which this node raises the space alarm, if set.
    pub disk_reserve_bytes: Option<u64>,
    /// Minimum interval at which this node removes erased data from its files.
    pub erasure_scrub_interval: Duration,
    /// Maximum number of this node's proposals waiting to be committed. Further proposals are rejected as busy.
    pub proposals_waiting_max: usize,

    /// Directory of packs to load in addition to the built-in one.
    pub packs_dir: Option<PathBuf>,
    /// The Node server's name for `packs_dir`.
    pub arcadia_packs_dir: Option<PathBuf>,
    /// The executables of Node.js in which packs can run their rules.
    pub nodejs_paths: Vec<PathBuf>,
    /// Maximum number of rules processes.
    pub rules_processes_max: u64,
    /// Maximum memory of all rules processes, in MiB.
    pub rules_memory_mib_max: Option<u64>,
    /// Time limit for the choices of one turn.
    pub turn_time_limit: Duration,
    /// Time limit for all choices of one player in a battle.
    pub total_time_limit: Duration,
    /// Whether either time limit was set explicitly. If so, they override those of every rule set.
    pub has_explicit_time_limits: bool,
    /// Whether anyone may spectate matchmade battles.
    pub public_battles: bool,
    /// How far spectators lag behind the players.
    pub spectator_delay: Duration,
    /// Grace period for reconnecting to a battle. With zero, a disconnected player loses immediately.
    pub disconnect_grace: Duration,
    /// Whether it was set explicitly. If so, it applies to every battle.
    pub has_explicit_grace: bool,
    /// How long a persistent room waits for a host who is away.
    pub invitation_lifetime: Duration,
    /// Sustained rate limit per socket, in events per second.
    pub socket_events_per_second: u32,
    /// Burst limit per socket, in events.
    pub socket_events_burst: u32,
    /// Number of rate limit violations after which a socket is disconnected.
    pub socket_overruns_max: u32,
    /// Rate limit per player, in events and requests per second. 0 means no limit.
    pub player_events_per_second: u32,
    /// Rate limit per IP address, in events and requests per second. 0 means no limit.
    pub address_events_per_second: u32,
    /// Per-player rate limits for individual events, in events per second.
    pub event_limits: Vec<(Event, u32)>,
    /// Maximum number of connections per IP address. 0 means no limit.
    pub connections_per_address: usize,
    /// Maximum Socket.IO message size, in bytes.
    pub socket_payload_bytes_max: usize,

    /// External database settings.
    pub database: DatabaseSettings,

    /// Settings for a Redis shared with other services.
    pub redis: RedisSettings,
    /// Announcement settings.
    pub announce: AnnounceSettings,

    /// Email and verification code settings.
    pub mail: MailSettings,

    /// Battle report settings.
    pub reports: ReportSettings,

    /// Web page and bot settings.
    pub pages: PageSettings,

    /// Tracing settings.
    pub traces: TraceSettings,
    /// Webhook settings.
    pub webhooks: WebhookSettings,

    /// Format of log lines.
    pub log_format: LogFormat,
    /// Filter for log lines.
    pub log_level: String,

    /// Warnings about settings that were ignored or adjusted, one sentence each. They are logged at startup.
    pub warnings: Vec<String>,
}

impl Settings {
    /// Returns the name and the normalised value of each setting that must be the same on all nodes.
    pub fn shared(&self) -> impl Iterator<Item = (&'static str, Secret)> {
        SETTINGS.iter().filter_map(|it| Some((it.name, Secret::new(it.shared?(self)))))
    }

    /// Rejects settings that only make sense for a single node, when `nodes` nodes on this host will share them.
    pub fn check_for_dev_cluster(&self, nodes: u16) -> Result<(), InvalidSettings> {
        let mut problems = Vec::new();
        let mut require = |holds: bool, text: String| {
            if !holds {
                problems.push(SettingError(format!("when starting several nodes, {text}")));
            }
        };
        let last = peers::MAX_PORT_WITH_PEER - (nodes - 1);
        require(self.port <= last, format!("PORT is \"{}\": expected at most {last}", self.port));
        require(self.node_id == 1, "NODE_ID must not be set: the nodes are numbered from 1".into());
        require(self.peers.is_empty(), "PEERS must not be set".into());
        require(self.peer_bind.is_none(), "PEER_BIND must not be set".into());
        require(self.agent_bind.is_none(), "AGENT_BIND must not be set".into());
        let has_own_port = self.pages.console_bind.is_none_or(|it| it.port() == 0);
        require(has_own_port, "CONSOLE_BIND must not be set, except with port 0".into());
        require(self.instance_id == "node-1", "CLUSTER_INSTANCE_ID must not be set".into());
        require(self.cluster_enabled, "CLUSTER_ENABLED must not be \"false\"".into());
        if problems.is_empty() { Ok(()) } else { Err(InvalidSettings(problems)) }
    }

    /// Merges `ARCADIA_PACKS_DIR` into `packs_dir`.
    fn merge_packs_dirs(&mut self) {
        match (&self.packs_dir, self.arcadia_packs_dir.take()) {
            (None, other) => self.packs_dir = other,
            (Some(own), Some(other)) if *own != other => {
                self.warnings
                    .push("ARCADIA_PACKS_DIR is ignored because PACKS_DIR is also set".into());
            }
            (Some(_), _) => {}
        }
    }

    /// Returns placeholder settings, to be overwritten with the defaults from the table.
    fn blank(mode: Mode) -> Self {
        Self {
            mode,
            bind_host: IpAddr::V4(Ipv4Addr::LOCALHOST),
            port: 0,
            cors_origins: Vec::new(),
            connections_max: None,
            http_idle_timeout: None,
            body_bytes_max: 0,
            node_id: 0,
            data_dir: PathBuf::new(),
            cluster_enabled: false,
            cluster_name: String::new(),
            cluster_secret: None,
            peers: BTreeMap::new(),
            peer_bind: None,
            peer_certs: None,
            tls_certs: None,
            peer_tls: None,
            node_gone_after: Duration::ZERO,
            drain_notice: Duration::ZERO,
            drain_period: Duration::ZERO,
            instance_id: String::new(),
            instance_host: String::new(),
            agent_bind: None,
            load_control: false,
            jwt_secret: None,
            auth: AuthSettings::default(),
            raft_heartbeat: Duration::ZERO,
            raft_election_min: Duration::ZERO,
            raft_election_max: Duration::ZERO,
            raft_snapshot_entries: 0,
            raft_keep_entries: 0,
            has_explicit_keep_entries: false,
            disk_reserve_bytes: None,
            erasure_scrub_interval: Duration::ZERO,
            proposals_waiting_max: 0,
            packs_dir: None,
            arcadia_packs_dir: None,
            nodejs_paths: Vec::new(),
            rules_processes_max: 0,
            rules_memory_mib_max: None,
            turn_time_limit: Duration::ZERO,
            total_time_limit: Duration::ZERO,
            has_explicit_time_limits: false,
            public_battles: false,
            spectator_delay: Duration::ZERO,
            disconnect_grace: Duration::ZERO,
            has_explicit_grace: false,
            invitation_lifetime: Duration::ZERO,
            socket_events_per_second: 0,
            socket_events_burst: 0,
            socket_overruns_max: 0,
            player_events_per_second: 0,
            address_events_per_second: 0,
            event_limits: Vec::new(),
            connections_per_address: 0,
            socket_payload_bytes_max: 0,
            database: DatabaseSettings::default(),
            redis: RedisSettings::default(),
            announce: AnnounceSettings::default(),
            mail: MailSettings::default(),
            reports: ReportSettings::default(),
            pages: PageSettings::default(),
            traces: TraceSettings::default(),
            webhooks: WebhookSettings::default(),
            log_format: LogFormat::Pretty,
            log_level: String::new(),
            warnings: Vec::new(),
        }
    }
}

/// One configuration error, as a sentence for the operator.
#[derive(Debug, PartialEq, Eq)]
struct SettingError(String);

impl SettingError {
    fn value(
        setting: &Setting,
        value: &str,
        origin: ValueOrigin,
        rejection: &InvalidValue,
    ) -> Self {
        let shown = if setting.secret {
            "(hidden)".to_owned()
        } else {
            format!("{:?}", secret_files::without_secrets(value))
        };
        // Describe anomalies in values that are redacted or hard to read, so that the error can still be diagnosed.
        let is_unclear = setting.secret || normalise::is_garbled(value);
        let anomaly = normalise::anomaly(value).filter(|_| is_unclear);
        let anomaly = anomaly.map_or_else(String::new, |anomaly| format!(", {anomaly}"));
        let part = rejection.part.as_ref().map_or_else(String::new, |part| {
            format!(", not {:?}", secret_files::without_secrets(part))
        });
        let (name, allowed) = (setting.name, setting.allowed());
        Self(format!("{name} is {shown} ({origin}{anomaly}): expected {allowed}{part}"))
    }

    fn text(text: String) -> Self {
        Self(text)
    }
}

/// Error that lists all invalid settings, one per line.
#[derive(Debug, PartialEq, Eq)]
pub struct InvalidSettings(Vec<SettingError>);

impl fmt::Display for InvalidSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("invalid settings, nothing was started:")?;
        for SettingError(text) in &self.0 {
            write!(f, "\n  {text}")?;
        }
        Ok(())
    }
}

impl std::error::Error for InvalidSettings {}

#[cfg(test)]
mod tests;
