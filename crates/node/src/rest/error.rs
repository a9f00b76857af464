//! The response envelopes of `/api/v1/auth` (docs/protocol §1.2), and the conversion of outcomes to HTTP responses.

use axum::Json;
use axum::http::header::{CONTENT_TYPE, HeaderName, RETRY_AFTER};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::limits::BLOCKS_MAX;
use serverv2_machine::{Ban, Rejection, UnknownGame};
use serverv2_raft::log_limited;
use serverv2_service::accounts::AccountError;
use serverv2_stores::accounts::StoreError;
use utoipa::ToSchema;

use super::responses::{always_false, always_true};
use super::{idempotency, language};

/// The JSON content type, as the Node server sends it.
pub(super) const JSON_UTF8: HeaderValue =
    HeaderValue::from_static("application/json; charset=utf-8");

/// Builds a JSON response.
pub(super) fn json(status: StatusCode, body: &impl Serialize) -> Response {
    let mut response = (status, Json(body)).into_response();
    response.headers_mut().insert(CONTENT_TYPE, JSON_UTF8);
    response
}

/// A success response.
#[derive(Serialize, ToSchema)]
pub(super) struct Success<T> {
    #[schema(schema_with = always_true)]
    success: bool,
    /// Human-readable message, in Chinese unless the request has `lang`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    message: Option<&'static str>,
    data: T,
}

impl<T: Serialize> Success<T> {
    /// Builds a 200 response with data and an optional message.
    pub(super) fn response(message: Option<&'static str>, data: T) -> Response {
        let message = message.map(language::text);
        json(StatusCode::OK, &Self { success: true, message, data })
    }
}

/// An error response.
#[derive(Serialize, ToSchema)]
#[schema(as = Refusal)]
pub(super) struct ErrorBody<'a> {
    #[schema(schema_with = always_false)]
    success: bool,
    /// Human-readable message, in Chinese unless the request has `lang`.
    message: &'a str,
    /// Machine-readable error code.
    code: &'a str,
    /// Only with `GAME_UNKNOWN`: the IDs of the games.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    games: Vec<String>,
}

/// An error response in the envelope of `/auth`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ApiError {
    status: StatusCode,
    message: String,
    code: &'static str,
    retry_after: Option<u32>,
    games: Vec<String>,
}

/// The message and code for a guard that has failed unexpectedly.
const CHECK_FAILED: (&str, &str) = ("检查玩家状态失败", "CHECK_PLAYER_ERROR");
pub(super) const RECOVER_FIRST: &str = "请先通过邮箱恢复玩家ID，再解绑邮箱";
/// `Retry-After` in seconds for a request whose outcome is unknown.
const RETRY_AFTER_SECONDS: u32 = 1;
/// `Retry-After` in seconds while disk space is low.
const SPACE_RETRY_SECONDS: u32 = 30;

impl ApiError {
    /// Creates an error without `Retry-After`.
    pub(super) fn new(status: StatusCode, message: impl Into<String>, code: &'static str) -> Self {
        Self { status, message: message.into(), code, retry_after: None, games: Vec::new() }
    }

    /// Sets `Retry-After`, because the same request may succeed later.
    pub(super) fn with_retry_after(self, seconds: u32) -> Self {
        Self { retry_after: Some(seconds), ..self }
    }

    /// The error for the first invalid field of a body.
    pub(super) fn validation(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message, "VALIDATION_ERROR")
    }

    /// The error for a string that contains NUL, which PostgreSQL cannot store.
    pub(super) fn contains_nul() -> Self {
        Self::validation("文本不能包含空字符（U+0000）")
    }

    /// The error for a body that exceeds the size limit.
    pub(super) fn too_large() -> Self {
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, "请求体过大", "PAYLOAD_TOO_LARGE")
    }

    /// The error for an ID that no account has.
    pub(super) fn player_unknown() -> Self {
        Self::new(StatusCode::NOT_FOUND, "玩家不存在", "PLAYER_NOT_FOUND")
    }

    /// The error for a registered player without a token.
    pub(super) fn token_required() -> Self {
        let code = "TOKEN_REQUIRED_FOR_REGISTERED_USER";
        Self::new(StatusCode::UNAUTHORIZED, "注册用户需要提供访问令牌", code)
    }

    /// The error for exceeding the request limit of a player or an IP address.
    pub(super) fn rate_limited() -> Self {
        Self::new(StatusCode::TOO_MANY_REQUESTS, "请求过于频繁，请稍后重试", "RATE_LIMIT_EXCEEDED")
            .with_retry_after(RETRY_AFTER_SECONDS)
    }

    /// The error for a banned player or network.
    pub(super) fn banned(ban: &Ban) -> Self {
        let message = match (ban.until.map(iso_timestamp), &*ban.reason) {
            (None, "") => "已被封禁".to_owned(),
            (None, reason) => format!("已被封禁：{reason}"),
            (Some(until), "") => format!("已被封禁至 {until}"),
            (Some(until), reason) => format!("已被封禁至 {until}：{reason}"),
        };
        Self::new(StatusCode::FORBIDDEN, message, "BANNED")
    }

    /// The error for an unavailable cluster. The request may have taken effect; a retry with the same `Idempotency-Key`
    /// is safe.
    pub(super) fn unavailable() -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "集群暂时不可用，请稍后重试",
            "CLUSTER_UNAVAILABLE",
        )
        .with_retry_after(RETRY_AFTER_SECONDS)
    }

    /// The error for an unreachable database. The request may have taken effect.
    fn no_database() -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "数据库暂时不可用，请稍后重试",
            "DATABASE_UNAVAILABLE",
        )
        .with_retry_after(RETRY_AFTER_SECONDS)
    }

    /// Converts an error from looking up an account.
    pub(super) fn from_lookup(error: &StoreError) -> Self {
        match error {
            StoreError::NoDatabase => Self::no_database(),
            StoreError::Failed => Self::from_proposal(StoreError::Failed, CHECK_FAILED),
            _ => Self::unavailable(),
        }
    }

    /// Returns the HTTP status.
    pub(super) fn status(&self) -> StatusCode {
        self.status
    }

    /// Words the error of a use case. `failed` is the route's message and code for unexpected failures.
    pub(super) fn from_proposal(
        error: impl Into<AccountError>,
        failed: (&'static str, &'static str),
    ) -> Self {
        use AccountError as E;
        let (bad, forbidden) = (StatusCode::BAD_REQUEST, StatusCode::FORBIDDEN);
        let (unauthorised, conflict) = (StatusCode::UNAUTHORIZED, StatusCode::CONFLICT);
        let (status, message, code) = match error.into() {
            E::Proposal(error) => return Self::from_store(error.into(), failed),
            E::Store(error) => return Self::from_store(error, failed),
            E::Banned(ban) => return Self::banned(&ban),
            E::GuestToken(error) => {
                let error = Self::from_proposal(*error, failed);
                let message = language::current().translate(&error.message);
                return Self { message: format!("guestToken: {message}"), ..error };
            }
            E::SpaceLow => {
                let text = "服务器存储空间不足，请稍后重试";
                return Self::new(StatusCode::INSUFFICIENT_STORAGE, text, "DISK_SPACE_LOW")
                    .with_retry_after(SPACE_RETRY_SECONDS);
            }
            E::GuestsDisabled => (
                forbidden,
                "This server has no guests. Log in with your account",
                "GUESTS_DISABLED",
            ),
            E::Unproven => {
                (forbidden, "公开的玩家ID不能证明账号归属，请联系管理员", "OWNER_UNPROVEN")
            }
            E::ConnectedElsewhere => {
                (forbidden, "该游客正从其他网络连接，请先断开该连接", "NOT_CONNECTED_FROM_HERE")
            }
            E::TokenInvalid => (unauthorised, "访问令牌无效或已过期", "TOKEN_INVALID"),
            E::RefreshTokenInvalid => {
                (unauthorised, "刷新令牌无效或已过期", "REFRESH_TOKEN_INVALID")
            }
            E::RecoverFirst => (bad, RECOVER_FIRST, "VALIDATION_ERROR"),
            E::StudioAccount => {
                let text = "This account is managed by the game's own site. Change your name and log in there";
                (forbidden, text, "EXTERNAL_LOGIN_ONLY")
            }
            E::AlreadyLinked => {
                let text = "The guest of guestToken is already linked to another user";
                (conflict, text, "ALREADY_LINKED")
            }
            E::BeingErased => (
                conflict,
                "This player is being erased. Try again in a few minutes",
                "BEING_ERASED",
            ),
            E::NameUnprintable => (bad, "名称不能包含控制字符", "VALIDATION_ERROR"),
            E::NameBlank => (bad, "玩家名称不能为空", "VALIDATION_ERROR"),
            E::SelfBlock => (bad, "不能屏蔽自己", "CANNOT_BLOCK_YOURSELF"),
            E::TooWide(_) => (bad, "网段范围过大", "NETWORK_TOO_WIDE"),
            E::ReasonTooLong => (bad, "封禁原因过长", "REASON_TOO_LONG"),
        };
        Self::new(status, message, code)
    }

    fn from_store(error: StoreError, failed: (&'static str, &'static str)) -> Self {
        let conflict = |text: &str, code| Self::new(StatusCode::CONFLICT, text, code);
        let rejection = match error {
            StoreError::Rejected(rejection) => rejection,
            StoreError::NoCluster => return Self::unavailable(),
            StoreError::NoDatabase => return Self::no_database(),
            StoreError::TooLarge => {
                return Self::new(StatusCode::PAYLOAD_TOO_LARGE, failed.0, "PAYLOAD_TOO_LARGE");
            }
            StoreError::Failed => {
                return Self::new(StatusCode::INTERNAL_SERVER_ERROR, failed.0, failed.1);
            }
        };
        match rejection {
            Rejection::PlayerUnknown => Self::player_unknown(),
            // Temporary rejections, caused by another process of this node or by the request window.
            Rejection::StaleIncarnation
            | Rejection::NodeUnknown
            | Rejection::StaleRequest
            | Rejection::WindowFull => Self::unavailable(),
            Rejection::PlayersFull | Rejection::RevocationsFull => {
                Self::new(StatusCode::INSUFFICIENT_STORAGE, failed.0, rejection.code())
            }
            Rejection::NameInvalid => Self::validation("名称长度不能超过30个字符"),
            Rejection::TokenRequired => Self::token_required(),
            Rejection::BlocksFull => {
                conflict(&format!("最多只能屏蔽{BLOCKS_MAX}名玩家"), rejection.code())
            }
            Rejection::BansFull => conflict("封禁列表已满", rejection.code()),
            Rejection::KeyReused => idempotency::reused(),
            other => {
                log_limited!(error, other; rejection = %other, "a route's command was rejected unexpectedly");
                Self::new(StatusCode::INTERNAL_SERVER_ERROR, failed.0, failed.1)
            }
        }
    }
}

impl From<AccountError> for ApiError {
    fn from(error: AccountError) -> Self {
        Self::from_proposal(error, CHECK_FAILED)
    }
}

impl From<UnknownGame> for ApiError {
    fn from(unknown: UnknownGame) -> Self {
        if unknown.games.is_empty() {
            return Self::unavailable();
        }
        let games = unknown.games.iter().map(ToString::to_string).collect();
        Self { games, ..Self::new(StatusCode::NOT_FOUND, unknown.to_string(), "GAME_UNKNOWN") }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let message = language::current().translate(&self.message);
        let body =
            ErrorBody { success: false, message: &message, code: self.code, games: self.games };
        let mut response = json(self.status, &body);
        if let Some(seconds) = self.retry_after {
            retry_after(&mut response, seconds);
        }
        response
    }
}

/// Sets the `Retry-After` header.
pub(super) fn retry_after(response: &mut Response, seconds: u32) {
    const HEADER: HeaderName = RETRY_AFTER;
    response.headers_mut().insert(HEADER, HeaderValue::from(seconds));
}

#[cfg(test)]
mod tests {
    use serverv2_raft::ProposeError;

    use super::*;

    #[test]
    fn unknown_outcome_is_retryable_and_rejection_is_not() {
        let rejected = ProposeError::Rejected;
        for (error, status, code) in [
            (ProposeError::Busy, 503, "CLUSTER_UNAVAILABLE"),
            (ProposeError::Unknown, 503, "CLUSTER_UNAVAILABLE"),
            (ProposeError::Stopped, 503, "CLUSTER_UNAVAILABLE"),
            (rejected(Rejection::StaleIncarnation), 503, "CLUSTER_UNAVAILABLE"),
            (rejected(Rejection::WindowFull), 503, "CLUSTER_UNAVAILABLE"),
            (ProposeError::TooLarge, 413, "PAYLOAD_TOO_LARGE"),
            (rejected(Rejection::PlayerUnknown), 404, "PLAYER_NOT_FOUND"),
            (rejected(Rejection::PlayersFull), 507, "PLAYERS_FULL"),
            (rejected(Rejection::RevocationsFull), 507, "REVOCATIONS_FULL"),
            (rejected(Rejection::NameInvalid), 400, "VALIDATION_ERROR"),
            (rejected(Rejection::KeyReused), 422, "KEY_REUSED"),
            (rejected(Rejection::PlayerExists), 500, "FAILED"),
        ] {
            let answer = ApiError::from_proposal(error.clone(), ("text", "FAILED"));
            assert_eq!((answer.status.as_u16(), answer.code), (status, code), "{error}");
            let retryable = answer.into_response().headers().contains_key(RETRY_AFTER);
            assert_eq!(retryable, status == 503, "{error}");
        }
    }
}
