//! Load balancing: picks the node for a new client, by connection count and load.
//!
//! Each node tracks its *condition*, which is its health, connection count and load ([`LocalCondition`]), and
//! reports it to the service registry in Redis (for other services), to HAProxy ([`agent`]), and to the other nodes,
//! which poll it once a second over the peer connections used for notices. [`Balance`] holds the results of that
//! polling. Clients can therefore be assigned without Redis, and the registry is never read for this purpose.
//!
//! A node is only eligible if it replied to the latest poll, reports that it is healthy and has capacity, and is live
//! and not draining according to the state machine. The assignment is advisory: a client that connects to another node
//! is served too.

pub mod agent;
mod choice;
mod handover;
mod load;
mod pressure;
pub mod registry;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_battle::host::BattleHost;
use serverv2_gateway::announce::condition_request;
use serverv2_gateway::health::condition::NodeReport;
use serverv2_gateway::health::{Instance, LocalCondition};
use serverv2_machine::NodeId;
use serverv2_raft::Cluster;
use tokio::time::{MissedTickBehavior, interval};

use self::choice::{Candidate, best};
use self::pressure::Pressure;

/// Interval between polls of the other nodes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for a poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum age of poll results. Older ones mean that this process was paused or overloaded, and are ignored.
const POLL_AGE_MAX: Duration = Duration::from_secs(3);

/// Assigns new clients to nodes, based on the polled condition of each node.
pub struct Balance {
    cluster: Cluster,
    local: Arc<LocalCondition>,
    // The lock is only held while choosing among a handful of nodes.
    round: Mutex<PollRound>,
    /// The web origins of each other node that has replied, by HTTP and by HTTPS. They stay when the node dies.
    origins: Mutex<BTreeMap<NodeId, Vec<String>>>,
    /// Counts of failed (index 0) and successful (index 1) assignments.
    assigned: [AtomicU64; 2],
}

/// Results of one poll.
struct PollRound {
    at: Instant,
    others: BTreeMap<NodeId, NodeReport>,
    assignments: BTreeMap<NodeId, RecentAssignments>,
}

/// Clients recently assigned to a node, which its connection count may not include yet.
#[derive(Clone, Copy, Default)]
struct RecentAssignments {
    /// Assigned since the latest poll.
    current: usize,
    /// Assigned between the two latest polls.
    previous: usize,
}

impl Balance {
    /// Starts polling. The task exits when the last handle is dropped.
    pub(crate) fn start(
        cluster: &Cluster,
        local: Arc<LocalCondition>,
        host: &Arc<BattleHost>,
        controls_load: bool,
    ) -> Arc<Self> {
        let empty_round =
            PollRound { at: Instant::now(), others: BTreeMap::new(), assignments: BTreeMap::new() };
        let this = Arc::new(Self {
            cluster: cluster.clone(),
            local,
            round: Mutex::new(empty_round),
            origins: Mutex::default(),
            assigned: Default::default(),
        });
        tokio::spawn(poll_loop(Arc::downgrade(&this)));
        tokio::spawn(
            Pressure::new(cluster, controls_load).run(Arc::downgrade(&this), Arc::downgrade(host)),
        );
        this
    }

    /// Picks the best instance for a new client. Returns `None` if no node accepts clients.
    pub fn assign(&self) -> Option<Instance> {
        let me = self.cluster.node();
        let own = self.local.report();
        let eligible = self.cluster.read(|machine, _| {
            let eligible = machine.nodes().filter(|node| node.live && !node.draining);
            eligible.map(|node| node.id).collect::<BTreeSet<_>>()
        });
        let mut round = self.round.lock();
        let is_fresh = round.at.elapsed() < POLL_AGE_MAX;
        let others = round.others.iter().filter(|_| is_fresh);
        let all = others.map(|(id, status)| (*id, status)).chain([(me, &own)]);
        let chosen = best(all.filter(|(id, _)| eligible.value.contains(id)).map(|(id, status)| {
            Candidate {
                id,
                is_local: id == me,
                condition: status.condition,
                pending: round
                    .assignments
                    .get(&id)
                    .map_or(0, |assignments| assignments.current + assignments.previous),
            }
        }));
        self.assigned[usize::from(chosen.is_some())].fetch_add(1, Ordering::Relaxed);
        let chosen = chosen?;
        round.assignments.entry(chosen).or_default().current += 1;
        if chosen == me {
            Some(own.instance)
        } else {
            Some(round.others.get(&chosen)?.instance.clone())
        }
    }

    /// Returns the condition of this node and of all nodes that replied recently.
    pub(crate) fn conditions(&self) -> BTreeMap<NodeId, NodeReport> {
        let round = self.round.lock();
        let is_fresh = round.at.elapsed() < POLL_AGE_MAX;
        let others = round.others.iter().filter(|_| is_fresh);
        let mut all: BTreeMap<_, _> = others.map(|(id, status)| (*id, status.clone())).collect();
        all.insert(self.cluster.node(), self.local.report());
        all
    }

    /// Returns whether this is the web origin of another node, running or not.
    pub(crate) fn is_origin_of_node(&self, origin: &str) -> bool {
        self.origins.lock().values().flatten().any(|it| it == origin)
    }

    fn note_origins(&self, others: &BTreeMap<NodeId, NodeReport>) {
        /// A page on the local host can be opened under any of these names.
        const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "[::1]"];
        let known =
            self.cluster.read(|machine, _| machine.nodes().map(|it| it.id).collect::<Vec<_>>());
        let mut origins = self.origins.lock();
        for (id, report) in others {
            let Instance { host, port, .. } = &report.instance;
            let own: [&str; 1] = [host];
            let hosts = if LOOPBACK.contains(&own[0]) { &LOOPBACK[..] } else { &own };
            let urls = hosts
                .iter()
                .flat_map(|host| ["http", "https"].map(|it| format!("{it}://{host}:{port}")));
            origins.insert(*id, urls.filter_map(|it| serverv2_config::origin(&it)).collect());
        }
        origins.retain(|id, _| known.value.contains(id));
    }

    /// Returns this node's load, from 0 to 1.
    pub(crate) fn load(&self) -> f64 {
        self.local.now().load / 100.0
    }

    /// Returns the counts of failed and successful assignments, by metric label.
    pub fn assigned(&self) -> [(&'static str, u64); 2] {
        let read = |chosen: bool| self.assigned[usize::from(chosen)].load(Ordering::Relaxed);
        [("none", read(false)), ("named", read(true))]
    }

    async fn poll_peers(&self) {
        let others = self.cluster.other_live_nodes();
        let replies = self.cluster.send_notice(others, condition_request(), POLL_TIMEOUT).await;
        let reports =
            replies.into_iter().filter_map(|(id, bytes)| Some((id, NodeReport::decode(&bytes)?)));
        let others: BTreeMap<_, _> = reports.collect();
        self.note_origins(&others);
        let mut round = self.round.lock();
        let mut assignments = std::mem::take(&mut round.assignments);
        assignments.values_mut().for_each(|assignments| {
            *assignments = RecentAssignments { current: 0, previous: assignments.current }
        });
        assignments.retain(|_, assignments| assignments.previous > 0);
        *round = PollRound { at: Instant::now(), others, assignments };
    }
}

async fn poll_loop(balance: Weak<Balance>) {
    let mut ticker = interval(POLL_INTERVAL);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticker.tick().await;
        let Some(balance) = balance.upgrade() else { return };
        balance.poll_peers().await;
    }
}

#[cfg(test)]
mod testing {
    use serverv2_gateway::health::{Health, NodeCondition};

    /// A healthy node with room for 100 connections.
    pub(super) fn healthy_node(connections: usize, load: f64) -> NodeCondition {
        NodeCondition { health: Health::Healthy, connections, connections_max: 100, load }
    }
}
