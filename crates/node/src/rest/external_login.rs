//! `/api/v1/external-login`: the studio's backend logs in one of its own users (docs/accounts.md).

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use serde::Serialize;
use serverv2_service::accounts::Name;
use utoipa::ToSchema;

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
    /// Control characters become spaces.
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
    security(("EXTERNAL_LOGIN_SECRET" = [])),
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
    let name = optional_text(&body, "name")?.and_then(Name::fitted);
    let failed = |error| ApiError::from_proposal(error, FAILED);
    let id =
        app.service.link(external_id, optional_text(&body, "guestToken")?).await.map_err(failed)?;
    guard::check_limit_and_ban(&app, id)?;
    let issued = app.service.log_in_linked(id, external_id, name).await.map_err(failed)?;
    // The refresh token may be in a link. After a restore, only a database knows whether that has been used.
    let epoch = app.cluster.id().filter(|_| app.settings.database.target.is_none());
    let auth = AuthResult::new(&app, &issued, app.tokens.sign_for_epoch(&issued, epoch));
    let player_name = &*issued.player.name;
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
