//! The values that `--help` allows: each setting at both ends of its range and in each unit. `forms.rs` loads them.

use crate::setting::SettingKind;
use crate::{Mode, SETTINGS, Setting};

use super::load_with;

/// Other settings that a setting requires, according to `--help`.
const PREREQUISITES: &[(&str, &[(&str, &str)])] = &[
    ("PROXY_PROTOCOL", &[("TRUST_PROXY", "10.0.0.1")]),
    ("REDIS_PORT", &[("REDIS_HOST", "cache")]),
    ("REDIS_SENTINEL_MASTER", &[("REDIS_HOST", "watcher")]),
    ("SMTP_PORT", &[("SMTP_HOST", "mail")]),
    ("SMTP_USER", &[("SMTP_PASS", "secret")]),
    ("SMTP_PASS", &[("SMTP_USER", "ann")]),
    ("EMAIL_PROVIDER", &[("SMTP_HOST", "mail")]),
    ("NODE_INTEROP", &[("REDIS_HOST", "cache")]),
    ("SUPABASE_URL", &[("DATABASE_URL", "postgres://ann@db/game")]),
    ("PEERS", &[("NODE_ID", "1")]),
];

const LIFETIMES: &[&str] = &["1s", "1000", "1m", "1h", "1d", "1w", "1y", "100y", "5200w", "1 h"];
const LABELS: &[&str] = &["a", "az.AZ_09-"];
const DIRS: &[&str] = &["x", "/a folder/with a blank"];
const ADDRESSES: &[&str] = &["0.0.0.0:1", "[::1]:65535"];
const SECRETS: &[&str] = &["sixteen or more.", "\"a secret in quotes\""];
const WEBHOOK_SECRET: (&str, &str) = ("WEBHOOK_SECRET", "whsec_YWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFh");
const DATABASES: &[&str] = &[
    "postgres://ann:secret@db:5432/game",
    "postgres://ann@db/game?sslmode=disable",
    "postgres://ann@db/game?sslmode=prefer",
    "postgres://ann@db/game?sslmode=require",
    "postgres://ann@db/game?sslmode=verify-ca",
    "postgres://ann@db/game?sslmode=verify-full",
];

/// Returns the boundary values of a non-numeric setting, or all its keywords.
fn boundary_values(setting: &Setting) -> Vec<String> {
    let one_and_many = |item: &dyn Fn(usize) -> String, count| {
        vec![item(1), (1..=count).map(item).collect::<Vec<_>>().join(",")]
    };
    let texts: &[&str] = match (setting.name, setting.allowed()) {
        (_, allowed) if allowed.starts_with("a number with the unit s, m, h") => LIFETIMES,
        (_, allowed) if allowed.starts_with("1 to 64 characters from") => LABELS,
        (_, allowed) if allowed == "a directory path" => DIRS,
        (_, allowed) if allowed.starts_with("an IP address and a port") => ADDRESSES,
        ("CORS_ORIGIN", _) => return one_and_many(&|at| format!("https://{at}.example:{at}"), 100),
        ("PEERS", _) => return one_and_many(&|at| format!("{at}=host-{at}:65535"), 7),
        ("ADMIN_EMAILS", _) => return one_and_many(&|at| format!("a{at}@game.example"), 100),
        ("TRUST_PROXY", _) => &["10.0.0.1", "0.0.0.0/0,10.0.0.0/32,::/0,fd00::/128"],
        ("ANNOUNCE_EVENTS" | "NODE_INTEROP_EVENTS", _) => {
            return one_and_many(&|at| format!("news-{at}"), 64);
        }
        ("CLUSTER_INSTANCE_HOST" | "SMTP_HOST", _) => return vec!["h".into(), "h".repeat(255)],
        ("EMAIL_FROM_NAME", _) => return vec!["x".into(), "阿".repeat(64)],
        ("REDIS_KEY_PREFIX" | "NODE_INTEROP_KEY", _) => return vec!["x".into(), "x".repeat(64)],
        ("DATABASE_TAKEOVER", _) => return vec!["0a".repeat(16), "f".repeat(32)],
        ("EVENT_LIMITS", _) => &["ready=1", "GETSTATE=10000,createPrivateRoom:2"],
        ("BIND_HOST", _) => &["127.0.0.1", "::1"],
        ("CLIENT_IP_HEADER", _) => &["X-Forwarded-For", "forwarded", "CF-Connecting-IP"],
        ("PROXY_PROTOCOL", _) => &["detect", "require", "off"],
        ("GUEST_EXPIRES_IN", _) => &["1s", "1h", "90d", "1w", "100y"],
        ("GUEST_AUTH", _) => &["secret", "open", "token", "off"],
        ("WEBHOOK_URL", _) => &["http://hooks", "https://game.example:8443/hooks?key=1"],
        ("WEBHOOK_SECRET" | "WEBHOOK_SECRET_PREVIOUS", _) => {
            return vec![WEBHOOK_SECRET.1.into(), format!("whsec_{}YQ==", "YWFh".repeat(21))];
        }
        (
            "EXTERNAL_LOGIN_SECRET"
            | "EXTERNAL_LOGIN_SECRET_PREVIOUS"
            | "BACKEND_SECRET"
            | "BACKEND_SECRET_PREVIOUS"
            | "DEPLOY_SECRET"
            | "DEPLOY_SECRET_PREVIOUS",
            _,
        ) => {
            return vec!["5d1c9f0e7b3a48c2a6e4f19b8d07c35e".into()];
        }
        ("REDIS_SENTINEL_MASTER", _) => &["mymaster"],
        ("SMTP_CA_FILE", _) => DIRS,
        ("NODEJS_PATHS", _) => &["node", "/a/node,/b/node,/d/node,/e/node"],
        ("SMTP_HELO_NAME", _) => &["mail", "mail.example.com", "[10.0.0.1]"],
        ("EMAIL_PROVIDER", _) => &["console", "smtp"],
        ("EMAIL_FROM", _) => &["a@b.example"],
        ("LOG_FORMAT", _) => &["pretty", "json"],
        ("PEER_TLS", _) => &["off", "prefer", "require"],
        ("LOG_LEVEL", _) => {
            &["off", "error", "warn", "info", "debug", "trace", "info,serverv2_raft=debug"]
        }
        ("DATABASE_URL" | "SUPABASE_DB_URL", _) => DATABASES,
        ("OTEL_EXPORTER_OTLP_ENDPOINT" | "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", _) => {
            &["http://collector:4318", "https://collector.example/v1/traces"]
        }
        ("OTEL_EXPORTER_OTLP_PROTOCOL" | "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", _) => {
            &["http/json", "http/protobuf"]
        }
        ("OTEL_EXPORTER_OTLP_HEADERS" | "OTEL_EXPORTER_OTLP_TRACES_HEADERS", _) => {
            &["api-key=a%20secret", "a=1,b=2"]
        }
        (_, allowed) if allowed == "none or gzip" => &["none", "gzip"],
        (name, allowed) if name.starts_with("OTEL_") && allowed == "a file path" => DIRS,
        ("OTEL_TRACES_EXPORTER", _) => &["otlp", "none"],
        ("OTEL_PROPAGATORS", _) => &["tracecontext,baggage", "none"],
        ("OTEL_SERVICE_NAME", _) => &["battles"],
        ("OTEL_RESOURCE_ATTRIBUTES", _) => {
            return one_and_many(&|at| format!("key{at}=a%20value"), 20);
        }
        ("OTEL_TRACES_SAMPLER", _) => &["always_on", "always_off", "parentbased_traceidratio"],
        ("OTEL_TRACES_SAMPLER_ARG", _) => &["0", "0.25", "1"],
        ("REDIS_URL", _) => &[
            "redis://cache",
            "redis://ann:secret@cache:6379/1",
            "rediss://cache:6380",
            "redis://a:1,b:2",
        ],
        ("REDIS_HOST", _) => &["cache", "10.0.0.1"],
        ("REDIS_USER" | "REDIS_SENTINEL_USER" | "SMTP_USER", _) => &["ann"],
        ("SUPABASE_URL" | "REDIS_MAX_RETRIES", _) => &["anything"],
        ("REDIS_ENABLE_READY_CHECK" | "REDIS_LAZY_CONNECT", _) => &["false", "anything"],
        (name, allowed) => panic!("add boundary values for {name} here; allowed: {allowed}"),
    };
    texts.iter().map(|text| (*text).to_owned()).collect()
}

pub(super) fn allowed(setting: &Setting) -> Vec<String> {
    match setting.kind {
        SettingKind::Number { min, max, .. } => vec![min.to_string(), max.to_string()],
        SettingKind::Switch { .. } => vec!["true".into(), "false".into()],
        SettingKind::Secret { .. } if setting.allowed().starts_with("at least 32 visible") => {
            boundary_values(setting)
        }
        SettingKind::Secret { .. } => SECRETS.iter().map(|text| (*text).to_owned()).collect(),
        SettingKind::Text { .. } | SettingKind::List { .. } => boundary_values(setting),
    }
}

/// Returns an environment in which the setting can have any of its values.
pub(super) fn prerequisites(setting: &Setting) -> Vec<(&'static str, &'static str)> {
    let secrets = [
        ("JWT_SECRET", "tell nobody at all"),
        ("CLUSTER_SECRET", "a shared secret of nodes"),
        WEBHOOK_SECRET,
    ];
    let needed = PREREQUISITES.iter().filter(|(name, _)| *name == setting.name).flat_map(|it| it.1);
    secrets.iter().chain(needed).filter(|(name, _)| *name != setting.name).copied().collect()
}

#[test]
fn numbers_just_out_of_range_are_rejected() {
    for setting in SETTINGS.iter().filter(|it| !it.ignores_invalid_values()) {
        let SettingKind::Number { min, max, .. } = setting.kind else { continue };
        for value in [min.checked_sub(1), max.checked_add(1)].into_iter().flatten() {
            let value = value.to_string();
            let given = [(setting.name, &*value)];
            let error =
                load_with(Mode::Run, &given, &[], None).expect_err("the value is out of range");
            assert!(error.to_string().contains(setting.name), "{error}");
        }
    }
}
