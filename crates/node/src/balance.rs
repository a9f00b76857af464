//! Load balancing: picks the node for a new client, by connection count and CPU load.
//!
//! Each node tracks its own condition ([`LocalCondition`]) and reports it to the service registry in Redis (for other
//! services), to HAProxy ([`agent`]), and to the other nodes, which poll it once a second over the peer connections
//! used for notices. [`Balance`] holds the results of that polling. Clients can therefore be assigned without Redis,
//! and the registry is never read for this purpose.
//!
//! A node is only eligible if it replied to the latest poll, reports that it is healthy and has capacity, and is live
//! and not draining according to the state machine. The assignment is advisory: a client that connects to another node
//! is served too.

pub mod agent;
mod choice;
pub mod registry;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_gateway::announce::condition_question;
use serverv2_gateway::health::condition::Told;
use serverv2_gateway::health::{Instance, LocalCondition};
use serverv2_machine::NodeId;
use serverv2_raft::Cluster;
use tokio::time::{MissedTickBehavior, interval};

use self::choice::{Candidate, best};

/// Interval between polls of the other nodes.
const PERIOD: Duration = Duration::from_secs(1);
/// Timeout for a poll.
const PATIENCE: Duration = Duration::from_millis(500);
/// Maximum age of poll results. Older ones mean that this process was paused or overloaded, and are ignored.
const FRESH_FOR: Duration = Duration::from_secs(3);

/// Assigns new clients to nodes, based on the polled condition of each node.
pub struct Balance {
    cluster: Cluster,
    local: Arc<LocalCondition>,
    // The lock is only held while choosing among a handful of nodes.
    round: Mutex<Round>,
    /// Counts of failed (index 0) and successful (index 1) assignments.
    assigned: [AtomicU64; 2],
}

/// Results of one poll.
struct Round {
    at: Instant,
    others: BTreeMap<NodeId, Told>,
    sent: BTreeMap<NodeId, Sent>,
}

/// Clients recently assigned to a node, which its connection count may not include yet.
#[derive(Clone, Copy, Default)]
struct Sent {
    /// Assigned since the latest poll.
    since: usize,
    /// Assigned between the two latest polls.
    before: usize,
}

impl Balance {
    /// Starts polling. The task exits when the last handle is dropped.
    pub(crate) fn start(cluster: &Cluster, local: Arc<LocalCondition>) -> Arc<Self> {
        let nothing = Round { at: Instant::now(), others: BTreeMap::new(), sent: BTreeMap::new() };
        let this = Arc::new(Self {
            cluster: cluster.clone(),
            local,
            round: Mutex::new(nothing),
            assigned: Default::default(),
        });
        tokio::spawn(keep_asking(Arc::downgrade(&this)));
        this
    }

    /// Picks the best instance for a new client. Returns `None` if no node accepts clients.
    pub fn assign(&self) -> Option<Instance> {
        let me = self.cluster.node();
        let own = self.local.told();
        let staying = self.cluster.read(|machine, _| {
            let staying = machine.nodes().filter(|node| node.live && !node.draining);
            staying.map(|node| node.id).collect::<BTreeSet<_>>()
        });
        let mut round = self.round.lock();
        let fresh = round.at.elapsed() < FRESH_FOR;
        let others = round.others.iter().filter(|_| fresh);
        let all = others.map(|(id, told)| (*id, told)).chain([(me, &own)]);
        let named =
            best(all.filter(|(id, _)| staying.value.contains(id)).map(|(id, told)| Candidate {
                id,
                is_asked: id == me,
                condition: told.condition,
                coming: round.sent.get(&id).map_or(0, |sent| sent.since + sent.before),
            }));
        self.assigned[usize::from(named.is_some())].fetch_add(1, Ordering::Relaxed);
        let named = named?;
        round.sent.entry(named).or_default().since += 1;
        if named == me {
            Some(own.instance)
        } else {
            Some(round.others.get(&named)?.instance.clone())
        }
    }

    /// Returns the condition of this node and of all nodes that replied recently.
    pub(crate) fn conditions(&self) -> BTreeMap<NodeId, Told> {
        let round = self.round.lock();
        let fresh = round.at.elapsed() < FRESH_FOR;
        let others = round.others.iter().filter(|_| fresh);
        let mut all: BTreeMap<_, _> = others.map(|(id, told)| (*id, told.clone())).collect();
        all.insert(self.cluster.node(), self.local.told());
        all
    }

    /// Returns the counts of failed and successful assignments, by metric label.
    pub fn assigned(&self) -> [(&'static str, u64); 2] {
        let read = |named: bool| self.assigned[usize::from(named)].load(Ordering::Relaxed);
        [("none", read(false)), ("named", read(true))]
    }

    async fn ask(&self) {
        self.local.sample();
        let others = self.cluster.others();
        let answers = self.cluster.tell(others, condition_question(), PATIENCE).await;
        let told = answers.into_iter().filter_map(|(id, bytes)| Some((id, Told::decode(&bytes)?)));
        let others: BTreeMap<_, _> = told.collect();
        let mut round = self.round.lock();
        let mut sent = std::mem::take(&mut round.sent);
        sent.values_mut().for_each(|sent| *sent = Sent { since: 0, before: sent.since });
        sent.retain(|_, sent| sent.before > 0);
        *round = Round { at: Instant::now(), others, sent };
    }
}

async fn keep_asking(balance: Weak<Balance>) {
    let mut period = interval(PERIOD);
    period.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        period.tick().await;
        let Some(balance) = balance.upgrade() else { return };
        balance.ask().await;
    }
}

#[cfg(test)]
mod testing {
    use serverv2_gateway::health::{Condition, Health};

    /// A healthy node with room for 100 connections.
    pub(super) fn with(connections: usize, load: f64) -> Condition {
        Condition { health: Health::Healthy, connections, connections_max: 100, load }
    }
}
