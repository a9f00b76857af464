//! Runs with a planted bug. Such a run checks its evidence periodically, and ends as soon as the bug is detected.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::check;
use crate::evidence::Evidence;
use crate::record::History;
use crate::workload::Temper;

/// Minimum pause between checks. The pause grows with the time that a check takes, to leave CPU for the cluster.
const LOOK_EVERY: Duration = Duration::from_millis(750);
/// Pause before the check that confirms a violation.
const SHORTLY: Duration = Duration::from_millis(100);

/// Configuration of a run's planted bug.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Planting {
    /// The name by which the server enables the bug.
    pub(crate) bug: &'static str,
    /// Whether the bug is enabled. False for a control run.
    pub(crate) is_there: bool,
    /// Duration of each fault.
    pub(crate) holds: Duration,
    /// Behaviour of the battle clients.
    pub(crate) temper: Temper,
    /// The invariants that the bug violates.
    pub(crate) breaks: &'static [&'static str],
}

impl Planting {
    /// Returns once two consecutive checks find the same violation of one of the bug's invariants. The record of a run
    /// in progress is incomplete, which can briefly look like a violation.
    pub(super) async fn until_noticed(self, history: &History) {
        let mut before = BTreeSet::new();
        loop {
            let began = Instant::now();
            let folder = history.folder().to_owned();
            let _ = history.flush();
            let looking = tokio::task::spawn_blocking(move || self.seen(&folder));
            let seen = looking.await.unwrap_or_default();
            if seen.intersection(&before).next().is_some() {
                return;
            }
            before = seen;
            let pause = if before.is_empty() { LOOK_EVERY.max(began.elapsed()) } else { SHORTLY };
            tokio::time::sleep(pause).await;
        }
    }

    /// Returns the violations of the bug's invariants in the evidence written so far.
    fn seen(self, folder: &Path) -> BTreeSet<String> {
        let Ok(evidence) = Evidence::read(folder) else { return BTreeSet::new() };
        let of_bug = check::ALL.iter().filter(|check| self.breaks.contains(&check.id));
        let violations = of_bug.flat_map(|check| (check.examine)(&evidence).violations);
        violations.map(|violation| violation.what).collect()
    }
}
