//! Metrics for the mirror's progress.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counters updated by the writer.
#[derive(Debug, Default)]
pub(super) struct MirrorMetrics {
    /// Log index that the mirror reflects, at least.
    pub(super) applied: AtomicU64,
    /// Number of scripts that wrote a key.
    pub(super) written: AtomicU64,
    /// Number of keys removed.
    pub(super) removed: AtomicU64,
    /// Number of writes rejected because Redis held newer data.
    pub(super) rejected: AtomicU64,
    /// Number of full projections.
    pub(super) projections: AtomicU64,
    /// Number of orphaned keys removed.
    pub(super) orphans: AtomicU64,
}

/// A snapshot of the mirror's metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MirrorMetricsSnapshot {
    /// Log index that the mirror reflects.
    pub applied: u64,
    /// Number of entries that this node has applied but not yet mirrored. 0 if another node is the writer.
    pub lag_entries: u64,
    /// Age in milliseconds of the oldest change that has not been mirrored.
    pub lag_ms: u64,
    /// Number of keys written.
    pub written: u64,
    /// Number of keys removed.
    pub removed: u64,
    /// Number of writes rejected because Redis held newer data.
    pub rejected: u64,
    /// Number of full projections.
    pub projections: u64,
    /// Number of orphaned keys removed.
    pub orphans: u64,
}

impl MirrorMetrics {
    pub(super) fn read(&self) -> MirrorMetricsSnapshot {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        MirrorMetricsSnapshot {
            applied: read(&self.applied),
            written: read(&self.written),
            removed: read(&self.removed),
            rejected: read(&self.rejected),
            projections: read(&self.projections),
            orphans: read(&self.orphans),
            ..MirrorMetricsSnapshot::default()
        }
    }
}
