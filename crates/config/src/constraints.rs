//! Constraints that involve several settings.

use super::{Mode, SettingError, Settings, guessable, mail, peers, proxies};

/// Adds a problem for each constraint that does not hold.
pub(super) fn check_constraints(settings: &Settings, problems: &mut Vec<SettingError>) {
    if settings.webhooks.url.is_some() && settings.webhooks.secret.is_none() {
        let text = "WEBHOOK_SECRET is not set: WEBHOOK_URL needs it; create one with `echo whsec_$(openssl rand -base64 32)`";
        problems.push(SettingError::text(text.into()));
    }
    let loopback = settings.bind_host.is_loopback();
    let host = settings.bind_host;
    match settings.mode {
        Mode::Dev if !loopback => problems.push(SettingError::text(format!(
            "BIND_HOST is \"{host}\": `dev` listens only on loopback addresses (127.0.0.1, ::1), because it \
             requires no secrets; use `run` to listen on other addresses"
        ))),
        Mode::Run if settings.cluster_enabled => {
            if settings.jwt_secret.is_none() {
                problems.push(SettingError::text(
                    "JWT_SECRET is not set: in cluster mode all nodes must sign tokens with the same \
                     secret; set it, or set CLUSTER_ENABLED to \"false\" for a single node"
                        .into(),
                ));
            }
            if !loopback && settings.cluster_secret.is_none() {
                problems.push(SettingError::text(format!(
                    "CLUSTER_SECRET is not set and BIND_HOST is \"{host}\": on a non-loopback address, nodes must \
                     authenticate each other; set it, or bind to 127.0.0.1, or set CLUSTER_ENABLED to \"false\" \
                     for a single node"
                )));
            }
        }
        Mode::Dev | Mode::Run => {}
    }
    if let (Mode::Dev, Some(agent)) = (settings.mode, settings.agent_bind)
        && !agent.ip().is_loopback()
    {
        problems.push(SettingError::text(format!(
            "AGENT_BIND is \"{agent}\": `dev` listens only on loopback addresses (127.0.0.1, ::1)"
        )));
    }
    if let (Mode::Dev, Some(console)) = (settings.mode, settings.pages.console_bind)
        && !console.ip().is_loopback()
    {
        problems.push(SettingError::text(format!(
            "CONSOLE_BIND is \"{console}\": `dev` listens only on loopback addresses (127.0.0.1, ::1)"
        )));
    }
    guessable::check(settings, problems);
    peers::check(settings, problems);
    proxies::check(settings, problems);
    mail::check(&settings.mail, problems);
    let (min, max) = (settings.raft_election_min, settings.raft_election_max);
    if min >= max {
        problems.push(SettingError::text(format!(
            "RAFT_ELECTION_MIN_MS is \"{}\": expected less than RAFT_ELECTION_MAX_MS (\"{}\")",
            min.as_millis(),
            max.as_millis()
        )));
    }
    if settings.raft_heartbeat * 2 > min {
        problems.push(SettingError::text(format!(
            "RAFT_HEARTBEAT_MS is \"{}\": expected at most half of RAFT_ELECTION_MIN_MS (\"{}\"), so that one \
             lost heartbeat does not start an election",
            settings.raft_heartbeat.as_millis(),
            min.as_millis()
        )));
    }
    if settings.turn_time_limit > settings.total_time_limit {
        problems.push(SettingError::text(format!(
            "TURN_TIME_LIMIT is \"{}\": expected at most TOTAL_TIME_LIMIT (\"{}\")",
            settings.turn_time_limit.as_secs(),
            settings.total_time_limit.as_secs()
        )));
    }
}
