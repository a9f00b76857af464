//! Counters of notice outcomes on this node since it started.

use std::sync::atomic::{AtomicU64, Ordering};

/// Outcome of a notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoticeOutcome {
    /// Sent by this node.
    Sent,
    /// Executed on this node.
    Done,
    /// Received as a duplicate.
    Repeated,
    /// Possibly not received by a live node. Counted once per such node.
    Lost,
    /// Dropped because the local queue was full.
    Dropped,
    /// Oversized or undecodable.
    Malformed,
    /// An event from a Node.js process that is not on the allowlist.
    NotAllowed,
}

const NAMES: [&str; 7] =
    ["sent", "done", "repeated", "lost", "dropped", "malformed", "not_allowed"];

/// Notice counters, one per outcome.
#[derive(Debug, Default)]
pub struct AnnounceMetrics([AtomicU64; NAMES.len()]);

impl AnnounceMetrics {
    pub(super) fn add(&self, outcome: NoticeOutcome, count: usize) {
        self.0[outcome as usize].fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Returns the name and value of each counter.
    pub fn read(&self) -> impl Iterator<Item = (&'static str, u64)> {
        NAMES.into_iter().zip(self.0.iter().map(|count| count.load(Ordering::Relaxed)))
    }
}
