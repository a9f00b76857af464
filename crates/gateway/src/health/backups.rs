//! When the last backup was made through this node: for whoever wants to be woken when that is long ago.

use std::fs;
use std::path::Path;

use serverv2_base::system::random;

/// Says it in the data folder, so that it is known after a restart: seconds since 1970.
const FILE: &str = "last-backup";

/// A backup was read to its end.
pub fn made(folder: &Path) {
    let seconds = (random::wall_ms() / 1_000).to_string();
    if let Err(error) = fs::write(folder.join(FILE), seconds) {
        tracing::debug!(%error, "that a backup was made is not remembered");
    }
}

/// Seconds since 1970; `None` if there never was one.
pub fn last(folder: &Path) -> Option<u64> {
    fs::read_to_string(folder.join(FILE)).ok()?.trim().parse().ok()
}
