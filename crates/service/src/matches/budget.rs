//! This node's limits on the bytes of matches. Its commands carry them, and the state machine keeps the totals.

use std::net::IpAddr;

use serverv2_machine::{MatchBudget, Payer, SAFEGUARDS_LEVEL};
use serverv2_raft::DiskSpace;

use crate::Service;
use crate::access::limit_key;

const MIB: u64 = 1024 * 1024;
/// Default limit for an address, on a disk that has room for it.
pub const ADDRESS_BYTES_MAX: u64 = 256 * MIB;
/// Default limit for the cluster, if no file system reports its size.
const CLUSTER_BYTES_DEFAULT: u64 = 4_096 * MIB;

/// Returns the limits for these disks and settings. The matches also take room in a snapshot, the next snapshot and the
/// Raft log, so by default they get an eighth of the smallest disk.
fn limits(disks: &[DiskSpace], cluster: Option<u64>, address: Option<u64>) -> MatchBudget {
    let least = |of: fn(&DiskSpace) -> u64| disks.iter().map(of).min();
    let cluster =
        cluster.or_else(|| least(|it| it.total_bytes / 8)).unwrap_or(CLUSTER_BYTES_DEFAULT);
    let game_bytes = cluster / 2;
    // Other data may have taken the room, and one address must not raise the space alarm.
    let spare = least(|it| it.free_bytes.saturating_sub(it.reserve_bytes) / 8).unwrap_or(u64::MAX);
    let address_bytes =
        address.unwrap_or_else(|| ADDRESS_BYTES_MAX.min(game_bytes / 4).min(spare.max(MIB)));
    // The other half of the reserve is for the running battles.
    let is_full = disks.iter().any(|it| it.free_bytes < it.reserve_bytes / 2);
    let cluster_bytes = if is_full { 0 } else { cluster };
    MatchBudget { payer: None, address_bytes, game_bytes, cluster_bytes }
}

impl Service {
    /// Returns the limits on the bytes of matches, without a payer.
    pub fn match_limits(&self) -> MatchBudget {
        let auth = &self.settings.auth;
        limits(&self.cluster.disks(), auth.match_bytes_max, auth.match_bytes_per_address)
    }

    /// Returns the budget for a request from this address, if the cluster's feature level has budgets.
    pub(super) fn match_budget(&self, from: Option<IpAddr>) -> Option<MatchBudget> {
        (self.cluster.read(|machine, _| machine.level()).value >= SAFEGUARDS_LEVEL).then(|| {
            let limits = self.match_limits();
            let payer = from.filter(|_| limits.address_bytes > 0).map(|it| self.payer(it));
            MatchBudget { payer, ..limits }
        })
    }

    pub(super) fn payer(&self, address: IpAddr) -> Payer {
        let hash = self.codes.derive(limit_key(address).to_string().as_bytes(), "match payer");
        Payer(std::array::from_fn(|at| hash[at]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_follow_the_smallest_and_the_fullest_disk() {
        let disk = |free: u64, total: u64| DiskSpace {
            free_bytes: free * MIB,
            total_bytes: total * MIB,
            reserve_bytes: 64 * MIB,
            is_low: false,
        };
        for (other, expected) in [
            (disk(60_000, 64_000), [256, 4_000, 8_000]),
            (disk(300, 320), [5, 20, 40]),
            (disk(144, 64_000), [10, 4_000, 8_000]),
            (disk(40, 64_000), [1, 4_000, 8_000]),
            (disk(31, 64_000), [1, 4_000, 0]),
        ] {
            let it = limits(&[disk(900_000, 1_000_000), other], None, None);
            assert_eq!(
                [it.address_bytes, it.game_bytes, it.cluster_bytes].map(|it| it / MIB),
                expected
            );
        }
    }
}
