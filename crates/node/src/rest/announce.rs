//! `/api/v1/cluster`: admin routes to broadcast to, disconnect and count the sockets of all nodes. The Node server does
//! not have these routes.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serverv2_battle::schema::NanoIdText;
use serverv2_gateway::announce::{AnnounceError, Announcement, DATA_BYTES_MAX, NoticeReach, To};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::App;
use super::error::{ApiError, ErrorBody, Success};
use super::sessions::require_admin;
use super::{body, responses};

/// Maximum size of a request body, in bytes.
const FORM_BYTES_MAX: usize = DATA_BYTES_MAX;

/// Returns this module's routes.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default()
        .routes(routes!(announce))
        .routes(routes!(disconnect))
        .routes(routes!(sockets))
}

/// An event and its recipients.
#[derive(Deserialize, ToSchema)]
struct AnnounceForm {
    to: To,
    /// One of `ANNOUNCE_EVENTS`.
    event: String,
    /// The event's single argument. Defaults to null.
    #[serde(default)]
    #[schema(value_type = Option<Object>, required = false)]
    data: serde_json::Value,
}

/// The number of nodes that received the request.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = Heard)]
struct NodesReached {
    /// Number of nodes that received it, including this one.
    nodes_reached: usize,
    /// Number of nodes that were expected to receive it.
    nodes: usize,
}

impl NodesReached {
    fn response(
        message: &'static str,
        result: Result<NoticeReach, AnnounceError>,
    ) -> Result<Response, ApiError> {
        match result {
            Ok(NoticeReach { nodes, total }) => {
                Ok(Success::response(Some(message), Self { nodes_reached: nodes, nodes: total }))
            }
            Err(AnnounceError::Busy) => Err(ApiError::unavailable()),
            Err(AnnounceError::TooLarge) => Err(ApiError::too_large()),
        }
    }
}

/// Announce an event to players.
///
/// Admins only. Emits a Socket.IO event to all sockets, to all sockets of one player, or to the two players in a room,
/// on whichever node they are connected. An announcement that does not reach a node is not sent again.
#[utoipa::path(
    post, path = "/api/v1/cluster/announce", operation_id = "announce", tag = "Operation",
    request_body = AnnounceForm,
    responses(
        (status = 200, description = "The event was emitted. The response reports how many nodes were reached.", body = Success<NodesReached>),
        (
            status = 400, body = ErrorBody<'static>,
            description = "`VALIDATION_ERROR`: a field is missing or invalid. `MALFORMED_BODY`: the body cannot be parsed."
        ),
        (
            status = 403, body = ErrorBody<'static>,
            description = "`ADMIN_REQUIRED`: the caller is not an admin. `EVENT_NOT_ALLOWED`: the event is not in `ANNOUNCE_EVENTS`."
        ),
        responses::CallerLookupFailed, responses::NoToken, responses::BodyRejected, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn announce(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, ApiError> {
    require_admin(&app, &headers).await?;
    let AnnounceForm { to, event, data } = body::json(&app, request, FORM_BYTES_MAX).await?;
    if !app.settings.announce.events.contains(&event) {
        return Err(ApiError::new(StatusCode::FORBIDDEN, "不允许广播该事件", "EVENT_NOT_ALLOWED"));
    }
    NodesReached::response(
        "广播已发送",
        app.announcer.announce(Announcement { to, event, data }).await,
    )
}

/// The player to disconnect.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct DisconnectForm {
    #[schema(value_type = NanoIdText)]
    player_id: serverv2_machine::PlayerId,
}

/// Disconnect a player.
///
/// Admins only. Disconnects all of the player's sockets on every node, and their clients do not reconnect
/// automatically. The player's tokens stay valid.
#[utoipa::path(
    post, path = "/api/v1/cluster/disconnect", operation_id = "disconnect_player", tag = "Operation",
    request_body = DisconnectForm,
    responses(
        (status = 200, description = "The player was disconnected. The response reports how many nodes were reached.", body = Success<NodesReached>),
        (
            status = 400, body = ErrorBody<'static>,
            description = "`VALIDATION_ERROR`: a field is missing or invalid. `MALFORMED_BODY`: the body cannot be parsed."
        ),
        responses::CallerLookupFailed, responses::NotAdmin, responses::NoToken, responses::BodyRejected, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn disconnect(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, ApiError> {
    require_admin(&app, &headers).await?;
    let DisconnectForm { player_id } = body::json(&app, request, FORM_BYTES_MAX).await?;
    NodesReached::response("已断开该玩家的连接", app.announcer.disconnect(player_id).await)
}

/// Socket counts of the whole cluster.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = SocketCounts)]
struct SocketTotals {
    /// Total number of sockets on the nodes that responded.
    total: usize,
    /// Whether all nodes responded.
    complete: bool,
    nodes: Vec<NodeSockets>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct NodeSockets {
    node_id: u64,
    /// Null if the node did not respond in time.
    #[schema(required = true)]
    sockets: Option<usize>,
}

/// Count the open sockets of each node.
///
/// Admins only.
#[utoipa::path(
    get, path = "/api/v1/cluster/sockets", operation_id = "count_sockets", tag = "Operation",
    responses(
        (status = 200, description = "The socket counts, per node and in total.", body = Success<SocketTotals>),
        responses::CallerLookupFailed, responses::NotAdmin, responses::NoToken, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn sockets(State(app): State<Arc<App>>, headers: HeaderMap) -> Result<Response, ApiError> {
    require_admin(&app, &headers).await?;
    let counts = app.announcer.sockets().await;
    let totals = SocketTotals {
        total: counts.iter().filter_map(|(_, sockets)| *sockets).sum(),
        complete: counts.iter().all(|(_, sockets)| sockets.is_some()),
        nodes: counts
            .into_iter()
            .map(|(node, sockets)| NodeSockets { node_id: node.0, sockets })
            .collect(),
    };
    Ok(Success::response(Some("获取连接统计成功"), totals))
}
