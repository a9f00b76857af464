//! The shared state of the routes. Handlers receive only an `Arc<App>`, which `server/start.rs` assembles.

mod actor;
pub(crate) mod games;
pub(crate) mod language;
pub mod rates;

use std::borrow::Borrow;
use std::ops::Deref;
use std::sync::Arc;

use futures::future::BoxFuture;
use serverv2_battle::engines::Engines;
use serverv2_boardgame::Boardgames;
use serverv2_config::Settings;
use serverv2_gateway::announce::Announcer;
use serverv2_gateway::health::{
    LocalCondition, LocalReadiness, LocalStats, NodeChecks, ReadinessState,
};
use serverv2_gateway::net::LocalConnections;
use serverv2_gateway::socketio::Gateway;
use serverv2_raft::Cluster;
use serverv2_service::Service;
use serverv2_service::erasure::LocalNode;
use serverv2_stores::accounts::Accounts;
use serverv2_stores::accounts::open_guests::OpenGuests;
use serverv2_stores::credentials::TokenKeys;
use serverv2_stores::redis::Redis;
use serverv2_stores::redis::mirror::Mirror;
use serverv2_stores::reports::LocalReports;

pub(crate) use self::actor::Operator;
use self::rates::RateLimits;
use crate::balance::Balance;
use crate::balance::registry::Registration;
use crate::history::History;
use crate::mail::Mailer;
use crate::metrics::{LocalMetrics, MetricSources};

/// The [`Components`] behind a trait object. Otherwise the compiler proves that every one of their fields is `Send` and
/// `Sync` again for each handler, which takes a quarter of this crate's build time.
pub struct App(Box<dyn Borrow<Components> + Send + Sync>);

impl Deref for App {
    type Target = Components;

    fn deref(&self) -> &Components {
        (*self.0).borrow()
    }
}

/// The components of a running server that the routes use.
pub struct Components {
    /// The operator's settings.
    pub settings: Settings,
    /// The Raft log and this node's replica of the state machine.
    pub cluster: Cluster,
    /// The packs loaded on this node.
    pub engines: Engines,
    /// The use cases.
    pub service: Arc<Service>,
    /// The Socket.IO gateway.
    pub gateway: Arc<Gateway>,
    /// The games that are served by boardgame.io's protocol.
    pub boardgames: Arc<Boardgames>,
    /// Whether this node is ready for traffic.
    pub readiness: Arc<LocalReadiness>,
    /// The open connections of this process.
    pub connections: Arc<LocalConnections>,
    /// Signs and verifies tokens.
    pub tokens: Arc<TokenKeys>,
    /// Per-client rate limits.
    pub rates: RateLimits,
    /// Storage for accounts, email addresses and verification codes.
    pub accounts: Arc<dyn Accounts>,
    /// Counts the guests who have only a public id.
    pub open_guests: Arc<OpenGuests>,
    /// Sends emails.
    pub mailer: Mailer,
    /// The Redis client, if Redis is configured.
    pub redis: Option<Redis>,
    /// The copy of rooms, the queue and connections in Redis, for other services.
    pub mirror: Option<Arc<Mirror>>,
    /// This node's entry in the Redis service registry.
    pub registration: Option<Registration>,
    /// This node's health and load, for load balancing.
    pub condition: Arc<LocalCondition>,
    /// The disk space of each node, and the settings in which it differs.
    pub checks: Arc<NodeChecks>,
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
    /// What this node has seen recently, for the console.
    pub history: Arc<History>,
}

impl App {
    pub(crate) fn new(components: Components) -> Self {
        Self(Box::new(components))
    }

    /// Returns the sources of the Prometheus metrics.
    pub(crate) fn metric_sources(&self) -> MetricSources<'_> {
        MetricSources {
            settings: &self.settings,
            readiness: &self.readiness,
            connections: &self.connections,
            cluster: &self.cluster,
            service: &self.service,
            gateway: &self.gateway,
            reports: &self.reports,
            announcer: &self.announcer,
            checks: &self.checks,
            balance: &self.balance,
            redis: self.redis.as_ref(),
            mirror: self.mirror.as_deref(),
            stats: self.stats.now(&self.cluster),
            rate_limited: self.rates.rejected(),
        }
    }
}

impl LocalNode for App {
    fn service(&self) -> &Service {
        &self.service
    }

    fn is_draining(&self) -> bool {
        self.readiness.now().0 == ReadinessState::Draining
    }

    fn forget_erased(&self, is_scrub: bool) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.history.forget_erased(is_scrub))
    }
}
