//! The requests that rebuild a battle in another runner, and the replies that they have to get there.

use std::collections::BTreeMap;

use crate::call::{RulesError, RulesReply, Viewer};

/// What the reply to a replayed request must contain.
#[derive(Clone, Copy)]
pub(crate) enum Expected {
    Anything,
    /// Messages, choices and a result with this fingerprint.
    Events(u64),
    /// A view with this fingerprint.
    View(Viewer, u64),
}

impl Expected {
    pub(crate) fn check(self, reply: &RulesReply) -> Result<(), RulesError> {
        match self {
            Self::Events(hash) if reply.fingerprint() != hash => Err(RulesError::EVENTS_DIVERGED),
            Self::View(viewer, hash)
                if reply.views.get(viewer.name()).is_some_and(|it| it.fingerprint() != hash) =>
            {
                Err(RulesError::VIEW_DIVERGED)
            }
            _ => Ok(()),
        }
    }
}

/// A request, and what its reply must contain.
pub(crate) type Replayed = (Box<str>, Expected);

/// The requests since the last checkpoint that may have changed the state.
#[derive(Default)]
pub(crate) struct History {
    steps: Vec<Replayed>,
    /// The request for each player's latest view, and the number of steps before it. Repeating all earlier views too
    /// would multiply the cost of a replay.
    views: BTreeMap<Viewer, (usize, Replayed)>,
}

impl History {
    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    pub(crate) fn push_step(&mut self, request: Box<str>, expected: Expected) {
        self.steps.push((request, expected));
    }

    /// Notes a view of the current state.
    pub(crate) fn push_view(&mut self, request: Box<str>, viewer: Viewer, hash: u64) {
        self.views.insert(viewer, (self.steps.len(), (request, Expected::View(viewer, hash))));
    }

    /// Replaces all steps with a request that loads the current state.
    pub(crate) fn compact(&mut self, load: Box<str>) {
        self.views.retain(|_, (after, _)| std::mem::replace(after, 1) == self.steps.len());
        self.steps = vec![(load, Expected::Anything)];
    }

    /// Returns the requests in order.
    pub(crate) fn requests(&self) -> impl Iterator<Item = &Replayed> {
        self.steps.iter().zip(1..).flat_map(|(step, number)| {
            let views = self.views.values().filter(move |(after, _)| *after == number);
            std::iter::once(step).chain(views.map(|(_, view)| view))
        })
    }
}
