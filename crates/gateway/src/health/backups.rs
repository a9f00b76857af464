//! The time of the last backup made through this node, for alerts on overdue backups.

use std::fs;
use std::path::Path;

use serverv2_base::system::random;

/// File in the data directory that keeps the time across restarts, in seconds since the Unix epoch.
const FILE: &str = "last-backup";

/// Records that a backup was streamed to its end.
pub fn record(dir: &Path) {
    let seconds = (random::wall_ms() / 1_000).to_string();
    if let Err(error) = fs::write(dir.join(FILE), seconds) {
        tracing::debug!(%error, "failed to record the time of a backup");
    }
}

/// Returns the time of the last backup in seconds since the Unix epoch, or `None` if there has been none.
pub fn last(dir: &Path) -> Option<u64> {
    fs::read_to_string(dir.join(FILE)).ok()?.trim().parse().ok()
}
