//! `/api/v1/email`: verification codes and email address binding (docs/protocol §1.7 and 9).
//!
//! The use cases make the decisions, in the order that the protocol specifies. This module validates input and
//! holds the response texts. These routes' own responses have no `code` key; errors from the guards and for an
//! unavailable cluster have one, as everywhere else.
//!
//! These routes do not accept an `Idempotency-Key`. A repeated request for tokens must present a code that is still
//! valid, so it can never receive tokens that were issued to another client under the same key.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use serde::Serialize;
use serverv2_gateway::net::client;
use serverv2_machine::{Issued, Purpose, Rejection};
use serverv2_raft::log_limited;
use serverv2_stores::accounts::{StoreError, SubmittedCode};
use utoipa::ToSchema;

use super::App;
use super::body::{self, BodyFields};
use super::error::{ApiError, ErrorBody, json};
use super::player_row::PlayerRow;
use super::rate::{self, PlayerLimit};
use super::tokens::AuthResult;
use super::{guard, language, responses, secret_ids};
use crate::mail::Game;

mod error;
mod fields;
mod forms;
pub(super) mod lookup;
#[cfg(test)]
mod tests;

use error::{CODE_INVALID, EmailRefusal, EmailRouteError, EmailTooOften, Plain};
use forms::{BindForm, RecoverForm, SendCodeForm, UnbindForm, VerifyCodeForm};

const NOT_SENT: &str = "验证码发送失败，请稍后重试";
const NOT_CONFIGURED: &str = "此服务器未配置邮件服务";

/// A success response with only a message.
#[derive(Serialize, ToSchema)]
#[schema(as = Done)]
struct MessageResponse {
    #[schema(schema_with = responses::always_true)]
    success: bool,
    message: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    valid: Option<bool>,
}

/// Send a verification code by email.
///
/// With `purpose` `bind`, the code lets the player bind the email address. With `recover`, it recovers the account that
/// owns the address. A code is valid for 10 minutes and replaces the previous one. The next code can be requested after
/// 60 seconds.
#[utoipa::path(
    post, path = "/api/v1/email/send-verification-code", tag = "E-mail",
    params(super::games::GameParam),
    request_body(content((SendCodeForm = "application/json"), (SendCodeForm = "application/x-www-form-urlencoded"))),
    responses(
        (status = 200, description = "The email was sent.", body = MessageResponse),
        (
            status = 400, body = EmailRefusal,
            description = "A field is missing or invalid, or the email address belongs to another player. `PLAYER_ID_MISSING`: \
             the body has no player ID. `MALFORMED_BODY`: the body cannot be parsed."
        ),
        (
            status = 404, body = EmailRefusal,
            description = "With `recover`: no player has this email address. `PLAYER_NOT_FOUND`: no account has this ID. \
             `GAME_UNKNOWN`: there is no such game."
        ),
        (
            status = 429, body = EmailTooOften,
            description = "The last code is less than 60 seconds old, or too many were sent in one hour. `RATE_LIMIT_EXCEEDED`: \
             too many requests from this IP address or player."
        ),
        (
            status = 500, body = EmailRefusal,
            description = "The email could not be sent. `CHECK_PLAYER_ERROR`: the player could not be looked up."
        ),
        responses::NotThePlayer, responses::BodyRejected, responses::NoEmail,
    ),
    security((), ("bearer" = [])),
)]
pub(super) async fn send_code(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, EmailRouteError> {
    let (parts, body) = read_body(&app, request, &["email", "playerId", "purpose"]).await?;
    let email = fields::email(&body)?;
    let has_player_id = fields::optional_player_id(&body)?;
    let purpose = fields::purpose(&body)?;
    let player = match purpose {
        Purpose::Recover => None,
        Purpose::Bind if !has_player_id => {
            return Err(EmailRouteError::plain(StatusCode::BAD_REQUEST, "绑定操作需要提供玩家ID"));
        }
        Purpose::Bind => Some(guard::smart(&app, &parts.headers, &parts.uri, &body).await?),
    };
    if !app.mailer.is_configured() {
        let status = StatusCode::SERVICE_UNAVAILABLE;
        return Err(ApiError::new(status, NOT_CONFIGURED, "EMAIL_NOT_CONFIGURED").into());
    }
    let asked = super::games::name_in(&parts.uri);
    let game = match app.cluster.read(|machine, _| machine.game(asked.as_deref())).value {
        Err(unknown) if asked.is_some() => return Err(ApiError::from(unknown).into()),
        game => game.ok(),
    };
    if let Some(player) = &player {
        app.service.check_own_account(player.id)?;
        rate::count_player(&app, PlayerLimit::Codes, player.id)?;
    }
    let (player, source) = (player.map(|player| player.id), source(&app, &parts));
    let created = app.service.create_code(email.clone(), purpose, player, source).await;
    let (code, player) = created.map_err(|error| match error.rejection() {
        Some(Rejection::CodeTooSoon | Rejection::CodesLimited) => EmailRouteError::rate_limited(),
        Some(Rejection::CodesFull) => {
            log_limited!(warn, ""; "cannot store any more verification codes");
            EmailRouteError::plain(StatusCode::INTERNAL_SERVER_ERROR, NOT_SENT)
        }
        Some(Rejection::PlayerUnknown) => ApiError::player_unknown().into(),
        _ => error.into(),
    })?;
    let name = player.as_ref().map(|player| &*player.name);
    let (language, (id, pack)) = (language::current(), game.map(|it| (it.id, it.pack)).unzip());
    let mut game = Game::load(&app.engines, pack).await;
    if let Some(id) = id.filter(|_| !game.has_legacy_clients) {
        game.id = crate::app::games::name_of(&app, &id, &game.id);
    }
    if let Err(error) = app.mailer.send_code(&game, &email, &code, purpose, name, language).await {
        log_limited!(warn, error; %error, %purpose, "failed to email a verification code");
        return Err(EmailRouteError::plain(StatusCode::INTERNAL_SERVER_ERROR, NOT_SENT));
    }
    Ok(done("验证码已发送，请查收邮件", None))
}

/// Check a verification code without consuming it.
#[utoipa::path(
    post, path = "/api/v1/email/verify-code", tag = "E-mail",
    request_body(content((VerifyCodeForm = "application/json"), (VerifyCodeForm = "application/x-www-form-urlencoded"))),
    responses(
        (status = 200, description = "The code is valid.", body = MessageResponse),
        (
            status = 400, body = EmailRefusal,
            description = "The code is wrong, used or expired (`valid` is false), or a field is missing or invalid. \
             `PLAYER_ID_MISSING`: the body has no player ID. `MALFORMED_BODY`: the body cannot be parsed."
        ),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this ID.", body = ErrorBody<'static>),
        (
            status = 500, body = EmailRefusal,
            description = "The code could not be checked. `CHECK_PLAYER_ERROR`: the player could not be looked up."
        ),
        responses::NotThePlayer, responses::BodyRejected, responses::RateLimited, responses::Unavailable,
    ),
    security((), ("bearer" = [])),
)]
pub(super) async fn verify_code(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, EmailRouteError> {
    let (parts, body) = read_body(&app, request, &["playerId", "email", "code", "purpose"]).await?;
    guard::smart(&app, &parts.headers, &parts.uri, &body).await?;
    let email = fields::email(&body)?;
    let code = fields::code(&body)?;
    let purpose = fields::purpose(&body)?;
    match app.accounts.check_code(SubmittedCode { email, purpose, code: code.to_owned() }).await {
        Ok(()) => Ok(done("验证码验证成功", Some(true))),
        Err(StoreError::Rejected(Rejection::CodeInvalid)) => {
            Err(EmailRouteError::not_valid(CODE_INVALID))
        }
        Err(other) => Err(EmailRouteError::proposal(other)),
    }
}

/// Bind an email address to a player.
///
/// The player becomes registered. From then on, acting as this player requires the access token in the response.
#[utoipa::path(
    post, path = "/api/v1/email/bind", operation_id = "bind_email", tag = "E-mail",
    request_body(content((BindForm = "application/json"), (BindForm = "application/x-www-form-urlencoded"))),
    responses(
        (status = 200, description = "The registered player and their tokens. Store the tokens.", body = LoggedIn<'static>),
        (
            status = 400, body = EmailRefusal,
            description = "The code is wrong, used or expired, the email address belongs to another player, or a field is \
             missing or invalid. `PLAYER_ID_MISSING`: the body has no player ID. `MALFORMED_BODY`: the body cannot \
             be parsed."
        ),
        (
            status = 404, body = EmailRefusal,
            description = "The player was deleted during the request. `PLAYER_NOT_FOUND`: no account has this ID."
        ),
        (
            status = 500, body = EmailRefusal,
            description = "The email address was not bound. `CHECK_PLAYER_ERROR`: the player could not be looked up."
        ),
        responses::NotThePlayer, responses::BodyRejected, responses::RateLimited, responses::Unavailable,
    ),
    security((), ("bearer" = [])),
)]
pub(super) async fn bind(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, EmailRouteError> {
    let (parts, body) = read_body(&app, request, &["playerId", "email", "code"]).await?;
    let (player, authenticated) =
        guard::smart_with_proof(&app, &parts.headers, &parts.uri, &body).await?;
    app.service.check_own_account(player.id)?;
    let email = fields::email(&body)?;
    let code = fields::code(&body)?;
    fields::player_id(&body)?;
    let code = SubmittedCode { email, purpose: Purpose::Bind, code: code.to_owned() };
    let proof = (authenticated, secret_ids::presented(player.id));
    let issued = app.service.bind_email(player.id, proof, code).await?;
    Ok(login_response(&app, "邮箱绑定成功", &issued).await)
}

/// Recover a registered player by email address.
///
/// For a new device: exchanges a code with the purpose `recover` for the player's ID and tokens. The ID is a new
/// secret one, unless the player needs a token even without the address.
#[utoipa::path(
    post, path = "/api/v1/email/recover", tag = "E-mail",
    request_body(content((RecoverForm = "application/json"), (RecoverForm = "application/x-www-form-urlencoded"))),
    responses(
        (status = 200, description = "The player and their tokens. Store the tokens.", body = LoggedIn<'static>),
        (
            status = 400, body = EmailRefusal,
            description = "The code is wrong, used or expired, or a field is missing or invalid. `MALFORMED_BODY`: the body \
             cannot be parsed."
        ),
        (status = 404, description = "No player has this email address.", body = Plain),
        (status = 500, description = "No tokens were issued.", body = Plain),
        responses::BodyRejected, responses::RateLimited, responses::Unavailable,
    ),
    security(()),
)]
pub(super) async fn recover(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, EmailRouteError> {
    let (_, body) = read_body(&app, request, &["email", "code"]).await?;
    let email = fields::email(&body)?;
    let code = fields::code(&body)?;
    let code = SubmittedCode { email, purpose: Purpose::Recover, code: code.to_owned() };
    let (issued, secret) = app.service.recover(code).await?;
    secret_ids::present(issued.player.id, secret);
    Ok(login_response(&app, "玩家ID恢复成功", &issued).await)
}

/// Unbind a player's email address.
///
/// The player becomes a guest again, and the address can be bound to another player.
#[utoipa::path(
    post, path = "/api/v1/email/unbind", operation_id = "unbind_email", tag = "E-mail",
    request_body(content((UnbindForm = "application/json"), (UnbindForm = "application/x-www-form-urlencoded"))),
    responses(
        (status = 200, description = "The email address was unbound.", body = MessageResponse),
        (
            status = 400, body = EmailRefusal,
            description = "The player has no email address or has to recover a secret ID first, or a field is missing or invalid. `PLAYER_ID_MISSING`: the body has \
             no player ID. `MALFORMED_BODY`: the body cannot be parsed."
        ),
        responses::NotThePlayer,
        (
            status = 403, body = ErrorBody<'static>,
            description = "`PLAYER_ID_TOKEN_MISMATCH`: the token belongs to another player. `REGISTERED_USER_REQUIRED`: the \
             player is a guest."
        ),
        (
            status = 404, body = EmailRefusal,
            description = "The player was deleted during the request. `PLAYER_NOT_FOUND`: no account has this ID."
        ),
        (
            status = 500, body = EmailRefusal,
            description = "The email address was not unbound. `CHECK_PLAYER_ERROR`: the player could not be looked up."
        ),
        responses::BodyRejected, responses::RateLimited, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
pub(super) async fn unbind(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, EmailRouteError> {
    let (parts, body) = read_body(&app, request, &["playerId"]).await?;
    let player = guard::smart(&app, &parts.headers, &parts.uri, &body).await?;
    guard::registered(&player)?;
    fields::player_id(&body)?;
    let token = guard::signed_claims(&app, &parts.headers)?.token;
    match app.service.unbind_email(player.id, token, secret_ids::presented(player.id)).await {
        Ok(()) => Ok(done("邮箱解绑成功", None)),
        Err(error) if error.rejection() == Some(&Rejection::EmailUnbound) => {
            Err(EmailRouteError::validation("该玩家未绑定邮箱"))
        }
        Err(error) => Err(error.into()),
    }
}

async fn read_body(
    app: &App,
    request: Request,
    names: &'static [&'static str],
) -> Result<(Parts, BodyFields), ApiError> {
    let (parts, body) = request.into_parts();
    let fields = body::fields(app, Request::from_parts(parts.clone(), body), names).await?;
    Ok((parts, fields))
}

fn done(message: &'static str, valid: Option<bool>) -> Response {
    json(
        StatusCode::OK,
        &MessageResponse { success: true, message: language::text(message), valid },
    )
}

#[derive(Serialize, ToSchema)]
struct LoggedIn<'a> {
    #[schema(schema_with = responses::always_true)]
    success: bool,
    message: &'static str,
    player: PlayerRow<'a>,
    auth: AuthResult,
}

async fn login_response(app: &App, message: &'static str, issued: &Issued) -> Response {
    // The login has already succeeded, so omit the metadata if it cannot be read.
    let metadata = app.accounts.metadata(issued.player.id).await.ok().flatten();
    let player = PlayerRow::new(&issued.player).with_metadata(metadata.as_deref());
    let auth = AuthResult::sign(app, issued);
    json(
        StatusCode::OK,
        &LoggedIn { success: true, message: language::text(message), player, auth },
    )
}

/// Returns the rate limit key for the client: its IPv4 address, or the /64 network of its IPv6 address.
fn source(app: &App, parts: &Parts) -> Arc<str> {
    match client::address(parts, &app.settings.auth.trusted_proxies) {
        None => "unknown".into(),
        Some(IpAddr::V4(address)) => address.to_string().into(),
        Some(IpAddr::V6(address)) => {
            let [a, b, c, d] = client::network(address);
            format!("{a:x}:{b:x}:{c:x}:{d:x}::/64").into()
        }
    }
}
