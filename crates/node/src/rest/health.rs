//! `/health` and `/ready` (docs/protocol §1.3 and 1.11).
//!
//! `/health` is the liveness check. It always returns 200 while the process runs, because container checks look only at
//! the status. `/ready` is the readiness check, used by load balancers and newer clients.

use std::sync::Arc;
use std::time::SystemTime;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;
use serverv2_base::text::time;
use serverv2_gateway::health::{self, LocalReadiness, Stats};
use serverv2_raft::DiskSpace;
use serverv2_stores::redis::Redis;
use serverv2_stores::redis::mirror::Mirror;
use utoipa::ToSchema;

use super::App;
use super::cluster;
use super::error::{json, retry_after};

/// `Retry-After` in seconds when the node is not ready.
const READY_RETRY_SECONDS: u32 = 3;

/// The health of the process.
#[derive(Serialize, ToSchema)]
struct Health<'a> {
    /// Always `ok`.
    status: &'static str,
    timestamp: String,
    /// Uptime in seconds.
    uptime: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    cluster: Option<ClusterHealth<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    disk: Option<DiskHealth>,
}

/// The disk of this node's data directory. Absent while the node starts, or if the file system reports no size.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct DiskHealth {
    free_bytes: u64,
    total_bytes: u64,
    /// Free space below which this node raises the space alarm.
    reserve_bytes: u64,
    /// Whether this node has raised the space alarm.
    is_low: bool,
}

/// The health of the cluster. Absent if cluster mode is disabled.
#[derive(Serialize, ToSchema)]
struct ClusterHealth<'a> {
    #[schema(pattern = "^(healthy|degraded|unhealthy)$")]
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    error: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    details: Option<HealthDetails<'a>>,
}

/// Details of this node's health.
#[derive(Serialize, ToSchema)]
struct HealthDetails<'a> {
    /// Present if Redis is configured.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    redis: Option<RedisHealth>,
    cluster: Stats,
    instance: InstanceAddress<'a>,
    raft: cluster::RaftStatus,
    /// Present if players are stored in a database.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    database: Option<DatabaseHealth>,
}

/// The health of the Redis that other services use to observe this cluster.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct RedisHealth {
    reachable: bool,
    /// False if Redis responds but rejects writes, for example because its memory is full.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    takes_writes: Option<bool>,
    /// Response time in milliseconds. This and the following fields are absent while Redis is down.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    response_time: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    connected_clients: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    used_memory: Option<String>,
    /// Uptime in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    uptime: Option<u64>,
    /// Present on the node that writes the mirror.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    mirror: Option<MirrorHealth>,
}

/// Progress of the mirror, the copy of rooms, the queue and connections in Redis.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct MirrorHealth {
    /// The Raft log index that the mirror reflects.
    applied: u64,
    lag_entries: u64,
}

impl RedisHealth {
    fn new(redis: &Redis, mirror: Option<&Mirror>) -> Self {
        let writing = mirror.map(Mirror::snapshot).filter(|(writes, _)| *writes);
        let mirror = writing.map(|(_, mirror)| MirrorHealth {
            applied: mirror.applied,
            lag_entries: mirror.lag_entries,
        });
        let reachable = redis.status().up;
        // Redis may go down between the two calls, so use its information only if it was reachable.
        let info = redis.info().filter(|_| reachable);
        let server = info.as_ref();
        Self {
            reachable,
            takes_writes: reachable.then(|| redis.accepts_writes()),
            response_time: server.map(|info| info.response.as_micros() as f64 / 1_000.0),
            connected_clients: server.map(|info| info.connected_clients),
            used_memory: server.map(|info| info.used_memory.clone()),
            uptime: server.map(|info| info.uptime_s),
            mirror,
        }
    }
}

/// The health of the database that stores players and reports.
#[derive(Serialize, ToSchema)]
struct DatabaseHealth {
    /// Whether the database responded to this node's last query.
    reachable: bool,
}

/// The ID and address of this process.
#[derive(Serialize, ToSchema)]
struct InstanceAddress<'a> {
    id: &'a str,
    host: &'a str,
    port: u16,
}

impl<'a> Health<'a> {
    fn response(
        readiness: &LocalReadiness,
        cluster: Option<ClusterHealth<'a>>,
        disk: Option<DiskSpace>,
    ) -> Response {
        let disk = disk.map(|DiskSpace { free_bytes, total_bytes, reserve_bytes, is_low }| {
            DiskHealth { free_bytes, total_bytes, reserve_bytes, is_low }
        });
        let timestamp = time::iso_timestamp(time::wall(SystemTime::now()));
        let health = Self { status: "ok", timestamp, uptime: uptime(readiness), cluster, disk };
        json(StatusCode::OK, &health)
    }
}

/// Check the liveness and health of the process.
///
/// For container checks: the status is 200 as long as the process runs. Use `/ready` to check whether it can serve
/// clients.
#[utoipa::path(
    get, path = "/health", tag = "Operation",
    responses((
        status = 200, body = Health<'static>,
        description = "The process is running. `cluster.status` is `healthy` if it can serve clients, `degraded` if Redis \
         is unavailable or a node is short of disk space, and `unhealthy` if it cannot serve."
    )),
    security(()),
)]
pub(super) async fn health(State(app): State<Arc<App>>) -> Response {
    let cluster = app.settings.cluster_enabled.then(|| cluster_health(&app));
    Health::response(&app.readiness, cluster, app.cluster.disk_space())
}

/// `GET /health` for a node that is still replaying its Raft log.
pub(super) fn starting(
    readiness: Arc<LocalReadiness>,
    cluster_enabled: bool,
) -> impl Fn() -> std::future::Ready<Response> + Clone + Send + Sync + 'static {
    move || {
        let error = Some("Cluster manager not available");
        let missing = ClusterHealth { status: "unhealthy", error, details: None };
        std::future::ready(Health::response(&readiness, cluster_enabled.then_some(missing), None))
    }
}

fn cluster_health(app: &App) -> ClusterHealth<'_> {
    let raft = cluster::RaftStatus::current(app);
    let redis = app.redis.as_ref().map(|redis| RedisHealth::new(redis, app.mirror.as_deref()));
    let status = match &redis {
        _ if !raft.ready || app.readiness.is_excluded() => "unhealthy",
        _ if app.cluster.is_space_low() => "degraded",
        // The game still works, but other services cannot observe it.
        Some(
            RedisHealth { reachable: false, .. } | RedisHealth { takes_writes: Some(false), .. },
        ) => "degraded",
        _ => "healthy",
    };
    let settings = &app.settings;
    let instance = InstanceAddress {
        id: &settings.instance_id,
        host: &settings.instance_host,
        port: settings.port,
    };
    let database = app.reports.database.as_ref();
    let database =
        database.map(|database| DatabaseHealth { reachable: !database.is_unreachable() });
    let details =
        HealthDetails { redis, cluster: app.stats.now(&app.cluster), instance, raft, database };
    ClusterHealth { status, error: None, details: Some(details) }
}

/// Whether this node accepts clients.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct Ready {
    #[schema(pattern = "^(ok|not_ready)$")]
    status: &'static str,
    #[schema(pattern = "^(ready|starting|draining|removed)$")]
    state: &'static str,
    timestamp: String,
    /// Uptime in seconds.
    uptime: f64,
    state_changed_at: String,
    /// Human-readable list of the nodes that this node is waiting for, and why they are unreachable.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    waits_for: Vec<String>,
}

/// Check whether this node accepts clients.
///
/// For load balancers, and for clients before they connect.
#[utoipa::path(
    get, path = "/ready", tag = "Operation",
    responses(
        (status = 200, description = "The node is ready for traffic.", body = Ready),
        (
            status = 503, body = Ready,
            description = "The node is not ready for traffic: it is starting, draining, or removed from its cluster.",
            headers(("Retry-After" = u32, description = "Seconds to wait before retrying."))
        ),
    ),
    security(()),
)]
pub(super) async fn ready(State(readiness): State<Arc<LocalReadiness>>) -> Response {
    let (state, since) = readiness.now();
    let (code, status) = match state {
        health::ReadinessState::Ready => (StatusCode::OK, "ok"),
        health::ReadinessState::Starting
        | health::ReadinessState::Draining
        | health::ReadinessState::Removed => (StatusCode::SERVICE_UNAVAILABLE, "not_ready"),
    };
    let ready = Ready {
        status,
        state: state.name(),
        timestamp: time::iso_timestamp(time::wall(SystemTime::now())),
        uptime: uptime(&readiness),
        state_changed_at: time::iso_timestamp(time::wall(since)),
        waits_for: readiness.waits_for(),
    };
    let mut response = json(code, &ready);
    if code != StatusCode::OK {
        retry_after(&mut response, READY_RETRY_SECONDS);
    }
    response
}

/// Returns the uptime in seconds, with millisecond precision.
fn uptime(readiness: &LocalReadiness) -> f64 {
    readiness.uptime().as_millis() as f64 / 1000.0
}
