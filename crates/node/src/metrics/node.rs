//! Metrics of a running node: Raft, cluster state, sockets and battles.

use std::fmt;

use serverv2_base::system::random;
use serverv2_gateway::health::{Stats, backups};
use serverv2_raft::{ConsensusMetrics, DiskSpace, HistogramCounts, MemberView, NodeStatus};
use serverv2_stores::redis::Redis;
use serverv2_stores::redis::mirror::MirrorMetricsSnapshot;

use super::MetricSources;
use super::cluster::StateSample;
use super::names::{self, legacy};
use super::page::MetricsPage;

/// Node values for one scrape.
#[derive(Debug)]
pub(super) struct NodeSample {
    status: NodeStatus,
    /// Whether the leader is known and has recently confirmed its majority. Raft itself remembers a leader, or stays
    /// one, for as long as no other is elected.
    pub(super) has_leader: bool,
    members: Vec<MemberView>,
    state: StateSample,
    metrics: ConsensusMetrics,
    /// Computed periodically, because they require iterating over collections.
    stats: Stats,
    gateway: GatewaySample,
    replicas: usize,
    load: f64,
    rules: serverv2_rules::Usage,
    replica_errors: [(&'static str, u64); 5],
    reconnects: [(&'static str, u64); 2],
    matches: [(&'static str, u64); 4],
    last_backup: Option<u64>,
    disk: Option<DiskSpace>,
    settings_differing: usize,
    reports: [(&'static str, u64); 5],
    pub(super) database_unreachable: Option<bool>,
    notices: Vec<(&'static str, u64)>,
    assigned: [(&'static str, u64); 2],
    redis: Option<RedisSample>,
    /// Whether this node writes the Redis mirror, and the mirror's metrics.
    mirror: Option<(bool, MirrorMetricsSnapshot)>,
    redis_durations: Vec<(&'static str, HistogramCounts)>,
    /// Number of 5xx responses.
    failed_requests: u64,
}

#[derive(Debug)]
struct RedisSample {
    is_unreachable: bool,
    rejects_writes: bool,
    failures: Vec<(&'static str, u64)>,
    probes: [(&'static str, u64); 2],
}

impl RedisSample {
    fn take(redis: &Redis) -> Self {
        let metrics = redis.metrics();
        Self {
            is_unreachable: !redis.status().up,
            rejects_writes: !redis.accepts_writes(),
            failures: metrics.failures().collect(),
            probes: metrics.probes(),
        }
    }
}

#[derive(Debug)]
struct GatewaySample {
    connections: usize,
    connections_max: usize,
    refused: u64,
    stalled: u64,
    sockets: usize,
    sessions: usize,
    events: Vec<(&'static str, u64)>,
    events_refused: u64,
    disconnects: Vec<(&'static str, u64)>,
    handshakes_refused: Vec<(&'static str, u64)>,
    handshakes_invalid: u64,
    http_refused: u64,
}

impl NodeSample {
    /// Collects the values from the components.
    pub(super) fn take(sources: &MetricSources<'_>, failed_requests: u64) -> Self {
        let (connections, service, gateway) =
            (sources.connections, sources.service, sources.gateway);
        let status = sources.cluster.status();
        let checked = sources.checks.result(sources.cluster.node());
        let is_fresh = sources.cluster.has_quorum();
        let (members, now_ms) = (sources.cluster.local_members().members, random::wall_ms());
        let budget = sources.service.match_limits();
        let state = sources.cluster.read(|machine, records| {
            StateSample::take(machine, records, members.len(), budget, now_ms)
        });
        Self {
            has_leader: status.leader.is_some() && is_fresh,
            status,
            members,
            state: state.value,
            metrics: sources.cluster.metrics(),
            stats: sources.stats,
            gateway: GatewaySample {
                connections: connections.count(),
                connections_max: connections.max(),
                refused: connections.refused(),
                stalled: connections.stalled(),
                sockets: service.sessions.count(),
                sessions: service.sessions.sessions(),
                events: gateway.counters.events().collect(),
                events_refused: gateway.counters.events_rejected(),
                disconnects: gateway.counters.disconnects().collect(),
                handshakes_refused: gateway.counters.handshakes_rejected().collect(),
                handshakes_invalid: gateway.counters.handshakes_invalid(),
                http_refused: sources.rate_limited,
            },
            replicas: service.host.replicas(),
            load: sources.balance.load(),
            rules: serverv2_rules::usage(),
            replica_errors: service.host.errors(),
            reconnects: service.reconnects(),
            matches: service.match_counts(),
            last_backup: backups::last(&sources.settings.data_dir),
            disk: sources.cluster.disk_space(),
            settings_differing: checked.map_or(0, |it| it.differences.len()),
            reports: sources.reports.counters.read(),
            database_unreachable: sources.reports.database.as_ref().map(|it| it.is_unreachable()),
            notices: sources.announcer.metrics().read().collect(),
            assigned: sources.balance.assigned(),
            redis: sources.redis.map(RedisSample::take),
            mirror: sources.mirror.map(|mirror| mirror.snapshot()),
            redis_durations: sources
                .redis
                .iter()
                .flat_map(|redis| redis.metrics().latencies().collect::<Vec<_>>())
                .collect(),
            failed_requests,
        }
    }

    /// Writes the metrics under both this server's names and the Node server's.
    pub(super) fn write(&self, page: &mut MetricsPage<'_>) -> fmt::Result {
        self.consensus(page)?;
        self.cluster(page)?;
        self.state.write(page)?;
        self.gateway(page)?;
        page.gauge(names::COORDINATOR_ROOMS, self.stats.coordinated_rooms)?;
        page.gauge(legacy::ROOMS, self.stats.coordinated_rooms)?;
        page.gauge(names::REPLICAS, self.replicas)?;
        page.gauge(names::LOAD, self.load)?;
        page.counter(names::RULES_CALLS, self.rules.calls)?;
        page.counter(names::RULES_CPU, self.rules.cpu.as_secs_f64())?;
        page.gauge(names::RULES_PROCESSES, self.rules.processes)?;
        page.gauge(names::RULES_MEMORY, self.rules.resident_bytes)?;
        page.counter(names::RULES_RESTARTS, self.rules.restarts)?;
        page.counters(names::REPLICA_FAULTS, "fault", self.replica_errors)?;
        page.counters(names::RECONNECTS, "outcome", self.reconnects)?;
        let [created, accepted, refused, watched] = self.matches.map(|(_, count)| count);
        page.counter(names::MATCHES_CREATED, created)?;
        page.gauge(names::MATCHES_WATCHED, watched)?;
        page.counters(
            names::MATCH_MOVES,
            "outcome",
            [("accepted", accepted), ("refused", refused)],
        )?;
        page.gauge(names::BACKUP, self.last_backup.unwrap_or(0))?;
        page.gauge(names::SETTINGS_DIFFERING, self.settings_differing)?;
        if let Some(disk) = self.disk {
            // Some network file systems report sizes beyond the range of an integer gauge.
            page.gauge(names::DISK_FREE, disk.free_bytes as f64)?;
            page.gauge(names::DISK_SIZE, disk.total_bytes as f64)?;
            page.gauge(names::DISK_RESERVE, disk.reserve_bytes)?;
            page.gauge(names::DISK_LOW, u64::from(disk.is_low))?;
        }
        page.counters(names::REPORTS, "outcome", self.reports)?;
        page.counters(names::NOTICES, "outcome", self.notices.iter().copied())?;
        page.counters(names::ASSIGNMENTS, "outcome", self.assigned)?;
        if let Some(is_unreachable) = self.database_unreachable {
            page.gauge(names::DATABASE_UNREACHABLE, u64::from(is_unreachable))?;
        }
        page.durations_by(legacy::REDIS, "operation", self.redis_durations.iter().cloned())?;
        if let Some(redis) = &self.redis {
            page.gauge(names::REDIS_UNREACHABLE, u64::from(redis.is_unreachable))?;
            page.gauge(names::REDIS_REJECTS_WRITES, u64::from(redis.rejects_writes))?;
            page.counters(names::REDIS_FAILURES, "outcome", redis.failures.iter().copied())?;
            page.counters(names::REDIS_CONNECTS, "outcome", redis.probes)?;
        }
        if let Some((writes, mirror)) = self.mirror {
            page.gauge(names::MIRROR_IS_WRITER, u64::from(writes))?;
            let writes = [
                ("written", mirror.written),
                ("removed", mirror.removed),
                ("refused", mirror.rejected),
                ("orphaned", mirror.orphans),
            ];
            page.counters(names::MIRROR_WRITES, "outcome", writes)?;
            page.gauge(names::MIRROR_LAG_ENTRIES, mirror.lag_entries)?;
            page.gauge(names::MIRROR_LAG, mirror.lag_ms as f64 / 1_000.0)?;
            page.counter(names::MIRROR_PROJECTIONS, mirror.projections)?;
        }
        let proposals = self.metrics.proposals;
        let error = |kind, component| [("type", kind), ("component", component)];
        let errors = [
            (error("server_error", "http"), self.failed_requests),
            (error("busy", "raft"), proposals.busy),
            (error("unknown", "raft"), proposals.unknown),
        ];
        page.counters_by(legacy::ERRORS, errors)
    }

    fn consensus(&self, page: &mut MetricsPage<'_>) -> fmt::Result {
        let Self { status, metrics, .. } = self;
        page.gauge(names::IS_LEADER, u64::from(status.is_leader && self.has_leader))?;
        page.gauge(names::HAS_LEADER, u64::from(self.has_leader))?;
        page.gauge(names::TERM, status.term)?;
        page.gauge(names::MEMBERS, status.members.len())?;
        // Without a leader, this node's view of the members may be out of date.
        if self.has_leader {
            let members = self.members.iter().map(|member| {
                let role = if member.is_voter { "voter" } else { "learner" };
                let labels = [("node_id", member.node.to_string()), ("role", role.to_owned())];
                (labels, u64::from(member.is_live))
            });
            page.gauges_by(names::MEMBER_LIVE, members)?;
        }
        let indexes = [
            ("written", status.last_log),
            ("committed", status.committed),
            ("applied", status.applied),
            ("snapshot", status.snapshot),
            ("purged", status.purged),
        ];
        page.gauges(names::INDEX, "upto", indexes)?;
        page.counter(names::ELECTIONS, metrics.elections)?;
        page.counter(names::FAILOVERS, metrics.failovers)?;
        page.counter(names::ENTRIES, metrics.entries_applied)?;
        page.counters(names::PEER_MESSAGES, "kind", serverv2_raft::peer_messages_sent())?;
        page.counter(names::COMMANDS, metrics.commands_applied)?;
        let outcomes = [
            ("acknowledged", metrics.proposals.acknowledged),
            ("refused", metrics.proposals.rejected),
            ("busy", metrics.proposals.busy),
            ("unknown", metrics.proposals.unknown),
        ];
        page.counters(names::PROPOSALS, "outcome", outcomes)?;
        page.durations(names::PROPOSAL_DURATION, &metrics.proposal_latency)?;
        page.durations(names::SYNC_DURATION, &metrics.syncs)?;
        page.sizes(names::ENTRY_SIZE, &metrics.sizes)
    }

    fn cluster(&self, page: &mut MetricsPage<'_>) -> fmt::Result {
        let Stats { instances, players, rooms, matchmaking, .. } = &self.stats;
        let nodes = [("healthy", instances.healthy), ("unhealthy", instances.unhealthy)];
        page.gauges(names::NODES, "state", nodes)?;
        let players = [("connected", players.connected), ("disconnected", players.disconnected)];
        page.gauges(names::PLAYERS, "state", players)?;
        let rooms = [("waiting", rooms.waiting), ("active", rooms.active), ("ended", rooms.ended)];
        page.gauges(names::ROOMS, "state", rooms)?;
        page.gauge(names::QUEUE, matchmaking.queue_size)?;
        page.gauge(legacy::QUEUE, matchmaking.queue_size)?;
        page.gauge(names::QUEUE_WAIT, matchmaking.average_wait_time as f64 / 1000.0)
    }

    fn gateway(&self, page: &mut MetricsPage<'_>) -> fmt::Result {
        let sample = &self.gateway;
        page.gauge(names::CONNECTIONS, sample.connections)?;
        page.gauge(names::CONNECTIONS_MAX, sample.connections_max)?;
        page.counter(names::CONNECTIONS_REFUSED, sample.refused)?;
        page.counter(names::CONNECTIONS_STALLED, sample.stalled)?;
        page.gauge(names::SOCKETS, sample.sockets)?;
        page.gauge(legacy::SOCKETS, sample.sockets)?;
        page.gauge(names::SESSIONS, sample.sessions)?;
        page.counters(names::SOCKETS_DISCONNECTED, "reason", sample.disconnects.iter().copied())?;
        page.counters(names::EVENTS, "event", sample.events.iter().copied())?;
        let refused = sample.handshakes_refused.iter().copied();
        page.counters(names::HANDSHAKES_REFUSED, "reason", refused)?;
        page.counter(names::HANDSHAKES_INVALID, sample.handshakes_invalid)?;
        let limited =
            [("socket_events", sample.events_refused), ("http_requests", sample.http_refused)];
        page.counters(names::RATE_LIMITED, "what", limited)
    }
}
