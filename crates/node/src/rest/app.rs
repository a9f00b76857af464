//! Every part of a running server that routes stand on, by name. Handlers get an `Arc<App>` and nothing else; who puts
//! the parts together is `server/start.rs`.

use std::sync::Arc;

use serverv2_battle::engines::Engines;
use serverv2_config::Settings;
use serverv2_gateway::announce::Announcer;
use serverv2_gateway::health::{LocalCondition, LocalReadiness, LocalStats};
use serverv2_gateway::net::LocalConnections;
use serverv2_gateway::socketio::Gateway;
use serverv2_raft::Cluster;
use serverv2_stores::credentials::{CodeKey, TokenKeys};
use serverv2_stores::records::Records;
use serverv2_stores::redis::Redis;
use serverv2_stores::redis::blacklist::Blacklist;
use serverv2_stores::redis::mirror::Mirror;
use serverv2_stores::reports::LocalReports;

use super::{BodyBudget, RateLimits};
use crate::balance::Balance;
use crate::balance::registry::Registration;
use crate::mail::Mailer;
use crate::metrics::{LocalMetrics, Parts};

/// The parts.
pub struct App {
    /// What the operator asked for.
    pub settings: Settings,
    /// The replicated log and this node's replica of what it says.
    pub cluster: Cluster,
    /// The packs that are loaded here.
    pub engines: Engines,
    /// The sockets of this node and the battles they see.
    pub gateway: Arc<Gateway>,
    /// Whether traffic should come here.
    pub readiness: Arc<LocalReadiness>,
    /// The open connections of this process.
    pub connections: Arc<LocalConnections>,
    /// Signs and reads tokens.
    pub tokens: Arc<TokenKeys>,
    /// How often each client has asked.
    pub rates: RateLimits,
    /// Memory for request bodies that are being read.
    pub bodies: BodyBudget,
    /// Accounts, their addresses and the codes that prove them.
    pub records: Arc<dyn Records>,
    /// Makes hashes of verification codes.
    pub codes: Arc<CodeKey>,
    /// Sends mails.
    pub mailer: Mailer,
    /// What other services see, if there is a Redis.
    pub redis: Option<Redis>,
    /// What other services have revoked, and what this cluster has.
    pub blacklist: Option<Arc<Blacklist>>,
    /// The copy of rooms, queue and connections for other services.
    pub mirror: Option<Arc<Mirror>>,
    /// This node's place in its registry.
    pub registration: Option<Registration>,
    /// How this node is, for whoever balances.
    pub condition: Arc<LocalCondition>,
    /// How the others are, and which is the best for a new client.
    pub balance: Arc<Balance>,
    /// Tells the sockets of all nodes.
    pub announcer: Arc<Announcer>,
    /// What this process does for battle reports.
    pub(crate) reports: Arc<LocalReports>,
    /// What the cluster counts, counted at intervals.
    pub stats: LocalStats,
    /// What was answered, and the last page for Prometheus.
    pub metrics: Arc<LocalMetrics>,
}

impl App {
    /// What the page for Prometheus tells of.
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
