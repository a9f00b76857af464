//! `/api/v1/bans`: who may not play, for admins. An addition of ours.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serverv2_battle::schema::NanoIdText;
use serverv2_gateway::auth::bans::{self, Bans, NotBanned, Order};
use serverv2_gateway::net::client;
use serverv2_machine::{Banned, Network, PlayerId};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::App;
use super::error::{ApiError, ErrorBody, Success};
use super::{answers, body, guard, sessions};

const FAILED: (&str, &str) = ("更新封禁列表失败", "BAN_ERROR");
/// Bans of one answer.
const ROWS_MAX: usize = 200;
/// The whole body of a ban, bytes.
const FORM_BYTES_MAX: usize = 16 * 1024;

/// The routes.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default().routes(routes!(list, ban, lift))
}

/// One player, or one network.
#[derive(Clone, Debug, Deserialize, ToSchema, IntoParams)]
#[serde(rename_all = "camelCase")]
#[into_params(parameter_in = Query)]
struct Whom {
    /// A player's id.
    #[schema(value_type = Option<NanoIdText>, nullable = false)]
    #[param(value_type = Option<String>, nullable = false)]
    player_id: Option<String>,
    /// An address, or one and how many of its bits count, such as `192.0.2.0/24`.
    #[schema(nullable = false)]
    #[param(nullable = false)]
    network: Option<String>,
}

impl Whom {
    fn read(&self) -> Result<Option<Banned>, ApiError> {
        let player = |id: &String| id.parse::<PlayerId>().map(Banned::Player).ok();
        let network = |text: &String| text.parse::<Network>().map(Banned::Network).ok();
        match (&self.player_id, &self.network) {
            (None, None) => Ok(None),
            (Some(id), None) => player(id).map(Some).ok_or_else(ApiError::player_unknown),
            (None, Some(text)) => {
                let wrong =
                    || ApiError::validation("network 必须是 IP 地址或网段，例如 192.0.2.0/24");
                network(text).map(Some).ok_or_else(wrong)
            }
            (Some(_), Some(_)) => Err(ApiError::validation("playerId 和 network 只能指定一个")),
        }
    }

    fn needed(&self) -> Result<Banned, ApiError> {
        self.read()?.ok_or_else(|| ApiError::validation("必须指定 playerId 或 network"))
    }
}

/// Who is to be banned, why, and for how long.
#[derive(Deserialize, ToSchema)]
struct BanForm {
    #[serde(flatten)]
    #[schema(inline)]
    whom: Whom,
    /// For the banned and for other admins; at most 1,000 bytes.
    #[serde(default)]
    #[schema(required = false)]
    reason: String,
    /// For how many seconds; if it is missing, until somebody lifts the ban.
    #[schema(nullable = false)]
    seconds: Option<u64>,
}

/// List who is banned.
///
/// For admins. With a player or a network the list begins behind that one's place.
#[utoipa::path(
    get, path = "/api/v1/bans", operation_id = "list_bans", tag = "Operation",
    params(Whom),
    responses(
        (status = 200, description = "Up to 200 of the bans that hold.", body = Success<Bans>),
        (status = 400, description = "`VALIDATION_ERROR`: the query can't be read.", body = ErrorBody<'static>),
        (status = 403, description = "`ADMIN_REQUIRED`: the caller is no admin.", body = ErrorBody<'static>),
        (status = 404, description = "`PLAYER_NOT_FOUND`: that is no player's id.", body = ErrorBody<'static>),
        (status = 500, description = "`CHECK_PLAYER_ERROR`: the caller could not be looked up.", body = ErrorBody<'static>),
        answers::NoToken, answers::Unsure,
    ),
    security(("bearer" = [])),
)]
async fn list(
    State(app): State<Arc<App>>,
    after: Result<Query<Whom>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    sessions::only_admins(&app, &headers).await?;
    let after = asked(after)?.read()?;
    let found = bans::list(&app.cluster, &*app.records, after, ROWS_MAX).await;
    Ok(Success::answer(Some("获取封禁列表成功"), found))
}

/// What a ban has done.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = BanResult)]
struct Done {
    /// Sessions that were ended by it.
    ended_sessions: u32,
}

/// Ban a player or a network.
///
/// For admins. Whoever it is about is disconnected from every node, loses his battle, and is let in nowhere until the ban ends.
/// An earlier ban of the same player or network is replaced.
#[utoipa::path(
    post, path = "/api/v1/bans", operation_id = "ban", tag = "Operation",
    request_body = BanForm,
    responses(
        (status = 200, description = "The ban holds on every node.", body = Success<Done>),
        (
            status = 400, body = ErrorBody<'static>,
            description = "`VALIDATION_ERROR`: a field is missing or wrong. `MALFORMED_BODY`: the body can't be read. \
                `NETWORK_TOO_WIDE`: IPv4 networks need at least 8 bits, IPv6 ones 16. `REASON_TOO_LONG`: more than 1,000 bytes. \
                `CANNOT_BAN_YOURSELF`: it would be the caller."
        ),
        (status = 403, description = "`ADMIN_REQUIRED`: the caller is no admin.", body = ErrorBody<'static>),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this id.", body = ErrorBody<'static>),
        (
            status = 409, body = ErrorBody<'static>,
            description = "`NOT_EVERYWHERE`: the cluster's upgrade is not complete. `BANS_FULL`: a million are kept."
        ),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`BAN_ERROR`: nobody was banned. `CHECK_PLAYER_ERROR`: a player could not be looked up."
        ),
        answers::NoToken, answers::BodyRefused, answers::Unsure,
    ),
    security(("bearer" = [])),
)]
async fn ban(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, ApiError> {
    let admin = sessions::admin_himself(&app, &headers).await?;
    let (parts, body) = request.into_parts();
    let address = client::address(&parts, &app.settings.auth.trusted_proxies);
    let request = Request::from_parts(parts, body);
    let BanForm { whom, reason, seconds } = body::json(&app, request, FORM_BYTES_MAX).await?;
    let whom = whom.needed()?;
    let is_himself = match whom {
        Banned::Player(player) => {
            guard::player(&app, player.as_str()).await?;
            player == admin
        }
        Banned::Network(network) => address.is_some_and(|address| network.contains(address)),
    };
    if is_himself {
        let text = "不能封禁自己";
        return Err(ApiError::new(StatusCode::BAD_REQUEST, text, "CANNOT_BAN_YOURSELF"));
    }
    let lasts = seconds.map(Duration::from_secs);
    let order = Order { whom, lasts, reason, by: format!("admin {admin}") };
    let ended_sessions = bans::put(&app.cluster, order).await.map_err(refused)?;
    tracing::info!(operator = %admin, sessions = ended_sessions, "{whom} was banned");
    Ok(Success::answer(Some("封禁成功"), Done { ended_sessions }))
}

/// Whether there was a ban.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = BanLifted)]
struct Lifted {
    was_banned: bool,
}

/// Lift a ban.
///
/// For admins.
#[utoipa::path(
    delete, path = "/api/v1/bans", operation_id = "lift_ban", tag = "Operation",
    params(Whom),
    responses(
        (status = 200, description = "There is no such ban any more.", body = Success<Lifted>),
        (status = 400, description = "`VALIDATION_ERROR`: the query names nobody, or can't be read.", body = ErrorBody<'static>),
        (status = 403, description = "`ADMIN_REQUIRED`: the caller is no admin.", body = ErrorBody<'static>),
        (status = 404, description = "`PLAYER_NOT_FOUND`: that is no player's id.", body = ErrorBody<'static>),
        (status = 409, description = "`NOT_EVERYWHERE`: the cluster's upgrade is not complete.", body = ErrorBody<'static>),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`BAN_ERROR`: nothing has changed. `CHECK_PLAYER_ERROR`: the caller could not be looked up."
        ),
        answers::NoToken, answers::Unsure,
    ),
    security(("bearer" = [])),
)]
async fn lift(
    State(app): State<Arc<App>>,
    whom: Result<Query<Whom>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let admin = sessions::admin_himself(&app, &headers).await?;
    let whom = asked(whom)?.needed()?;
    let lifted = bans::lift(&app.cluster, whom).await;
    let was_banned = lifted.map_err(|error| refused(NotBanned::Proposal(error)))?;
    tracing::info!(operator = %admin, "the ban of {whom} was lifted");
    Ok(Success::answer(Some("已解除封禁"), Lifted { was_banned }))
}

fn asked(query: Result<Query<Whom>, QueryRejection>) -> Result<Whom, ApiError> {
    query.map(|Query(whom)| whom).map_err(|_| ApiError::validation("查询参数格式不正确"))
}

fn refused(error: NotBanned) -> ApiError {
    let code = error.code();
    match error {
        NotBanned::TooWide(_) => ApiError::new(StatusCode::BAD_REQUEST, "网段范围过大", code),
        NotBanned::TooLong => ApiError::new(StatusCode::BAD_REQUEST, "封禁原因过长", code),
        error if error.is_of_level() => {
            ApiError::new(StatusCode::CONFLICT, "集群升级尚未完成，暂时无法封禁", code)
        }
        _ if code == "BANS_FULL" => ApiError::new(StatusCode::CONFLICT, "封禁列表已满", code),
        NotBanned::Proposal(error) => ApiError::proposal(&error, FAILED),
    }
}
