//! A single fault injection: choosing its targets and recording it in the history.
//!
//! Requesting a fault proves nothing, so an injection only counts as installed once its effect is observed: the kernel
//! reports the process as stopped, bytes were held on the blocked link, or the process has exited.

use std::fmt;
use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::aim::take_aim;
use super::plan::PlannedFault;
use super::{Kind, act};
use crate::cluster::Cluster;
use crate::cluster::links::Endpoint;
use crate::record::{FaultOutcome, HistoryLine};

/// Timeout for finding a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Selects the node that a fault targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultTarget {
    Leader,
    Any,
}

/// Context of one fault injection.
pub(super) struct Injection<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) kind: Kind,
    pub(super) duration: Duration,
    pub(super) rng: ChaCha8Rng,
    /// The node that a seat close to its deadline depends on.
    pub(super) aim: Option<usize>,
    number: u32,
}

impl Injection<'_> {
    /// Records the start of the fault and its target nodes.
    pub(super) fn record_start(&self, targets: &[usize]) {
        let nodes = targets.iter().map(|index| (index + 1).to_string()).collect();
        self.record_start_for(nodes);
    }

    pub(super) fn record_start_for(&self, nodes: Vec<String>) {
        let (kind, lane) = (self.kind.name().to_owned(), self.kind.lane().name().to_owned());
        let fault = self.number;
        self.cluster.history.write(|t| HistoryLine::FaultBegins { t, fault, kind, lane, nodes });
    }

    /// Sleeps for the duration of the fault.
    pub(super) async fn hold(&self) {
        tokio::time::sleep(self.duration).await;
    }

    /// Chooses the target node. Returns `None` if the target is the leader and there is none.
    pub(super) async fn victim(&mut self, target: FaultTarget) -> Option<usize> {
        match target {
            FaultTarget::Leader => self.leader().await,
            FaultTarget::Any => Some(self.any_node()),
        }
    }

    /// Returns the leader, or `None` on timeout. Waits because the previous fault may have just ended.
    pub(super) async fn leader(&self) -> Option<usize> {
        let wait = async {
            loop {
                if let Some((leader, _)) = self.cluster.leader().await {
                    return leader;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(LEADER_TIMEOUT, wait).await.ok()
    }

    /// Returns the node that the fault is aimed at, or else a random one.
    pub(super) fn any_node(&mut self) -> usize {
        self.aim.unwrap_or_else(|| self.random_node())
    }

    /// Returns a random node.
    pub(super) fn random_node(&mut self) -> usize {
        self.rng.random_range(0..self.cluster.size())
    }

    /// Returns a random node other than the given one. Needs at least two nodes.
    pub(super) fn random_node_except(&mut self, excluded: usize) -> usize {
        let size = self.cluster.size();
        (excluded + 1 + self.random_node() % (size - 1)) % size
    }

    /// Returns all nodes except the given one.
    pub(super) fn others(&self, excluded: usize) -> impl Iterator<Item = Endpoint> + use<> {
        (0..self.cluster.size()).filter(move |index| *index != excluded).map(Endpoint::Node)
    }

    /// Restarts the given nodes. A failure is recorded as a finding about the server, not as an error of this tool.
    pub(super) async fn restart(&self, indexes: &[usize]) -> bool {
        let started = self.cluster.start_nodes(indexes).await;
        if let Err(error) = &started {
            self.record_observation("not-ready", error);
        }
        started.is_ok()
    }

    /// Records an observation for the checks.
    pub(super) fn record_observation(&self, about: &str, answer: &dyn fmt::Display) {
        let (about, answer) = (about.to_owned(), answer.to_string());
        let item = format!("{} {}", self.kind.name(), self.number);
        self.cluster.history.write(|t| HistoryLine::Observation {
            t,
            about,
            node: 0,
            item,
            answer,
        });
    }
}

/// Polls a condition. Returns false on timeout.
pub(super) async fn wait_until(timeout: Duration, mut is_met: impl FnMut() -> bool) -> bool {
    let wait = async {
        while !is_met() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(timeout, wait).await.is_ok()
}

/// Injects a planned fault, undoes it, and records and returns the outcome.
pub(crate) async fn inject(cluster: &Cluster, number: u32, step: &PlannedFault) -> FaultOutcome {
    let rng = ChaCha8Rng::seed_from_u64(step.salt);
    let mut injection =
        Injection { cluster, kind: step.kind, duration: step.duration, rng, aim: None, number };
    if !cluster.spec.tables.is_empty() {
        injection.aim = take_aim(&mut injection).await;
    }
    let outcome = match act(&mut injection).await {
        Ok(outcome) => outcome,
        Err(error) => FaultOutcome::indeterminate(error),
    };
    let written = outcome.clone();
    cluster.history.write(|t| HistoryLine::FaultEnds { t, fault: number, outcome: written });
    outcome
}
