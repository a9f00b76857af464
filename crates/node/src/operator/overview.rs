//! Overview of the whole cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use serverv2_base::system::random;
use serverv2_base::text::time::iso_timestamp;
use serverv2_gateway::health::condition::NodeReport;
use serverv2_machine::{ErasuresView, Game, MatchesView, NodeId};
use serverv2_raft::{DiskSpace, MemberView, MembersView};

use super::warnings::{NodeWarning, node_warnings};
use crate::app::App;
use crate::metrics::games::GameActivity;

/// Summary of the cluster's nodes, players, rooms, queue and services.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Overview {
    pub(crate) at: String,
    /// Id of the node that built this overview.
    pub(crate) seen_by: u64,
    pub(crate) leader: Option<u64>,
    pub(crate) term: u64,
    pub(crate) committed: u64,
    pub(crate) level: u32,
    /// Whether a membership change is incomplete.
    pub(crate) is_joint: bool,
    /// Reasons why this node is not ready.
    pub(crate) waits_for: Vec<String>,
    pub(crate) nodes: Vec<NodeRow>,
    pub(crate) warnings: Vec<NodeWarning>,
    pub(crate) games: Vec<GameRow>,
    pub(crate) players: PlayerCounts,
    pub(crate) rooms: RoomCounts,
    pub(crate) queue: QueueCounts,
    /// Number of stored matches of boardgame.io games.
    #[serde(default)]
    pub(crate) matches: u64,
    pub(crate) services: Vec<ServiceStatus>,
    /// Changes when an erasure begins or ends. A page must then drop what it has kept of earlier responses.
    pub(crate) erasures: [u64; 2],
}

/// A game that is offered, or still has battles.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GameRow {
    id: String,
    pack: String,
    is_default: bool,
    is_retired: bool,
    /// Number of running battles in memory.
    rooms: u64,
    tickets: u64,
}

impl From<GameActivity> for GameRow {
    fn from(GameActivity { game, rooms, tickets, .. }: GameActivity) -> Self {
        let Game { id, pack, is_default, is_retired, .. } = game;
        Self { id: id.to_string(), pack: pack.to_string(), is_default, is_retired, rooms, tickets }
    }
}

/// A cluster member.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeRow {
    pub(crate) node: u64,
    /// The node's instance id, if it has reported one.
    pub(crate) name: Option<String>,
    /// `leader`, `voter` or `learner`.
    pub(crate) role: String,
    /// `live`, `draining`, `gone`, or `new` if it has never served.
    pub(crate) state: String,
    /// The node's peer address.
    pub(crate) address: String,
    #[serde(rename = "heardMs")]
    pub(crate) last_ack_ms: Option<u64>,
    /// Number of Raft log entries by which it is known to lag.
    pub(crate) behind: Option<u64>,
    pub(crate) level: u32,
    pub(crate) health: Option<String>,
    pub(crate) connections: Option<usize>,
    pub(crate) connections_max: Option<usize>,
    /// CPU usage, as a percentage of all cores.
    pub(crate) load: Option<f64>,
    pub(crate) disk: Option<DiskSpace>,
    #[serde(rename = "homeRooms")]
    pub(crate) coordinated_rooms: usize,
    /// URL of the node's console, if that accepts this node's tokens.
    pub(crate) console: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PlayerCounts {
    pub(crate) connected: usize,
    pub(crate) disconnected: usize,
    /// Number of guests who have only their public id, once they have been counted.
    #[serde(rename = "openGuests")]
    pub(crate) open_guests: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RoomCounts {
    pub(crate) waiting: usize,
    pub(crate) active: usize,
    pub(crate) ended: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct QueueCounts {
    pub(crate) size: usize,
    pub(crate) average_wait_ms: u64,
}

/// A service that this node uses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ServiceStatus {
    pub(crate) name: String,
    /// `off`, `up`, `away` or `refuses`.
    pub(crate) state: String,
    /// A sentence that describes the state and its effect on players.
    pub(crate) text: String,
}

/// Builds the overview.
pub(super) async fn build(State(app): State<Arc<App>>) -> Json<Overview> {
    let view = app.cluster.members().await;
    let status = app.balance.conditions();
    let snapshot = app.cluster.read(|machine, _| {
        let draining: Vec<u64> =
            machine.nodes().filter(|node| node.draining).map(|node| node.id.0).collect();
        let mut rooms_by_coordinator = BTreeMap::<u64, usize>::new();
        for room in machine.rooms().filter(serverv2_machine::RoomView::is_live) {
            *rooms_by_coordinator.entry(room.coordinator.0).or_default() += 1;
        }
        (draining, rooms_by_coordinator)
    });
    let (draining, rooms_by_coordinator) = snapshot.value;
    let stats = app.stats.now(&app.cluster);
    let row = |member: &MemberView| {
        let status = status.get(&NodeId(member.node));
        let is_draining = draining.contains(&member.node);
        let coordinator_rooms = rooms_by_coordinator.get(&member.node).copied().unwrap_or(0);
        let row = node(&view, member, status, is_draining, coordinator_rooms);
        // If the console has its own port, only its node knows the address.
        let pages = &app.settings.pages;
        let has_console = pages.console && pages.console_bind.is_none();
        let checked = app.checks.result(NodeId(member.node));
        let opens = has_console && checked.as_ref().is_some_and(|it| it.accepts_tokens);
        NodeRow {
            console: row.console.filter(|_| opens),
            disk: checked.and_then(|it| it.disk),
            ..row
        }
    };
    let nodes = view.members.iter().map(row).collect();
    let erasures = app.cluster.read(|_, records| {
        let view = ErasuresView::new(records);
        [view.count(), view.scrub_requested()]
    });
    Json(Overview {
        at: iso_timestamp(serverv2_machine::WallTime(random::wall_ms())),
        seen_by: view.seen_by,
        leader: view.leader,
        term: view.term,
        committed: view.committed,
        level: view.level,
        is_joint: view.is_joint,
        waits_for: app.readiness.waits_for_cluster(),
        nodes,
        warnings: node_warnings(&app),
        games: app.cluster.read(GameActivity::all).value.into_iter().map(Into::into).collect(),
        players: PlayerCounts {
            connected: stats.players.connected,
            disconnected: stats.players.disconnected,
            open_guests: app.open_guests.recent_count(),
        },
        rooms: RoomCounts {
            waiting: stats.rooms.waiting,
            active: stats.rooms.active,
            ended: stats.rooms.ended,
        },
        queue: QueueCounts {
            size: stats.matchmaking.queue_size,
            average_wait_ms: stats.matchmaking.average_wait_time,
        },
        matches: app.cluster.read(|_, records| MatchesView::new(records).count()).value,
        services: services(&app),
        erasures: erasures.value,
    })
}

fn node(
    view: &MembersView,
    member: &MemberView,
    status: Option<&NodeReport>,
    is_draining: bool,
    coordinator_rooms: usize,
) -> NodeRow {
    let condition = status.map(|status| status.condition);
    let role = match (view.leader == Some(member.node), member.is_voter) {
        (true, _) => "leader",
        (false, true) => "voter",
        (false, false) => "learner",
    };
    let state = match (member.is_live, is_draining, member.incarnation) {
        (true, true, _) => "draining",
        (true, false, _) => "live",
        (false, _, 0) => "new",
        (false, ..) => "gone",
    };
    NodeRow {
        node: member.node,
        name: status.map(|status| status.instance.id.clone()),
        role: role.to_owned(),
        state: state.to_owned(),
        address: member.address.clone(),
        last_ack_ms: member.last_ack_ms,
        behind: member.has.map(|match_index| view.committed.saturating_sub(match_index)),
        level: member.level,
        health: condition.map(|it| it.health.name().to_owned()),
        connections: condition.map(|it| it.connections),
        connections_max: condition.map(|it| it.connections_max),
        load: condition.map(|it| it.load),
        disk: None,
        coordinated_rooms: coordinator_rooms,
        console: status.map(|status| {
            format!("http://{}:{}/console/", status.instance.host, status.instance.port)
        }),
    }
}

/// Returns the states of Redis, the database and the mirror, as seen by this node.
pub(super) fn services(app: &App) -> Vec<ServiceStatus> {
    let service = |name: &str, state: &str, text: String| ServiceStatus {
        name: name.to_owned(),
        state: state.to_owned(),
        text,
    };
    let redis = match &app.redis {
        None => service("redis", "off", "Redis is not used.".into()),
        Some(redis) if !redis.status().up => service(
            "redis",
            "away",
            "Redis is unreachable. Battles continue, but other services see stale data.".into(),
        ),
        Some(redis) if !redis.accepts_writes() => service(
            "redis",
            "refuses",
            "Redis is reachable but rejects writes. It may be out of memory.".into(),
        ),
        Some(_) => service("redis", "up", "Redis is reachable.".into()),
    };
    let database = match &app.reports.database {
        None => service("database", "off", "Players are stored in the cluster itself.".into()),
        Some(database) if database.is_unreachable() => service(
            "database",
            "away",
            "The database is unreachable. Battles continue, but players cannot register or log in."
                .into(),
        ),
        Some(_) => service("database", "up", "The database is reachable.".into()),
    };
    let mirror = match &app.mirror {
        None => service("mirror", "off", "The Redis mirror is disabled.".into()),
        Some(mirror) => match mirror.snapshot() {
            (true, metrics) => service(
                "mirror",
                "up",
                format!(
                    "This node writes the Redis mirror, which is {} ms behind.",
                    metrics.lag_ms
                ),
            ),
            (false, _) => service("mirror", "up", "Another node writes the Redis mirror.".into()),
        },
    };
    vec![redis, database, mirror]
}
