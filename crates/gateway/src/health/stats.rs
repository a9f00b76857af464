//! What the cluster counts (contract 1.3), read from this node's replica.
//!
//! Counting walks the rooms and the queue, and who asks needs no token. So the numbers are at most
//! [`STATS_AGE_MAX`] old, and asking more often costs nothing.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use serverv2_base::system::random;
use serverv2_machine::{Input, Machine, NodeId, RoomView, Seat, WallTime};
use serverv2_raft::Cluster;
use utoipa::ToSchema;

/// How old counted numbers may be.
const STATS_AGE_MAX: Duration = Duration::from_millis(200);

/// Counts of the whole cluster.
// Contract 1.3, `stats`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, ToSchema)]
#[schema(as = ClusterStats)]
pub struct Stats {
    pub instances: Instances,
    pub players: Players,
    pub rooms: Rooms,
    pub matchmaking: Matchmaking,
    /// Live rooms whose home is this node.
    #[serde(skip)]
    pub home_rooms: usize,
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
    /// Players who lost their connection and for whom a battle waits.
    pub disconnected: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, ToSchema)]
#[schema(as = RoomCounts)]
pub struct Rooms {
    pub total: usize,
    /// Rooms in which not both players are ready.
    pub waiting: usize,
    pub active: usize,
    pub ended: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = QueueCounts)]
pub struct Matchmaking {
    pub queue_size: usize,
    /// Milliseconds.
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
        let (mut lost, mut home_rooms) = (0, 0);
        for room in machine.rooms() {
            rooms.total += 1;
            home_rooms += usize::from(room.is_live() && room.home == me);
            lost += room.seats.iter().filter(|seat| seat.lost_until.is_some()).count();
            *(match (room.is_live(), has_started(&room)) {
                (false, _) => &mut rooms.ended,
                (true, true) => &mut rooms.active,
                (true, false) => &mut rooms.waiting,
            }) += 1;
        }
        let waited: u64 = machine
            .queue()
            .map(|ticket| now.0.saturating_sub(ticket.wall.0))
            .fold(0, u64::saturating_add);
        Self {
            instances,
            players: Players {
                total: counts.online_players + lost,
                connected: counts.online_players,
                disconnected: lost,
            },
            rooms,
            matchmaking: Matchmaking {
                queue_size: counts.tickets,
                average_wait_time: waited / (counts.tickets as u64).max(1),
            },
            home_rooms,
        }
    }
}

/// Ready comes first in every battle, so this looks at a handful of inputs.
pub fn has_started(room: &RoomView<'_>) -> bool {
    Seat::BOTH.iter().all(|seat| {
        room.inputs.iter().any(|input| matches!(&input.input, Input::Ready(s) if s == seat))
    })
}

/// The numbers counted last by this process.
#[derive(Default)]
pub struct LocalStats {
    // A lock, held while counting: the second of two askers gets the first one's numbers.
    last: Mutex<Option<(Instant, Stats)>>,
}

impl LocalStats {
    /// Numbers that are a fifth of a second old at most.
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
