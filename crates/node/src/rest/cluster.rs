//! `/cluster/status` (docs/protocol §1.3): cluster statistics and this node's Raft status.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;
use serverv2_gateway::health::Stats;
use utoipa::ToSchema;

use super::App;
use super::error::json;
use super::responses;

/// Cluster statistics and this node's Raft status.
#[derive(ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "describes the two responses")]
enum ClusterStatus {
    On(Box<Enabled<'static>>),
    Off(Disabled),
}

/// The response in cluster mode.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = ClusterEnabled)]
struct Enabled<'a> {
    #[schema(schema_with = responses::always_true)]
    enabled: bool,
    instance_id: &'a str,
    stats: Stats,
    cluster_name: &'a str,
    raft: RaftStatus,
}

/// The response when cluster mode is disabled.
#[derive(Serialize, ToSchema)]
#[schema(as = ClusterDisabled)]
struct Disabled {
    #[schema(schema_with = responses::always_false)]
    enabled: bool,
    message: &'static str,
}

/// Get cluster-wide counts of nodes, players, rooms and the queue.
///
/// Also returns this node's Raft status. The numbers are at most 0.2 seconds old.
#[utoipa::path(
    get, path = "/cluster/status", operation_id = "cluster_status", tag = "Operation",
    responses(
        (status = 200, description = "The counts, or only a message if cluster mode is disabled.", body = ClusterStatus),
        responses::NodeStarting,
    ),
    security(()),
)]
pub(super) async fn status(State(app): State<Arc<App>>) -> Response {
    let settings = &app.settings;
    if !settings.cluster_enabled {
        let off = Disabled { enabled: false, message: "Cluster mode is disabled" };
        return json(StatusCode::OK, &off);
    }
    let on = Enabled {
        enabled: true,
        instance_id: &settings.instance_id,
        stats: app.stats.now(&app.cluster),
        cluster_name: &settings.cluster_name,
        raft: RaftStatus::current(&app),
    };
    json(StatusCode::OK, &on)
}

/// This node's Raft status.
// The Node server does not send this, and legacy clients ignore it.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct RaftStatus {
    /// Whether this node is ready to serve requests.
    pub(super) ready: bool,
    node_id: u64,
    #[schema(required = true)]
    leader: Option<u64>,
    term: u64,
    vote: VoteStatus,
    committed_index: u64,
    applied_index: u64,
    snapshot_index: u64,
    members: Vec<u64>,
}

/// The last vote that this node has persisted.
#[derive(Serialize, ToSchema)]
struct VoteStatus {
    term: u64,
    node: u64,
}

impl RaftStatus {
    /// Returns this node's current status.
    pub(super) fn current(app: &App) -> Self {
        let status = app.cluster.status();
        Self {
            ready: status.ready,
            node_id: app.settings.node_id,
            leader: status.leader.map(|node| node.0),
            term: status.term,
            vote: VoteStatus { term: status.vote.term, node: status.vote.node.0 },
            committed_index: status.committed,
            applied_index: status.applied,
            snapshot_index: status.snapshot,
            members: status.members.iter().map(|node| node.0).collect(),
        }
    }
}
