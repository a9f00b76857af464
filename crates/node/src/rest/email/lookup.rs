//! `/api/v1/email/check-binding`: whether an email address is bound. Only its owner learns to whom.

use std::sync::Arc;

use axum::extract::{Query, Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::error::{EmailRouteError, Plain, lookup_error};
use super::fields;
use crate::rest::error::json;
use crate::rest::{App, guard, responses};

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct CheckBindingQuery {
    /// The email address to look up.
    #[param(format = "email")]
    email: String,
}

/// The player to whom an email address is bound.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = Binding)]
struct Bound<'a> {
    bound: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    player_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    player_name: Option<&'a str>,
}

/// Look up whether an email address is bound.
#[utoipa::path(
    get, path = "/api/v1/email/check-binding", tag = "E-mail",
    params(CheckBindingQuery),
    responses(
        (
            status = 200, body = Bound<'static>,
            description = "`bound` is true if a player has this email address, and their ID and name are included if the request has their token."
        ),
        (status = 400, description = "`email` is missing or is not a valid email address.", body = Plain),
        (status = 500, description = "The email address could not be looked up.", body = Plain),
        responses::RateLimited, responses::Unavailable,
    ),
    security((), ("bearer" = [])),
)]
pub(in crate::rest) async fn check_binding(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, EmailRouteError> {
    let (parts, _) = request.into_parts();
    let query = Query::<CheckBindingQuery>::try_from_uri(&parts.uri).ok();
    let email = query.and_then(|Query(CheckBindingQuery { email })| fields::parse_email(&email));
    let email = email.ok_or_else(|| EmailRouteError::validation(fields::EMAIL_INVALID))?;
    let mut player = app.accounts.player_by_email(email).await.map_err(lookup_error)?;
    let bound = player.is_some();
    if let Some(owner) = &player
        && guard::check_token_owner(&app, &parts.headers, owner).await.is_err()
    {
        player = None;
    }
    let bound = Bound {
        bound,
        player_id: player.as_ref().map(|player| player.id.as_str()),
        player_name: player.as_ref().map(|player| &*player.name),
    };
    Ok(json(StatusCode::OK, &bound))
}
