//! `/api/v1/auth`: guest accounts and player names (docs/protocol §1.6).

use std::sync::Arc;
use std::time::SystemTime;

use axum::extract::{Path, Request, State};
use axum::http::HeaderMap;
use axum::response::Response;
use serde::Serialize;
use serverv2_base::system::random::base36;
use serverv2_base::text::time;
use serverv2_gateway::net::client;
use serverv2_machine::limits::ADDRESS_LEN_MAX;
use serverv2_machine::{KeyScope, Player};
use serverv2_service::accounts::Name;
use utoipa::ToSchema;

use super::App;
use super::body::{self, FieldValue};
use super::error::{ApiError, ErrorBody, Success};
use super::rate::{self, PlayerLimit};
use super::tokens::AuthResult;
use super::{guard, idempotency, language, responses, secret_ids};

const CREATE_FAILED: (&str, &str) = ("创建游客失败", "CREATE_GUEST_ERROR");
const CLAIM_FAILED: (&str, &str) = ("认领游客失败", "CLAIM_GUEST_ERROR");
const UPDATE_FAILED: (&str, &str) = ("更新玩家名称失败", "UPDATE_NAME_ERROR");

/// A guest account.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct Guest<'a> {
    player_id: &'a str,
    player_name: &'a str,
    is_guest: bool,
    message: &'a str,
    /// Tokens, if the guest needs them. Store them: without them, the account is lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    auth: Option<AuthResult>,
}

impl<'a> Guest<'a> {
    fn new(player: &'a Player, auth: Option<AuthResult>) -> Self {
        let message = match auth {
            None => "游客模式无需认证，可直接使用所有功能",
            Some(_) => "游客需要使用访问令牌",
        };
        Self {
            player_id: player.id.as_str(),
            player_name: &player.name,
            is_guest: true,
            message: language::text(message),
            auth,
        }
    }
}

/// Options for a new guest.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes a form that is parsed manually")]
struct GuestForm {
    /// Whether to protect the guest with a token.
    #[schema(nullable = false)]
    token: Option<bool>,
}

/// Create a guest account.
///
/// By default, `playerId` is a secret ID that is enough to act as the guest, and other players see another. Send
/// `{"token": true}` to get the public ID and tokens as `auth` instead; the ID alone is then never accepted. The response
/// also includes tokens if the operator requires them for all guests.
#[utoipa::path(
    post, path = "/api/v1/auth/create-guest", tag = "Players",
    params(idempotency::IdempotencyKeyParam),
    request_body(content((Option<GuestForm> = "application/json"))),
    responses(
        (status = 200, description = "The ID and name of the new account.", body = Success<Guest<'static>>),
        (
            status = 400, body = ErrorBody<'static>,
            description = "The header or the body is invalid: `INVALID_IDEMPOTENCY_KEY`, `MALFORMED_BODY`."
        ),
        (
            status = 403, body = ErrorBody<'static>,
            description = "`GUESTS_DISABLED`: the operator has turned guests off. `BANNED`: the network is banned."
        ),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`CREATE_GUEST_ERROR`: no account was created; see the server logs."
        ),
        (
            status = 507, body = ErrorBody<'static>,
            description = "`PLAYERS_FULL`: the cluster cannot store any more accounts. `DISK_SPACE_LOW`: a node is short of disk space."
        ),
        responses::BodyRejected, responses::RateLimited, responses::KeyReused, responses::Unavailable,
    ),
    security(()),
)]
pub(super) async fn create_guest(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, ApiError> {
    app.service.check_guests_enabled()?;
    let (parts, body) = request.into_parts();
    let key = idempotency::secret_key(&parts.headers, KeyScope::Address(address(&app, &parts)))?;
    let body = body::fields(&app, Request::from_parts(parts, body), &["token"]).await?;
    let wants_token = match body.get("token") {
        FieldValue::Text(text) => !["", "0", "false"].contains(&&*text.to_ascii_lowercase()),
        FieldValue::Other(_, is_truthy) => *is_truthy,
        FieldValue::Absent => false,
    };
    let created = app.service.create_guest(guest_name(SystemTime::now()), wants_token, key).await;
    let (player, issued, secret) =
        created.map_err(|error| ApiError::from_proposal(error, CREATE_FAILED))?;
    secret_ids::present(player.id, secret);
    let auth = issued.map(|issued| AuthResult::sign(&app, &issued));
    Ok(Success::response(Some("游客创建成功"), Guest::new(&player, auth)))
}

/// The guest to claim.
#[derive(ToSchema)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "describes a form that is parsed manually")]
struct ClaimForm {
    #[schema(min_length = 1)]
    player_id: String,
}

/// Protect an existing guest with a token.
///
/// Until the tokens have been used, a claim with the same secret ID returns them again, and so does one with a public ID
/// and the same `Idempotency-Key`. The ID alone is accepted for nothing else, and sockets that connected with it are
/// disconnected.
#[utoipa::path(
    post, path = "/api/v1/auth/claim-guest", tag = "Players",
    params(idempotency::IdempotencyKeyParam),
    request_body(content((ClaimForm = "application/json"), (ClaimForm = "application/x-www-form-urlencoded"))),
    responses(
        (status = 200, description = "The guest and their tokens.", body = Success<Guest<'static>>),
        (
            status = 400, body = ErrorBody<'static>,
            description = "`PLAYER_ID_MISSING`: the body has no player ID. `INVALID_IDEMPOTENCY_KEY`, `MALFORMED_BODY`: the \
             header or the body is invalid."
        ),
        (
            status = 401, body = ErrorBody<'static>,
            description = "`TOKEN_REQUIRED_FOR_REGISTERED_USER`: the player already needs a token."
        ),
        (
            status = 403, body = ErrorBody<'static>,
            description = "`NOT_CONNECTED_FROM_HERE`: the guest is connected from another IP address. `OWNER_UNPROVEN`: the ID is \
             public, and the operator has not set `GUEST_AUTH=open`. `BANNED`: the player \
             or their network is banned."
        ),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this ID.", body = ErrorBody<'static>),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`CLAIM_GUEST_ERROR`: no tokens were issued. `CHECK_PLAYER_ERROR`: the player could not be looked up."
        ),
        responses::BodyRejected, responses::RateLimited, responses::KeyReused, responses::Unavailable,
    ),
    security(()),
)]
pub(super) async fn claim_guest(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, ApiError> {
    let (parts, body) = request.into_parts();
    let (from, uri) = (address(&app, &parts), parts.uri.clone());
    let key = idempotency::secret_key(&parts.headers, KeyScope::Address(from.clone()))?;
    let body = body::fields(&app, Request::from_parts(parts, body), &["playerId"]).await?;
    let player = guard::player(&app, &guard::requested_player_id(&uri, &body)?).await?;
    let id = player.id;
    let guest = app.service.claimable(player, secret_ids::presented(id)).await?;
    guard::check_limit_and_ban(&app, id)?;
    let issued = app.service.claim_guest(guest, &from, key).await;
    let issued = issued.map_err(|error| ApiError::from_proposal(error, CLAIM_FAILED))?;
    let auth = AuthResult::sign(&app, &issued);
    Ok(Success::response(Some("游客认领成功"), Guest::new(&issued.player, Some(auth))))
}

/// A player's public information.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = CheckedPlayer)]
struct Checked<'a> {
    player_id: &'a str,
    player_name: &'a str,
    is_registered: bool,
    requires_auth: bool,
    /// The email address of a registered player, masked unless the request has their token. Null for a guest.
    #[schema(required = true)]
    email: Option<String>,
    created_at: String,
}

/// Look up a player before logging in.
///
/// Clients call this at each start to find out whether their player still exists and requires an access token.
#[utoipa::path(
    get, path = "/api/v1/auth/check-player/{playerId}", tag = "Players",
    params(responses::PlayerInPath),
    responses(
        (status = 200, description = "The account, and whether it requires a token.", body = Success<Checked<'static>>),
        (status = 400, description = "The ID in the path is not valid UTF-8.", body = String),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this ID.", body = ErrorBody<'static>),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`CHECK_PLAYER_ERROR`: the account could not be looked up."
        ),
        responses::RateLimited, responses::Unavailable,
    ),
    security((), ("bearer" = [])),
)]
pub(super) async fn check_player(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let player = guard::player(&app, &id).await?;
    rate::count_player(&app, PlayerLimit::Lookups, player.id)?;
    guard::record_visit(&app, player.id).await?;
    // A bad token is not an error here: a client whose lookup fails replaces its account with a new guest.
    let is_owner =
        player.is_registered() && guard::check_token_owner(&app, &headers, &player).await.is_ok();
    let checked = Checked {
        player_id: player.id.as_str(),
        player_name: &player.name,
        is_registered: player.is_registered(),
        requires_auth: guard::needs_token(&app, &player),
        email: player
            .email
            .as_deref()
            .map(|email| if is_owner { email.into() } else { masked(email) }),
        created_at: time::with_offset(player.created),
    };
    Ok(Success::response(None, checked))
}

/// Returns the first character of each part of an email address, which is enough for its owner to recognise it.
fn masked(email: &str) -> String {
    let (local, domain) = email.rsplit_once('@').unwrap_or((email, ""));
    let first = |part: &str| part.chars().take(1).collect::<String>();
    format!("{}***@{}***", first(local), first(domain))
}

/// A player's new name.
#[derive(ToSchema)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "describes a form that is parsed manually")]
struct RenameForm {
    #[schema(min_length = 1)]
    player_id: String,
    /// 1 to 30 UTF-16 code units, not all invisible, and without control characters or line separators.
    #[schema(min_length = 1, max_length = 30)]
    name: String,
}

/// A player's ID and current name.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = RenamedPlayer)]
struct Renamed<'a> {
    player_id: &'a str,
    player_name: &'a str,
}

/// Rename a player.
///
/// A registered player must present their access token. A guest needs one only if they are protected, or if the
/// operator requires it.
#[utoipa::path(
    put, path = "/api/v1/auth/update-player-name", tag = "Players",
    params(idempotency::IdempotencyKeyParam),
    request_body(content((RenameForm = "application/json"), (RenameForm = "application/x-www-form-urlencoded"))),
    responses(
        (status = 200, description = "The player with their new name.", body = Success<Renamed<'static>>),
        (
            status = 400, body = ErrorBody<'static>,
            description = "`PLAYER_ID_MISSING`: the body has no player ID. `VALIDATION_ERROR`: the name is missing, empty or \
             too long. `INVALID_IDEMPOTENCY_KEY`, `MALFORMED_BODY`: the header or the body is invalid."
        ),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this ID.", body = ErrorBody<'static>),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`UPDATE_NAME_ERROR`: the name was not changed. `CHECK_PLAYER_ERROR`: the player could not be looked up."
        ),
        responses::NotThePlayer, responses::BodyRejected, responses::RateLimited, responses::KeyReused, responses::Unavailable,
    ),
    security((), ("bearer" = [])),
)]
pub(super) async fn update_player_name(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, ApiError> {
    let (headers, uri) = (request.headers().clone(), request.uri().clone());
    let body = body::fields(&app, request, &["playerId", "name"]).await?;
    let player = guard::smart(&app, &headers, &uri, &body).await?;
    app.service.check_own_account(player.id)?;
    // The protocol specifies the order in which the fields are validated.
    body.text("playerId", "玩家ID不能为空")?;
    let name = Name::chosen(body.text("name", "玩家名称不能为空")?)?;
    let key = idempotency::key(&headers, KeyScope::Player(player.id))?;
    let renamed = app.service.rename(player.id, name, key).await;
    let renamed = renamed.map_err(|error| ApiError::from_proposal(error, UPDATE_FAILED))?;
    let data = Renamed { player_id: renamed.id.as_str(), player_name: &renamed.name };
    Ok(Success::response(Some("玩家名称更新成功"), data))
}

/// Returns the word for a guest in the request's language, `-`, and the milliseconds since the Unix epoch in base 36.
fn guest_name(now: SystemTime) -> Arc<str> {
    let name = format!("游客-{}", base36(time::wall(now).0));
    Arc::from(&*language::current().translate(&name))
}

/// Returns the client's IP address, which scopes its idempotency keys.
fn address(app: &App, parts: &axum::http::request::Parts) -> Arc<str> {
    let address = client::address(parts, &app.settings.auth.trusted_proxies);
    let address = address.map(|address| address.to_string());
    let mut address = address.unwrap_or_else(|| "unknown".into());
    address.truncate(ADDRESS_LEN_MAX);
    address.into()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn guest_name_is_timestamp_in_base_36() {
        for (ms, name) in
            [(0, "游客-0"), (35, "游客-z"), (36, "游客-10"), (1_750_406_400_000, "游客-mc4iry80")]
        {
            assert_eq!(&*guest_name(UNIX_EPOCH + Duration::from_millis(ms)), name);
        }
    }
}
