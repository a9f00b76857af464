//! Errors of the chaos tool itself, as opposed to failures of the server under test.

use std::fmt;

/// A failure in the test environment, which leaves the run without a verdict.
#[derive(Debug, thiserror::Error)]
#[error("{operation}: {reason}")]
pub(crate) struct HarnessError {
    operation: String,
    reason: String,
}

impl HarnessError {
    pub(crate) fn new(operation: impl Into<String>, reason: impl fmt::Display) -> Self {
        Self { operation: operation.into(), reason: reason.to_string() }
    }
}

/// Adds context to an error.
pub(crate) trait ErrorContext<T> {
    /// Converts the error to a [`HarnessError`] that names the failed operation.
    fn context(self, operation: &str) -> Result<T, HarnessError>;
}

impl<T, E: fmt::Display> ErrorContext<T> for Result<T, E> {
    fn context(self, operation: &str) -> Result<T, HarnessError> {
        self.map_err(|error| HarnessError::new(operation, error))
    }
}
