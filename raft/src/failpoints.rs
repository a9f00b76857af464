//! Failpoints at which tests crash this process or change its behaviour. Compiled only with the `failpoints` feature,
//! which only tests enable.
//!
//! Configure them with the `FAILPOINTS` environment variable, in the syntax of the `fail` crate:
//! `FAILPOINTS=committed=return(my-request-id)`.

use std::sync::{Once, OnceLock};

use fail::{FailScenario, fail_point};
use serverv2_machine::Entry;

/// Reads the failpoint configuration, once.
pub(crate) fn arm() {
    static ARMED: Once = Once::new();
    // Leak the scenario, so that the failpoints stay active for the life of the process.
    ARMED.call_once(|| std::mem::forget(FailScenario::setup()));
}

/// Called when an entry is committed, before any reply is sent. Aborts the process if a request has the configured
/// client key, or a command that is displayed as that text.
pub(crate) fn committed(entry: &Entry) {
    fail_point!("committed", |target: Option<String>| {
        let mut commands = entry.proposals.iter().map(|proposal| proposal.command.to_string());
        if has_request(entry, target.as_deref()) || commands.any(|it| Some(it) == target) {
            std::process::abort();
        }
    });
}

/// Called when openraft appends an entry. Panics in openraft's task if a request has the configured client key.
pub(crate) fn appended(entry: &Entry) {
    fail_point!("appended", |target| {
        assert!(!has_request(entry, target.as_deref()), "consensus failpoint triggered");
    });
}

fn has_request(entry: &Entry, name: Option<&str>) -> bool {
    let keys = entry.proposals.iter().filter_map(|proposal| proposal.client_key.as_ref());
    keys.map(|scoped| scoped.key.as_str()).any(|key| Some(key) == name)
}

/// Returns the milliseconds by which the leader advances log time: the contents of the configured file, which is then
/// deleted.
pub(crate) fn skipped_ms() -> u64 {
    fail_point!("skip", |path: Option<String>| {
        let take = |path: String| {
            let ms = std::fs::read_to_string(&path).ok()?.parse().ok()?;
            std::fs::remove_file(path).ok().map(|()| ms)
        };
        path.and_then(take).unwrap_or(0)
    });
    0
}

/// Returns whether the effect feed should behave as if it were full.
pub(crate) fn feed_is_full() -> bool {
    fail_point!("feed", |_| true);
    false
}

/// Returns whether the state machine's table of nodes should be treated as nearly full.
pub(crate) fn node_table_is_nearly_full() -> bool {
    fail_point!("crowded", |_| true);
    false
}

/// Returns the feature level of the older build that this process emulates, including what that build cannot decode or
/// send. Set by the `SERVERV2_PRETEND_LEVEL` environment variable.
pub(crate) fn emulated_level() -> Option<u32> {
    static EMULATED: OnceLock<Option<u32>> = OnceLock::new();
    *EMULATED.get_or_init(|| {
        let level = std::env::var("SERVERV2_PRETEND_LEVEL").ok()?.parse().ok()?;
        assert!(level >= serverv2_machine::SERVED_LEVEL_MIN, "level {level} is never served");
        Some(level)
    })
}

/// Called at each step of a recovery. Aborts the process at the configured step.
pub(crate) fn recovery(step: &str) {
    fail_point!("recovery", |target| {
        if target.as_deref() == Some(step) {
            std::process::abort();
        }
    });
    let _ = step;
}
