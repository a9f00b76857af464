//! The two timestamps in a proposal. The state machine never reads a clock itself.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Log time, in milliseconds. It advances only with the leader's monotonic clock, and never while there is no leader.
/// Deadlines, grace periods and expiries are measured in it.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct LogTime(pub u64);

impl LogTime {
    /// Adds milliseconds, saturating instead of wrapping.
    pub fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Returns the milliseconds since `earlier`, or 0 if that is later.
    pub fn ms_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Display for LogTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}ms", self.0)
    }
}

/// Wall-clock time, in milliseconds since the Unix epoch, for display and storage. It also determines how much a
/// rating's uncertainty grows over weeks without a battle, during which the cluster may have been down.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct WallTime(pub u64);
