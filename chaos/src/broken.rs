//! Errors of the chaos tool itself, as opposed to failures of the server under test.

use std::fmt;

/// A failure in the test environment, which leaves the run without a verdict.
#[derive(Debug, thiserror::Error)]
#[error("{doing}: {reason}")]
pub(crate) struct Broken {
    doing: String,
    reason: String,
}

impl Broken {
    pub(crate) fn new(doing: impl Into<String>, reason: impl fmt::Display) -> Self {
        Self { doing: doing.into(), reason: reason.to_string() }
    }
}

/// Adds context to an error.
pub(crate) trait Doing<T> {
    /// Converts the error to a [`Broken`] that names the failed operation.
    fn doing(self, what: &str) -> Result<T, Broken>;
}

impl<T, E: fmt::Display> Doing<T> for Result<T, E> {
    fn doing(self, what: &str) -> Result<T, Broken> {
        self.map_err(|error| Broken::new(what, error))
    }
}
