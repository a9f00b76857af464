//! Settings of the services that the server uses: database, Redis, mail relay.

use std::time::Duration;

use super::{EVENTS, LIFETIME, MS};
use crate::addresses::{mail, redis};
use crate::announce::events;
use crate::setting::Preset::{Always, Unset};
use crate::setting::{Kind, Setting, list, number, row, secret, text};
use crate::{Lifetime, MailProvider, Sampler, Secret, traces};

const MAIL: &str = "E-mail";
const DATABASE: &str = "Database";
const REDIS: &str = "Redis";
const TRACES: &str = "Traces";

const DATABASE_URL: &str = "postgres://USER:PASSWORD@HOST:PORT/DATABASE, with ?sslmode=disable, allow, prefer, \
    require, verify-ca or verify-full; several as HOST:PORT,HOST:PORT";
const REDIS_URL: &str = "redis://USER:PASSWORD@HOST:PORT/DB, rediss:// for TLS; several of one Redis Cluster \
    as redis://HOST:PORT,HOST:PORT";

#[rustfmt::skip]
pub(super) const ROWS: &[Setting] = &[
    Setting {
        secret: true,
        ..row("DATABASE_URL", "database-url", DATABASE, Unset("none: players are kept in the cluster's own records"),
            text(DATABASE_URL, |s, v| {
                (!v.is_empty()).then(|| s.database.url = Some(Secret::new(v)))
            }),
            "PostgreSQL database in which players, their addresses and codes are kept; missing tables are \
             made, existing ones adopted. The same on all nodes, from the cluster's first start on. Better \
             given in the environment or the file than as a flag.")
    },
    Setting {
        secret: true,
        ..row("SUPABASE_DB_URL", "supabase-db-url", DATABASE, Unset("none"),
            text(DATABASE_URL, |s, v| {
                (!v.is_empty()).then(|| s.database.supabase_url = Some(Secret::new(v)))
            }),
            "Another name for DATABASE_URL.")
    },
    row("SUPABASE_URL", "supabase-url", DATABASE, Unset("none"),
        text("a URL, which is not used", |s, v| {
            s.database.api_named = true;
            (!v.is_empty()).then_some(())
        }),
        "A setting of the existing server, which speaks HTTP to its database. Here DATABASE_URL is needed: \
         with this one alone the server does not start, and says where to find that."),
    row("DATABASE_CONNECTIONS_MAX", "database-connections-max", DATABASE, Always("10"),
        number("", 1, 1_000, |s, n| s.database.connections_max = n as u32),
        "Connections to the database that this node may have open."),

    Setting {
        secret: true,
        ..row("REDIS_URL", "redis-url", REDIS, Unset("none: no Redis is used"),
            text(REDIS_URL, |s, v| {
                redis::Address::parse(v).ok().map(|address| s.redis.address = Some(address))
            }),
            "A Redis in which other services see this cluster. The same on all nodes. Nothing of the game waits \
             for it. Better given in the environment or the file than as a flag.")
    },
    row("REDIS_HOST", "redis-host", REDIS, Unset("none"),
        text("a host name or an IP address", |s, v| {
            redis::Address::parse(&format!("redis://{v}:6379")).ok()?;
            (!v.is_empty()).then(|| s.redis.host = Some(v.to_owned()))
        }),
        "The same in parts, instead of REDIS_URL."),
    row("REDIS_PORT", "redis-port", REDIS, Always("6379"),
        number("", 1, 65_535, |s, n| s.redis.port = n as u16),
        "Used with REDIS_HOST."),
    row("REDIS_USER", "redis-user", REDIS, Unset("the default user"),
        text("a name", |s, v| (!v.is_empty()).then(|| s.redis.user = Some(v.to_owned()))),
        "Used with REDIS_HOST and REDIS_PASSWORD."),
    Setting {
        secret: true,
        ..row("REDIS_PASSWORD", "redis-password", REDIS, Unset("none"),
            secret("any text", |s, v| (!v.is_empty()).then(|| s.redis.password = Some(Secret::new(v)))),
            "Used with REDIS_HOST.")
    },
    row("REDIS_DB", "redis-db", REDIS, Always("0"),
        number("", 0, 1_000_000, |s, n| s.redis.db = n),
        "Number of the database; used with REDIS_HOST. A Redis Cluster has only 0."),
    row("REDIS_TLS", "redis-tls", REDIS, Always("false"),
        Kind::Switch { put: |s, v| s.redis.tls = v },
        "Whether to speak TLS; used with REDIS_HOST."),
    row("REDIS_SENTINEL_MASTER", "redis-sentinel-master", REDIS, Unset("none: the servers themselves are named"),
        text("a name as in `sentinel monitor NAME`", |s, v| {
            let fine = !v.is_empty() && v.bytes().all(|byte| byte.is_ascii_graphic());
            fine.then(|| s.redis.sentinel_master = Some(v.to_owned()))
        }),
        "What Redis Sentinels call the primary, often mymaster. REDIS_URL then has the addresses of the Sentinels, with user, \
         password and database of the servers that they watch."),
    row("REDIS_SENTINEL_USER", "redis-sentinel-user", REDIS, Unset("the default user"),
        text("a name", |s, v| (!v.is_empty()).then(|| s.redis.sentinel_user = Some(v.to_owned()))),
        "User name at the Sentinels; used with REDIS_SENTINEL_PASSWORD."),
    Setting {
        secret: true,
        ..row("REDIS_SENTINEL_PASSWORD", "redis-sentinel-password", REDIS, Unset("none"),
            secret("any text", |s, v| {
                (!v.is_empty()).then(|| s.redis.sentinel_password = Some(Secret::new(v)))
            }),
            "Password at the Sentinels, if they have one.")
    },
    row("REDIS_KEY_PREFIX", "redis-key-prefix", REDIS, Always("arcadia:"),
        text("at most 64 printable characters without space, {, } and *", |s, v| {
            redis::is_prefix(v).then(|| s.redis.key_prefix = v.to_owned())
        }),
        "What stands before all keys."),
    row("REDIS_TIMEOUT_MS", "redis-timeout-ms", REDIS, Always("200"),
        number(MS, 10, 10_000, |s, n| s.redis.timeout = Duration::from_millis(n)),
        "Who has not answered after so long is taken for dead."),
    row("REDIS_RETRY_DELAY", "redis-retry-delay", REDIS, Always("100"),
        number(MS, 0, 86_400_000, |s, n| s.redis.retry_delay = Duration::from_millis(n)),
        "Pause after the first failed try to connect. It grows to a second, or is a second from the beginning if this \
         is more."),
    row("REDIS_MAX_RETRIES", "redis-max-retries", REDIS, Unset("none"),
        text("any text, which is not used", |s, v| {
            s.redis.retries_given = true;
            (!v.is_empty()).then_some(())
        }),
        "A setting of the existing server, ignored with a warning: no call is repeated."),
    row("REDIS_ENABLE_READY_CHECK", "redis-enable-ready-check", REDIS, Always("true"),
        text("false or anything else", |s, v| {
            s.redis.ready_check = v != "false";
            (!v.is_empty()).then_some(())
        }),
        "A setting of the existing server; `false` is ignored with a warning: it is always asked whether Redis is ready."),
    row("REDIS_LAZY_CONNECT", "redis-lazy-connect", REDIS, Always("false"),
        text("false or anything else", |s, v| {
            s.redis.lazy_connect = v != "false";
            (!v.is_empty()).then_some(())
        }),
        "A setting of the existing server; all but `false` is ignored with a warning: Redis is connected to at once."),
    row("REDIS_SESSION_TOKENS", "redis-session-tokens", REDIS, Always("false"),
        Kind::Switch { put: |s, v| s.redis.session_tokens = v },
        "Whether session:* has the tokens themselves, as at the existing server, and not only their ids. Whoever can \
         read that Redis, its replicas or its backups can then act as any player who is logged in."),
    row("NODE_INTEROP", "node-interop", REDIS, Always("false"),
        Kind::Switch { put: |s, v| s.announce.node_interop = v },
        "Whether Node processes with @socket.io/redis-emitter or @socket.io/redis-adapter at this Redis are \
         heard, and hear what is announced here. Whoever reaches the Redis can then emit to players."),
    row("NODE_INTEROP_EVENTS", "node-interop-events", REDIS, Always("announcement"),
        list(EVENTS, |s, v| events(v).map(|v| s.announce.node_events = v)),
        "Events that pass between Node processes and players, in both directions."),
    row("NODE_INTEROP_KEY", "node-interop-key", REDIS, Always("socket.io"),
        text("1 to 64 printable characters without space, {, }, *, ?, [, ] and \\", |s, v| {
            (!v.is_empty() && redis::is_prefix(v)).then(|| s.announce.node_key = v.to_owned())
        }),
        "What the channels of the Node processes begin with: their option `key`."),
    row("MIRROR_TAKEOVER", "mirror-takeover", REDIS, Always("false"),
        Kind::Switch { put: |s, v| s.redis.mirror_takeover = v },
        "Whether to overwrite what another cluster has written of its rooms, queue and connections: for when that \
         cluster is gone for good."),
    row("MIRROR_SWEEP", "mirror-sweep", REDIS, Always("5m"),
        text(LIFETIME, |s, v| {
            Lifetime::parse(v).map(|v| s.redis.mirror_sweep = Duration::from_millis(v.ms))
        }),
        "How often all rooms, players and the queue are written to Redis again, and what does not belong there is \
         removed."),

    row("OTEL_EXPORTER_OTLP_ENDPOINT", "otel-exporter-otlp-endpoint", TRACES, Unset("none: nothing is traced"),
        text("an address like http://collector:4318", |s, v| {
            traces::address(v).map(|v| s.traces.endpoint = Some(v))
        }),
        "The OpenTelemetry collector that is sent traces, as JSON over HTTP: one for each event of a player, from his \
         socket through the log to the other player's. The same on all nodes."),
    row("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "otel-exporter-otlp-traces-endpoint", TRACES,
        Unset("/v1/traces at OTEL_EXPORTER_OTLP_ENDPOINT"),
        text("an address with its path, like http://collector:4318/v1/traces", |s, v| {
            traces::address(v).map(|v| s.traces.traces_endpoint = Some(v))
        }),
        "The same, for a collector that takes traces elsewhere."),
    Setting {
        secret: true,
        ..row("OTEL_EXPORTER_OTLP_HEADERS", "otel-exporter-otlp-headers", TRACES, Unset("none"),
            text("name=value between commas", |s, v| {
                traces::headers(v).map(|_| s.traces.headers = Some(Secret::new(v)))
            }),
            "Headers that the collector wants, such as a key.")
    },
    row("OTEL_EXPORTER_OTLP_PROTOCOL", "otel-exporter-otlp-protocol", TRACES, Unset("http/json"),
        text("http/json, http/protobuf or grpc", |s, v| {
            if v == "grpc" {
                s.remarks.push("OTEL_EXPORTER_OTLP_PROTOCOL is grpc: traces are sent as http/json, which collectors take at \
                    port 4318".into());
            }
            matches!(v, "http/json" | "http/protobuf" | "grpc").then_some(())
        }),
        "Only http/json is spoken. Every collector takes it where it takes http/protobuf."),
    row("OTEL_SERVICE_NAME", "otel-service-name", TRACES, Always("serverv2"),
        text("a name", |s, v| (!v.is_empty()).then(|| s.traces.service = Some(v.to_owned()))),
        "What the service is called in traces."),
    row("OTEL_RESOURCE_ATTRIBUTES", "otel-resource-attributes", TRACES, Unset("none"),
        list("name=value", |s, v| traces::attributes(v).map(|v| s.traces.resource = v)),
        "What else is said of the service in traces."),
    row("OTEL_TRACES_SAMPLER", "otel-traces-sampler", TRACES, Always("parentbased_always_on"),
        text("always_on, always_off or traceidratio, also with parentbased_ before it", |s, v| {
            Sampler::parse(v).map(|v| s.traces.sampler = v)
        }),
        "Which events are traced. The same on all nodes."),
    row("OTEL_TRACES_SAMPLER_ARG", "otel-traces-sampler-arg", TRACES, Unset("1: all"),
        text("a number from 0 to 1", |s, v| {
            let part = v.parse::<f64>().ok().filter(|part| (0.0..=1.0).contains(part));
            part.map(|part| s.traces.ratio = Some(part))
        }),
        "With traceidratio: which part of the events is traced."),
    row("OTEL_SDK_DISABLED", "otel-sdk-disabled", TRACES, Always("false"),
        Kind::Switch { put: |s, v| s.traces.disabled = v },
        "Whether there are no traces, whatever else is set."),

    row("EMAIL_PROVIDER", "email-provider", MAIL, Always("console"),
        text("console or smtp (SendGrid and Amazon SES have SMTP relays: use them through smtp)",
            |s, v| {
                s.mail.provider = match &*v.to_ascii_lowercase() {
                    "console" => MailProvider::Console,
                    "smtp" => MailProvider::Smtp,
                    _ => return None,
                };
                Some(())
            }),
        "Who sends verification codes. `console` writes the mails to the log and sends nothing."),
    row("EMAIL_FROM", "email-from", MAIL, Always("noreply@yuuinih.com"),
        text("an e-mail address", |s, v| {
            mail::is_address(v).then(|| s.mail.from = v.to_owned())
        }),
        "The address that mails come from."),
    row("EMAIL_FROM_NAME", "email-from-name", MAIL, Always("阿卡迪亚永恒"),
        text("1 to 64 characters", |s, v| {
            let fine = (1..=64).contains(&v.chars().count()) && !v.chars().any(char::is_control);
            fine.then(|| s.mail.from_name = v.to_owned())
        }),
        "The name beside EMAIL_FROM."),
    row("SMTP_HOST", "smtp-host", MAIL, Unset("none"),
        text("a host name or an IP address", |s, v| {
            ((1..=255).contains(&v.len()) && v.bytes().all(|b| b.is_ascii_graphic()))
                .then(|| s.mail.smtp_host = Some(v.to_owned()))
        }),
        "The SMTP relay. Needed with EMAIL_PROVIDER \"smtp\"."),
    row("SMTP_PORT", "smtp-port", MAIL, Always("587"),
        number("", 1, 65_535, |s, n| s.mail.smtp_port = n as u16),
        "Port of the SMTP relay."),
    row("SMTP_SECURE", "smtp-secure", MAIL, Unset("true with SMTP_PORT 465, else false"),
        Kind::Switch { put: |s, v| s.mail.smtp_secure = Some(v) },
        "Whether the relay speaks TLS from the first byte (port 465). If not, STARTTLS is used where \
         the relay offers it, and must be offered before a password is sent to another machine."),
    row("SMTP_CA_FILE", "smtp-ca-file", MAIL, Unset("none: public authorities alone"),
        text("path of a PEM file", |s, v| {
            (!v.is_empty()).then(|| s.mail.smtp_ca_file = Some(v.to_owned()))
        }),
        "Certificates of further authorities, or of the relay itself. With it a relay must speak TLS; without it \
         one on this machine may have any certificate."),
    row("SMTP_HELO_NAME", "smtp-helo-name", MAIL, Unset("this machine's full name, else the domain of EMAIL_FROM"),
        text("a host name, or an IP address in brackets", |s, v| {
            mail::is_greeting(v).then(|| s.mail.smtp_helo_name = Some(v.to_owned()))
        }),
        "The name with which the relay is greeted. Strict ones want one that DNS knows, as mail.example.com."),
    row("SMTP_USER", "smtp-user", MAIL, Unset("none: no login"),
        text("a text that is not empty", |s, v| {
            (!v.is_empty()).then(|| s.mail.smtp_user = Some(v.to_owned()))
        }),
        "User name at the SMTP relay; goes with SMTP_PASS."),
    Setting {
        secret: true,
        ..row("SMTP_PASS", "smtp-pass", MAIL, Unset("none: no login"),
            secret("a text that is not empty", |s, v| {
                (!v.is_empty()).then(|| s.mail.smtp_pass = Some(Secret::new(v)))
            }),
            "Password at the SMTP relay. Better given in the environment or the file than as a flag.")
    },
    row("EMAIL_CODES_PER_ADDRESS", "email-codes-per-address", MAIL, Always("5"),
        number("; 0: no limit", 0, 1_000, |s, n| s.mail.codes_per_address = n as u32),
        "Verification codes that one e-mail address is sent in an hour, over all nodes."),
    row("EMAIL_CODES_PER_IP", "email-codes-per-ip", MAIL, Always("20"),
        number("; 0: no limit", 0, 100_000, |s, n| s.mail.codes_per_ip = n as u32),
        "Verification codes that one client's IP address (IPv6: its /64) is let ask for in an hour, \
         over all nodes."),
];
