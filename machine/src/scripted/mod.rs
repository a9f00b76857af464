//! Battles with scripted rules. A *step* is an input that calls the rules. With what is stored about it, a node that
//! rebuilds the battle reaches what the players have seen, or knows that it has not.

pub(crate) mod checkpoints;
pub(crate) mod commands;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::codec::Blob;
use crate::ids::RequestId;
use crate::seats::PerSeat;

/// What is stored with a step. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepRecord {
    /// Every replica runs the rules, and has to reach this fingerprint.
    Fingerprint(Fingerprint),
    /// One node has run the rules, and every replica applies this result. It is opaque to the state machine.
    Result(Blob),
    /// The battle's owner has run the rules. Requires feature level 14, like all later variants.
    Owned(OwnedStep),
    /// The input is no step, and the battle has got an owner since it began.
    NoStep,
}

/// A step as the battle's owner has run it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnedStep {
    /// The id that the player's node has given the choice.
    pub origin: Option<RequestId>,
    /// What a replay has to reach. It is empty if the result has the rules' state.
    pub fingerprint: Fingerprint,
    /// The step's time and seed, and the state if the rules replicate it. It is opaque to the state machine.
    pub result: Blob,
}

/// Hashes of what a step shows the players. A replica leaves out the parts that it has not computed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    /// The step's messages, and the choices and the result after it.
    pub events: Option<u64>,
    /// Each seat's view after the step.
    pub views: PerSeat<Option<u64>>,
}

impl Fingerprint {
    /// Returns the parts of both fingerprints, or `None` if a part differs.
    pub fn merged(self, other: Self) -> Option<Self> {
        let merge = |own: Option<u64>, other: Option<u64>| {
            own.zip(other).is_none_or(|(own, other)| own == other).then_some(own.or(other))
        };
        let mut views = self.views;
        for (own, other) in views.iter_mut().zip(other.views.iter()) {
            *own = merge(*own, *other)?;
        }
        Some(Self { events: merge(self.events, other.events)?, views })
    }

    /// Whether this fingerprint has every part of the other one.
    pub fn contains(self, other: Self) -> bool {
        self.merged(other) == Some(self)
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |part: Option<u64>| part.map_or_else(|| "-".into(), |hash| format!("{hash:x}"));
        let views: Vec<String> = self.views.trimmed().iter().copied().map(text).collect();
        write!(f, "events={} views={}", text(self.events), views.join("/"))
    }
}
