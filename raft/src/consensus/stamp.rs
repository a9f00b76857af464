//! Stamps proposals on the leader with log time, wall time for display, and a random seed, which is the state machine's
//! only source of randomness.

use std::sync::Arc;

use serverv2_machine::{Entry, Proposal};

use crate::environment;
use crate::state::log_clock::LogClock;
use crate::types::Batch;

/// Stamps all proposals of an entry with the current time.
pub(crate) fn stamp(mut entry: Entry, clock: &LogClock) -> Batch {
    let (at, wall) = (clock.read(environment::now()), environment::wall());
    for proposal in &mut entry.proposals {
        *proposal = Proposal { at, wall, seed: rand::random(), ..proposal.clone() };
    }
    Batch(Arc::new(entry))
}
