//! The shared state of the routes. Handlers receive only an `Arc<App>`, which `server/start.rs` assembles.

use std::sync::Arc;

use serverv2_raft::Cluster;

use super::{BodyBudget, RateLimits};
use crate::announce::Announcer;
use crate::auth::{CodeKey, TokenKeys};
use crate::balance::Balance;
use crate::balance::registry::Registration;
use crate::battle::engines::Engines;
use crate::config::Settings;
use crate::gateway::Gateway;
use crate::health::{LocalCondition, LocalReadiness, LocalStats};
use crate::mail::Mailer;
use crate::metrics::{LocalMetrics, Parts};
use crate::net::LocalConnections;
use crate::records::Records;
use crate::redis::Redis;
use crate::redis::blacklist::Blacklist;
use crate::redis::mirror::Mirror;
use crate::reports::LocalReports;

/// The components of a running server that the routes use.
pub struct App {
    /// The operator's settings.
    pub settings: Settings,
    /// The Raft log and this node's replica of the state machine.
    pub cluster: Cluster,
    /// The packs loaded on this node.
    pub engines: Engines,
    /// This node's sockets and the battles that they follow.
    pub gateway: Arc<Gateway>,
    /// Whether this node is ready for traffic.
    pub readiness: Arc<LocalReadiness>,
    /// The open connections of this process.
    pub connections: Arc<LocalConnections>,
    /// Signs and verifies tokens.
    pub tokens: Arc<TokenKeys>,
    /// Per-client rate limits.
    pub rates: RateLimits,
    /// Memory budget for request bodies that are being read.
    pub bodies: BodyBudget,
    /// Storage for accounts, email addresses and verification codes.
    pub records: Arc<dyn Records>,
    /// Key for hashing verification codes.
    pub codes: Arc<CodeKey>,
    /// Sends emails.
    pub mailer: Mailer,
    /// The Redis client, if Redis is configured.
    pub redis: Option<Redis>,
    /// The token blacklist shared with other services.
    pub blacklist: Option<Arc<Blacklist>>,
    /// The copy of rooms, the queue and connections in Redis, for other services.
    pub mirror: Option<Arc<Mirror>>,
    /// This node's entry in the Redis service registry.
    pub registration: Option<Registration>,
    /// This node's health and load, for load balancing.
    pub condition: Arc<LocalCondition>,
    /// The health and load of the other nodes, used to choose the best one for a new client.
    pub balance: Arc<Balance>,
    /// Broadcasts to the sockets of all nodes.
    pub announcer: Arc<Announcer>,
    /// This node's report services and counters.
    pub(crate) reports: Arc<LocalReports>,
    /// Cluster statistics, refreshed periodically.
    pub stats: LocalStats,
    /// Request metrics and the cached Prometheus page.
    pub metrics: Arc<LocalMetrics>,
}

impl App {
    /// Returns the sources of the Prometheus metrics.
    pub(crate) fn measured(&self) -> Parts<'_> {
        Parts {
            settings: &self.settings,
            readiness: &self.readiness,
            connections: &self.connections,
            cluster: &self.cluster,
            gateway: &self.gateway,
            reports: &self.reports,
            announcer: &self.announcer,
            balance: &self.balance,
            redis: self.redis.as_ref(),
            mirror: self.mirror.as_deref(),
            stats: self.stats.now(&self.cluster),
            refused: self.rates.refused(),
        }
    }
}
