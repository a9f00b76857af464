//! A single fault injection: choosing its targets and recording it in the history.
//!
//! Requesting a fault proves nothing, so an injection only counts as installed once its effect is observed: the kernel
//! reports the process as stopped, bytes were held on the blocked link, or the process has exited.

use std::fmt;
use std::time::Duration;

use rand::{Rng as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::plan::Step;
use super::{Kind, act};
use crate::cluster::Cluster;
use crate::cluster::links::End;
use crate::record::{Line, Outcome};

/// Timeout for finding a leader.
const LED_PATIENCE: Duration = Duration::from_secs(5);
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// Selects the node that a fault targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Whom {
    Leader,
    Any,
}

/// Context of one fault injection.
pub(super) struct Strike<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) kind: Kind,
    pub(super) holds: Duration,
    pub(super) rng: ChaCha8Rng,
    number: u32,
}

impl Strike<'_> {
    /// Records the start of the fault and its target nodes.
    pub(super) fn begins(&self, whom: &[usize]) {
        let nodes = whom.iter().map(|at| (at + 1).to_string()).collect();
        self.begins_at(nodes);
    }

    pub(super) fn begins_at(&self, nodes: Vec<String>) {
        let (kind, lane) = (self.kind.name().to_owned(), self.kind.lane().name().to_owned());
        let fault = self.number;
        self.cluster.history.write(|t| Line::FaultBegins { t, fault, kind, lane, nodes });
    }

    /// Sleeps for the duration of the fault.
    pub(super) async fn hold(&self) {
        tokio::time::sleep(self.holds).await;
    }

    /// Chooses the target node. Returns `None` if the target is the leader and there is none.
    pub(super) async fn victim(&mut self, whom: Whom) -> Option<usize> {
        match whom {
            Whom::Leader => self.leader().await,
            Whom::Any => Some(self.any()),
        }
    }

    /// Returns the leader, or `None` on timeout. Waits because the previous fault may have just ended.
    pub(super) async fn leader(&self) -> Option<usize> {
        let led = async {
            loop {
                if let Some((leader, _)) = self.cluster.leader().await {
                    return leader;
                }
                tokio::time::sleep(LOOK_AGAIN).await;
            }
        };
        tokio::time::timeout(LED_PATIENCE, led).await.ok()
    }

    /// Returns a random node.
    pub(super) fn any(&mut self) -> usize {
        self.rng.random_range(0..self.cluster.size())
    }

    /// Returns a random node other than the given one. Needs at least two nodes.
    pub(super) fn any_but(&mut self, than: usize) -> usize {
        let size = self.cluster.size();
        (than + 1 + self.any() % (size - 1)) % size
    }

    /// Returns all nodes except the given one.
    pub(super) fn others(&self, than: usize) -> impl Iterator<Item = End> + use<> {
        (0..self.cluster.size()).filter(move |at| *at != than).map(End::Node)
    }

    /// Restarts the given nodes. A failure is recorded as a finding about the server, not as an error of this tool.
    pub(super) async fn restart(&self, places: &[usize]) -> bool {
        let started = self.cluster.start_nodes(places).await;
        if let Err(error) = &started {
            self.found("not-ready", error);
        }
        started.is_ok()
    }

    /// Records an observation for the checks.
    pub(super) fn found(&self, about: &str, answer: &dyn fmt::Display) {
        let (about, answer) = (about.to_owned(), answer.to_string());
        let item = format!("{} {}", self.kind.name(), self.number);
        self.cluster.history.write(|t| Line::Found { t, about, node: 0, item, answer });
    }
}

/// Injects a planned fault, undoes it, and records and returns the outcome.
pub(crate) async fn strike(cluster: &Cluster, number: u32, step: &Step) -> Outcome {
    let rng = ChaCha8Rng::seed_from_u64(step.salt);
    let mut strike = Strike { cluster, kind: step.kind, holds: step.holds, rng, number };
    let outcome = match act(&mut strike).await {
        Ok(outcome) => outcome,
        Err(error) => Outcome::indeterminate(error),
    };
    let written = outcome.clone();
    cluster.history.write(|t| Line::FaultEnds { t, fault: number, outcome: written });
    outcome
}
