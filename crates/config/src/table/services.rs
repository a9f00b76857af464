//! Settings for external services: the database, Redis and the SMTP relay.

use std::time::Duration;

use super::{EVENTS, LIFETIME, MS};
use crate::addresses::{mail, redis};
use crate::announce::events;
use crate::setting::SettingDefault::{Always, Unset};
use crate::setting::{Setting, SettingKind, list, number, row, secret, text};
use crate::{Lifetime, MailProvider, Secret};

const MAIL: &str = "Email";
const DATABASE: &str = "Database";
const REDIS: &str = "Redis";

const DATABASE_URL: &str = "postgres://USER:PASSWORD@HOST:PORT/DATABASE, with ?sslmode=disable, allow, prefer, require, verify-ca or \
 verify-full; several hosts as HOST:PORT,HOST:PORT";
const REDIS_URL: &str = "redis://USER:PASSWORD@HOST:PORT/DB, rediss:// for TLS; several nodes of a Redis Cluster as redis://HOST:PORT,HOST:PORT";

#[rustfmt::skip]
pub(super) const ROWS: &[Setting] = &[
    Setting {
        secret: true,
        ..row("DATABASE_URL", "database-url", DATABASE, Unset("none: players are stored in the cluster's own records"),
            text(DATABASE_URL, |s, v| {
                (!v.is_empty()).then(|| s.database.url = Some(Secret::new(v)))
            }),
            "PostgreSQL database that stores players, their email addresses and verification codes. Missing \
             tables are created and existing ones are reused. Must be the same on all nodes, from the cluster's \
             first start. Prefer the environment or the configuration file to the flag.")
    },
    Setting {
        secret: true,
        ..row("SUPABASE_DB_URL", "supabase-db-url", DATABASE, Unset("none"),
            text(DATABASE_URL, |s, v| {
                (!v.is_empty()).then(|| s.database.supabase_url = Some(Secret::new(v)))
            }),
            "Alias for DATABASE_URL.")
    },
    row("SUPABASE_URL", "supabase-url", DATABASE, Unset("none"),
        text("a URL, which is not used", |s, v| {
            s.database.has_supabase_api_url = true;
            (!v.is_empty()).then_some(())
        }),
        "Setting of the Node server, which accesses its database over HTTP. This server needs DATABASE_URL \
         instead. If only SUPABASE_URL is set, it refuses to start and explains where to find the connection \
         string."),
    row("DATABASE_CONNECTIONS_MAX", "database-connections-max", DATABASE, Always("10"),
        number("", 1, 1_000, |s, n| s.database.connections_max = n as u32),
        "Maximum number of database connections of this node."),
    row("DATABASE_TAKEOVER", "database-takeover", DATABASE, Unset("none"),
        text("a cluster's id: 32 hexadecimal digits", |s, v| {
            let id = u128::from_str_radix(v, 16).ok().filter(|_| v.len() == 32);
            id.map(|id| s.database.takeover = Some(id))
        }),
        "Id of another cluster that uses the database, or did. This cluster takes the database from it at once \
         and for good, and that cluster stops. A new cluster needs this for a database that has been used."),
    row("REHEARSAL", "rehearsal", DATABASE, Always("false"),
        SettingKind::Switch { store: |s, v| s.database.is_rehearsal = v },
        "Whether the node tries out a backup that was just restored. It only reads the database, and uses no \
         Redis, webhooks or mail. Its data directory is then good only for rehearsals."),

    Setting {
        secret: true,
        ..row("REDIS_URL", "redis-url", REDIS, Unset("none: Redis is not used"),
            text(REDIS_URL, |s, v| {
                redis::RedisAddress::parse(v).ok().map(|address| s.redis.address = Some(address))
            }),
            "Redis to which this cluster mirrors its state for other services. \
             Gameplay never waits for it. Prefer the environment or the configuration file to the flag.")
            .shared(|s| s.redis.address.as_ref().map(redis::RedisAddress::location).unwrap_or_default())
    },
    row("REDIS_HOST", "redis-host", REDIS, Unset("none"),
        text("a host name or an IP address", |s, v| {
            redis::RedisAddress::parse(&format!("redis://{v}:6379")).ok()?;
            (!v.is_empty()).then(|| s.redis.host = Some(v.to_owned()))
        }),
        "Redis host, as an alternative to REDIS_URL."),
    row("REDIS_PORT", "redis-port", REDIS, Always("6379"),
        number("", 1, 65_535, |s, n| s.redis.port = n as u16),
        "Redis port. Used with REDIS_HOST."),
    row("REDIS_USER", "redis-user", REDIS, Unset("the default user"),
        text("a name", |s, v| (!v.is_empty()).then(|| s.redis.user = Some(v.to_owned()))),
        "Redis user name. Used with REDIS_HOST and REDIS_PASSWORD."),
    Setting {
        secret: true,
        ..row("REDIS_PASSWORD", "redis-password", REDIS, Unset("none"),
            secret("any string", |s, v| (!v.is_empty()).then(|| s.redis.password = Some(Secret::new(v)))),
            "Redis password. Used with REDIS_HOST.")
    },
    row("REDIS_DB", "redis-db", REDIS, Always("0"),
        number("", 0, 1_000_000, |s, n| s.redis.db = n),
        "Redis database number. Used with REDIS_HOST. A Redis Cluster has only database 0."),
    row("REDIS_TLS", "redis-tls", REDIS, Always("false"),
        SettingKind::Switch { store: |s, v| s.redis.tls = v },
        "Whether to connect to Redis over TLS. Used with REDIS_HOST."),
    row("REDIS_SENTINEL_MASTER", "redis-sentinel-master", REDIS, Unset("none: Sentinel is not used"),
        text("a name as in `sentinel monitor NAME`", |s, v| {
            let is_valid = !v.is_empty() && v.bytes().all(|byte| byte.is_ascii_graphic());
            is_valid.then(|| s.redis.sentinel_master = Some(v.to_owned()))
        }),
        "Name of the primary in Redis Sentinel, often mymaster. REDIS_URL must then list the addresses of the \
         Sentinels, with the user, password and database of the servers that they monitor."),
    row("REDIS_SENTINEL_USER", "redis-sentinel-user", REDIS, Unset("the default user"),
        text("a name", |s, v| (!v.is_empty()).then(|| s.redis.sentinel_user = Some(v.to_owned()))),
        "User name for the Sentinels. Used with REDIS_SENTINEL_PASSWORD."),
    Setting {
        secret: true,
        ..row("REDIS_SENTINEL_PASSWORD", "redis-sentinel-password", REDIS, Unset("none"),
            secret("any string", |s, v| {
                (!v.is_empty()).then(|| s.redis.sentinel_password = Some(Secret::new(v)))
            }),
            "Password for the Sentinels, if they require one.")
    },
    row("REDIS_KEY_PREFIX", "redis-key-prefix", REDIS, Always("arcadia:"),
        text("at most 64 printable characters without space, {, } and *", |s, v| {
            redis::is_valid_prefix(v).then(|| s.redis.key_prefix = v.to_owned())
        }),
        "Prefix of all Redis keys.")
        .shared(|s| s.redis.key_prefix.clone()),
    row("REDIS_TIMEOUT_MS", "redis-timeout-ms", REDIS, Always("200"),
        number(MS, 10, 10_000, |s, n| s.redis.timeout = Duration::from_millis(n)),
        "Redis command timeout."),
    row("REDIS_RETRY_DELAY", "redis-retry-delay", REDIS, Always("100"),
        number(MS, 0, 86_400_000, |s, n| s.redis.retry_delay = Duration::from_millis(n)),
        "Delay after the first failed connection attempt. It backs off up to one second; larger values are capped \
         at one second."),
    row("REDIS_MAX_RETRIES", "redis-max-retries", REDIS, Unset("none"),
        text("any string, which is not used", |s, v| {
            s.redis.retries_given = true;
            (!v.is_empty()).then_some(())
        }),
        "Setting of the Node server. Ignored with a warning, because commands are not retried."),
    row("REDIS_ENABLE_READY_CHECK", "redis-enable-ready-check", REDIS, Always("true"),
        text("false or anything else", |s, v| {
            s.redis.ready_check = v != "false";
            (!v.is_empty()).then_some(())
        }),
        "Setting of the Node server. `false` is ignored with a warning, because the ready check is always performed."),
    row("REDIS_LAZY_CONNECT", "redis-lazy-connect", REDIS, Always("false"),
        text("false or anything else", |s, v| {
            s.redis.lazy_connect = v != "false";
            (!v.is_empty()).then_some(())
        }),
        "Setting of the Node server. Any value other than `false` is ignored with a warning, because the server \
         always connects immediately."),
    row("REDIS_SESSION_TOKENS", "redis-session-tokens", REDIS, Always("false"),
        SettingKind::Switch { store: |s, v| s.redis.session_tokens = v },
        "Whether the session:* keys contain the tokens themselves, as on the Node server, instead of only their \
         ids. Anyone who can read that Redis, its replicas or its backups can then act as any logged-in player.")
        .shared(|s| s.redis.session_tokens.to_string()),
    row("NODE_INTEROP", "node-interop", REDIS, Always("false"),
        SettingKind::Switch { store: |s, v| s.announce.node_interop = v },
        "Whether to exchange announcements with Node processes that use @socket.io/redis-emitter or \
         @socket.io/redis-adapter on this Redis. Anyone with access to the Redis can then emit events to players.")
        .shared(|s| s.announce.node_interop.to_string()),
    row("NODE_INTEROP_EVENTS", "node-interop-events", REDIS, Always("announcement"),
        list(EVENTS, |s, v| events(v).map(|v| s.announce.node_events = v)),
        "Events that are forwarded between Node processes and players, in both directions."),
    row("NODE_INTEROP_KEY", "node-interop-key", REDIS, Always("socket.io"),
        text("1 to 64 printable characters without space, {, }, *, ?, [, ] and \\", |s, v| {
            (!v.is_empty() && redis::is_valid_prefix(v)).then(|| s.announce.node_key = v.to_owned())
        }),
        "Prefix of the Node processes' Redis channels: their `key` option."),
    row("MIRROR_TAKEOVER", "mirror-takeover", REDIS, Always("false"),
        SettingKind::Switch { store: |s, v| s.redis.mirror_takeover = v },
        "Whether to overwrite and delete the rooms, queue, connections and logins that another cluster or the Node \
         server has written under REDIS_KEY_PREFIX. Use this when that server is permanently gone."),
    row("MIRROR_SWEEP", "mirror-sweep", REDIS, Always("5m"),
        text(LIFETIME, |s, v| {
            Lifetime::parse(v).map(|v| s.redis.mirror_sweep = Duration::from_millis(v.ms))
        }),
        "Interval at which all rooms, players and the queue are rewritten to Redis and orphaned keys are removed."),

    row("EMAIL_PROVIDER", "email-provider", MAIL, Unset("console in `dev`; in `run`, smtp if SMTP_HOST is set, and otherwise none"),
        text("console or smtp (SendGrid and Amazon SES have SMTP relays: use them through smtp)",
            |s, v| {
                s.mail.provider = match &*v.to_ascii_lowercase() {
                    "console" => MailProvider::Console,
                    "smtp" => MailProvider::Smtp,
                    _ => return None,
                };
                Some(())
            }),
        "How verification codes are delivered. `console` logs the emails instead of sending them, so anyone who reads \
         the logs can log in as any registered player. Without a provider, requests for a code are refused.")
        .shared(|s| (s.mail.provider == MailProvider::Smtp).to_string()),
    row("EMAIL_FROM", "email-from", MAIL, Always("noreply@yuuinih.com"),
        text("an email address", |s, v| {
            mail::is_address(v).then(|| s.mail.from = v.to_owned())
        }),
        "Sender address of emails. Bounces go to it only if you set it."),
    row("EMAIL_FROM_NAME", "email-from-name", MAIL,
        Unset("the id of the game, or Arcadia Eternity's name for its clients if EMAIL_FROM is the default"),
        text("1 to 64 characters", |s, v| {
            let is_valid = (1..=64).contains(&v.chars().count()) && !v.chars().any(char::is_control);
            is_valid.then(|| s.mail.from_name = Some(v.to_owned()))
        }),
        "Name of your game in emails: the sender's name, the end of the subject and the signature."),
    row("SMTP_HOST", "smtp-host", MAIL, Unset("none"),
        text("a host name or an IP address", |s, v| {
            ((1..=255).contains(&v.len()) && v.bytes().all(|b| b.is_ascii_graphic()))
                .then(|| s.mail.smtp_host = Some(v.to_owned()))
        }),
        "Host of the SMTP relay. Required if EMAIL_PROVIDER is \"smtp\"."),
    row("SMTP_PORT", "smtp-port", MAIL, Always("587"),
        number("", 1, 65_535, |s, n| s.mail.smtp_port = n as u16),
        "Port of the SMTP relay."),
    row("SMTP_SECURE", "smtp-secure", MAIL, Unset("true if SMTP_PORT is 465, otherwise false"),
        SettingKind::Switch { store: |s, v| s.mail.smtp_secure = Some(v) },
        "Whether the relay uses implicit TLS (port 465). Otherwise STARTTLS is used if the relay offers it, and \
         is required from then on, and before a password is sent to another host."),
    row("SMTP_CA_FILE", "smtp-ca-file", MAIL, Unset("none: only public CAs are trusted"),
        text("the path of a PEM file", |s, v| {
            (!v.is_empty()).then(|| s.mail.smtp_ca_file = Some(v.to_owned()))
        }),
        "Additional CA certificates to trust, or the relay's own certificate. If set, the relay must use TLS. If \
         not set, any certificate is accepted from a relay on the local host."),
    row("SMTP_HELO_NAME", "smtp-helo-name", MAIL, Unset("this host's fully qualified name, otherwise the domain of EMAIL_FROM"),
        text("a host name, or an IP address in brackets", |s, v| {
            mail::is_ehlo_name(v).then(|| s.mail.smtp_helo_name = Some(v.to_owned()))
        }),
        "Host name sent in the SMTP greeting. Strict relays require a name that resolves in DNS, such as \
         mail.example.com."),
    row("SMTP_USER", "smtp-user", MAIL, Unset("none: no authentication"),
        text("a non-empty string", |s, v| {
            (!v.is_empty()).then(|| s.mail.smtp_user = Some(v.to_owned()))
        }),
        "User name for the SMTP relay. Requires SMTP_PASS."),
    Setting {
        secret: true,
        ..row("SMTP_PASS", "smtp-pass", MAIL, Unset("none: no authentication"),
            secret("a non-empty string", |s, v| {
                (!v.is_empty()).then(|| s.mail.smtp_pass = Some(Secret::new(v)))
            }),
            "Password for the SMTP relay. Prefer the environment or the configuration file to the flag.")
    },
    row("EMAIL_CODES_PER_ADDRESS", "email-codes-per-address", MAIL, Always("5"),
        number("; 0 means no limit", 0, 1_000, |s, n| s.mail.codes_per_address = n as u32),
        "Maximum number of verification codes per email address per hour, across all nodes."),
    row("EMAIL_CODES_PER_IP", "email-codes-per-ip", MAIL, Always("600"),
        number("; 0 means no limit", 0, 100_000, |s, n| s.mail.codes_per_ip = n as u32),
        "Maximum number of verification code requests per client IP address (IPv6: one /64) per hour, across all \
         nodes. If not set, each player's codes are also limited."),
];
