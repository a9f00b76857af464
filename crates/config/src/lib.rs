//! Settings: where they come from, what they may be, and when the server refuses to start.
//!
//! Each setting is one row of `config/table.rs`: its name, flag, default, range and explanation stand there
//! and nowhere else, so `--help`, the refusals and the values can't disagree. A flag wins over the
//! environment, the environment over the file named by `--config`, the file over the default.
//!
//! Everything is checked before anything is opened. All bad settings are reported at once, each with
//! its name, its value, where it was read and what is allowed; the value of a secret is never shown.
//! Keys of the file that are no setting are refused: a misspelt limit must not be silently absent.
//! An empty value counts as not set, because compose files pass those; blanks and quotes around one are left
//! out (`typed.rs`). What was given and has no effect is said in [`Settings::remarks`].

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

pub mod addresses;
mod announce;
mod auth;
mod database;
mod existing;
pub mod file;
mod fitting;
mod load;
mod mail;
mod origin;
mod pages;
mod peers;
mod platform;
mod redis;
mod reports;
pub mod secret_files;
mod setting;
mod table;
mod traces;
mod typed;
mod value;

pub use announce::AnnounceSettings;
pub use auth::{AuthSettings, Lifetime};
pub use database::DatabaseSettings;
pub use load::{Shown, Sources, load, only, shown};
pub use mail::{MailProvider, MailSettings};
pub use origin::origin;
pub use pages::PageSettings;
pub use peers::PeerTlsWish;
pub use redis::RedisSettings;
pub use reports::ReportSettings;
pub use reports::Retention;
pub use secret_files::{SECRET_FILES, SecretFile};
pub use serverv2_machine::Network;
pub use setting::Setting;
pub use table::SETTINGS;
pub use traces::{Sampler, TraceSettings};
pub use value::LogFormat;

pub use serverv2_base::text::secret::Secret;

use load::Origin;
use serverv2_base::events::Event;
use setting::NotAllowed;

/// What the program was started as; it picks the defaults and the checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// `serverv2 dev`: on loopback, needing nothing.
    Dev,
    /// `serverv2 run`: production.
    Run,
}

/// Every setting, parsed and in range.
#[derive(Clone, Debug)]
pub struct Settings {
    /// What the program was started as.
    pub mode: Mode,

    /// Address on which HTTP and Socket.IO are served.
    pub bind_host: IpAddr,
    /// Port of HTTP and Socket.IO; 0 takes any free one.
    pub port: u16,
    /// Origins that browsers may call from, as browsers write them.
    pub cors_origins: Vec<String>,
    /// Connections served at once, if it was said; one more is closed as soon as it is accepted.
    pub connections_max: Option<usize>,
    /// How long a connection may be idle between two requests, if it was said.
    pub http_idle_timeout: Option<Duration>,
    /// Largest request body, bytes.
    pub body_bytes_max: usize,

    /// This node's place in the cluster.
    pub node_id: u64,
    /// Where this node keeps its log, snapshots and records.
    pub data_dir: PathBuf,
    /// Whether other nodes may join and the cluster routes answer in full.
    pub cluster_enabled: bool,
    /// Which cluster this is, among several in one network.
    pub cluster_name: String,
    /// What nodes prove to each other.
    pub cluster_secret: Option<Secret>,
    /// The nodes that form the cluster; empty for a cluster of one.
    pub peers: BTreeMap<u64, String>,
    /// Where this node listens for its peers, if it was said.
    pub peer_bind: Option<SocketAddr>,
    /// The folder of this node's certificates.
    pub peer_certs: Option<PathBuf>,
    /// Whether nodes speak to each other by TLS, if that was said.
    pub peer_tls: Option<PeerTlsWish>,
    /// The folder of the certificate for players, where this node speaks TLS itself.
    pub tls_certs: Option<PathBuf>,
    /// Silence after which a node is counted out.
    pub node_gone_after: Duration,
    /// From when a stopping node says that it is not ready until it cuts its first client.
    pub drain_notice: Duration,
    /// Over which time it cuts its clients.
    pub drain_period: Duration,
    /// Name of this node in answers to operators.
    pub instance_id: String,
    /// Host name of this node in answers to operators.
    pub instance_host: String,
    /// Where HAProxy's agent checks are answered, if at all.
    pub agent_bind: Option<SocketAddr>,
    /// Key under which access tokens are signed.
    pub jwt_secret: Option<Secret>,
    /// Tokens, and how often a client may ask.
    pub auth: AuthSettings,

    /// Pause between two heartbeats of the Raft leader.
    pub raft_heartbeat: Duration,
    /// Shortest wait before a follower stands for election.
    pub raft_election_min: Duration,
    /// Longest wait before a follower stands for election.
    pub raft_election_max: Duration,
    /// Log entries after which a snapshot is made.
    pub raft_snapshot_entries: u64,
    /// Log entries kept behind a snapshot.
    pub raft_keep_entries: u64,
    /// Proposals of this node waiting for commit; one more is refused as busy.
    pub proposals_waiting_max: usize,

    /// Folder of packs to load beside the built-in one.
    pub packs_dir: Option<PathBuf>,
    /// The same under the name of the existing server.
    pub arcadia_packs_dir: Option<PathBuf>,
    /// Time for the choices of one turn.
    pub turn_time_limit: Duration,
    /// Time of one player for all his choices.
    pub total_time_limit: Duration,
    /// Whether anybody has set one of the two: then they count in every rule set.
    pub clocks_are_given: bool,
    /// Whether anybody may watch battles of matched players.
    pub public_battles: bool,
    /// How much later than the players he sees them.
    pub spectator_delay: Duration,
    /// Time to come back to a battle after a lost connection; zero loses it at once.
    pub disconnect_grace: Duration,
    /// Events per second of one socket, in the long run.
    pub socket_events_per_second: u32,
    /// Events of one socket that may come at once.
    pub socket_events_burst: u32,
    /// Overruns after which a socket is cut.
    pub socket_overruns_max: u32,
    /// Events and requests of one player per second; 0: no limit.
    pub player_events_per_second: u32,
    /// Events and requests from one address per second; 0: no limit.
    pub address_events_per_second: u32,
    /// Events of which one player may send only so many per second.
    pub event_limits: Vec<(Event, u32)>,
    /// Connections from one address; 0: no limit.
    pub connections_per_address: usize,
    /// Largest Socket.IO message, bytes.
    pub socket_payload_bytes_max: usize,

    /// A database of the operator's own.
    pub database: DatabaseSettings,

    /// A Redis that other services share.
    pub redis: RedisSettings,
    /// What is told to sockets beside the game.
    pub announce: AnnounceSettings,

    /// E-mail and verification codes.
    pub mail: MailSettings,

    /// Battle reports.
    pub reports: ReportSettings,

    /// Pages for browsers, and bots.
    pub pages: PageSettings,

    /// Traces.
    pub traces: TraceSettings,

    /// How log lines look.
    pub log_format: LogFormat,
    /// Which log lines are written.
    pub log_level: String,

    /// What was given and is not taken as it stands, a sentence each: to be logged at start.
    pub remarks: Vec<String>,
}

impl Settings {
    /// Refuses what only makes sense for one node, where so many on this machine are to share it.
    pub fn check_for_several(&self, nodes: u16) -> Result<(), BadSettings> {
        let mut problems = Vec::new();
        let mut must = |right: bool, text: String| {
            if !right {
                problems.push(Problem(format!("several nodes are to be started: {text}")));
            }
        };
        let last = peers::MAX_PORT_WITH_PEER - (nodes - 1);
        must(self.port <= last, format!("PORT is \"{}\": allowed is at most {last}", self.port));
        must(self.node_id == 1, "NODE_ID must not be set, they are numbered from 1".into());
        must(self.peers.is_empty(), "PEERS must not be set".into());
        must(self.peer_bind.is_none(), "PEER_BIND must not be set".into());
        must(self.agent_bind.is_none(), "AGENT_BIND must not be set".into());
        must(self.pages.console_bind.is_none(), "CONSOLE_BIND must not be set".into());
        must(self.instance_id == "node-1", "CLUSTER_INSTANCE_ID must not be set".into());
        must(self.cluster_enabled, "CLUSTER_ENABLED must not be \"false\"".into());
        if problems.is_empty() { Ok(()) } else { Err(BadSettings(problems)) }
    }

    /// One name for what was given by either.
    fn unite_packs_dirs(&mut self) {
        match (&self.packs_dir, self.arcadia_packs_dir.take()) {
            (None, other) => self.packs_dir = other,
            (Some(own), Some(other)) if *own != other => {
                self.remarks.push("ARCADIA_PACKS_DIR is ignored: PACKS_DIR is set, too".into());
            }
            (Some(_), _) => {}
        }
    }

    /// Every field at a value that the defaults of the table replace.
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
            jwt_secret: None,
            auth: AuthSettings::default(),
            raft_heartbeat: Duration::ZERO,
            raft_election_min: Duration::ZERO,
            raft_election_max: Duration::ZERO,
            raft_snapshot_entries: 0,
            raft_keep_entries: 0,
            proposals_waiting_max: 0,
            packs_dir: None,
            arcadia_packs_dir: None,
            turn_time_limit: Duration::ZERO,
            total_time_limit: Duration::ZERO,
            clocks_are_given: false,
            public_battles: false,
            spectator_delay: Duration::ZERO,
            disconnect_grace: Duration::ZERO,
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
            log_format: LogFormat::Pretty,
            log_level: String::new(),
            remarks: Vec::new(),
        }
    }
}

/// What no single value can show.
fn check_together(settings: &Settings, problems: &mut Vec<Problem>) {
    let loopback = settings.bind_host.is_loopback();
    let host = settings.bind_host;
    match settings.mode {
        Mode::Dev if !loopback => problems.push(Problem::text(format!(
            "BIND_HOST is \"{host}\": `dev` serves loopback addresses only (127.0.0.1, ::1), because it \
             needs no secrets; use `run` to serve others"
        ))),
        Mode::Run if settings.cluster_enabled => {
            if settings.jwt_secret.is_none() {
                problems.push(Problem::text(
                    "JWT_SECRET is not set: in cluster mode all nodes must sign tokens with the same \
                     secret; set it, or set CLUSTER_ENABLED to \"false\" for a single node"
                        .into(),
                ));
            }
            if !loopback && settings.cluster_secret.is_none() {
                problems.push(Problem::text(format!(
                    "CLUSTER_SECRET is not set and BIND_HOST is \"{host}\": off loopback, nodes must \
                     prove to each other that they belong together; set it, or bind to 127.0.0.1, or \
                     set CLUSTER_ENABLED to \"false\" for a single node"
                )));
            }
        }
        Mode::Dev | Mode::Run => {}
    }
    if let (Mode::Dev, Some(agent)) = (settings.mode, settings.agent_bind)
        && !agent.ip().is_loopback()
    {
        problems.push(Problem::text(format!(
            "AGENT_BIND is \"{agent}\": `dev` serves loopback addresses only (127.0.0.1, ::1)"
        )));
    }
    if let (Mode::Dev, Some(console)) = (settings.mode, settings.pages.console_bind)
        && !console.ip().is_loopback()
    {
        problems.push(Problem::text(format!(
            "CONSOLE_BIND is \"{console}\": `dev` serves loopback addresses only (127.0.0.1, ::1)"
        )));
    }
    peers::check(settings, problems);
    mail::check(&settings.mail, problems);
    let (min, max) = (settings.raft_election_min, settings.raft_election_max);
    if min >= max {
        problems.push(Problem::text(format!(
            "RAFT_ELECTION_MIN_MS is \"{}\": allowed is less than RAFT_ELECTION_MAX_MS (\"{}\")",
            min.as_millis(),
            max.as_millis()
        )));
    }
    if settings.raft_heartbeat * 2 > min {
        problems.push(Problem::text(format!(
            "RAFT_HEARTBEAT_MS is \"{}\": allowed is at most half of RAFT_ELECTION_MIN_MS (\"{}\"), so \
             that one lost heartbeat starts no election",
            settings.raft_heartbeat.as_millis(),
            min.as_millis()
        )));
    }
    if settings.turn_time_limit > settings.total_time_limit {
        problems.push(Problem::text(format!(
            "TURN_TIME_LIMIT is \"{}\": allowed is at most TOTAL_TIME_LIMIT (\"{}\")",
            settings.turn_time_limit.as_secs(),
            settings.total_time_limit.as_secs()
        )));
    }
}

/// One thing that is wrong, as a sentence for the operator.
#[derive(Debug, PartialEq, Eq)]
struct Problem(String);

impl Problem {
    fn value(setting: &Setting, value: &str, origin: Origin, refused: &NotAllowed) -> Self {
        let shown = if setting.secret { "(hidden)".to_owned() } else { format!("{value:?}") };
        // Of what is hidden, too, it can be seen what is wrong.
        let is_unclear = setting.secret || typed::is_garbled(value);
        let oddity = typed::oddity(value).filter(|_| is_unclear);
        let oddity = oddity.map_or_else(String::new, |oddity| format!(", {oddity}"));
        let part = refused.part.as_ref().map_or_else(String::new, |part| format!(", not {part:?}"));
        let (name, allowed) = (setting.name, setting.allowed());
        Self(format!("{name} is {shown} ({origin}{oddity}): allowed is {allowed}{part}"))
    }

    fn text(text: String) -> Self {
        Self(text)
    }
}

/// Why the server does not start: every bad setting, a line each.
#[derive(Debug, PartialEq, Eq)]
pub struct BadSettings(Vec<Problem>);

impl fmt::Display for BadSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bad settings, nothing was started:")?;
        for Problem(text) in &self.0 {
            write!(f, "\n  {text}")?;
        }
        Ok(())
    }
}

impl std::error::Error for BadSettings {}

#[cfg(test)]
mod tests;
