//! Regression scenarios: a short, named fault plan for each bug that the suite has found.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::Mode;
use crate::faults::Kind;
use crate::faults::plan::Turns;
use crate::run::Order;
use crate::workload::Crowd;

/// A fault plan that once exposed a bug.
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    /// Description of the bug.
    pub(crate) story: &'static str,
    seed: u64,
    length: Duration,
    kinds: &'static [Kind],
    crowd: Crowd,
}

impl Scenario {
    /// Builds the run configuration for this server binary, with its evidence in a subdirectory of `out`.
    pub(crate) fn order(&self, binary: PathBuf, out: &Path) -> Order {
        Order {
            mode: Mode::Proxy,
            seed: self.seed,
            length: self.length,
            nodes: 3,
            binary,
            kinds: self.kinds.to_vec(),
            turns: Turns::One,
            crowd: self.crowd,
            games: Vec::new(),
            evidence: out.join(self.name),
            lying_disks: false,
            scenario: Some(self.name),
            planted: None,
        }
    }
}

/// Workload dominated by clients that log in and out.
const TOKENS: Crowd = Crowd { fighters: 4, npm: 0, tokens: 12, names: 0, late: 0, ..Crowd::OF_OLD };

/// All scenarios.
pub(crate) const ALL: &[Scenario] = &[
    Scenario {
        name: "a-logout-beside-a-full-disk",
        story: "I8: a logout was acknowledged immediately when a node's port refused the connection, although that node, \
         which was about to exit after a disk failure, accepted the token for up to another second",
        seed: 11,
        length: Duration::from_secs(60),
        kinds: &[Kind::DiskFull, Kind::SyncError],
        crowd: TOKENS,
    },
    Scenario {
        name: "a-slow-disk-and-a-checkpoint",
        story: "I14: a node whose syncs took 200 ms was unresponsive for seconds during a checkpoint, and lost its \
         leadership and its players",
        seed: 3,
        length: Duration::from_secs(40),
        kinds: &[Kind::SlowSync],
        crowd: Crowd { npm: 0, late: 0, ..Crowd::OF_OLD },
    },
    Scenario {
        name: "a-logout-beside-a-removed-node",
        story: "I8: a removed node was marked dead immediately, so logouts did not wait for it, but it was still running \
         and considered its state fresh, and accepted the token for up to another second",
        seed: 3,
        length: Duration::from_secs(70),
        kinds: &[Kind::Exchange],
        crowd: TOKENS,
    },
];

pub(crate) fn by_name(name: &str) -> Option<&'static Scenario> {
    ALL.iter().find(|scenario| scenario.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_scenario_has_a_name_of_its_own_and_breaks_something() {
        for scenario in ALL {
            let found = by_name(scenario.name).map(|it| it.story);
            assert_eq!(found, Some(scenario.story), "{}", scenario.name);
            assert!(!scenario.kinds.is_empty(), "{}", scenario.name);
        }
    }
}
