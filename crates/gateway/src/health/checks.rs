//! Exchanges each node's disk space and the fingerprints of its settings, and acts on them.
//!
//! Each node polls the other live nodes, outside the Raft log. A node's last report counts until it is marked dead, so
//! a late reply changes nothing. A node that has sent none is left out.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serverv2_base::system::random::wall_ms;
use serverv2_config::{Secret, Settings};
use serverv2_machine::NodeId;
use serverv2_raft::{Cluster, DiskSpace};

use super::LocalReadiness;
use super::agreement::{self, NodeSetup, Setups};
use crate::health::guests::RecentGuests;

/// Type byte of a request for a node's report.
pub(crate) const REQUEST: u8 = b's';
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const POLL_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Serialize, Deserialize)]
struct Report {
    disk: Option<DiskSpace>,
    setup: NodeSetup,
}

/// What the checks have found about one node.
#[derive(Clone, Debug)]
pub struct CheckResult {
    /// The space on its disk, if its file system reports it.
    pub disk: Option<DiskSpace>,
    /// The settings in which it differs from most nodes, each with a node that has the usual value.
    pub differences: BTreeMap<String, NodeId>,
    /// Whether it serves no players, because it would reject those of another node.
    pub is_excluded: bool,
    /// Whether it accepts every token that this node does.
    pub accepts_tokens: bool,
}

/// Checks the disks and settings of this node and its peers.
pub struct NodeChecks {
    cluster: Cluster,
    readiness: Arc<LocalReadiness>,
    guests: Arc<RecentGuests>,
    // Shared between the polling task and requests. No I/O happens under the lock.
    state: Mutex<State>,
}

struct State {
    own: NodeSetup,
    peers: BTreeMap<NodeId, Report>,
    /// The names of the differing settings that were logged last.
    logged: String,
}

impl State {
    fn setups(&self, own: NodeId) -> Setups<'_> {
        self.peers.iter().map(|(node, it)| (*node, &it.setup)).chain([(own, &self.own)]).collect()
    }
}

impl NodeChecks {
    /// Creates the checks of a node that signs tokens with `signing`.
    pub fn new(
        cluster: &Cluster,
        readiness: &Arc<LocalReadiness>,
        guests: &Arc<RecentGuests>,
        settings: &Settings,
        signing: &Secret,
    ) -> Arc<Self> {
        let own = NodeSetup::new(settings, signing, wall_ms());
        let state = Mutex::new(State { own, peers: BTreeMap::new(), logged: String::new() });
        Arc::new(Self {
            cluster: cluster.clone(),
            readiness: readiness.clone(),
            guests: guests.clone(),
            state,
        })
    }

    /// Polls once, which must precede readiness, and then in the background until the last handle is dropped.
    pub async fn start(self: &Arc<Self>) {
        self.poll().await;
        let checks = Arc::downgrade(self);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                let Some(checks) = checks.upgrade() else { return };
                checks.poll().await;
            }
        });
    }

    /// Returns the result for a node, unless it is dead or has not reported.
    pub fn result(&self, node: NodeId) -> Option<CheckResult> {
        let state = self.state.lock();
        let all = state.setups(self.cluster.node());
        let setup = all.get(&node)?;
        let (is_excluded, accepts_tokens) =
            (setup.is_excluded, setup.accepts_tokens_of(&state.own));
        let disk = state.peers.get(&node).map_or_else(|| self.cluster.disk_space(), |it| it.disk);
        Some(CheckResult {
            disk,
            differences: agreement::differences(&all, node),
            is_excluded,
            accepts_tokens,
        })
    }

    /// Returns the encoded report for another node.
    pub(crate) fn encoded_report(&self) -> Vec<u8> {
        let mut setup = self.state.lock().own.clone();
        setup.has_guests = self.guests.kinds();
        // Serialising strings and numbers cannot fail.
        serde_json::to_vec(&Report { disk: self.cluster.disk_space(), setup }).unwrap_or_default()
    }

    async fn poll(&self) {
        let (own, live) = (self.cluster.node(), self.cluster.other_live_nodes());
        let replies = self.cluster.send_notice(live.clone(), vec![REQUEST], POLL_TIMEOUT).await;
        let state = &mut *self.state.lock();
        state.peers.retain(|node, _| live.contains(node) && !replies.contains_key(node));
        for (node, bytes) in replies {
            state.peers.extend(serde_json::from_slice(&bytes).ok().map(|it: Report| (node, it)));
        }
        self.cluster.set_peer_disks(state.peers.values().filter_map(|it| it.disk).collect());

        let all = state.setups(own);
        let excluded_by =
            agreement::excluded_by(&all, own).or_else(|| agreement::rejects_guests_of(&all, own));
        let settings = Vec::from_iter(agreement::differences(&all, own).into_keys()).join(", ");
        if settings != state.logged && !settings.is_empty() {
            tracing::warn!(settings, "this node's settings differ from those of other nodes");
        }
        state.logged = settings;
        if let Some(peer) = excluded_by.filter(|_| !state.own.is_excluded) {
            tracing::warn!(
                peer = peer.0,
                "JWT_SECRET or GUEST_AUTH conflicts with another node's; refusing players"
            );
        }
        state.own.set_excluded(excluded_by.is_some(), !state.peers.is_empty(), wall_ms());
        self.readiness.set_excluded_by(excluded_by);
    }
}
