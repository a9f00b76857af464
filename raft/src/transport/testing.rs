//! Fixtures for tests that need a peer.

use std::sync::Arc;

use super::handshake::NodeIdentity;
use crate::environment::Tcp;
use crate::state::SharedState;

/// Returns the identity of a node whose cluster is named `game`.
pub(crate) fn test_identity(node: u8, shared_state: SharedState) -> NodeIdentity {
    NodeIdentity {
        node: node.into(),
        dir: [node; 16],
        cluster_name: "game".to_owned(),
        secret: b"a secret of two nodes".to_vec(),
        listed: Default::default(),
        shared_state,
        removal: Default::default(),
        net: Arc::new(Tcp),
        tls: None,
        rtts: Default::default(),
        self_probe_nonce: Default::default(),
    }
}
