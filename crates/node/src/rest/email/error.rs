//! Errors of `/api/v1/email`. Those that the protocol defines for these routes have no `code` key; errors from the
//! guards and for an unavailable cluster keep theirs.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serverv2_machine::Rejection;
use serverv2_service::accounts::AccountError;
use serverv2_stores::accounts::StoreError;
use utoipa::ToSchema;

use crate::rest::error::{ApiError, ErrorBody, RECOVER_FIRST, json};
use crate::rest::language;
use crate::rest::rate::TooMany;
use crate::rest::responses::always_false;

pub(super) const CODE_INVALID: &str = "验证码无效或已过期";
const FAILED: &str = "服务器内部错误";
/// The wait in seconds that is reported to clients. It is always the same (docs/protocol §1.7).
const RETRY_AFTER_S: u32 = 60;

/// Error of an email route.
#[derive(Debug)]
pub(crate) enum EmailRouteError {
    /// An error in the API's usual format.
    Api(ApiError),
    /// An error in these routes' format, without a code.
    Plain(StatusCode, Plain),
}

/// An error without a code.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schema(as = PlainRefusal)]
pub(crate) struct Plain {
    #[schema(schema_with = always_false)]
    success: bool,
    /// Human-readable message, in Chinese unless the request has `lang`.
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    valid: Option<bool>,
    /// Seconds to wait before requesting another code.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    rate_limit_seconds: Option<u32>,
}

/// An error of the email routes. Some have a code, others only a message.
#[derive(ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "describes `EmailRouteError`")]
pub(super) enum EmailRefusal {
    Coded(ErrorBody<'static>),
    Plain(Plain),
}

/// Too many codes, or too many requests.
#[derive(ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "describes the responses of two rate limits")]
pub(super) enum EmailTooOften {
    Requests(TooMany),
    Codes(Plain),
}

impl EmailRouteError {
    /// Creates an error with only a message.
    pub(super) fn plain(status: StatusCode, message: impl Into<String>) -> Self {
        let message = message.into();
        let plain = Plain { success: false, message, valid: None, rate_limit_seconds: None };
        Self::Plain(status, plain)
    }

    /// Creates the error for the first invalid field of a body.
    pub(super) fn validation(message: impl Into<String>) -> Self {
        Self::plain(StatusCode::BAD_REQUEST, message)
    }

    /// Creates the error for an invalid code, with `valid: false`.
    pub(super) fn not_valid(message: &str) -> Self {
        let message = message.to_owned();
        let plain = Plain { success: false, message, valid: Some(false), rate_limit_seconds: None };
        Self::Plain(StatusCode::BAD_REQUEST, plain)
    }

    /// Creates the error for codes that are requested too often.
    pub(super) fn rate_limited() -> Self {
        let message = "发送过于频繁，请稍后再试".to_owned();
        let rate_limit_seconds = Some(RETRY_AFTER_S);
        let plain = Plain { success: false, message, valid: None, rate_limit_seconds };
        Self::Plain(StatusCode::TOO_MANY_REQUESTS, plain)
    }

    /// Converts a proposal error for which the route has no specific message.
    pub(super) fn proposal(error: impl Into<AccountError>) -> Self {
        let error = ApiError::from_proposal(error, (FAILED, ""));
        if error.status() == StatusCode::INTERNAL_SERVER_ERROR {
            return Self::plain(StatusCode::INTERNAL_SERVER_ERROR, FAILED);
        }
        Self::Api(error)
    }
}

impl From<ApiError> for EmailRouteError {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

impl IntoResponse for EmailRouteError {
    fn into_response(self) -> Response {
        match self {
            Self::Api(error) => error.into_response(),
            Self::Plain(status, plain) => {
                let message = language::current().translate(&plain.message).into_owned();
                json(status, &Plain { message, ..plain })
            }
        }
    }
}

/// Converts an error from looking up an email address.
pub(super) fn lookup_error(error: StoreError) -> EmailRouteError {
    match error {
        StoreError::Failed => EmailRouteError::proposal(error),
        _ => ApiError::from_lookup(&error).into(),
    }
}

impl From<AccountError> for EmailRouteError {
    fn from(error: AccountError) -> Self {
        let not_found = |text| Self::plain(StatusCode::NOT_FOUND, text);
        match error.rejection() {
            Some(Rejection::CodeInvalid) => Self::validation(CODE_INVALID),
            Some(Rejection::EmailTaken) => Self::validation("该邮箱已被其他玩家绑定"),
            Some(Rejection::EmailUnbound) => not_found("该邮箱未绑定任何玩家账户"),
            Some(Rejection::PlayerUnknown) => not_found("玩家不存在"),
            _ if matches!(error, AccountError::RecoverFirst) => Self::validation(RECOVER_FIRST),
            _ => Self::proposal(error),
        }
    }
}
