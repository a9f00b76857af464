//! Consensus metrics of this process.
//!
//! The counters are monotonic and start at zero on each start; the node's current status is in `types/status.rs`.
//! Updates are atomic adds and reads take no lock. No logic in this crate depends on them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serverv2_storage::{DurationHistogram, HistogramCounts, SizeHistogram};

use crate::types::error::ProposeError;
use crate::types::outcome::CommandOutcome;

/// The counters, shared by all components that update them.
#[derive(Default)]
pub(crate) struct Counters {
    elections: AtomicU64,
    failovers: AtomicU64,
    entries: AtomicU64,
    commands: AtomicU64,
    acknowledged: AtomicU64,
    rejected: AtomicU64,
    busy: AtomicU64,
    unknown: AtomicU64,
    proposal_latency: DurationHistogram,
    syncs: Arc<DurationHistogram>,
    sizes: Arc<SizeHistogram>,
}

/// A snapshot of the consensus metrics.
#[derive(Clone, Debug)]
pub struct ConsensusMetrics {
    /// Elections that this node has observed. Each pair of leader and term counts once.
    pub elections: u64,
    /// Those of the elections that replaced a leader that was not draining.
    pub failovers: u64,
    /// Entries applied on this node.
    pub entries_applied: u64,
    /// Commands in those entries, from any node.
    pub commands_applied: u64,
    /// This node's proposals, by the outcome returned to the caller.
    pub proposals: ProposalCounts,
    /// Time from submitting a proposal until it is applied on this node.
    pub proposal_latency: HistogramCounts,
    /// Time that the log writer waited for the disk, per commit.
    pub syncs: HistogramCounts,
    /// Sizes of the entries that the log writer has made durable.
    pub sizes: HistogramCounts,
}

/// Proposal counts by outcome. Excludes proposals whose caller stopped waiting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProposalCounts {
    /// Applied successfully.
    pub acknowledged: u64,
    /// Rejected by the state machine, or too large to propose.
    pub rejected: u64,
    /// Never proposed: the queue was full, no leader was found in time, or the node was stopping.
    pub busy: u64,
    /// Timed out with an unknown outcome. The proposal may have been applied.
    pub unknown: u64,
}

impl Counters {
    /// Creates counters that share the log writer's histograms of sync times and entry sizes.
    pub(crate) fn new(syncs: Arc<DurationHistogram>, sizes: Arc<SizeHistogram>) -> Self {
        Self { syncs, sizes, ..Self::default() }
    }

    /// Records a new leader, or the same leader in a new term.
    pub(crate) fn record_election(&self, is_failover: bool) {
        add(&self.failovers, u64::from(is_failover));
        add(&self.elections, 1);
    }

    /// Records an applied entry with the given number of commands.
    pub(crate) fn record_applied(&self, commands: usize) {
        add(&self.entries, 1);
        add(&self.commands, commands as u64);
    }

    /// Records the outcome and latency of a proposal.
    pub(crate) fn record_proposal(
        &self,
        outcome: &Result<CommandOutcome, ProposeError>,
        latency: Duration,
    ) {
        if outcome.is_ok() {
            self.proposal_latency.add(latency);
        }
        let counter = match outcome {
            Ok(answer) if answer.outcome.is_ok() => &self.acknowledged,
            Ok(_) | Err(ProposeError::Rejected(_) | ProposeError::TooLarge) => &self.rejected,
            Err(ProposeError::Busy | ProposeError::Stopped) => &self.busy,
            Err(ProposeError::Unknown) => &self.unknown,
        };
        add(counter, 1);
    }

    /// Returns a snapshot of all counters.
    pub(crate) fn read(&self) -> ConsensusMetrics {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        ConsensusMetrics {
            elections: get(&self.elections),
            failovers: get(&self.failovers),
            entries_applied: get(&self.entries),
            commands_applied: get(&self.commands),
            proposals: ProposalCounts {
                acknowledged: get(&self.acknowledged),
                rejected: get(&self.rejected),
                busy: get(&self.busy),
                unknown: get(&self.unknown),
            },
            proposal_latency: self.proposal_latency.read(),
            syncs: self.syncs.read(),
            sizes: self.sizes.read(),
        }
    }
}

fn add(counter: &AtomicU64, count: u64) {
    counter.fetch_add(count, Ordering::Relaxed);
}
