//! Deltas between two views, which clients apply to their copy of the state (docs/protocol §5.6).
//!
//! The format is that of the jsondiffpatch library. A viewer's first delta is relative to the empty object, so it
//! contains the whole state.
//!
//! `sequenceId` is never part of a delta, because otherwise every message would need one.

mod json;

use serde::{Serialize, Serializer};

use super::view::View;
use crate::arcadia::diff::{self, Diff as _};
use crate::arcadia::view::BattleView;

/// The difference between two views of the same viewer. Serialises to the protocol's `stateDelta`.
#[derive(Clone, Copy, Debug)]
pub enum Delta<'a> {
    /// Delta for the built-in rules.
    Pets {
        /// The view that the client has.
        old: Option<&'a BattleView>,
        /// The view that the client should have.
        new: &'a BattleView,
    },
    /// Delta for scripted rules.
    Scripted(json::JsonDelta<'a>),
}

impl<'a> Delta<'a> {
    /// Returns the delta from `old` to `new`, or `None` if they are equal. A missing `old` stands for the empty object.
    pub fn between(old: Option<&'a BattleView>, new: &'a BattleView) -> Option<Self> {
        match old {
            Some(old) if new.is_unchanged(old) => None,
            old => Some(Self::Pets { old, new }),
        }
    }

    /// Like `between`, but for views of either kind of rules.
    pub fn between_views(old: Option<&'a View>, new: &'a View) -> Option<Self> {
        match (old, new) {
            (Some(View::Pets(old)), View::Pets(new)) => Self::between(Some(old), new),
            (_, View::Pets(new)) => Self::between(None, new),
            (Some(View::Own(old)), View::Own(new)) => {
                json::JsonDelta::between(Some(&old.state), &new.state).map(Self::Scripted)
            }
            (_, View::Own(new)) => json::JsonDelta::between(None, &new.state).map(Self::Scripted),
        }
    }
}

impl Serialize for Delta<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Scripted(delta) => delta.serialize(serializer),
            Self::Pets { old: Some(old), new } => new.serialize_delta(old, serializer),
            Self::Pets { old: None, new } => diff::serialize_first(new, serializer),
        }
    }
}
