//! The table of all settings. To add one: a field in [`Settings`], a row here or in `table/services.rs`, and
//! the ends of its range in `tests/ranges.rs` if it is no number.

use std::path::PathBuf;
use std::time::Duration;

use super::announce::events;
use super::auth::{emails, networks};
use super::setting::Preset::{Always, ByMode, Unset};
use super::setting::{Kind, Setting, joined, list, number, row, secret, text};
use super::typed::parts;
use super::value::{event_limits, is_filter, is_label, origins, peers};
use super::{Lifetime, LogFormat, PeerTlsWish, Secret};

mod services;

const HTTP: &str = "HTTP and Socket.IO";
const CLUSTER: &str = "Node and cluster";
const RAFT: &str = "Raft";
const GAME: &str = "Game";
const REPORTS: &str = "Battle reports";
const AUTH: &str = "Tokens and rates";
const PAGES: &str = "Pages and bots";
const LOG: &str = "Log";

const MS: &str = " (milliseconds)";
const SECONDS: &str = " (seconds)";
const BYTES: &str = " (bytes)";
const PER_MINUTE: &str = " (in 60 s; 0 is no limit)";
const EVENTS: &str = "1 to 64 names that are none of the game's events";
const LIFETIME: &str = "a number with s, m, h, d, w or y, or of milliseconds; 1s to 100y";

const PARTS: [&[Setting]; 2] = [OWN, services::ROWS];

/// All settings, in the order in which `--help` lists them.
pub static SETTINGS: &[Setting] = &joined::<{ OWN.len() + services::ROWS.len() }>(&PARTS);

/// What the server needs by itself.
#[rustfmt::skip]
const OWN: &[Setting] = &[
    Setting {
        short: Some('p'),
        ..row("PORT", "port", HTTP, Always("8102"),
            number("; 0 takes any free one", 0, 65_535, |s, n| s.port = n as u16),
            "Port of the REST API and of Socket.IO.")
    },
    row("BIND_HOST", "bind-host", HTTP, ByMode { dev: "127.0.0.1", run: "0.0.0.0" },
        text("an IP address", |s, v| v.parse().ok().map(|v| s.bind_host = v)),
        "Address to listen on. `dev` takes loopback addresses only."),
    row("CORS_ORIGIN", "cors-origin", HTTP, Always("http://localhost:3000,http://localhost:5173"),
        list("origins like https://game.example (no path, no wildcard)",
            |s, v| origins(v).map(|v| s.cors_origins = v)),
        "Web pages from these origins may call the server."),
    row("TLS_CERTS", "tls-certs", HTTP, Unset("none"),
        text("the path of a folder", |s, v| {
            (!v.is_empty()).then(|| s.tls_certs = Some(PathBuf::from(v)))
        }),
        "Folder with fullchain.pem and privkey.pem, as certbot makes them, or tls.crt and tls.key: with it PORT speaks TLS. New \
         files count without a restart. Needless behind a proxy that does it."),
    row("CONNECTIONS_MAX", "connections-max", HTTP,
        Unset("20000, or 256 less than the hard limit of open files where that is fewer"),
        number("", 1, 1_000_000, |s, n| s.connections_max = Some(n as usize)),
        "Connections served at once. One more is closed as soon as it is accepted. Each needs an open \
         file: the limit is raised to the hard one at start, which must be this and 256 more."),
    row("CONNECTIONS_PER_ADDRESS", "connections-per-address", HTTP, Always("0"),
        number("", 0, 1_000_000, |s, n| s.connections_per_address = n as usize),
        "Of them, how many may come from one address (IPv6: one /64). 0: no limit. Those of TRUST_PROXY don't count."),
    row("HTTP_IDLE_TIMEOUT", "http-idle-timeout", HTTP,
        Unset("75, and 920 where requests tell of a proxy, as by X-Forwarded-For or Via"),
        number(SECONDS, 1, 86_400, |s, n| s.http_idle_timeout = Some(Duration::from_secs(n))),
        "A connection without a request is closed after so long. It must be longer than a balancer keeps its idle \
         connections: one that is closed while a request is on its way to it costs that request."),
    row("BODY_BYTES_MAX", "body-bytes-max", HTTP, Always("10485760"),
        number(BYTES, 1_024, 104_857_600, |s, n| s.body_bytes_max = n as usize),
        "Largest request body; a larger one is answered with 413."),
    row("SOCKET_PAYLOAD_BYTES_MAX", "socket-payload-bytes-max", HTTP, Always("4000000"),
        number(BYTES, 1_024, 100_000_000, |s, n| s.socket_payload_bytes_max = n as usize),
        "Largest Socket.IO message; a larger one cuts the connection."),
    row("SOCKET_EVENTS_PER_SECOND", "socket-events-per-second", HTTP, Always("20"),
        number("", 1, 10_000, |s, n| s.socket_events_per_second = n as u32),
        "Events that one socket may send per second in the long run."),
    row("SOCKET_EVENTS_BURST", "socket-events-burst", HTTP, Always("60"),
        number("", 1, 10_000, |s, n| s.socket_events_burst = n as u32),
        "Events that one socket may send at once."),
    row("SOCKET_OVERRUNS_MAX", "socket-overruns-max", HTTP, Always("3"),
        number("", 1, 1_000, |s, n| s.socket_overruns_max = n as u32),
        "A socket that sends too many events this often is cut."),
    row("PLAYER_EVENTS_PER_SECOND", "player-events-per-second", HTTP, Always("60"),
        number("", 0, 100_000, |s, n| s.player_events_per_second = n as u32),
        "Events and requests that one player may send per second in the long run, by all his sockets and by REST. 0: no limit. \
         Unless it is set, it is at least what three sockets may send."),
    row("ADDRESS_EVENTS_PER_SECOND", "address-events-per-second", HTTP, Always("0"),
        number("", 0, 1_000_000, |s, n| s.address_events_per_second = n as u32),
        "The same for all that comes from one address (IPv6: one /64). 0: no limit. Many players can share an address, as \
         behind a proxy that TRUST_PROXY doesn't name."),
    row("EVENT_LIMITS", "event-limits", HTTP, Unset("none"),
        list("events of clients, each once and with a number from 1 to 10000, like createPrivateRoom=1", |s, v| {
            event_limits(v).map(|v| s.event_limits = v)
        }),
        "How often one player may send each of these events per second in the long run, by all his sockets."),

    row("NODE_ID", "node-id", CLUSTER, Always("1"),
        number("", 1, u32::MAX as u64, |s, n| s.node_id = n),
        "Number of this node. It belongs to one data folder for ever."),
    row("DATA_DIR", "data-dir", CLUSTER, ByMode { dev: "./data/single", run: "./data" },
        text("the path of a folder", |s, v| {
            (!v.is_empty()).then(|| s.data_dir = PathBuf::from(v))
        }),
        "Folder of this node's log and snapshots; made if it is missing."),
    row("CLUSTER_ENABLED", "cluster-enabled", CLUSTER, Always("true"),
        Kind::Switch { put: |s, v| s.cluster_enabled = v },
        "Whether this node is a cluster, if only of one, that needs its secrets, or stands alone."),
    row("CLUSTER_NAME", "cluster-name", CLUSTER, Always("serverv2"),
        text("1 to 64 characters out of a-z A-Z 0-9 . _ -", |s, v| {
            is_label(v).then(|| s.cluster_name = v.to_owned())
        }),
        "Tells clusters apart that share a network."),
    Setting {
        secret: true,
        ..row("CLUSTER_SECRET", "cluster-secret", CLUSTER, Unset("none"),
            secret("16 or more characters", |s, v| {
                (v.chars().count() >= 16).then(|| s.cluster_secret = Some(Secret::new(v)))
            }),
            "What nodes prove to each other. Needed in cluster mode when BIND_HOST is no loopback \
             address. Better given in the environment or the file than as a flag.")
    },
    row("PEERS", "peers", CLUSTER, Unset("none: a cluster of one"),
        list("1 to 7 nodes as 1=host:port,2=host:port,... with different ids", |s, v| {
            peers(v).map(|v| s.peers = v)
        }),
        "The nodes that form the cluster, this one included, and where they reach each other. All of \
         them must be given the same ids; the cluster forms once all are up. A node that joins later lists \
         itself and some members. Without it, `run` is a cluster of one that others may join."),
    row("PEER_BIND", "peer-bind", CLUSTER, Unset("BIND_HOST, PORT + 10000"),
        text("an IP address and a port, like 0.0.0.0:18102", |s, v| {
            v.parse().ok().map(|v| s.peer_bind = Some(v))
        }),
        "Where this node listens for its peers: with PEERS, and in `run` for nodes that may join."),
    row("PEER_CERTS", "peer-certs", CLUSTER, Unset("none"),
        text("the path of a folder", |s, v| {
            (!v.is_empty()).then(|| s.peer_certs = Some(PathBuf::from(v)))
        }),
        "Folder with ca.crt, tls.crt and tls.key, as `serverv2 certs` makes them: with it nodes speak to each other by \
         TLS. New files count without a restart."),
    row("PEER_TLS", "peer-tls", CLUSTER, Unset("require with PEER_CERTS, else off"),
        text("off, prefer or require", |s, v| PeerTlsWish::parse(v).map(|v| s.peer_tls = Some(v))),
        "`prefer` speaks plainly with nodes that have no certificates: for the time in which a running cluster gets them. \
         `off` says that the network between the nodes is trusted."),
    row("NODE_GONE_AFTER_MS", "node-gone-after-ms", CLUSTER, Always("3000"),
        number(" milliseconds", 1_500, 600_000, |s, n| s.node_gone_after = Duration::from_millis(n)),
        "Silence after which the leader counts a node out; its players have their grace then. A node that hears \
         nobody is sure of itself for up to a second."),
    row("DRAIN_NOTICE", "drain-notice", CLUSTER, ByMode { dev: "0", run: "2" },
        number(SECONDS, 0, 60, |s, n| s.drain_notice = Duration::from_secs(n)),
        "When a node of several is asked to stop, it says at /ready that it is draining, and goes on \
         for so long: for balancers to notice."),
    row("DRAIN_PERIOD", "drain-period", CLUSTER, ByMode { dev: "0", run: "3" },
        number(SECONDS, 0, 60, |s, n| s.drain_period = Duration::from_secs(n)),
        "Then it cuts its clients one after the other over so long, and they come back to other nodes."),
    row("CLUSTER_INSTANCE_ID", "cluster-instance-id", CLUSTER, Unset("node-<NODE_ID>"),
        text("1 to 64 characters out of a-z A-Z 0-9 . _ -", |s, v| {
            is_label(v).then(|| s.instance_id = v.to_owned())
        }),
        "Name of this node in /health and /cluster/status."),
    row("CLUSTER_INSTANCE_HOST", "cluster-instance-host", CLUSTER, Always("localhost"),
        text("a host name or address of 1 to 255 characters", |s, v| {
            ((1..=255).contains(&v.len()) && v.bytes().all(|b| b.is_ascii_graphic()))
                .then(|| s.instance_host = v.to_owned())
        }),
        "Host name of this node in /health and for clients that ask /api/v1/cluster/assign, and for peers where \
         neither PEERS nor PEER_BIND tells an address of it."),
    row("AGENT_BIND", "agent-bind", CLUSTER, Unset("none: nobody listens"),
        text("an IP address and a port, like 0.0.0.0:9102", |s, v| {
            v.parse().ok().map(|v| s.agent_bind = Some(v))
        }),
        "Where HAProxy's agent checks are answered: how much this node takes, and whether it is about to go. \
         Whoever connects is told, and nothing is read."),
    row("ANNOUNCE_EVENTS", "announce-events", CLUSTER, Always("announcement"),
        list(EVENTS, |s, v| events(v).map(|v| s.announce.events = v)),
        "Events that admins may announce to sockets of all nodes."),
    Setting {
        secret: true,
        ..row("JWT_SECRET", "jwt-secret", CLUSTER, Unset("none"),
            secret("a text that is not empty", |s, v| {
                (!v.is_empty()).then(|| s.jwt_secret = Some(Secret::new(v)))
            }),
            "Key of the tokens; the same on all nodes. Needed by `run` in cluster mode. A node that \
             stands alone without it makes one and keeps it in DATA_DIR. Better given in the environment \
             or the file than as a flag.")
    },

    Setting {
        secret: true,
        ..row("JWT_SECRET_PREVIOUS", "jwt-secret-previous", AUTH, Unset("none"),
            secret("a text that is not empty", |s, v| {
                (!v.is_empty()).then(|| s.auth.previous_secret = Some(Secret::new(v)))
            }),
            "A key whose tokens are accepted too, but no longer given: for exchanging JWT_SECRET.")
    },
    row("JWT_EXPIRES_IN", "jwt-expires-in", AUTH, Always("180d"),
        text(LIFETIME, |s, v| Lifetime::parse(v).map(|v| s.auth.access_lifetime = v)),
        "How long an access token is valid."),
    row("REFRESH_TOKEN_EXPIRES_IN", "refresh-token-expires-in", AUTH, Always("365d"),
        text(LIFETIME, |s, v| Lifetime::parse(v).map(|v| s.auth.refresh_lifetime = v)),
        "How long a refresh token is valid."),
    row("GUEST_AUTH", "guest-auth", AUTH, Always("open"),
        text("open or token", |s, v| {
            s.auth.guests_need_tokens = match &*v.to_ascii_lowercase() {
                "open" => false,
                "token" => true,
                _ => return None,
            };
            Some(())
        }),
        "Whether a guest's id is enough to act as him, as at the existing server, or he is given tokens \
         and needs them. An opponent is told the id."),
    row("ADMIN_EMAILS", "admin-emails", AUTH, Unset("nobody"),
        list("e-mail addresses", |s, v| {
            emails(v).map(|v| s.auth.admin_emails = v)
        }),
        "Players with one of these bound addresses are admins."),
    row("RATE_LIMIT_AUTH", "rate-limit-auth", AUTH, ByMode { dev: "0", run: "50" },
        number(PER_MINUTE, 0, 1_000_000, |s, n| s.auth.rate_auth = n as u32),
        "Requests that one client may send to /api/v1/auth."),
    row("RATE_LIMIT_EMAIL", "rate-limit-email", AUTH, ByMode { dev: "0", run: "20" },
        number(PER_MINUTE, 0, 1_000_000, |s, n| s.auth.rate_email = n as u32),
        "Requests that one client may send to /api/v1/email."),
    row("RATE_LIMIT_ASSIGN", "rate-limit-assign", AUTH, ByMode { dev: "0", run: "60" },
        number(PER_MINUTE, 0, 1_000_000, |s, n| s.auth.rate_assign = n as u32),
        "Requests that one client may send to /api/v1/cluster/assign."),
    row("TRUST_PROXY", "trust-proxy", AUTH, Unset("none"),
        list("addresses and networks like 10.0.0.0/8", |s, v| {
            networks(v).map(|v| s.auth.trusted_proxies = v)
        }),
        "Proxies whose word counts on which client it is (X-Forwarded-For, Forwarded, X-Real-IP, or the PROXY protocol). \
         Others are taken for the client."),

    row("RAFT_HEARTBEAT_MS", "raft-heartbeat-ms", RAFT, Always("60"),
        number(MS, 5, 10_000, |s, n| s.raft_heartbeat = Duration::from_millis(n)),
        "Pause between two heartbeats of the leader; at most half of RAFT_ELECTION_MIN_MS."),
    row("RAFT_ELECTION_MIN_MS", "raft-election-min-ms", RAFT, Always("200"),
        number(MS, 10, 60_000, |s, n| s.raft_election_min = Duration::from_millis(n)),
        "Shortest silence after which a node stands for election. Between far nodes it is longer by itself."),
    row("RAFT_ELECTION_MAX_MS", "raft-election-max-ms", RAFT, Always("400"),
        number(MS, 11, 120_000, |s, n| s.raft_election_max = Duration::from_millis(n)),
        "Longest silence after which a node stands for election. Above 450, a leader that hangs \
         costs more than a second; one whose process died is succeeded at once."),
    row("RAFT_SNAPSHOT_ENTRIES", "raft-snapshot-entries", RAFT, Always("50000"),
        number("", 100, 10_000_000, |s, n| s.raft_snapshot_entries = n),
        "Log entries after which a snapshot is made."),
    row("RAFT_KEEP_ENTRIES", "raft-keep-entries", RAFT, Always("100000"),
        number("", 100, 100_000_000, |s, n| s.raft_keep_entries = n),
        "Log entries kept behind a snapshot, for nodes that lag."),
    row("WAITING_PROPOSALS_MAX", "waiting-proposals-max", RAFT, Always("4096"),
        number("", 16, 16_384, |s, n| s.proposals_waiting_max = n as usize),
        "Requests of this node that may wait for commit at once. One more is refused as busy."),

    row("PACKS_DIR", "packs-dir", GAME, Unset("the built-in starter pack alone"),
        text("the path of a folder", |s, v| {
            (!v.is_empty()).then(|| s.packs_dir = Some(PathBuf::from(v)))
        }),
        "Folder of packs: each a folder with a pack.json."),
    row("ARCADIA_PACKS_DIR", "arcadia-packs-dir", GAME, Unset("none"),
        text("the path of a folder", |s, v| {
            (!v.is_empty()).then(|| s.arcadia_packs_dir = Some(PathBuf::from(v)))
        }),
        "The existing server's name for PACKS_DIR, used where that is not set."),
    row("TURN_TIME_LIMIT", "turn-time-limit", GAME, Always("30"),
        number(SECONDS, 1, 3_600, |s, n| s.turn_time_limit = Duration::from_secs(n)),
        "Time for the choices of one turn; then the first legal one is made."),
    row("TOTAL_TIME_LIMIT", "total-time-limit", GAME, Always("1500"),
        number(SECONDS, 1, 14_400, |s, n| s.total_time_limit = Duration::from_secs(n)),
        "Time of one player for all choices of a battle; then the battle is lost."),
    row("DISCONNECT_GRACE_PERIOD_TTL", "disconnect-grace-period-ttl", GAME, Always("60"),
        number(SECONDS, 0, 3_600, |s, n| s.disconnect_grace = Duration::from_secs(n)),
        "Time to come back to a battle after a lost connection. 0 loses it at once."),
    row("PUBLIC_BATTLES", "public-battles", GAME, Always("true"),
        Kind::Switch { put: |s, v| s.public_battles = v },
        "Whether anybody may watch battles of matched players. Of each player he sees what the opponent may see."),
    row("SPECTATOR_DELAY", "spectator-delay", GAME, Always("0"),
        number(SECONDS, 0, 600, |s, n| s.spectator_delay = Duration::from_secs(n)),
        "How much later than the players spectators see such a battle."),

    row("ENABLE_BATTLE_REPORTS", "enable-battle-reports", REPORTS, Always("true"),
        Kind::Switch { put: |s, v| s.reports.enabled = v },
        "Whether battles are reported and players' statistics kept, and /api/v1/battles, /players and \
         /statistics are served. The same on all nodes; the leader's word counts."),
    row("BATTLE_REPORT_RETENTION", "battle-report-retention", REPORTS, Always("7d"),
        text(LIFETIME, |s, v| Lifetime::parse(v).map(|v| s.reports.kept = Duration::from_millis(v.ms))),
        "How long a battle's report is kept, from its beginning. Statistics of players stay."),
    row("BATTLE_ABANDONED_AFTER", "battle-abandoned-after", REPORTS, Always("24h"),
        text(LIFETIME, |s, v| {
            Lifetime::parse(v).map(|v| s.reports.open_at_most = Duration::from_millis(v.ms))
        }),
        "Age at which an open report whose battle does not run any more is closed as abandoned."),

    row("PLAY_PAGE", "play-page", PAGES, ByMode { dev: "true", run: "false" },
        Kind::Switch { put: |s, v| s.pages.play = v },
        "Whether /play/ is served: a page on which anybody can play as a guest."),
    row("CONSOLE", "console", PAGES, Always("true"),
        Kind::Switch { put: |s, v| s.pages.console = v },
        "Whether /console/ is served: a page for operators, who get in by `serverv2 console` or as admins."),
    row("CONSOLE_BIND", "console-bind", PAGES, Unset("none: it is served beside everything else, on PORT"),
        text("an IP address and a port, like 127.0.0.1:9103", |s, v| {
            v.parse().ok().map(|v| s.pages.console_bind = Some(v))
        }),
        "Where the console listens instead, for instance in a network that players can't reach."),
    row("BOTS", "bots", PAGES, Always("0"),
        number("", 0, 100, |s, n| s.pages.bots = n as usize),
        "Players that this node brings itself: one comes to whoever has waited alone for BOTS_AFTER."),
    row("BOTS_AFTER", "bots-after", PAGES, Always("5"),
        number(SECONDS, 0, 3_600, |s, n| s.pages.bots_after = Duration::from_secs(n)),
        "How long somebody waits in the queue before a bot comes."),

    row("LOG_FORMAT", "log-format", LOG, ByMode { dev: "pretty", run: "json" },
        text("pretty or json", |s, v| {
            s.log_format = match &*v.to_ascii_lowercase() {
                "pretty" => LogFormat::Pretty,
                "json" => LogFormat::Json,
                _ => return None,
            };
            Some(())
        }),
        "How log lines look. They go to standard error."),
    row("LOG_LEVEL", "log-level", LOG, Always("info"),
        text("off, error, warn, info, debug, trace, or directives like info,serverv2_raft=debug",
            |s, v| {
                let v = parts(v).join(",").to_ascii_lowercase();
                is_filter(&v).then(|| s.log_level = v)
            }),
        "Which log lines are written."),
];
