//! What an operator is told that was not done: a code for programs, a text for people.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use serverv2_raft::{ProposeError, Unchanged};
use serverv2_stores::records::RecordsError;

/// Why a command was not done, or not seen to be done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// Always `false`, as in the answers of `/api/v1/auth`.
    success: bool,
    /// For people.
    pub(crate) message: String,
    /// For programs; stable.
    pub(crate) code: String,
    /// Whether the same command may succeed later.
    pub(crate) retryable: bool,
    /// How HTTP says it, if otherwise than by 409 or 503.
    #[serde(skip)]
    status: Option<u16>,
}

impl Refusal {
    /// It stands: the same command is refused again.
    pub(crate) fn new(code: &str, message: impl Into<String>) -> Self {
        let (message, code) = (message.into(), code.to_owned());
        Self { success: false, message, code, retryable: false, status: None }
    }

    /// It may be different later.
    pub(crate) fn for_now(code: &str, message: impl Into<String>) -> Self {
        Self { retryable: true, ..Self::new(code, message) }
    }

    /// The same under another status of HTTP.
    pub(crate) fn with_status(self, status: StatusCode) -> Self {
        Self { status: Some(status.as_u16()), ..self }
    }

    /// There is no such thing.
    pub(super) fn unknown(code: &str, message: impl Into<String>) -> Self {
        Self::new(code, message).with_status(StatusCode::NOT_FOUND)
    }

    /// No majority has said so.
    pub(super) fn proposal(error: &ProposeError) -> Self {
        let text = error.to_string();
        match error {
            ProposeError::Rejected(_) | ProposeError::TooLarge => Self::new("REFUSED", text),
            ProposeError::Busy | ProposeError::Unknown | ProposeError::Stopped => {
                Self::for_now("CLUSTER_UNAVAILABLE", text)
            }
        }
    }
}

impl From<Unchanged> for Refusal {
    fn from(Unchanged { code, message, retryable }: Unchanged) -> Self {
        Self { success: false, message, code, retryable, status: None }
    }
}

impl From<RecordsError> for Refusal {
    fn from(error: RecordsError) -> Self {
        let text = format!("players can't be looked up now: {error}");
        match error {
            RecordsError::Rejected(_) | RecordsError::TooLarge | RecordsError::Failed => {
                Self::new("RECORDS_REFUSED", text)
            }
            RecordsError::NoCluster | RecordsError::NoDatabase => {
                Self::for_now("RECORDS_AWAY", text)
            }
        }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let usual =
            if self.retryable { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::CONFLICT };
        let status = self.status.and_then(|status| StatusCode::from_u16(status).ok());
        (status.unwrap_or(usual), Json(self)).into_response()
    }
}
