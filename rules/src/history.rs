//! The requests that rebuild a battle in another runner, and the replies that they have to get there.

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

/// The requests since the last checkpoint that may have changed the state, and those for the views that players have seen.
#[derive(Default)]
pub(crate) struct History {
    requests: Vec<Replayed>,
    /// The number of requests up to the last step. The others are views of the current state.
    changed_at: usize,
    /// The way back from a step that has yet to be committed.
    undo: Option<Undo>,
}

/// The history before a step.
struct Undo {
    len: usize,
    changed_at: usize,
    /// Its requests, if the step has replaced them.
    replaced: Option<Vec<Replayed>>,
}

impl History {
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(crate) fn push_step(&mut self, request: Box<str>, expected: Expected) {
        self.requests.push((request, expected));
        self.changed_at = self.requests.len();
    }

    /// Notes a view of the current state, unless this viewer already has one.
    pub(crate) fn push_view(&mut self, request: Box<str>, viewer: Viewer, hash: u64) {
        let is_known = |(_, it): &Replayed| matches!(it, Expected::View(of, _) if *of == viewer);
        if !self.is_empty() && !self.requests[self.changed_at..].iter().any(is_known) {
            self.requests.push((request, Expected::View(viewer, hash)));
        }
    }

    /// Replaces all steps with a request that loads the current state.
    pub(crate) fn compact(&mut self, load: Box<str>) {
        self.requests.splice(..self.changed_at, [(load, Expected::Anything)]);
        self.changed_at = 1;
    }

    /// Replaces everything with a request that loads another state.
    pub(crate) fn replace(&mut self, load: Box<str>) {
        let before = std::mem::replace(&mut self.requests, vec![(load, Expected::Anything)]);
        if let Some(undo) = &mut self.undo {
            undo.replaced.get_or_insert(before);
        }
        self.changed_at = 1;
    }

    pub(crate) fn begin_step(&mut self) {
        self.undo =
            Some(Undo { len: self.requests.len(), changed_at: self.changed_at, replaced: None });
    }

    pub(crate) fn keep_step(&mut self) {
        self.undo = None;
    }

    /// Returns whether there was a step to undo.
    pub(crate) fn undo_step(&mut self) -> bool {
        let Some(Undo { len, changed_at, replaced }) = self.undo.take() else { return false };
        if let Some(replaced) = replaced {
            self.requests = replaced;
        }
        self.requests.truncate(len);
        self.changed_at = changed_at;
        true
    }

    /// Returns the requests in order.
    pub(crate) fn requests(&self) -> impl Iterator<Item = &Replayed> {
        self.requests.iter()
    }
}
