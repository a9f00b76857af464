//! Errors of the operator API, each with a machine-readable code and a human-readable message.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use serverv2_machine::limits::BAN_TEXT_BYTES_MAX;
use serverv2_raft::{ChangeError, ProposeError};
use serverv2_service::accounts::AccountError;
use serverv2_service::bans::PREFIX_BITS_MIN;
use serverv2_stores::accounts::StoreError;

/// Error returned when a command failed or its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperatorError {
    /// Always `false`, as in the error responses of `/api/v1/auth`.
    success: bool,
    /// Human-readable message.
    pub message: String,
    /// Stable, machine-readable code.
    pub code: String,
    /// Whether the same command may succeed later.
    #[serde(default)]
    pub retryable: bool,
    /// HTTP status, if it is not the default 409 or 503.
    #[serde(skip)]
    status: Option<u16>,
}

impl OperatorError {
    /// Creates a permanent error.
    pub(crate) fn new(code: &str, message: impl Into<String>) -> Self {
        let (message, code) = (message.into(), code.to_owned());
        Self { success: false, message, code, retryable: false, status: None }
    }

    /// Creates a retryable error.
    pub(crate) fn retryable(code: &str, message: impl Into<String>) -> Self {
        Self { retryable: true, ..Self::new(code, message) }
    }

    /// Overrides the HTTP status.
    pub(crate) fn with_status(self, status: StatusCode) -> Self {
        Self { status: Some(status.as_u16()), ..self }
    }

    /// Creates a not-found error.
    pub(super) fn not_found(code: &str, message: impl Into<String>) -> Self {
        Self::new(code, message).with_status(StatusCode::NOT_FOUND)
    }
}

impl From<AccountError> for OperatorError {
    fn from(error: AccountError) -> Self {
        match error {
            AccountError::Proposal(error) => error.into(),
            AccountError::Store(error) => error.into(),
            AccountError::SelfBlock => Self::new("SAME_PLAYER", "a player cannot block themselves"),
            AccountError::TooWide(network) => {
                let (v4, v6) = PREFIX_BITS_MIN;
                let text = format!(
                    "{network} is too wide: the prefix must be at least /{v4} for IPv4 and /{v6} for IPv6"
                );
                Self::new("NETWORK_TOO_WIDE", text)
            }
            AccountError::ReasonTooLong => {
                let text = format!("the reason is too long: at most {BAN_TEXT_BYTES_MAX} bytes");
                Self::new("REASON_TOO_LONG", text)
            }
            other => Self::new("REFUSED", other.to_string()),
        }
    }
}

impl From<ProposeError> for OperatorError {
    fn from(error: ProposeError) -> Self {
        let text = error.to_string();
        match error {
            ProposeError::Rejected(_) | ProposeError::TooLarge => Self::new("REFUSED", text),
            ProposeError::Busy | ProposeError::Unknown | ProposeError::Stopped => {
                Self::retryable("CLUSTER_UNAVAILABLE", text)
            }
        }
    }
}

impl From<ChangeError> for OperatorError {
    fn from(ChangeError { code, message, retryable }: ChangeError) -> Self {
        Self { success: false, message, code, retryable, status: None }
    }
}

impl From<StoreError> for OperatorError {
    fn from(error: StoreError) -> Self {
        let text = format!("cannot look up players: {error}");
        match error {
            StoreError::Rejected(_) | StoreError::TooLarge | StoreError::Failed => {
                Self::new("RECORDS_REFUSED", text)
            }
            StoreError::NoCluster | StoreError::NoDatabase => Self::retryable("RECORDS_AWAY", text),
        }
    }
}

impl IntoResponse for OperatorError {
    fn into_response(self) -> Response {
        let default_status =
            if self.retryable { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::CONFLICT };
        let status = self.status.and_then(|status| StatusCode::from_u16(status).ok());
        (status.unwrap_or(default_status), Json(self)).into_response()
    }
}
