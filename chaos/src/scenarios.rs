//! Regression scenarios: a short, named fault plan for each bug that the suite has found.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::NetworkMode;
use crate::faults::Kind;
use crate::faults::plan::FaultOverlap;
use crate::run::RunConfig;
use crate::workload::WorkloadMix;

/// A fault plan that once exposed a bug.
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    /// Description of the bug.
    pub(crate) description: &'static str,
    seed: u64,
    length: Duration,
    kinds: &'static [Kind],
    workload: WorkloadMix,
}

impl Scenario {
    /// Builds the run configuration for this server binary, with its evidence in a subdirectory of `out`.
    pub(crate) fn run_config(&self, binary: PathBuf, out: &Path) -> RunConfig {
        RunConfig {
            mode: NetworkMode::Proxy,
            seed: self.seed,
            length: self.length,
            nodes: 3,
            binary,
            kinds: self.kinds.to_vec(),
            overlap: FaultOverlap::Sequential,
            workload: self.workload,
            games: Vec::new(),
            evidence: out.join(self.name),
            tight_clocks: false,
            lying_disks: false,
            scenario: Some(self.name),
            planted: None,
        }
    }
}

/// Workload dominated by clients that log in and out.
const TOKEN_WORKLOAD: WorkloadMix = WorkloadMix {
    players: 4,
    official_clients: 0,
    token_clients: 12,
    rename_groups: 0,
    late_retriers: 0,
    ..WorkloadMix::LEGACY
};

/// All scenarios.
pub(crate) const ALL: &[Scenario] = &[
    Scenario {
        name: "a-logout-beside-a-full-disk",
        description: "I8: a logout was acknowledged immediately when a node's port refused the connection, although that node, \
         which was about to exit after a disk failure, accepted the token for up to another second",
        seed: 11,
        length: Duration::from_secs(60),
        kinds: &[Kind::DiskFull, Kind::SyncError],
        workload: TOKEN_WORKLOAD,
    },
    Scenario {
        name: "a-slow-disk-and-a-snapshot",
        description: "I14: a node whose syncs took 200 ms was unresponsive for seconds during a snapshot, and lost its \
         leadership and its players",
        seed: 3,
        length: Duration::from_secs(40),
        kinds: &[Kind::SlowSync],
        workload: WorkloadMix { official_clients: 0, late_retriers: 0, ..WorkloadMix::LEGACY },
    },
    Scenario {
        name: "a-logout-beside-a-removed-node",
        description: "I8: a removed node was marked dead immediately, so logouts did not wait for it, but it was still running \
         and considered its state fresh, and accepted the token for up to another second",
        seed: 3,
        length: Duration::from_secs(70),
        kinds: &[Kind::ReplaceNode],
        workload: TOKEN_WORKLOAD,
    },
];

pub(crate) fn by_name(name: &str) -> Option<&'static Scenario> {
    ALL.iter().find(|scenario| scenario.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_scenario_has_a_unique_name_and_some_faults() {
        for scenario in ALL {
            let found = by_name(scenario.name).map(|it| it.description);
            assert_eq!(found, Some(scenario.description), "{}", scenario.name);
            assert!(!scenario.kinds.is_empty(), "{}", scenario.name);
        }
    }
}
