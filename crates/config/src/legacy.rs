//! Environment variables of the Node server that have no effect here. Setting one produces a warning that names its
//! replacement, if there is one.

use std::ffi::OsString;

use super::{normalise, platform};

/// Variables that have a replacement, with a hint about it.
pub(super) const REPLACED: &[(&[&str], &str)] = &[
    (
        &["SUPABASE_ANON_KEY", "SUPABASE_SERVICE_KEY"],
        "use DATABASE_URL to connect directly to the database",
    ),
    (
        &["SENDGRID_API_KEY", "AWS_SES_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
        "use SMTP_HOST to send email through an SMTP relay",
    ),
    (
        &[
            "EMAIL_SMTP_HOST",
            "EMAIL_SMTP_PORT",
            "EMAIL_SMTP_SECURE",
            "EMAIL_SMTP_USER",
            "EMAIL_SMTP_PASS",
            "EMAIL_SMTP_PASSWORD",
            "EMAIL_FROM_ADDRESS",
        ],
        "use SMTP_HOST, SMTP_PORT, SMTP_SECURE, SMTP_USER, SMTP_PASS and EMAIL_FROM",
    ),
    (
        &[
            "CLUSTER_HEARTBEAT_INTERVAL",
            "CLUSTER_HEALTH_CHECK_INTERVAL",
            "CLUSTER_FAILOVER_TIMEOUT",
        ],
        "use NODE_GONE_AFTER_MS to set when a node is marked dead",
    ),
    (&["GRPC_PORT", "GRPC_BIND_ADDRESS"], "use PEERS and PEER_BIND to connect the nodes"),
    (&["RECONNECT_WINDOW_TTL"], "use DISCONNECT_GRACE_PERIOD_TTL to set the time to reconnect"),
    (&["NODE_ENV"], "use LOG_LEVEL to control logging"),
];

/// Variables that have no equivalent here.
pub(super) const UNSUPPORTED: &[&str] = &[
    "CLUSTER_INSTANCE_REGION",
    "BATTLE_SERVER_URL",
    "FLY_APP_NAME",
    "FLY_REGION",
    "FLY_PRIVATE_IP",
    "SERVICE_INSTANCE_HEARTBEAT_TTL",
    "SERVICE_INSTANCE_DATA_TTL",
    "PLAYER_SESSION_CONNECTION_TTL",
    "ACTIVE_PLAYER_INDEX_TTL",
    "SESSION_DATA_TTL",
    "SESSION_INDEX_TTL",
    "WAITING_ROOM_TTL",
    "ACTIVE_ROOM_TTL",
    "ENDED_ROOM_TTL",
    "ROOM_INDEX_TTL",
    "MATCHMAKING_QUEUE_ENTRY_TTL",
    "MATCHMAKING_QUEUE_INDEX_TTL",
    "AUTH_BLACKLIST_TTL",
    "DEFAULT_LOCK_TTL",
    "MATCHMAKING_LOCK_TTL",
    "ROOM_ACTION_LOCK_TTL",
    "PLAYER_ACTION_LOCK_TTL",
    "ACTIVE_BATTLE_TTL",
    "COMPLETED_BATTLE_TTL",
    "SINGLE_INSTANCE_INMEMORY_REDIS",
    "REDIS_COST_OPTIMIZATION",
    "ENABLE_REDIS_METRICS_STORAGE",
    "ENABLE_REDIS_ALERT_STORAGE",
    "BATTLE_FORWARD_FAILOVER_THRESHOLD",
    "BATTLE_FORWARD_FAILOVER_WINDOW_MS",
    "LB_WEIGHT_CPU",
    "LB_WEIGHT_MEMORY",
    "LB_WEIGHT_BATTLES",
    "LB_WEIGHT_CONNECTIONS",
    "LB_WEIGHT_RESPONSE_TIME",
    "LB_WEIGHT_ERROR_RATE",
    "LB_THRESHOLD_CPU_HIGH",
    "LB_THRESHOLD_MEMORY_HIGH",
    "LB_THRESHOLD_BATTLES_MAX",
    "LB_THRESHOLD_CONNECTIONS_MAX",
    "LB_THRESHOLD_RESPONSE_TIME_MAX",
    "LB_THRESHOLD_ERROR_RATE_MAX",
    "LB_PREFER_SAME_REGION",
    "LB_ENABLE_THRESHOLD_FILTERING",
];

/// Returns the warnings for the variables that are set. Variables with the same hint share one warning.
pub(super) fn warnings(env: &dyn Fn(&str) -> Option<OsString>) -> Vec<String> {
    let is_set = |name: &&&str| {
        let value = env(name);
        let text = value.as_ref().map(|value| value.to_string_lossy()).unwrap_or_default();
        !normalise::trimmed(&text).is_empty() && platform::service_link_port(&text).is_none()
    };
    let unsupported = (UNSUPPORTED, "this server has no equivalent");
    let all = REPLACED.iter().copied().chain([unsupported]);
    all.filter_map(|(names, hint)| {
        let names: Vec<&str> = names.iter().filter(is_set).copied().collect();
        (!names.is_empty()).then(|| format!("{} (Node server): ignored; {hint}", names.join(", ")))
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SETTINGS;

    #[test]
    fn legacy_variables_produce_a_warning_and_are_not_settings() {
        let names = REPLACED.iter().flat_map(|(names, _)| *names).chain(UNSUPPORTED);
        for name in names {
            assert!(
                SETTINGS.iter().all(|setting| setting.name != *name),
                "{name} is a real setting"
            );
            let env = |value: &'static str| {
                move |key: &str| (key == *name).then(|| OsString::from(value))
            };
            let messages = warnings(&env("x7Q"));
            assert!(messages.len() == 1 && messages[0].starts_with(name), "{messages:?}");
            assert!(!messages[0].contains("x7Q"), "the value may be a secret");
            assert_eq!(warnings(&env(" \r")), Vec::<String>::new());
        }
    }
}
