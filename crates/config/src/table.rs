//! The table of all settings. To add a setting, add a field to [`Settings`](crate::Settings) and a row here or in
//! `table/`. Unless it is a number, also add its boundary values to `tests/ranges.rs`.
//!
//! In the closures, `s` is the settings being built, and `v` or `n` is the value to store. `.shared` marks a setting
//! that the nodes compare.

use std::path::PathBuf;
use std::time::Duration;

use super::announce::events;
use super::auth::{GuestAuth, emails, guest_expiry_ms, networks};
use super::normalise::split_list;
use super::proxies::header_name;
use super::setting::SettingDefault::{Always, ByMode, Unset};
use super::setting::{
    Setting, SettingKind, concat_tables, list, number, revealed, row, secret, sorted, text,
};
use super::value::{event_limits, is_filter, is_label, origins, peers};
use super::{Lifetime, LogFormat, ProxyProtocol, Secret};

mod backend;
mod services;
mod traces;

const HTTP: &str = "HTTP and Socket.IO";
const CLUSTER: &str = "Node and cluster";
const RAFT: &str = "Raft";
const GAME: &str = "Game";
const REPORTS: &str = "Battle reports";
const AUTH: &str = "Tokens and rate limits";
const PAGES: &str = "Pages and bots";
const LOG: &str = "Logging";

const MS: &str = " (milliseconds)";
const SECONDS: &str = " (seconds)";
const BYTES: &str = " (bytes)";
const PER_MINUTE: &str = " (per 60 s; 0 means no limit)";
const EVENTS: &str = "1 to 64 event names that the game does not use";
const LIFETIME: &str =
    "a number with the unit s, m, h, d, w or y, or a number of milliseconds; 1s to 100y";

const PARTS: [&[Setting]; 4] = [CORE, services::ROWS, backend::ROWS, traces::ROWS];

/// All settings, in the order in which `--help` lists them.
pub static SETTINGS: &[Setting] = &concat_tables::<
    { CORE.len() + services::ROWS.len() + backend::ROWS.len() + traces::ROWS.len() },
>(&PARTS);

/// Settings of the server itself, as opposed to external services.
#[rustfmt::skip]
const CORE: &[Setting] = &[
    Setting {
        short: Some('p'),
        ..row("PORT", "port", HTTP, Always("8102"),
            number("; 0 picks a free port", 0, 65_535, |s, n| s.port = n as u16),
            "Port for the REST API and Socket.IO.")
    },
    row("BIND_HOST", "bind-host", HTTP, ByMode { dev: "127.0.0.1", run: "0.0.0.0" },
        text("an IP address", |s, v| v.parse().ok().map(|v| s.bind_host = v)),
        "IP address to listen on. `dev` accepts only loopback addresses."),
    row("CORS_ORIGIN", "cors-origin", HTTP, Always("http://localhost:3000,http://localhost:5173"),
        list("origins like https://game.example (no path, no wildcard)",
            |s, v| origins(v).map(|v| s.cors_origins = v)),
        "Origins from which web pages may call the server (CORS).")
        .shared(|s| sorted(&s.cors_origins)),
    row("TLS_CERTS", "tls-certs", HTTP, Unset("none"),
        text("a directory path", |s, v| {
            (!v.is_empty()).then(|| s.tls_certs = Some(PathBuf::from(v)))
        }),
        "Directory with fullchain.pem and privkey.pem, as created by certbot, or tls.crt and tls.key. Enables TLS \
         on PORT. Changed files are reloaded without a restart. Not needed behind a proxy that terminates TLS."),
    row("CONNECTIONS_MAX", "connections-max", HTTP,
        Unset("20000, or fewer if the hard limit on open files is below 23072"),
        number("", 1, 1_000_000, |s, n| s.connections_max = Some(n as usize)),
        "Maximum number of concurrent connections. Further connections are closed as soon as they are accepted. \
         Each needs a file descriptor: at startup the limit on open files is raised to the hard limit, which must \
         exceed this value by 1024, and by two for each of RULES_PROCESSES_MAX."),
    row("CONNECTIONS_PER_ADDRESS", "connections-per-address", HTTP, Always("0"),
        number("", 0, 1_000_000, |s, n| s.connections_per_address = n as usize),
        "Maximum number of connections from one IP address (IPv6: one /64). 0 means no limit. Addresses in \
         TRUST_PROXY are exempt."),
    row("HTTP_IDLE_TIMEOUT", "http-idle-timeout", HTTP,
        Unset("75, or 920 if requests have a proxy header such as X-Forwarded-For or Via"),
        number(SECONDS, 1, 86_400, |s, n| s.http_idle_timeout = Some(Duration::from_secs(n))),
        "Time after which an idle connection is closed. Must be longer than the load balancer's idle timeout: \
         closing a connection while a request is in transit makes that request fail."),
    row("BODY_BYTES_MAX", "body-bytes-max", HTTP, Always("10485760"),
        number(BYTES, 1_024, 104_857_600, |s, n| s.body_bytes_max = n as usize),
        "Maximum request body size. Larger requests are rejected with 413."),
    row("SOCKET_PAYLOAD_BYTES_MAX", "socket-payload-bytes-max", HTTP, Always("4000000"),
        number(BYTES, 1_024, 100_000_000, |s, n| s.socket_payload_bytes_max = n as usize),
        "Maximum Socket.IO message size. A larger message closes the connection."),
    row("SOCKET_EVENTS_PER_SECOND", "socket-events-per-second", HTTP, Always("20"),
        number("", 1, 10_000, |s, n| s.socket_events_per_second = n as u32),
        "Sustained number of events per second that one socket may send."),
    row("SOCKET_EVENTS_BURST", "socket-events-burst", HTTP, Always("60"),
        number("", 1, 10_000, |s, n| s.socket_events_burst = n as u32),
        "Number of events that one socket may send in a burst."),
    row("SOCKET_OVERRUNS_MAX", "socket-overruns-max", HTTP, Always("3"),
        number("", 1, 1_000, |s, n| s.socket_overruns_max = n as u32),
        "Number of rate limit violations after which a socket is disconnected."),
    row("PLAYER_EVENTS_PER_SECOND", "player-events-per-second", HTTP, Always("60"),
        number("", 0, 100_000, |s, n| s.player_events_per_second = n as u32),
        "Sustained number of events and requests per second that one player may send, across all their sockets \
         and REST. 0 means no limit. If not set, it is at least three times the limit for one socket."),
    row("ADDRESS_EVENTS_PER_SECOND", "address-events-per-second", HTTP, Always("0"),
        number("", 0, 1_000_000, |s, n| s.address_events_per_second = n as u32),
        "Sustained number of events and requests per second from one IP address (IPv6: one /64). 0 means no \
         limit. Many players can share an address, for example behind a proxy that is not in TRUST_PROXY."),
    row("EVENT_LIMITS", "event-limits", HTTP, Unset("none"),
        list("distinct client events, each with a number from 1 to 10000, like createPrivateRoom=1", |s, v| {
            event_limits(v).map(|v| s.event_limits = v)
        }),
        "Sustained number of times per second that one player may send each of these events, across all their sockets."),

    row("NODE_ID", "node-id", CLUSTER, Always("1"),
        number("", 1, u32::MAX as u64, |s, n| s.node_id = n),
        "Id of this node. It is permanently tied to one data directory."),
    row("DATA_DIR", "data-dir", CLUSTER, ByMode { dev: "./data/single", run: "./data" },
        text("a directory path", |s, v| {
            (!v.is_empty()).then(|| s.data_dir = PathBuf::from(v))
        }),
        "Directory for this node's Raft log and snapshots. Created if it does not exist."),
    row("CLUSTER_ENABLED", "cluster-enabled", CLUSTER, Always("true"),
        SettingKind::Switch { store: |s, v| s.cluster_enabled = v },
        "Whether to run in cluster mode, which requires the cluster's secrets even with a single node. If false, \
         the node is standalone."),
    row("CLUSTER_NAME", "cluster-name", CLUSTER, Always("serverv2"),
        text("1 to 64 characters from a-z A-Z 0-9 . _ -", |s, v| {
            is_label(v).then(|| s.cluster_name = v.to_owned())
        }),
        "Name that distinguishes clusters on the same network."),
    Setting {
        secret: true,
        ..row("CLUSTER_SECRET", "cluster-secret", CLUSTER, Unset("none"),
            secret("16 or more characters", |s, v| {
                (v.chars().count() >= 16).then(|| s.cluster_secret = Some(Secret::new(v)))
            }),
            "Shared secret with which nodes authenticate each other. Required in cluster mode unless BIND_HOST is \
             a loopback address. Prefer the environment or the configuration file to the flag.")
    },
    row("PEERS", "peers", CLUSTER, Unset("none: a single-node cluster"),
        list("1 to 7 nodes as 1=host:port,2=host:port,... with distinct ids", |s, v| {
            peers(v).map(|v| s.peers = v)
        }),
        "The nodes that form the cluster, including this one, with their peer addresses. All nodes must list the \
         same ids; the cluster forms once all are up. A node that joins later lists itself and some existing \
         members. If not set, `run` starts a single-node cluster that other nodes may join."),
    row("PEER_BIND", "peer-bind", CLUSTER, Unset("BIND_HOST, PORT + 10000"),
        text("an IP address and a port, like 0.0.0.0:18102", |s, v| {
            v.parse().ok().map(|v| s.peer_bind = Some(v))
        }),
        "Address to listen on for peers. Used with PEERS, and in `run` for nodes that join."),
    row("PEER_CERTS", "peer-certs", CLUSTER, Unset("none"),
        text("a directory path", |s, v| {
            (!v.is_empty()).then(|| s.peer_certs = Some(PathBuf::from(v)))
        }),
        "Directory with ca.crt, tls.crt and tls.key, as created by `serverv2 certs`. Nodes then verify each other's \
         certificates, as well as CLUSTER_SECRET. Changed files are reloaded without a restart."),
    row("PEER_TLS", "peer-tls", CLUSTER, Unset("require if PEER_CERTS is set, otherwise prefer"),
        text("off, prefer or require", |s, v| crate::peers::parse_tls_mode(v).map(|v| s.peer_tls = Some(v))),
        "TLS mode between nodes. `prefer` also accepts nodes that have no certificates and, below feature level 15, \
         older versions that use plaintext. `require` accepts no plaintext and, with PEER_CERTS, only certificates. \
         `off` uses plaintext, for a trusted network."),
    row("NODE_GONE_AFTER_MS", "node-gone-after-ms", CLUSTER, Always("3000"),
        number(" milliseconds", 1_500, 600_000, |s, n| s.node_gone_after = Duration::from_millis(n)),
        "Time without contact, or without commits during battles, after which the leader marks a node dead and the grace period of its players \
         starts. An isolated node keeps accepting tokens for up to 1 s."),
    row("DRAIN_NOTICE", "drain-notice", CLUSTER, ByMode { dev: "0", run: "2" },
        number(SECONDS, 0, 60, |s, n| s.drain_notice = Duration::from_secs(n)),
        "Time for which a stopping node of a multi-node cluster keeps serving while /ready reports that it is \
         draining, so that load balancers notice."),
    row("DRAIN_PERIOD", "drain-period", CLUSTER, ByMode { dev: "0", run: "3" },
        number(SECONDS, 0, 60, |s, n| s.drain_period = Duration::from_secs(n)),
        "Period after DRAIN_NOTICE over which the node gradually disconnects its clients, which then reconnect to \
         other nodes."),
    row("CLUSTER_INSTANCE_ID", "cluster-instance-id", CLUSTER, Unset("node-<NODE_ID>"),
        text("1 to 64 characters from a-z A-Z 0-9 . _ -", |s, v| {
            is_label(v).then(|| s.instance_id = v.to_owned())
        }),
        "Name of this node in /health and /cluster/status."),
    row("CLUSTER_INSTANCE_HOST", "cluster-instance-host", CLUSTER, Always("localhost"),
        text("a host name or address of 1 to 255 characters", |s, v| {
            ((1..=255).contains(&v.len()) && v.bytes().all(|b| b.is_ascii_graphic()))
                .then(|| s.instance_host = v.to_owned())
        }),
        "Host name of this node in /health and /api/v1/cluster/assign. Also advertised to peers if neither PEERS \
         nor PEER_BIND gives the node's address."),
    row("LOAD_CONTROL", "load-control", CLUSTER, Always("true"),
        SettingKind::Switch { store: |s, v| s.load_control = v },
        "Whether this node takes new battles only while it has capacity, hands battles and the leadership to \
         nodes with less load, and batches more commands per Raft entry while all nodes are busy. Turn it off on all \
         nodes to measure a cluster beyond its capacity."),
    row("AGENT_BIND", "agent-bind", CLUSTER, Unset("none: disabled"),
        text("an IP address and a port, like 0.0.0.0:9102", |s, v| {
            v.parse().ok().map(|v| s.agent_bind = Some(v))
        }),
        "Address to listen on for HAProxy agent checks, which report this node's weight and whether it is \
         draining. Any client that connects receives the status; no input is read."),
    row("ANNOUNCE_EVENTS", "announce-events", CLUSTER, Always("announcement"),
        list(EVENTS, |s, v| events(v).map(|v| s.announce.events = v)),
        "Events that admins may announce to the sockets of all nodes.")
        .shared(|s| sorted(&s.announce.events)),
    Setting {
        secret: true,
        ..row("JWT_SECRET", "jwt-secret", CLUSTER, Unset("none"),
            secret("a non-empty string", |s, v| {
                (!v.is_empty()).then(|| s.jwt_secret = Some(Secret::new(v)))
            }),
            "Key for signing tokens. Required by `run` in cluster mode. `run` refuses one that has fewer than 16 \
             characters, a simple pattern and a placeholder: use `openssl rand -hex 32`. If not \
             set, a standalone node generates one and stores it in DATA_DIR. Prefer the environment or the \
             configuration file to the flag.")
            .shared(|s| revealed(s.jwt_secret.as_ref()))
    },

    Setting {
        secret: true,
        ..row("JWT_SECRET_PREVIOUS", "jwt-secret-previous", AUTH, Unset("none"),
            secret("a non-empty string", |s, v| {
                (!v.is_empty()).then(|| s.auth.previous_secret = Some(Secret::new(v)))
            }),
            "Previous key, for rotating JWT_SECRET. Its tokens are still accepted but no longer issued.")
            .shared(|s| revealed(s.auth.previous_secret.as_ref()))
    },
    row("JWT_EXPIRES_IN", "jwt-expires-in", AUTH, Always("180d"),
        text(LIFETIME, |s, v| Lifetime::parse(v).map(|v| s.auth.access_lifetime = v)),
        "Lifetime of an access token.")
        .shared(|s| s.auth.access_lifetime.ms.to_string()),
    row("REFRESH_TOKEN_EXPIRES_IN", "refresh-token-expires-in", AUTH, Always("365d"),
        text(LIFETIME, |s, v| Lifetime::parse(v).map(|v| s.auth.refresh_lifetime = v)),
        "Lifetime of a refresh token.")
        .shared(|s| s.auth.refresh_lifetime.ms.to_string()),
    row("GUEST_AUTH", "guest-auth", AUTH, Unset("secret, but `run` does not start if guests exist who have only a public id"),
        text("secret, open, token or off", |s, v| GuestAuth::parse(v).map(|v| s.auth.guests = v)),
        "Guest authentication. With `secret`, a new guest who asks for no token gets a secret id, and others see another. \
         With `open`, a guest's public id is enough to take their account, as on the Node server. \
         With `token`, guests are issued tokens and must use them. \
         With `off`, guests can neither be created nor connect, until they are linked to the studio's own login.")
        .shared(|s| s.auth.guests.shared()),
    row("GUEST_EXPIRES_IN", "guest-expires-in", AUTH, Unset("never"),
        text("a number with the unit s, h, d, w or y, from 1s to 100y", |s, v| {
            guest_expiry_ms(v).map(|ms| s.auth.guest_expiry_ms = Some(ms))
        }),
        "Time without a visit after which a guest is deleted for good, such as 90d. \
         The leader's value decides.")
        .shared(|s| s.auth.guest_expiry_ms.unwrap_or(0).to_string()),
    row("ADMIN_EMAILS", "admin-emails", AUTH, Unset("none"),
        list("email addresses", |s, v| {
            emails(v).map(|v| s.auth.admin_emails = v)
        }),
        "Players who have linked one of these email addresses are admins.")
        .shared(|s| sorted(&s.auth.admin_emails)),
    row("RATE_LIMIT_AUTH", "rate-limit-auth", AUTH, ByMode { dev: "0", run: "3000" },
        number(PER_MINUTE, 0, 1_000_000, |s, n| s.auth.rate_auth = n as u32),
        "Rate limit per client IP address for /api/v1/auth. If not set, `run` also limits new guests and each \
         player's requests."),
    row("RATE_LIMIT_EMAIL", "rate-limit-email", AUTH, ByMode { dev: "0", run: "1500" },
        number(PER_MINUTE, 0, 1_000_000, |s, n| s.auth.rate_email = n as u32),
        "Rate limit per client IP address for /api/v1/email. If not set, `run` also limits each player's requests."),
    row("RATE_LIMIT_ASSIGN", "rate-limit-assign", AUTH, ByMode { dev: "0", run: "1500" },
        number(PER_MINUTE, 0, 1_000_000, |s, n| s.auth.rate_assign = n as u32),
        "Rate limit per client IP address for /api/v1/cluster/assign."),
    row("RATE_LIMIT_MATCHES", "rate-limit-matches", AUTH, ByMode { dev: "0", run: "60" },
        number(PER_MINUTE, 0, 1_000_000, |s, n| s.auth.rate_matches = n as u32),
        "Rate limit per client IP address for new boardgame.io matches."),
    row("MATCH_BYTES_MAX", "match-bytes-max", AUTH, Unset("an eighth of the smallest disk"),
        number(BYTES, 1 << 20, 1_000_000_000_000_000, |s, n| s.auth.match_bytes_max = Some(n)),
        "Limit on the size of all boardgame.io matches. One game may have half of it. The last quarter of each limit is \
         kept for running matches."),
    row("MATCH_BYTES_PER_ADDRESS", "match-bytes-per-address", AUTH,
        Unset("256 MiB, and less on a small or full disk"),
        number(BYTES, 0, 1_000_000_000_000_000, |s, n| s.auth.match_bytes_per_address = Some(n)),
        "Limit on what one client IP address stores in boardgame.io matches. 0 means no limit."),
    row("TRUST_PROXY", "trust-proxy", AUTH, Unset("none"),
        list("IP addresses and networks like 10.0.0.0/8", |s, v| {
            networks(v).map(|v| s.auth.trusted_proxies.networks = v)
        }),
        "Proxies that are trusted to report the client's IP address, in a header (CLIENT_IP_HEADER) or with the \
         PROXY protocol (PROXY_PROTOCOL). Any other remote address is treated as the client."),
    row("CLIENT_IP_HEADER", "client-ip-header", AUTH,
        Unset("X-Forwarded-For, Forwarded and X-Real-IP, which must agree"),
        text("the name of one header, such as X-Forwarded-For", |s, v| {
            header_name(v).map(|v| s.auth.trusted_proxies.header = Some(v))
        }),
        "The header in which the proxies in TRUST_PROXY report the client's IP address. All other headers are \
         ignored. If it is not set, a request whose headers name different clients is rejected with 403."),
    row("PROXY_PROTOCOL", "proxy-protocol", AUTH, Always("detect"),
        text("detect, require or off", |s, v| {
            ProxyProtocol::parse(v).map(|v| s.auth.trusted_proxies.protocol = v)
        }),
        "Whether connections from the proxies in TRUST_PROXY start with a PROXY protocol header. `detect` reads \
         it if it is there, `require` closes their connections without it, and `off` never reads it."),

    row("RAFT_HEARTBEAT_MS", "raft-heartbeat-ms", RAFT, Always("60"),
        number(MS, 5, 10_000, |s, n| s.raft_heartbeat = Duration::from_millis(n)),
        "Interval between the leader's heartbeats. At most half of RAFT_ELECTION_MIN_MS."),
    row("RAFT_ELECTION_MIN_MS", "raft-election-min-ms", RAFT, Always("200"),
        number(MS, 10, 60_000, |s, n| s.raft_election_min = Duration::from_millis(n)),
        "Minimum election timeout. It is extended automatically when latency between the nodes is high."),
    row("RAFT_ELECTION_MAX_MS", "raft-election-max-ms", RAFT, Always("400"),
        number(MS, 11, 120_000, |s, n| s.raft_election_max = Duration::from_millis(n)),
        "Maximum election timeout. Above 450, failover from a stalled leader takes more than a second. A leader \
         whose process has died is replaced immediately."),
    row("RAFT_SNAPSHOT_ENTRIES", "raft-snapshot-entries", RAFT, Always("50000"),
        number("", 100, 10_000_000, |s, n| s.raft_snapshot_entries = n),
        "Number of Raft log entries after which a snapshot is due. It waits for this node's turn, for at most as many \
         entries again."),
    row("RAFT_KEEP_ENTRIES", "raft-keep-entries", RAFT, Always("100000"),
        number("", 100, 100_000_000, |s, n| s.raft_keep_entries = n),
        "Number of Raft log entries retained before the latest snapshot, for lagging nodes. If not set, the Raft log \
         is also limited in size."),
    row("DISK_RESERVE_BYTES", "disk-reserve-bytes", RAFT,
        Unset("a tenth of the disk, from 64 MiB to 512 MiB, but at most a quarter"),
        number(BYTES, 0, 1_000_000_000_000_000, |s, n| s.disk_reserve_bytes = Some(n)),
        "Free disk space that is kept for running battles. While this node has less, the cluster refuses new battles, \
         accounts and uploads. 0 means no reserve."),
    row("ERASURE_SCRUB_INTERVAL", "erasure-scrub-interval", RAFT, Always("1h"),
        text(LIFETIME, |s, v| Lifetime::parse(v).map(|v| s.erasure_scrub_interval = Duration::from_millis(v.ms))),
        "Longest time for which a node postpones removing an erased player from its files. It does so at most once \
         per interval, because it rewrites tables and purges the Raft log."),
    row("WAITING_PROPOSALS_MAX", "waiting-proposals-max", RAFT, Always("4096"),
        number("", 16, 16_384, |s, n| s.proposals_waiting_max = n as usize),
        "Maximum number of this node's requests waiting to be committed. Further requests are rejected as busy."),

    row("PACKS_DIR", "packs-dir", GAME, Unset("only the built-in starter pack; for `dev`, the current directory if it is a pack"),
        text("a directory path", |s, v| {
            (!v.is_empty()).then(|| s.packs_dir = Some(PathBuf::from(v)))
        }),
        "Directory of packs. Each pack is a subdirectory with a pack.json."),
    row("ARCADIA_PACKS_DIR", "arcadia-packs-dir", GAME, Unset("none"),
        text("a directory path", |s, v| {
            (!v.is_empty()).then(|| s.arcadia_packs_dir = Some(PathBuf::from(v)))
        }),
        "The Node server's name for PACKS_DIR. Used if PACKS_DIR is not set."),
    row("NODEJS_PATHS", "nodejs-paths", GAME, Unset("none; for `dev`, node on the PATH"),
        list("up to 4 paths of executables", |s, v| {
            s.nodejs_paths = v.iter().map(PathBuf::from).collect();
            v.get(4).map_or(Ok(()), |fifth| Err(super::setting::InvalidValue::part(fifth)))
        }),
        "Executables of Node.js, for packs that choose it as their engine. A pack uses the first of its major version."),
    row("RULES_PROCESSES_MAX", "rules-processes-max", GAME, Always("1024"),
        number("", 2, 100_000, |s, n| s.rules_processes_max = n),
        "Maximum number of this node's rules processes. It is lower if the limits on open files, or on processes and \
         threads, leave no room for as many. Battles that find no room move to another node, or wait."),
    row("RULES_MEMORY_MIB_MAX", "rules-memory-mib-max", GAME, Unset("three quarters of the host's or container's memory, or less if the node itself needs it"),
        number(" (MiB)", 16, 16_777_216, |s, n| s.rules_memory_mib_max = Some(n)),
        "Maximum memory of this node's rules processes together. Above it, the largest is ended, and its battles move or wait."),
    row("TURN_TIME_LIMIT", "turn-time-limit", GAME, Always("30"),
        number(SECONDS, 1, 3_600, |s, n| s.turn_time_limit = Duration::from_secs(n)),
        "Time limit for the choices of one turn. When it expires, the first legal choice is made.")
        .shared(|s| format!("{} {}", s.turn_time_limit.as_millis(), s.has_explicit_time_limits)),
    row("TOTAL_TIME_LIMIT", "total-time-limit", GAME, Always("1500"),
        number(SECONDS, 1, 14_400, |s, n| s.total_time_limit = Duration::from_secs(n)),
        "Time limit for all choices of one player in a battle. When it expires, the player loses.")
        .shared(|s| s.total_time_limit.as_millis().to_string()),
    row("DISCONNECT_GRACE_PERIOD_TTL", "disconnect-grace-period-ttl", GAME, Always("60"),
        number(SECONDS, 0, 3_600, |s, n| s.disconnect_grace = Duration::from_secs(n)),
        "Grace period for reconnecting to a battle. With 0, a disconnected player loses immediately. If it is set, it also overrides the `grace` of rule sets, and applies to private rooms that would leave absence to the clocks. Queue tickets, private room membership and spectating are kept for the same time, but at least 60 s.")
        .shared(|s| format!("{} {}", s.disconnect_grace.as_millis(), s.has_explicit_grace)),
    row("INVITATION_TTL", "invitation-ttl", GAME, Always("86400"),
        number(SECONDS, 60, 2_592_000, |s, n| s.invitation_lifetime = Duration::from_secs(n)),
        "How long a private room of the npm client or the play page waits for a host who is away.")
        .shared(|s| s.invitation_lifetime.as_millis().to_string()),
    row("PUBLIC_BATTLES", "public-battles", GAME, Always("true"),
        SettingKind::Switch { store: |s, v| s.public_battles = v },
        "Whether anyone may spectate matchmade battles. Spectators see of each player only what the opponent may see.")
        .shared(|s| s.public_battles.to_string()),
    row("SPECTATOR_DELAY", "spectator-delay", GAME, Always("0"),
        number(SECONDS, 0, 600, |s, n| s.spectator_delay = Duration::from_secs(n)),
        "How far spectators of a public battle lag behind the players.")
        .shared(|s| s.spectator_delay.as_millis().to_string()),

    row("ENABLE_BATTLE_REPORTS", "enable-battle-reports", REPORTS, Always("true"),
        SettingKind::Switch { store: |s, v| s.reports.enabled = v },
        "Whether battle reports and player statistics are recorded, and /api/v1/battles, /players and /statistics \
         are served. The leader's value decides.")
        .shared(|s| s.reports.enabled.to_string()),
    row("DEFER_BATTLE_REPORTS", "defer-battle-reports", REPORTS, Always("true"),
        SettingKind::Switch { store: |s, v| s.reports.defer = v },
        "Whether the messages of a scripted battle's report are produced by a replay when it is first read. If false, \
         or with DATABASE_URL, they are recorded during the battle, which costs less if most reports are read."),
    row("BATTLE_REPORT_RETENTION", "battle-report-retention", REPORTS, Always("7d"),
        text(LIFETIME, |s, v| Lifetime::parse(v).map(|v| s.reports.retention_period = Duration::from_millis(v.ms))),
        "How long a battle report is retained, from the start of the battle. Player statistics are kept. If it is set, it also deletes the reports that other programs have written to the database.")
        .shared(|s| s.reports.retention_period.as_millis().to_string()),
    row("BATTLE_ABANDONED_AFTER", "battle-abandoned-after", REPORTS, Always("24h"),
        text(LIFETIME, |s, v| {
            Lifetime::parse(v).map(|v| s.reports.abandoned_after = Duration::from_millis(v.ms))
        }),
        "Age at which an open report is closed as abandoned if its battle is no longer running. If it is set, it also closes the reports that other programs have written to the database.")
        .shared(|s| s.reports.abandoned_after.as_millis().to_string()),

    row("PLAY_PAGE", "play-page", PAGES, ByMode { dev: "true", run: "false" },
        SettingKind::Switch { store: |s, v| s.pages.play = v },
        "Whether to serve /play/, a page on which anyone can play as a guest."),
    row("CONSOLE", "console", PAGES, Always("true"),
        SettingKind::Switch { store: |s, v| s.pages.console = v },
        "Whether to serve /console/, a page for operators, who sign in with `serverv2 console` or as admins."),
    row("CONSOLE_BIND", "console-bind", PAGES, Unset("none: the console is served on PORT"),
        text("an IP address and a port, like 127.0.0.1:9103", |s, v| {
            v.parse().ok().map(|v| s.pages.console_bind = Some(v))
        }),
        "Separate address for the console, for example on a network that players cannot reach."),
    row("BOTS", "bots", PAGES, Always("0"),
        number("", 0, 100, |s, n| s.pages.bots = n as usize),
        "Number of bots that this node sends to players who have waited alone in a queue for BOTS_AFTER."),
    row("BOTS_AFTER", "bots-after", PAGES, Always("5"),
        number(SECONDS, 0, 3_600, |s, n| s.pages.bots_after = Duration::from_secs(n)),
        "How long a player waits in the queue before a bot joins."),

    row("LOG_FORMAT", "log-format", LOG, ByMode { dev: "pretty", run: "json" },
        text("pretty or json", |s, v| {
            s.log_format = match &*v.to_ascii_lowercase() {
                "pretty" => LogFormat::Pretty,
                "json" => LogFormat::Json,
                _ => return None,
            };
            Some(())
        }),
        "Format of log lines, which are written to standard error."),
    row("LOG_LEVEL", "log-level", LOG, Always("info"),
        text("off, error, warn, info, debug, trace, or directives like info,serverv2_raft=debug",
            |s, v| {
                let v = split_list(v).join(",").to_ascii_lowercase();
                is_filter(&v).then(|| s.log_level = v)
            }),
        "Log level or filter directives."),
];
