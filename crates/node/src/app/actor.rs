//! The actor behind an action: an operator, or the studio's backend.

use std::sync::Arc;

use tracing::info;

use super::App;

/// Maximum length of an operator's name in the history, in bytes.
const OPERATOR_BYTES_MAX: usize = 200;

/// Name of the acting operator, for the logs.
#[derive(Clone, Debug)]
pub(crate) struct Operator(pub(crate) Arc<str>);

impl Operator {
    /// Returns the identity of control socket users, who are authorised by their access to the data directory.
    pub(crate) fn control_socket() -> Self {
        Self("the control socket".into())
    }

    /// Logs an action of this operator, and adds it to the history.
    pub(crate) fn record(&self, app: &App, message: &str) {
        self.record_as(app, message, message);
    }

    pub(crate) fn record_as(&self, app: &App, logged: &str, shown: &str) {
        let Self(by) = self;
        info!(operator = %by, "{logged}");
        let by = &by[..by.floor_char_boundary(OPERATOR_BYTES_MAX)];
        app.history.add("operator", false, &format!("{by}: {shown}"));
    }
}
