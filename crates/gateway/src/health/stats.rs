//! Cluster statistics (docs/protocol §1.3), read from this node's state machine.
//!
//! Computing them scans the rooms and the queue, and the routes need no token. They are therefore cached for
//! [`STATS_AGE_MAX`], so frequent requests cost nothing extra.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use serverv2_base::system::random;
use serverv2_machine::{Machine, NodeId, WallTime};
use serverv2_raft::Cluster;
use utoipa::ToSchema;

/// Maximum age of the cached statistics.
const STATS_AGE_MAX: Duration = Duration::from_millis(200);

/// Cluster-wide counts.
// docs/protocol §1.3, `stats`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, ToSchema)]
#[schema(as = ClusterStats)]
pub struct Stats {
    /// Node counts, by health.
    pub instances: Instances,
    /// Player counts, by connection state.
    pub players: Players,
    /// Room counts, by state.
    pub rooms: Rooms,
    /// Matchmaking queue statistics.
    pub matchmaking: Matchmaking,
    /// Number of live rooms that this node coordinates.
    #[serde(skip)]
    pub coordinated_rooms: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, ToSchema)]
#[schema(as = InstanceCounts)]
pub struct Instances {
    pub(crate) total: usize,
    pub healthy: usize,
    pub unhealthy: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, ToSchema)]
#[schema(as = PlayerCounts)]
pub struct Players {
    pub total: usize,
    pub connected: usize,
    /// Disconnected players for whom a battle is waiting.
    pub disconnected: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, ToSchema)]
#[schema(as = RoomCounts)]
pub struct Rooms {
    pub total: usize,
    /// Rooms in which at least one player is not ready yet.
    pub waiting: usize,
    pub active: usize,
    pub ended: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = QueueCounts)]
pub struct Matchmaking {
    pub queue_size: usize,
    /// In milliseconds.
    pub average_wait_time: u64,
}

impl Stats {
    fn count(machine: &Machine, now: WallTime, me: NodeId) -> Self {
        let counts = machine.counts();
        let (mut instances, mut rooms) = (Instances::default(), Rooms::default());
        for node in machine.nodes() {
            instances.total += 1;
            *(if node.live { &mut instances.healthy } else { &mut instances.unhealthy }) += 1;
        }
        let (mut disconnected_players, mut coordinator_rooms) = (0, 0);
        for room in machine.rooms() {
            rooms.total += 1;
            coordinator_rooms += usize::from(room.is_live() && room.coordinator == me);
            disconnected_players +=
                room.seats.iter().filter(|seat| seat.lost_until.is_some()).count();
            *(match (room.is_live(), room.has_started()) {
                (false, _) => &mut rooms.ended,
                (true, true) => &mut rooms.active,
                (true, false) => &mut rooms.waiting,
            }) += 1;
        }
        let waited: u64 = machine
            .queue()
            .map(|ticket| now.0.saturating_sub(ticket.wall.0))
            .fold(0, u64::saturating_add);
        let queue_size = machine.queue().count();
        Self {
            instances,
            players: Players {
                total: counts.online_players + disconnected_players,
                connected: counts.online_players,
                disconnected: disconnected_players,
            },
            rooms,
            matchmaking: Matchmaking {
                queue_size,
                average_wait_time: waited / (queue_size as u64).max(1),
            },
            coordinated_rooms: coordinator_rooms,
        }
    }
}

/// This process's cache of the statistics.
#[derive(Default)]
pub struct LocalStats {
    // The lock is held while counting, so that a concurrent caller reuses the result.
    last: Mutex<Option<(Instant, Stats)>>,
}

impl LocalStats {
    /// Returns statistics that are at most [`STATS_AGE_MAX`] old.
    pub fn now(&self, cluster: &Cluster) -> Stats {
        let mut last = self.last.lock();
        match *last {
            Some((at, stats)) if at.elapsed() < STATS_AGE_MAX => stats,
            _ => {
                let now = WallTime(random::wall_ms());
                let me = cluster.node();
                let stats = cluster.read(|machine, _| Stats::count(machine, now, me)).value;
                *last = Some((Instant::now(), stats));
                stats
            }
        }
    }
}
