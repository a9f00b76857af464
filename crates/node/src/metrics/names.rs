//! Names and help texts of all metrics except those for HTTP.
//!
//! Counters get the suffix `_total`, and [`BUILD`] and [`NODE`] get `_info`.

use super::page::MetricName;

pub(super) const BUILD: MetricName = ("serverv2_build", "Build information");
pub(super) const NODE: MetricName = ("serverv2_node", "Id of this node");
pub(super) const READY: MetricName = ("serverv2_ready", "1 if this node is ready for traffic");
pub(super) const STATE: MetricName = ("serverv2_state", "1 for this node's current state");
pub(super) const SETTINGS_DIFFERING: MetricName = (
    "serverv2_settings_differing",
    "Settings that must be the same on all nodes, and in which this node differs from most",
);

// The disk of the data directory.
pub(super) const DISK_FREE: MetricName =
    ("serverv2_disk_free_bytes", "Free space on the disk of the data directory");
pub(super) const DISK_SIZE: MetricName =
    ("serverv2_disk_size_bytes", "Size of the disk of the data directory");
pub(super) const DISK_RESERVE: MetricName =
    ("serverv2_disk_reserve_bytes", "Free space below which this node raises the space alarm");
pub(super) const DISK_LOW: MetricName =
    ("serverv2_disk_low", "1 if this node has raised the space alarm");

// Raft.
pub(super) const IS_LEADER: MetricName =
    ("serverv2_raft_is_leader", "1 if this node is the leader and has contact with a majority");
pub(super) const HAS_LEADER: MetricName =
    ("serverv2_raft_has_leader", "1 if this node knows a leader that has contact with a majority");
pub(super) const TERM: MetricName = ("serverv2_raft_term", "Current Raft term");
pub(super) const MEMBERS: MetricName = ("serverv2_raft_members", "Number of cluster members");
pub(super) const MEMBER_LIVE: MetricName = (
    "serverv2_raft_member_live",
    "1 if the cluster considers this member, a voter or a learner, live; absent while this node has no leader",
);
pub(super) const INDEX: MetricName = (
    "serverv2_raft_index",
    "Last Raft log index that is written, committed, applied, in a snapshot, or purged",
);
pub(super) const ELECTIONS: MetricName =
    ("serverv2_raft_elections", "Leader elections observed by this node");
pub(super) const FAILOVERS: MetricName = (
    "serverv2_raft_failovers",
    "Leader elections observed by this node, except the first and those that replaced a draining leader",
);
pub(super) const ENTRIES: MetricName =
    ("serverv2_raft_entries_applied", "Raft log entries applied by this node");
pub(super) const PEER_MESSAGES: MetricName = (
    "serverv2_peer_messages_sent",
    "Messages sent to other nodes; a heartbeat is an append without entries",
);
pub(super) const COMMANDS: MetricName =
    ("serverv2_raft_commands_applied", "Commands applied by this node, from any proposer");
pub(super) const PROPOSALS: MetricName = (
    "serverv2_raft_proposals",
    "Proposals by this node, by outcome; unknown means that the proposal may have been committed",
);
pub(super) const PROPOSAL_DURATION: MetricName = (
    "serverv2_raft_proposal_duration_seconds",
    "Time from a proposal until it is applied on this node",
);
pub(super) const SYNC_DURATION: MetricName =
    ("serverv2_log_sync_duration_seconds", "Time spent syncing the Raft log to disk, per commit");
pub(super) const ENTRY_SIZE: MetricName =
    ("serverv2_log_entry_size_bytes", "Size of the Raft log entries persisted by this node");

// Cluster state, according to this node's state machine.
pub(super) const NODES: MetricName =
    ("serverv2_cluster_nodes", "Nodes that have ever been up, by state");
pub(super) const PLAYERS: MetricName =
    ("serverv2_cluster_players", "Players with a session, by state");
pub(super) const ROOMS: MetricName = ("serverv2_cluster_rooms", "Rooms in the cluster, by state");
pub(super) const QUEUE: MetricName =
    ("serverv2_cluster_queue_size", "Tickets in the cluster's queue");
pub(super) const QUEUE_WAIT: MetricName =
    ("serverv2_cluster_queue_wait_seconds", "Average time that the queued players have waited");
pub(super) const QUEUE_STALLED: MetricName = (
    "serverv2_cluster_queue_stalled_seconds",
    "Longest wait of a queued player who waits for the server and not for an opponent; 0 if there is none",
);
pub(super) const HAS_PACK: MetricName =
    ("serverv2_cluster_has_pack", "1 if the default game has a pack for new battles");
pub(super) const CAPACITY_USED: MetricName =
    ("serverv2_cluster_capacity_used", "Amount in use of a resource with a cluster-wide limit");
pub(super) const CAPACITY_MAX: MetricName =
    ("serverv2_cluster_capacity_max", "Cluster-wide limit of a resource");

// Each game. A retired one has series for as long as it has battles in memory.
pub(super) const GAME_PLAYABLE: MetricName =
    ("serverv2_game_has_pack", "1 if this game has a pack for new battles");
pub(super) const GAME_ROOMS: MetricName =
    ("serverv2_game_rooms", "This game's waiting and active rooms in the cluster");
pub(super) const GAME_QUEUE: MetricName =
    ("serverv2_game_queue_size", "This game's tickets in the cluster's queue");
pub(super) const GAME_RULES_CPU: MetricName =
    ("serverv2_game_rules_cpu_seconds", "CPU time used by calls to this game's rules on this node");
pub(super) const GAME_FAILED: MetricName =
    ("serverv2_game_failed_battles", "This game's battles whose rules have failed on this node");

// The matches of boardgame.io games.
pub(super) const MATCHES_CREATED: MetricName =
    ("serverv2_matches_created", "boardgame.io matches created through this node");
pub(super) const MATCHES_WATCHED: MetricName =
    ("serverv2_matches_watched", "boardgame.io matches in which this node has a socket");
pub(super) const MATCH_MOVES: MetricName =
    ("serverv2_match_moves", "Moves in boardgame.io matches that this node has received");

// This node.
pub(super) const CONNECTIONS: MetricName = ("serverv2_connections", "Open client connections");
pub(super) const CONNECTIONS_MAX: MetricName =
    ("serverv2_connections_max", "Maximum number of client connections");
pub(super) const CONNECTIONS_REFUSED: MetricName =
    ("serverv2_connections_refused", "Connections refused because a connection limit was reached");
pub(super) const CONNECTIONS_STALLED: MetricName =
    ("serverv2_connections_stalled", "Connections closed because the client stopped reading");
pub(super) const SOCKETS: MetricName = ("serverv2_sockets", "Socket.IO sockets on this node");
pub(super) const SESSIONS: MetricName =
    ("serverv2_sessions", "Sessions whose current socket is on this node");
pub(super) const SOCKETS_DISCONNECTED: MetricName =
    ("serverv2_sockets_cut", "Sockets disconnected by this node, by reason");
pub(super) const HANDSHAKES_REFUSED: MetricName =
    ("serverv2_handshakes_refused", "Rejected Socket.IO handshakes, by reason");
pub(super) const HANDSHAKES_INVALID: MetricName = (
    "serverv2_handshakes_invalid",
    "Connection attempts that ended in AUTHENTICATION_ERROR or no_session because of the client: too many attempts or \
     sessions, or an invalid session id",
);
pub(super) const EVENTS: MetricName = ("serverv2_socket_events", "Events received, by name");
pub(super) const RATE_LIMITED: MetricName =
    ("serverv2_rate_limited", "Socket events and HTTP requests rejected by rate limits");
pub(super) const COORDINATOR_ROOMS: MetricName =
    ("serverv2_home_rooms", "Live rooms coordinated by this node");
pub(super) const REPORTS: MetricName = (
    "serverv2_battle_reports",
    "Battles coordinated by this node, by whether their messages were stored or why not; no_report: there was no \
     space for a report",
);
pub(super) const WEBHOOK_DELAY: MetricName = (
    "serverv2_cluster_webhook_delay_seconds",
    "Age of the oldest webhook that has yet to be delivered, or 0",
);
pub(super) const WEBHOOKS_DROPPED: MetricName = (
    "serverv2_cluster_webhooks_dropped",
    "Webhooks that were never delivered: the backlog was full, or the receiver failed for a day",
);
pub(super) const REPORTS_PENDING: MetricName = (
    "serverv2_cluster_battle_reports_pending",
    "Ended battles in the cluster whose report has yet to be rendered or written to the database",
);
pub(super) const RESULTS_PENDING: MetricName = (
    "serverv2_cluster_battle_results_pending",
    "Results that are not final, because the database does not have them yet",
);
pub(super) const DATABASE_UNREACHABLE: MetricName = (
    "serverv2_database_away",
    "1 if this node's last query to the database of players and reports got no response",
);
pub(super) const REDIS_UNREACHABLE: MetricName =
    ("serverv2_redis_away", "1 if Redis is unreachable");
pub(super) const REDIS_REJECTS_WRITES: MetricName = (
    "serverv2_redis_refuses_writes",
    "1 if Redis is reachable but rejects writes, for example because it is out of memory",
);
pub(super) const REDIS_FAILURES: MetricName = (
    "serverv2_redis_failures",
    "Failed Redis commands; away and busy: not sent, lost: may have been executed, refused: Redis returned an error",
);
pub(super) const REDIS_CONNECTS: MetricName =
    ("serverv2_redis_connects", "Attempts to connect to Redis, by outcome");
pub(super) const NOTICES: MetricName = (
    "serverv2_notices",
    "Socket-related notices between nodes, by outcome on this node; lost is counted once per node that may have \
     missed one",
);
pub(super) const ASSIGNMENTS: MetricName = (
    "serverv2_assignments",
    "Client requests for a node assignment; named: an instance was assigned, none: no instance was available",
);
pub(super) const MIRROR_WRITES: MetricName = (
    "serverv2_mirror_writes",
    "Key writes to the Redis mirror, by outcome; refused: a newer value existed",
);
pub(super) const MIRROR_IS_WRITER: MetricName =
    ("serverv2_mirror_is_writer", "1 if this node writes the Redis mirror");
pub(super) const MIRROR_LAG_ENTRIES: MetricName = (
    "serverv2_mirror_lag_entries",
    "Entries applied by this node but not yet mirrored; 0 if another node writes the mirror",
);
pub(super) const MIRROR_LAG: MetricName =
    ("serverv2_mirror_lag_seconds", "Age of the oldest change that is not yet mirrored");
pub(super) const MIRROR_PROJECTIONS: MetricName =
    ("serverv2_mirror_projections", "Full rewrites of the Redis mirror");
pub(super) const RECONNECTS: MetricName = (
    "serverv2_battle_returns",
    "Players who disconnected from a battle coordinated by this node, by whether they reconnected in time",
);
pub(super) const BACKUP: MetricName = (
    "serverv2_last_backup_timestamp_seconds",
    "Unix time of the last backup made through this node; 0 if there was none",
);
pub(super) const REPLICAS: MetricName =
    ("serverv2_battle_replicas", "Battle replicas on this node");
pub(super) const LOAD: MetricName =
    ("serverv2_load_ratio", "Share of this node's capacity in use, including its rules processes");
pub(super) const RULES_CALLS: MetricName = ("serverv2_rules_calls", "Calls to scripted rules");
pub(super) const RULES_CPU: MetricName =
    ("serverv2_rules_cpu_seconds", "CPU time used by calls to scripted rules");
pub(super) const RULES_PROCESSES: MetricName =
    ("serverv2_rules_processes", "Running rules processes");
pub(super) const RULES_MEMORY: MetricName =
    ("serverv2_rules_resident_memory_bytes", "Resident memory of all rules processes");
pub(super) const RULES_RESTARTS: MetricName = (
    "serverv2_rules_restarts",
    "Rules processes that died, hung or ran out of memory and were replaced",
);
pub(super) const REPLICA_FAULTS: MetricName = (
    "serverv2_battle_replica_faults",
    "Battle replica errors on this node: engine failures, divergence from another node, rebuilds, and failed repairs",
);

pub(super) const LOG_LINES_DROPPED: MetricName = (
    "serverv2_log_lines_dropped",
    "Log lines dropped because the output was blocked or could not be written",
);
pub(super) const CERTIFICATE_START: MetricName = (
    "serverv2_certificate_start_timestamp_seconds",
    "Unix time from which a TLS certificate of this node is valid",
);
pub(super) const CERTIFICATE_EXPIRY: MetricName = (
    "serverv2_certificate_expiry_timestamp_seconds",
    "Unix time at which a TLS certificate of this node expires; in a chain, the one that expires first",
);

// Process metrics, under their standard names.
pub(super) const CPU_SECONDS: MetricName =
    ("process_cpu_seconds", "User and system CPU time used by this process");
pub(super) const MEMORY: MetricName = ("process_resident_memory_bytes", "Resident memory");
pub(super) const OPEN_FILES: MetricName = ("process_open_fds", "Open file descriptors");
pub(super) const FILES_MAX: MetricName = ("process_max_fds", "Soft limit on open file descriptors");
pub(super) const STARTED: MetricName =
    ("process_start_time_seconds", "Unix time at which this process started serving");

/// Metric names of the Node server (docs/protocol §8.6).
pub(super) mod legacy {
    use super::MetricName;

    pub(crate) const SOCKETS: MetricName =
        ("socket_connections_active", "Same as serverv2_sockets");
    pub(crate) const ROOMS: MetricName = ("battle_rooms_active", "Same as serverv2_home_rooms");
    pub(crate) const QUEUE: MetricName =
        ("matchmaking_queue_size", "Same as serverv2_cluster_queue_size");
    pub(crate) const REDIS: MetricName = (
        "redis_operation_duration_seconds",
        "Duration of Redis commands, by operation; empty if Redis is not used",
    );
    pub(crate) const MEMORY: MetricName = (
        "memory_usage_bytes",
        "Resident memory; rss: the total, heap: anonymous memory, external: the rest",
    );
    pub(crate) const CPU: MetricName =
        ("cpu_usage_percent", "CPU usage since the previous scrape, as a percentage of one core");
    pub(crate) const ERRORS: MetricName = ("errors", "Errors, by type and component");
    pub(crate) const CPU_SECONDS: MetricName =
        ("nodejs_process_cpu_seconds", "Same as process_cpu_seconds");
    pub(crate) const RESIDENT: MetricName =
        ("nodejs_process_resident_memory_bytes", "Same as process_resident_memory_bytes");
    pub(crate) const OPEN_FILES: MetricName =
        ("nodejs_process_open_fds", "Same as process_open_fds");
    pub(crate) const FILES_MAX: MetricName = ("nodejs_process_max_fds", "Same as process_max_fds");
    pub(crate) const STARTED: MetricName =
        ("nodejs_process_start_time_seconds", "Same as process_start_time_seconds");
}
