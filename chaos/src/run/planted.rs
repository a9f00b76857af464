//! Runs with a planted bug. Such a run checks its evidence periodically, and ends as soon as the bug is detected.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::check;
use crate::evidence::Evidence;
use crate::record::History;
use crate::workload::ClientBehaviour;

/// Minimum pause between checks. The pause grows with the time that a check takes, to leave CPU for the cluster.
const CHECK_INTERVAL: Duration = Duration::from_millis(750);
/// Pause before the check that confirms a violation.
const CONFIRM_DELAY: Duration = Duration::from_millis(100);

/// Configuration of a run's planted bug.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlantedBugConfig {
    /// The name by which the server enables the bug.
    pub(crate) bug: &'static str,
    /// Whether the bug is enabled. False for a control run.
    pub(crate) is_enabled: bool,
    /// Duration of each fault.
    pub(crate) fault_duration: Duration,
    /// Behaviour of the battle clients.
    pub(crate) client_behaviour: ClientBehaviour,
    /// The invariants that the bug violates.
    pub(crate) violates: &'static [&'static str],
}

impl PlantedBugConfig {
    /// Returns once two consecutive checks find the same violation of one of the bug's invariants. The record of a run
    /// in progress is incomplete, which can briefly look like a violation.
    pub(super) async fn until_detected(self, history: &History) {
        let mut before = BTreeSet::new();
        loop {
            let started_at = Instant::now();
            let dir = history.dir().to_owned();
            let _ = history.flush();
            let checking = tokio::task::spawn_blocking(move || self.find_violations(&dir));
            let current = checking.await.unwrap_or_default();
            if current.intersection(&before).next().is_some() {
                return;
            }
            before = current;
            let pause = if before.is_empty() {
                CHECK_INTERVAL.max(started_at.elapsed())
            } else {
                CONFIRM_DELAY
            };
            tokio::time::sleep(pause).await;
        }
    }

    /// Returns the violations of the bug's invariants in the evidence written so far.
    fn find_violations(self, dir: &Path) -> BTreeSet<String> {
        let Ok(evidence) = Evidence::read(dir) else { return BTreeSet::new() };
        let bug_checks = check::ALL.iter().filter(|check| self.violates.contains(&check.id));
        let violations = bug_checks.flat_map(|check| (check.examine)(&evidence).violations);
        violations.map(|violation| violation.what).collect()
    }
}
