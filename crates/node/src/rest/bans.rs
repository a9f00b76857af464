//! `/api/v1/bans`: admin routes to ban players and networks. The Node server does not have these routes.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serverv2_battle::schema::NanoIdText;
use serverv2_gateway::net::client;
use serverv2_machine::{BanTarget, Network, PlayerId};
use serverv2_service::accounts::AccountError;
use serverv2_service::bans::{self, BanRequest, BanRow, Bans};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::App;
use super::error::{ApiError, ErrorBody, Success};
use super::{body, guard, responses, sessions};

/// Maximum number of bans per response.
const ROWS_MAX: usize = 200;
/// Maximum size of a ban request's body, in bytes.
const FORM_BYTES_MAX: usize = 16 * 1024;

/// Returns this module's routes.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default().routes(routes!(list, ban, lift))
}

/// A player or a network.
#[derive(Clone, Debug, Deserialize, ToSchema, IntoParams)]
#[serde(rename_all = "camelCase")]
#[into_params(parameter_in = Query)]
struct BanSubjectParams {
    /// A player's ID.
    #[schema(value_type = Option<NanoIdText>, nullable = false)]
    #[param(value_type = Option<String>, nullable = false)]
    player_id: Option<String>,
    /// An IP address, or a network in CIDR notation such as `192.0.2.0/24`.
    #[schema(nullable = false)]
    #[param(nullable = false)]
    network: Option<String>,
}

impl BanSubjectParams {
    fn parse(&self) -> Result<Option<BanTarget>, ApiError> {
        let player = |id: &String| id.parse::<PlayerId>().map(BanTarget::Player).ok();
        let network = |text: &String| text.parse::<Network>().map(BanTarget::Network).ok();
        match (&self.player_id, &self.network) {
            (None, None) => Ok(None),
            (Some(id), None) => player(id).map(Some).ok_or_else(ApiError::player_unknown),
            (None, Some(text)) => {
                let invalid =
                    || ApiError::validation("network 必须是 IP 地址或网段，例如 192.0.2.0/24");
                network(text).map(Some).ok_or_else(invalid)
            }
            (Some(_), Some(_)) => Err(ApiError::validation("playerId 和 network 只能指定一个")),
        }
    }

    fn parse_required(&self) -> Result<BanTarget, ApiError> {
        self.parse()?.ok_or_else(|| ApiError::validation("必须指定 playerId 或 network"))
    }
}

/// The target, reason and duration of a ban.
#[derive(Deserialize, ToSchema)]
struct BanForm {
    #[serde(flatten)]
    #[schema(inline)]
    subject: BanSubjectParams,
    /// Shown to the banned player and to other admins. At most 1,000 bytes.
    #[serde(default)]
    #[schema(required = false)]
    reason: String,
    /// Duration in seconds. If omitted, the ban lasts until it is lifted.
    #[schema(nullable = false)]
    seconds: Option<u64>,
}

/// List bans.
///
/// Admins only. If a player or a network is given, the list starts after that entry.
#[utoipa::path(
    get, path = "/api/v1/bans", operation_id = "list_bans", tag = "Operation",
    params(BanSubjectParams),
    responses(
        (status = 200, description = "Up to 200 active bans.", body = Success<Bans>),
        (status = 400, description = "`VALIDATION_ERROR`: the query is invalid.", body = ErrorBody<'static>),
        (status = 404, description = "`PLAYER_NOT_FOUND`: the player ID is not valid.", body = ErrorBody<'static>),
        responses::CallerLookupFailed, responses::NotAdmin, responses::NoToken, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn list(
    State(app): State<Arc<App>>,
    after: Result<Query<BanSubjectParams>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    sessions::require_admin(&app, &headers).await?;
    let after = from_query(after)?.parse()?;
    let found = bans::list(&app.cluster, &*app.accounts, after, ROWS_MAX).await;
    Ok(Success::response(Some("获取封禁列表成功"), found))
}

/// The result of a ban.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct BanResult {
    /// Number of sessions that the ban ended.
    ended_sessions: u32,
    /// The earlier ban that this one replaced, if it would have lasted longer. Otherwise null.
    #[schema(required = true)]
    shortened_ban: Option<BanRow>,
}

/// Ban a player or a network.
///
/// Admins only. Affected players are disconnected from every node, lose their battles, and cannot connect until the ban
/// ends. Replaces an earlier ban of the same player or network, and returns it if it would have lasted longer.
#[utoipa::path(
    post, path = "/api/v1/bans", operation_id = "ban", tag = "Operation",
    request_body = BanForm,
    responses(
        (status = 200, description = "The ban is in effect on every node.", body = Success<BanResult>),
        (
            status = 400, body = ErrorBody<'static>,
            description = "`VALIDATION_ERROR`: a field is missing or invalid. `MALFORMED_BODY`: the body cannot be parsed. \
             `NETWORK_TOO_WIDE`: the prefix must be at least 8 bits for IPv4 and 16 for IPv6. `REASON_TOO_LONG`: \
             the reason exceeds 1,000 bytes. `CANNOT_BAN_YOURSELF`: the ban would apply to the caller."
        ),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this ID.", body = ErrorBody<'static>),
        (
            status = 409, body = ErrorBody<'static>,
            description = "`BANS_FULL`: the limit of one million bans \
             has been reached."
        ),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`BAN_ERROR`: no ban was created. `CHECK_PLAYER_ERROR`: a player could not be looked up."
        ),
        responses::NotAdmin, responses::NoToken, responses::BodyRejected, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn ban(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, ApiError> {
    let admin = sessions::require_admin(&app, &headers).await?;
    let (parts, body) = request.into_parts();
    let address = client::address(&parts, &app.settings.auth.trusted_proxies);
    let request = Request::from_parts(parts, body);
    let BanForm { subject: target, reason, seconds } =
        body::json(&app, request, FORM_BYTES_MAX).await?;
    let target = target.parse_required()?;
    let is_self = match target {
        BanTarget::Player(player) => {
            guard::player(&app, player.as_str()).await?;
            player == admin
        }
        BanTarget::Network(network) => address.is_some_and(|address| network.contains(address)),
    };
    if is_self {
        let text = "不能封禁自己";
        return Err(ApiError::new(StatusCode::BAD_REQUEST, text, "CANNOT_BAN_YOURSELF"));
    }
    let duration = seconds.map(Duration::from_secs);
    let ban_request = BanRequest { target, duration, reason, by: format!("admin {admin}") };
    let longer = ban_request.shortens(&app.cluster).await;
    let shortened_ban = longer.map_err(failed)?;
    let ended_sessions = bans::put(&app.cluster, ban_request).await.map_err(failed)?;
    let shortened = shortened_ban.is_some();
    tracing::info!(operator = %admin, sessions = ended_sessions, shortened, "{target} was banned");
    let message =
        if shortened { "封禁成功，原有的封禁已被缩短" } else { "封禁成功" };
    Ok(Success::response(Some(message), BanResult { ended_sessions, shortened_ban }))
}

/// Whether a ban existed.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = BanLifted)]
struct LiftBanResult {
    was_banned: bool,
}

/// Lift a ban.
///
/// Admins only.
#[utoipa::path(
    delete, path = "/api/v1/bans", operation_id = "lift_ban", tag = "Operation",
    params(BanSubjectParams),
    responses(
        (status = 200, description = "The ban was lifted, or did not exist.", body = Success<LiftBanResult>),
        (status = 400, description = "`VALIDATION_ERROR`: the query is invalid, or specifies neither a player nor a network.", body = ErrorBody<'static>),
        (status = 404, description = "`PLAYER_NOT_FOUND`: the player ID is not valid.", body = ErrorBody<'static>),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`BAN_ERROR`: nothing was changed. `CHECK_PLAYER_ERROR`: the caller could not be looked up."
        ),
        responses::NotAdmin, responses::NoToken, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn lift(
    State(app): State<Arc<App>>,
    subject: Result<Query<BanSubjectParams>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let admin = sessions::require_admin(&app, &headers).await?;
    let subject = from_query(subject)?.parse_required()?;
    let lifted = bans::lift(&app.cluster, subject).await;
    let was_banned = lifted.map_err(failed)?;
    if was_banned {
        tracing::info!(operator = %admin, "the ban of {subject} was lifted");
    }
    let message = if was_banned { "已解除封禁" } else { "没有该封禁" };
    Ok(Success::response(Some(message), LiftBanResult { was_banned }))
}

fn from_query(
    query: Result<Query<BanSubjectParams>, QueryRejection>,
) -> Result<BanSubjectParams, ApiError> {
    query.map(|Query(subject)| subject).map_err(|_| ApiError::validation("查询参数格式不正确"))
}

fn failed(error: impl Into<AccountError>) -> ApiError {
    ApiError::from_proposal(error, ("更新封禁列表失败", "BAN_ERROR"))
}
