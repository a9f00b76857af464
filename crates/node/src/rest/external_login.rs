//! `/api/v1/external-login`: the studio's backend logs in one of its own users (docs/accounts.md).

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;
use serverv2_base::system::random::wall_ms;
use serverv2_machine::{
    BansView, CreatePlayer, LinkPlayer, LogInLinked, Player, PlayerId, Rejection, RenamePlayer,
    WallTime, linked_player,
};
use serverv2_raft::ProposeError;
use serverv2_stores::accounts::StoreError;
use utoipa::ToSchema;

use super::auth::{CHOSEN_NAME_UNITS_MAX, new_player_id};
use super::body::{self, BodyFields, FieldValue};
use super::error::{ApiError, ErrorBody, Success};
use super::tokens::AuthResult;
use super::{App, guard, responses, studio};

const FAILED: (&str, &str) = ("The login has failed", "EXTERNAL_LOGIN_ERROR");

/// A user of the studio's own system.
#[derive(ToSchema)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "describes a form that is parsed manually")]
struct ExternalLoginForm {
    /// The user's permanent id: 1 to 255 bytes, compared exactly.
    #[schema(min_length = 1, max_length = 255)]
    external_id: String,
    /// The name that other players see. It replaces the current one, and is cut to 30 UTF-16 code units.
    #[schema(nullable = false)]
    name: Option<String>,
    /// The access token of a guest. On the first login, the user becomes that guest instead of a new player.
    #[schema(nullable = false)]
    guest_token: Option<String>,
}

/// The user's player and new tokens.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ExternalLogin<'a> {
    player_id: &'a str,
    player_name: &'a str,
    auth: AuthResult,
}

/// Log in a user of the studio's own system.
///
/// Only for the studio's backend, which sends `EXTERNAL_LOGIN_SECRET` as its bearer token. The first call creates the
/// player, and every later one returns the same player. It is safe to repeat.
#[utoipa::path(
    post, path = "/api/v1/external-login", operation_id = "external_login", tag = "Players",
    request_body(content((ExternalLoginForm = "application/json"), (ExternalLoginForm = "application/x-www-form-urlencoded"))),
    responses(
        (status = 200, description = "The player and their tokens.", body = Success<ExternalLogin<'static>>),
        (status = 400, description = "`VALIDATION_ERROR`, `MALFORMED_BODY`: the body is invalid.", body = ErrorBody<'static>),
        (
            status = 401, body = ErrorBody<'static>,
            description = "`SECRET_INVALID`: the secret is missing or wrong. `TOKEN_INVALID`: `guestToken` is not valid."
        ),
        (status = 403, description = "`BANNED`: the player is banned, or was erased during a ban. `OWNER_UNPROVEN`: `guestToken` goes back to a public ID.", body = ErrorBody<'static>),
        (status = 404, description = "`EXTERNAL_LOGIN_DISABLED`: the operator has set no secret.", body = ErrorBody<'static>),
        (
            status = 409, body = ErrorBody<'static>,
            description = "`ALREADY_LINKED`: the guest has another external id. `BEING_ERASED`: the player is being erased; \
             afterwards the id gets a new player."
        ),
        (status = 500, description = "`EXTERNAL_LOGIN_ERROR`: no tokens were issued.", body = ErrorBody<'static>),
        (
            status = 507, body = ErrorBody<'static>,
            description = "`PLAYERS_FULL`: the cluster cannot store any more accounts. `DISK_SPACE_LOW`: a node is short of disk space."
        ),
        responses::BodyRejected, responses::RateLimited, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
pub(super) async fn log_in(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, ApiError> {
    let secrets = &app.settings.auth.external_login_secrets;
    let setting = ("EXTERNAL_LOGIN_SECRET", "EXTERNAL_LOGIN_DISABLED");
    studio::check_secret(secrets, setting, request.headers())?;
    let body = body::raw_fields(&app, request, &["externalId", "name", "guestToken"]).await?;
    let external_id = match body.get("externalId") {
        FieldValue::Text(id) => id,
        FieldValue::Absent => return Err(ApiError::validation("externalId is required")),
        FieldValue::Other(found, _) => {
            return Err(ApiError::validation(format!("externalId must be a string, not {found}")));
        }
    };
    studio::check_id("externalId", external_id)?;
    let name = optional_text(&body, "name")?.map(shortened).filter(|name| !name.is_empty());
    let id = link(&app, external_id, optional_text(&body, "guestToken")?).await?;
    guard::check_limit_and_ban(&app, id)?;
    let (player, lifetimes) = (account(&app, id, name).await?, app.settings.auth.lifetimes());
    match app.accounts.store_link(id, external_id).await {
        // The next login stores it.
        Ok(()) | Err(StoreError::NoDatabase) => {}
        Err(error) => return Err(ApiError::from_proposal(error, FAILED)),
    }
    let issued = app.cluster.propose(LogInLinked { player, lifetimes }, None).await;
    let issued = issued.map_err(refusal)?.reply;
    let (player_name, auth) = (&*issued.player.name, AuthResult::sign(&app, &issued));
    Ok(Success::response(None, ExternalLogin { player_id: id.as_str(), player_name, auth }))
}

fn optional_text<'a>(body: &'a BodyFields, name: &str) -> Result<Option<&'a str>, ApiError> {
    match body.get(name) {
        FieldValue::Text(text) if text.contains('\0') => {
            Err(ApiError::validation(format!("{name} must not contain U+0000")))
        }
        FieldValue::Text(text) => Ok(Some(&**text).filter(|text| !text.is_empty())),
        FieldValue::Absent | FieldValue::Other(_, false) => Ok(None),
        FieldValue::Other(..) => Err(ApiError::validation(format!("{name} must be a string"))),
    }
}

/// Cuts a name to the limit. A login must not fail because of the studio's longer names.
fn shortened(name: &str) -> Arc<str> {
    let mut units = 0;
    let kept = name.trim().chars().take_while(|it| {
        units += it.len_utf16();
        units <= CHOSEN_NAME_UNITS_MAX
    });
    kept.collect::<String>().into()
}

/// Returns the player with this external id, after linking the guest or a new player if there is none.
async fn link(app: &App, external_id: &str, guest: Option<&str>) -> Result<PlayerId, ApiError> {
    let found = app.cluster.read_linearizable(|_, records| linked_player(records, external_id));
    if let Some(id) = found.await.map_err(refusal)?.value {
        return Ok(id);
    }
    let ban = app
        .cluster
        .read(|_, it| BansView::new(it).for_external_id(external_id, WallTime(wall_ms())));
    if let Some((_, ban)) = ban.value {
        return Err(ApiError::banned(&ban));
    }
    let stored = app.accounts.stored_link(external_id).await;
    let player = match (stored.map_err(|error| ApiError::from_proposal(error, FAILED))?, guest) {
        (Some(player), _) => player,
        (None, Some(token)) => {
            let claims = guard::verify_token(app, token).await;
            let guest =
                claims.and_then(|it| guard::check_proven(app, it.player).map(|()| it.player));
            guest.map_err(|error| error.about("guestToken"))?
        }
        (None, None) if app.cluster.is_space_low() => return Err(ApiError::space_low()),
        (None, None) => new_player_id()?,
    };
    let command = LinkPlayer { player, external_id: external_id.into() };
    app.cluster.propose(command, None).await.map_err(refusal)?;
    // A concurrent call may have linked another player.
    let linked = app.cluster.read_linearizable(|_, records| linked_player(records, external_id));
    linked.await.map_err(refusal)?.value.ok_or_else(ApiError::unavailable)
}

/// Returns the account with this name, and creates it if it does not exist.
async fn account(app: &App, id: PlayerId, name: Option<Arc<str>>) -> Result<Player, ApiError> {
    let failed = |error| ApiError::from_proposal(error, FAILED);
    if app.cluster.read(|_, it| serverv2_machine::ErasuresView::new(it).contains(id)).value {
        return Err(refusal(ProposeError::Rejected(Rejection::PlayerUnknown)));
    }
    let found = app.accounts.player(id).await;
    if found == Err(StoreError::NoDatabase)
        && let Some(seated) = app.cluster.read(|it, records| it.seated_account(records, id)).value
    {
        return Ok(seated);
    }
    let Some(player) = found.map_err(failed)? else {
        let name = name.unwrap_or_else(|| format!("Player {}", &id.as_str()[..8]).into());
        return match app.accounts.create_guest(CreatePlayer { player: id, name }, None).await {
            Ok(created) => Ok(created),
            // A concurrent call may have created it.
            Err(error) => app.accounts.player(id).await.ok().flatten().ok_or_else(|| failed(error)),
        };
    };
    match name.filter(|name| *name != player.name) {
        Some(name) => {
            app.accounts.rename(RenamePlayer { player: id, name }, None).await.map_err(failed)
        }
        None => Ok(player),
    }
}

fn refusal(error: ProposeError) -> ApiError {
    let (text, code) = match error {
        ProposeError::Rejected(Rejection::PlayerExists) => {
            ("The guest of guestToken is already linked to another user", "ALREADY_LINKED")
        }
        ProposeError::Rejected(Rejection::PlayerUnknown) => {
            ("This player is being erased. Try again in a few minutes", "BEING_ERASED")
        }
        other => return ApiError::from_proposal(other, FAILED),
    };
    ApiError::new(StatusCode::CONFLICT, text, code)
}
