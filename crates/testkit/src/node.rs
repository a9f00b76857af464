//! A real one-node Raft cluster in a temporary directory.

use serverv2_machine::{NodeId, PackRef};
use serverv2_raft::{Cluster, NodeConfig};
use tempfile::TempDir;

/// A running cluster of one node. Dropping it deletes its data.
pub struct SingleNode {
    /// Handle for proposals and reads.
    pub cluster: Cluster,
    _dir: TempDir,
}

impl SingleNode {
    /// Starts a node that has these packs, and waits until it can serve.
    pub async fn start(packs: &[PackRef]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config =
            NodeConfig { packs: packs.to_vec(), ..NodeConfig::new(NodeId(1), dir.path().into()) };
        let (cluster, _effects) = Cluster::start(config).await.unwrap();
        Self { cluster, _dir: dir }
    }
}
