//! Node configuration, and its translation into openraft's.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};
use serverv2_machine::limits::PACKS_PER_NODE_MAX;
use serverv2_machine::{NodeId, NodeUp, PackRef};

use super::waiting::WaitStatus;
use crate::disk::space::SpaceConfig;
use crate::transport::tls::PeerEncryption;
use crate::types::error::StartError;
use crate::types::versions::max_supported_level;

/// Maximum number of entries in one message to a follower.
const PAYLOAD_ENTRIES_MAX: u64 = 4096;
const INSTALL_SNAPSHOT_TIMEOUT_MS: u64 = 30_000;
/// Timeout for a heartbeat reply from the most distant peer, in milliseconds. openraft has one timeout for all peers,
/// so this crate applies shorter ones to nearby peers (`consensus/network.rs`, `consensus/timers.rs`).
const HEARTBEAT_TIMEOUT_MS: u64 = 1_500;
/// Timeout for a vote from the most distant peer, including connecting to it.
const VOTE_TIMEOUT_MS: u64 = 1_950;
/// Timeout for a quorum to confirm the leader.
const LEASE_MS: u64 = 2_000;

/// Configuration of a node.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Node id. It is permanently bound to the data directory.
    pub node: NodeId,
    /// Data directory. It is created if it does not exist.
    pub data_dir: PathBuf,
    /// Heartbeat interval, in milliseconds.
    pub heartbeat_ms: u64,
    /// Minimum election timeout, in milliseconds.
    pub election_min_ms: u64,
    /// Maximum election timeout, in milliseconds.
    pub election_max_ms: u64,
    /// Number of entries between snapshots.
    pub snapshot_entries: u64,
    /// Number of entries kept in the Raft log after a snapshot covers them, for lagging followers.
    pub keep_entries: u64,
    /// Limits on the use of the disk.
    pub space: SpaceConfig,
    /// Packs that this node has loaded. The first is activated in a cluster that has none.
    pub packs: Vec<PackRef>,
    /// This node's engines in Node.js, from [`PackRef::for_nodejs`].
    pub engines: Vec<PackRef>,
    /// Grace period for players who were connected to a previous process of this node, in milliseconds.
    pub grace_ms: u64,
    /// Maximum number of queued proposals. Further ones are rejected as *busy*.
    pub waiting_proposals_max: usize,
    /// Timeout for a proposal.
    pub propose_deadline: Duration,
    /// Addresses of the nodes that form the cluster, including this one. Empty for a single-node cluster.
    pub peers: BTreeMap<NodeId, String>,
    /// Socket address on which to listen for peers.
    pub peer_bind: SocketAddr,
    /// An already bound peer listener, used instead of `peer_bind`.
    pub peer_listener: Option<Arc<std::net::TcpListener>>,
    /// Whether other nodes may join a single-node cluster.
    pub is_joinable: bool,
    /// This node's advertised address, if `peers` does not list it.
    pub peer_address: String,
    /// Whether startup fails if `peer_bind` cannot be bound. Otherwise, a single-node cluster runs without a listener.
    pub must_listen: bool,
    /// Name of the cluster. Nodes of other clusters are rejected.
    pub cluster_name: String,
    /// Shared secret with which nodes authenticate each other. Never logged.
    pub cluster_secret: ClusterSecret,
    /// TLS for connections between nodes, or `None` for plaintext.
    pub tls: Option<Arc<dyn PeerEncryption>>,
    /// Time without contact after which the leader marks a node as dead, in milliseconds.
    pub node_gone_after_ms: u64,
    /// Optional handle through which the node reports what it is waiting for.
    pub waiting: Option<WaitStatus>,
}

/// Shared secret with which nodes authenticate each other. Its `Debug` output is redacted.
#[derive(Clone, Default)]
pub struct ClusterSecret(pub String);

impl std::fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ClusterSecret(…)")
    }
}

impl NodeConfig {
    /// Returns the command that announces this node.
    pub(super) fn node_up(&self) -> NodeUp {
        let packs = self.packs.iter().take(PACKS_PER_NODE_MAX.saturating_sub(self.engines.len()));
        let packs = packs.chain(&self.engines).cloned().collect();
        NodeUp { packs, level: max_supported_level(), grace_ms: self.grace_ms }
    }

    /// Returns the default configuration for a single-node cluster in this data directory.
    pub fn new(node: NodeId, data_dir: PathBuf) -> Self {
        Self {
            node,
            data_dir,
            heartbeat_ms: 60,
            election_min_ms: 200,
            election_max_ms: 400,
            snapshot_entries: 50_000,
            keep_entries: 100_000,
            space: SpaceConfig::default(),
            packs: Vec::new(),
            engines: Vec::new(),
            grace_ms: 60_000,
            waiting_proposals_max: 4_096,
            propose_deadline: Duration::from_secs(5),
            peers: BTreeMap::new(),
            peer_bind: (std::net::Ipv4Addr::LOCALHOST, 0).into(),
            peer_listener: None,
            is_joinable: false,
            peer_address: String::new(),
            must_listen: false,
            cluster_name: "serverv2".to_owned(),
            cluster_secret: ClusterSecret::default(),
            tls: None,
            node_gone_after_ms: 3_000,
            waiting: None,
        }
    }

    /// Returns the range of the election timeout for a nearby leader.
    pub(super) fn election(&self) -> Range<Duration> {
        Duration::from_millis(self.election_min_ms)..Duration::from_millis(self.election_max_ms)
    }

    pub(super) fn openraft(&self) -> Result<Config, StartError> {
        if self.waiting_proposals_max == 0 || self.snapshot_entries == 0 {
            let text = "waiting proposals and snapshot entries must be at least 1";
            return Err(StartError::Setting(text.into()));
        }
        let config = Config {
            cluster_name: "serverv2".into(),
            heartbeat_interval: self.heartbeat_ms,
            election_timeout_min: self.election_min_ms,
            election_timeout_max: self.election_max_ms,
            enable_pre_vote: Some(true),
            // A restarted leader would serve possibly stale state. An election proves that it is current.
            enable_leader_restore: Some(false),
            max_payload_entries: PAYLOAD_ENTRIES_MAX,
            install_snapshot_timeout: INSTALL_SNAPSHOT_TIMEOUT_MS,
            // This crate schedules snapshots (`consensus/snapshots.rs`).
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: self.keep_entries,
            replication_lag_threshold: self.keep_entries.max(self.snapshot_entries + 1),
            // Followers write an entry in parallel with the leader.
            broadcast_submitted_on_append: Some(true),
            // This crate drives heartbeats and elections (`consensus/timers.rs`).
            enable_tick: false,
            enable_elect: false,
            ..Config::default()
        };
        let config = config.validate().map_err(|error| StartError::Setting(error.to_string()))?;
        Ok(Config {
            heartbeat_interval: HEARTBEAT_TIMEOUT_MS.max(config.heartbeat_interval),
            election_timeout_min: VOTE_TIMEOUT_MS.max(config.election_timeout_min),
            election_timeout_max: LEASE_MS.max(config.election_timeout_max),
            ..config
        })
    }
}
