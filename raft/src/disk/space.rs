//! Measures the data directory's disk: decides how much of the Raft log may stay, and when space is low.
//!
//! The *reserve* is the free space that is kept for running battles, deletions and backups. Below twice the reserve, a
//! node keeps as little of its Raft log as it can. Below the reserve, it raises the *space alarm*. The alarm is not
//! replicated state: it only tells the callers of this crate not to propose new data.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serverv2_storage::free_and_total_bytes;

use super::stores::Stores;
use crate::environment::next_poll;

const MIB: u64 = 1024 * 1024;
const MEASURE_INTERVAL: Duration = Duration::from_millis(500);
/// Size of the Raft log's full files that is kept for lagging followers, in addition to half the size of the state.
const LOG_BYTES_MIN: u64 = 24 * MIB;
/// Free space, beyond twice the last snapshot, without which no snapshot is taken early. A failed one stops the node.
const SNAPSHOT_MARGIN_BYTES: u64 = 16 * MIB;

/// How a node limits its use of the disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct SpaceConfig {
    /// Whether the Raft log is limited only by its number of entries, for as long as the disk has space.
    pub ignores_log_size: bool,
    /// The reserve. By default, it follows the size of the disk.
    pub reserve_bytes: Option<u64>,
}

/// The space on the disk of a node's data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskSpace {
    /// Space that the node can still use.
    pub free_bytes: u64,
    /// Size of the file system.
    pub total_bytes: u64,
    /// Free space below which the node raises the space alarm.
    pub reserve_bytes: u64,
    /// Whether the node has raised the space alarm.
    pub is_low: bool,
}

impl DiskSpace {
    fn new((free_bytes, total_bytes): (u64, u64), config: SpaceConfig, was_low: bool) -> Self {
        let default = (total_bytes / 10).clamp(64 * MIB, 512 * MIB).min(total_bytes / 4);
        let reserve_bytes = config.reserve_bytes.unwrap_or(default);
        let disk = Self { free_bytes, total_bytes, reserve_bytes, is_low: was_low };
        Self { is_low: free_bytes < disk.needed_bytes(), ..disk }
    }

    /// Returns the free space that avoids or ends the alarm. Ending it takes more, so that it is not raised again at once.
    pub fn needed_bytes(&self) -> u64 {
        self.reserve_bytes.saturating_add(if self.is_low { self.reserve_bytes / 4 } else { 0 })
    }

    /// Returns whether less than twice the reserve is free.
    pub fn is_filling_up(&self) -> bool {
        self.free_bytes / 2 < self.reserve_bytes
    }
}

/// The part of the Raft log that exceeds its size limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogExcess {
    /// The last entry to purge.
    pub(crate) last: u64,
    /// Whether the disk is filling up.
    pub(crate) is_urgent: bool,
    /// Whether there is space for a snapshot that covers that entry.
    pub(crate) may_snapshot: bool,
}

/// The latest measurements. No lock is held during I/O.
#[derive(Default)]
pub(crate) struct SpaceMonitor {
    pub(crate) own: Mutex<Option<DiskSpace>>,
    pub(crate) peers: Mutex<Vec<DiskSpace>>,
    pub(crate) excess: Mutex<Option<LogExcess>>,
}

impl SpaceMonitor {
    /// Measures once, and then in the background until the data directory is closed.
    pub(crate) async fn start(stores: Weak<Stores>, config: SpaceConfig) -> Arc<Self> {
        let this = Arc::<Self>::default();
        let monitor = Arc::clone(&this);
        if monitor.update(&stores, config).await {
            tokio::spawn(async move {
                while monitor.update(&stores, config).await {
                    next_poll(MEASURE_INTERVAL).await;
                }
            });
        }
        this
    }

    /// Returns how much every node can store without raising the alarm, or `None` if one has raised it.
    pub(crate) fn spare_bytes(&self) -> Option<u64> {
        let own = *self.own.lock();
        self.peers.lock().iter().chain(&own).try_fold(u64::MAX, |least, disk| {
            Some(least.min(disk.free_bytes.checked_sub(disk.needed_bytes())?))
        })
    }

    /// Returns `false` if there is no open data directory.
    async fn update(self: &Arc<Self>, stores: &Weak<Stores>, config: SpaceConfig) -> bool {
        let (this, Some(stores)) = (Arc::clone(self), stores.upgrade()) else { return false };
        tokio::task::spawn_blocking(move || this.measure(&stores, config)).await.is_ok()
    }

    fn measure(&self, stores: &Stores, config: SpaceConfig) {
        let was_low = self.own.lock().is_some_and(|disk| disk.is_low);
        let disk = free_and_total_bytes(stores.dir.path());
        let disk = disk.map(|bytes| DiskSpace::new(bytes, config, was_low));
        *self.own.lock() = disk;
        match disk {
            Some(disk) if disk.is_low && !was_low => tracing::warn!(
                free_mib = disk.free_bytes / MIB,
                needed_mib = disk.needed_bytes().div_ceil(MIB),
                "disk space is low; the cluster refuses new battles, accounts and uploads"
            ),
            Some(disk) if was_low && !disk.is_low => tracing::info!("the disk has space again"),
            _ => {}
        }
        let snapshot = stores.snapshots.current().and_then(|it| it.path().metadata().ok());
        let snapshot_bytes = snapshot.map_or(0, |file| file.len());
        let is_urgent = disk.is_some_and(|disk| disk.is_filling_up());
        let kept_bytes = match (is_urgent, config.ignores_log_size) {
            (true, _) => 0,
            (false, true) => u64::MAX,
            // A larger state makes a snapshot more expensive to write and to send.
            (false, false) => {
                LOG_BYTES_MIN + snapshot_bytes.max(stores.records.active().live_bytes()) / 2
            }
        };
        let may_snapshot =
            disk.is_none_or(|disk| disk.free_bytes > 2 * snapshot_bytes + SNAPSHOT_MARGIN_BYTES);
        let last = stores.log.last_beyond(kept_bytes);
        *self.excess.lock() = last.map(|last| LogExcess { last, is_urgent, may_snapshot });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarm_follows_the_size_of_the_disk_and_ends_above_the_reserve() {
        for (total, raised_below, ends_at) in
            [(64, 16, 20), (400, 64, 80), (2_000, 200, 250), (1_000_000, 512, 640)]
        {
            let is_low = |free: u64, was_low| {
                DiskSpace::new((free * MIB, total * MIB), SpaceConfig::default(), was_low).is_low
            };
            assert!(is_low(raised_below - 1, false) && !is_low(raised_below, false), "{total}");
            assert!(is_low(ends_at - 1, true) && !is_low(ends_at, true), "{total}");
        }
        let off = SpaceConfig { reserve_bytes: Some(0), ..SpaceConfig::default() };
        let full = DiskSpace::new((0, MIB), off, false);
        assert!(!full.is_low && !full.is_filling_up());
    }
}
