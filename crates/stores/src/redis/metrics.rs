//! Metrics for Redis calls: counts, latencies and failures.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serverv2_raft::{DurationHistogram, HistogramCounts};

use super::RedisError;

/// The purpose of a call, used as its metric label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Health check.
    Heartbeat,
    /// Login sessions.
    Session,
    /// Revoked tokens.
    Blacklist,
    /// Service registry.
    Registry,
    /// Messages to other servers.
    Publish,
    /// The mirror of rooms, the queue and connections.
    Mirror,
}

impl Operation {
    pub(super) const ALL: [Self; 6] = [
        Self::Heartbeat,
        Self::Session,
        Self::Blacklist,
        Self::Registry,
        Self::Publish,
        Self::Mirror,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Heartbeat => "heartbeat",
            Self::Session => "session",
            Self::Blacklist => "blacklist",
            Self::Registry => "registry",
            Self::Publish => "publish",
            Self::Mirror => "mirror",
        }
    }
}

/// Label values for the reasons why a call failed.
const FAILURES: [&str; 4] = ["away", "busy", "lost", "refused"];

/// Metrics for Redis calls.
#[derive(Debug, Default)]
pub struct RedisMetrics {
    latencies: [DurationHistogram; Operation::ALL.len()],
    failures: [AtomicU64; FAILURES.len()],
    probes: [AtomicU64; 2],
}

impl RedisMetrics {
    pub(super) fn count(
        &self,
        operation: Operation,
        elapsed: Duration,
        failed: Option<&RedisError>,
    ) {
        let failure = match failed {
            // An error reply is still a response, so its latency is recorded.
            None | Some(RedisError::Rejected(_)) => {
                self.latencies[operation as usize].add(elapsed);
                if failed.is_none() {
                    return;
                }
                3
            }
            Some(RedisError::Unreachable) => 0,
            Some(RedisError::Busy) => 1,
            Some(RedisError::NoResponse(_)) => 2,
        };
        self.failures[failure].fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn count_probe(&self, elapsed: Duration, succeeded: bool) {
        if succeeded {
            self.latencies[Operation::Heartbeat as usize].add(elapsed);
        }
        self.probes[usize::from(succeeded)].fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the response latencies by operation.
    pub fn latencies(&self) -> impl Iterator<Item = (&'static str, HistogramCounts)> {
        Operation::ALL
            .into_iter()
            .map(|operation| (operation.name(), self.latencies[operation as usize].read()))
    }

    /// Returns the number of unanswered and rejected calls by reason.
    pub fn failures(&self) -> impl Iterator<Item = (&'static str, u64)> {
        FAILURES.into_iter().zip(self.failures.iter().map(|count| count.load(Ordering::Relaxed)))
    }

    /// Returns the numbers of failed and successful connection attempts.
    pub fn probes(&self) -> [(&'static str, u64); 2] {
        let read = |succeeded: bool| self.probes[usize::from(succeeded)].load(Ordering::Relaxed);
        [("failed", read(false)), ("connected", read(true))]
    }
}
