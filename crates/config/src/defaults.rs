//! Defaults that adapt to related settings, so that any one setting can be set alone to either end of its range.

use std::time::Duration;

use super::{Settings, mail};

/// Adjusts the defaults that would conflict with an explicitly set value.
pub(super) fn adjust(settings: &mut Settings, given: &dyn Fn(&str) -> bool) {
    if !given("RAFT_ELECTION_MIN_MS") {
        let mut min = settings.raft_election_min;
        if given("RAFT_HEARTBEAT_MS") {
            min = min.max(settings.raft_heartbeat * 2);
        }
        if given("RAFT_ELECTION_MAX_MS") {
            min = min.min(settings.raft_election_max.saturating_sub(Duration::from_millis(1)));
        }
        settings.raft_election_min = min;
    }
    if !given("RAFT_ELECTION_MAX_MS") {
        settings.raft_election_max = settings.raft_election_max.max(settings.raft_election_min * 2);
    }
    if !given("RAFT_HEARTBEAT_MS") {
        settings.raft_heartbeat = settings.raft_heartbeat.min(settings.raft_election_min / 2);
    }
    if !given("PLAYER_EVENTS_PER_SECOND") {
        // A player's burst allowance is three seconds' worth of events.
        let player_rate_min =
            settings.socket_events_burst.max(3 * settings.socket_events_per_second);
        settings.player_events_per_second = settings.player_events_per_second.max(player_rate_min);
    }
    if !given("GUEST_AUTH") && settings.mode == super::Mode::Dev {
        settings.auth.guests = super::GuestAuth::Secret;
    }
    if !given("EMAIL_PROVIDER") {
        settings.mail.provider = mail::default_provider(settings.mode, &settings.mail);
    }
    if !given("EMAIL_FROM") {
        settings.mail.has_default_from = true;
        settings.warnings.extend(mail::default_sender_warning(settings.mode, &settings.mail));
    }
    settings.auth.has_explicit_rate_auth = given("RATE_LIMIT_AUTH");
    settings.auth.has_explicit_rate_email = given("RATE_LIMIT_EMAIL");
    settings.auth.has_explicit_codes_per_ip = given("EMAIL_CODES_PER_IP");
    settings.reports.has_explicit_retention = given("BATTLE_REPORT_RETENTION");
    settings.reports.has_explicit_abandonment = given("BATTLE_ABANDONED_AFTER");
    settings.has_explicit_keep_entries = given("RAFT_KEEP_ENTRIES");
    settings.has_explicit_time_limits = given("TURN_TIME_LIMIT") || given("TOTAL_TIME_LIMIT");
    settings.has_explicit_grace = given("DISCONNECT_GRACE_PERIOD_TTL");
    if !given("TOTAL_TIME_LIMIT") {
        settings.total_time_limit = settings.total_time_limit.max(settings.turn_time_limit);
    } else if !given("TURN_TIME_LIMIT") {
        settings.turn_time_limit = settings.turn_time_limit.min(settings.total_time_limit);
    }
}
