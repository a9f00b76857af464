//! Cluster-wide counts (docs/protocol §3.5.1, `updateState`), read from this node's state machine.

use serverv2_raft::Cluster;

use crate::sockets::wire::ServerState;

/// Returns the counts as of this node's applied index.
pub(super) fn server_state(cluster: &Cluster) -> ServerState {
    let (counts, is_busy) = cluster.read(|machine, _| (machine.counts(), machine.is_busy())).value;
    ServerState {
        online_players: counts.online_players as u64,
        matchmaking_queue: counts.active_tickets as u64,
        rooms: counts.rooms as u64,
        players_in_rooms: counts.players_in_rooms as u64,
        is_busy,
    }
}
