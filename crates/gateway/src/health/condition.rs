//! A node's health and load, as reported to other nodes, the service registry in Redis, and HAProxy.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serverv2_raft::Cluster;
use serverv2_service::sessions::LocalSessions;

use super::LocalReadiness;

/// Maximum size of a node's status report, in bytes.
const REPORT_BYTES_MAX: usize = 2_048;
/// Minimum idle percentage assumed, because even a fully loaded CPU makes some progress.
const IDLE_MIN: f64 = 5.0;
/// Upper bound on the duration of an election, even after a hung leader or between distant nodes.
const ELECTION_MAX: Duration = Duration::from_secs(3);

/// A node's health, as the registry names it (docs/protocol §7.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// The node is serving.
    Healthy,
    /// The node is temporarily unable to serve.
    Unhealthy,
    /// The node is shutting down.
    Stopping,
}

impl Health {
    /// Returns the name used in the registry.
    pub fn name(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Unhealthy => "unhealthy",
            Self::Stopping => "stopping",
        }
    }
}

/// A node's name and client address, fixed while it runs. The REST API and Redis call a node an *instance*.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instance {
    /// The node's name, `CLUSTER_INSTANCE_ID`.
    pub id: String,
    /// The host to which clients connect.
    pub host: String,
    /// The port to which clients connect.
    pub port: u16,
}

/// A snapshot of a node's health and load.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeCondition {
    /// Whether the node is serving.
    pub health: Health,
    /// Number of open sockets.
    pub connections: usize,
    /// Maximum number of sockets.
    pub connections_max: usize,
    /// The share of the node's capacity that is in use, in percent.
    pub load: f64,
}

impl NodeCondition {
    /// Returns whether the node can accept another client.
    pub fn has_capacity(&self) -> bool {
        self.health == Health::Healthy && self.connections < self.connections_max
    }

    /// Returns the cost of one more client, given `pending` clients that are about to connect: the resulting fraction
    /// of the connection limit, divided by the idle CPU. A half-idle node therefore gets half as many clients as an
    /// idle node of the same size.
    pub fn cost(&self, pending: usize) -> f64 {
        let share = self.connections.saturating_add(pending).saturating_add(1) as f64
            / self.connections_max.max(1) as f64;
        share / self.idle().max(IDLE_MIN)
    }

    /// Returns the spare capacity in connections or CPU, whichever is lower, from 1 to 100 percent. Returns 0 if the
    /// node accepts no clients.
    pub fn spare_percent(&self) -> u32 {
        if !self.has_capacity() {
            return 0;
        }
        let free_share = 1.0 - self.connections as f64 / self.connections_max as f64;
        (100.0 * free_share).min(self.idle()).round().max(1.0) as u32
    }

    fn idle(&self) -> f64 {
        100.0 - self.load.clamp(0.0, 100.0)
    }
}

/// An instance with its health and load.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The instance's identity.
    pub instance: Instance,
    /// The instance's health and load.
    pub condition: NodeCondition,
}

impl NodeReport {
    /// Decodes another node's report. Returns `None` if it is not understood.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        (bytes.len() <= REPORT_BYTES_MAX).then(|| serde_json::from_slice(bytes).ok()).flatten()
    }
}

/// Tracks this node's health and load.
pub struct LocalCondition {
    instance: Instance,
    cluster: Cluster,
    readiness: Arc<LocalReadiness>,
    sessions: Arc<LocalSessions>,
    connections_max: usize,
    load: Mutex<f64>,
    /// The last time at which the node was found healthy.
    healthy_at: Mutex<Option<Instant>>,
}

impl LocalCondition {
    /// Creates the tracker for a node with this connection limit.
    pub fn new(
        instance: Instance,
        cluster: &Cluster,
        readiness: &Arc<LocalReadiness>,
        sessions: &Arc<LocalSessions>,
        connections_max: usize,
    ) -> Arc<Self> {
        Arc::new(Self {
            instance,
            cluster: cluster.clone(),
            readiness: readiness.clone(),
            sessions: sessions.clone(),
            connections_max,
            load: Mutex::default(),
            healthy_at: Mutex::default(),
        })
    }

    /// Returns this node's identity.
    pub fn instance(&self) -> &Instance {
        &self.instance
    }

    /// Returns the current condition.
    pub fn now(&self) -> NodeCondition {
        NodeCondition {
            health: self.health(),
            connections: self.sessions.count(),
            connections_max: self.connections_max,
            load: *self.load.lock(),
        }
    }

    /// Like [`Self::now`], but a node that was healthy a moment ago is still reported as healthy. This is for load
    /// balancers, which would otherwise have no node left during an election.
    pub fn steady(&self) -> NodeCondition {
        let now = self.now();
        let is_recent = |at: Instant| at.elapsed() < ELECTION_MAX;
        let may_be_electing =
            || self.has_quorum_contact() && self.healthy_at.lock().is_some_and(is_recent);
        match now.health {
            Health::Unhealthy if may_be_electing() => {
                NodeCondition { health: Health::Healthy, ..now }
            }
            _ => now,
        }
    }

    fn health(&self) -> Health {
        let health = match self.readiness.health() {
            Health::Healthy if !self.has_quorum_contact() => Health::Unhealthy,
            health => health,
        };
        if health == Health::Healthy {
            *self.healthy_at.lock() = Some(Instant::now());
        }
        health
    }

    fn has_quorum_contact(&self) -> bool {
        self.cluster.has_quorum()
    }

    /// Makes this process drain and exit.
    pub(crate) fn request_drain(&self) {
        tracing::info!("received a drain request");
        // Cancelling this token is the signal to shut down. The node remains a Raft member.
        self.readiness.leave.cancel();
    }

    /// Returns the encoded report for another node.
    pub(crate) fn encoded_report(&self) -> Vec<u8> {
        // Serialising strings and numbers cannot fail.
        serde_json::to_vec(&self.report()).unwrap_or_default()
    }

    /// Returns this instance with its current health and load.
    pub fn report(&self) -> NodeReport {
        NodeReport { instance: self.instance.clone(), condition: self.now() }
    }

    /// Sets the load in percent, and updates the health.
    pub fn update(&self, load: f64) {
        self.health();
        *self.load.lock() = load;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serverv2_testkit::SingleNode;

    use super::*;

    /// A healthy node with room for 100 connections.
    fn with(connections: usize, load: f64) -> NodeCondition {
        NodeCondition { health: Health::Healthy, connections, connections_max: 100, load }
    }

    #[test]
    fn spare_capacity_is_minimum_of_connections_and_cpu() {
        for (connections, load, spare_percent) in [
            (0, 0.0, 100),
            (25, 0.0, 75),
            (25, 10.0, 75),
            (25, 60.4, 40),
            (99, 0.0, 1),
            (0, 100.0, 1),
            (0, 250.0, 1),
            (100, 0.0, 0),
            (1_000, 0.0, 0),
        ] {
            assert_eq!(
                with(connections, load).spare_percent(),
                spare_percent,
                "{connections} at {load}"
            );
        }
        for health in [Health::Unhealthy, Health::Stopping] {
            assert_eq!(NodeCondition { health, ..with(0, 0.0) }.spare_percent(), 0);
        }
    }

    #[test]
    fn node_report_round_trips_and_rejects_invalid_input() {
        let instance = Instance { id: "node-1".into(), host: "h".repeat(255), port: 8102 };
        let report = NodeReport { instance, condition: with(7, 12.5) };
        let bytes = serde_json::to_vec(&report).unwrap();
        assert_eq!(NodeReport::decode(&bytes), Some(report));
        assert!(bytes.len() < REPORT_BYTES_MAX);
        assert_eq!(NodeReport::decode(&bytes[1..]), None);
        assert_eq!(NodeReport::decode(&[b' '; REPORT_BYTES_MAX + 1]), None);
        let text = String::from_utf8(bytes).unwrap();
        let newer = text.replacen('{', r#"{"more":[1],"#, 1);
        assert!(
            NodeReport::decode(newer.as_bytes()).is_some(),
            "unknown fields from a newer build are ignored"
        );
        let other = text.replace("healthy", "dreaming");
        assert_eq!(
            NodeReport::decode(other.as_bytes()),
            None,
            "an unknown health value is rejected"
        );
    }

    #[tokio::test]
    async fn recently_healthy_node_stays_healthy_only_for_balancers() {
        let node = SingleNode::start(&[]).await;
        let instance = Instance { id: "node-1".into(), host: "localhost".into(), port: 8102 };
        let readiness = Arc::new(LocalReadiness::default());
        readiness.set_ready(true);
        let condition =
            LocalCondition::new(instance, &node.cluster, &readiness, &Arc::default(), 100);
        let healths = || (condition.now().health, condition.steady().health);
        let unready_health_is = |healthy_at: Option<Instant>, expected| {
            readiness.set_ready(false);
            *condition.healthy_at.lock() = healthy_at;
            healths() == expected
        };
        let deadline = Instant::now() + Duration::from_secs(20);
        while healths() != (Health::Healthy, Health::Healthy) {
            assert!(Instant::now() < deadline, "the node becomes healthy");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let now = Instant::now();
        assert!(unready_health_is(Some(now), (Health::Unhealthy, Health::Healthy)));
        let long_ago = now.checked_sub(ELECTION_MAX);
        assert!(unready_health_is(long_ago, (Health::Unhealthy, Health::Unhealthy)));
        assert!(unready_health_is(None, (Health::Unhealthy, Health::Unhealthy)));
        readiness.drain();
        assert_eq!(healths(), (Health::Stopping, Health::Stopping));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_and_numbers_do_not_panic(
            bytes in prop::collection::vec(any::<u8>(), 0..200),
            connections: usize, connections_max: usize, pending: usize, load: f64,
        ) {
            let _ = NodeReport::decode(&bytes);
            let it = NodeCondition { health: Health::Healthy, connections, connections_max, load };
            prop_assert!(it.spare_percent() <= 100);
            let _ = it.cost(pending);
        }
    }
}
