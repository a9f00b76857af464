//! Reads the sled databases of formats 1 and 2, so that the first start can migrate them: the Raft log in [`log`], and the
//! records in [`records`].

use std::time::Duration;

pub(crate) mod chunks;
pub(crate) mod database;
pub(crate) mod keys;
pub(crate) mod log;
mod progress;
pub(crate) mod records;
pub(crate) mod table;
mod tail;

/// Interval between progress log lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests;
