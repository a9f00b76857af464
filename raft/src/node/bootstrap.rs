//! Cluster bootstrap: gets a starting node to the point where it has a leader, alone or with peers.

use std::collections::BTreeMap;

use openraft::async_runtime::WatchReceiver as _;

use super::START_DEADLINE;
use super::formation::form;
use crate::consensus::Raft;
use crate::transport::peers::Peers;
use crate::types::Member;
use crate::types::error::StartError;

/// Forms the cluster if this node is responsible for that, then waits until there is a leader and this node has caught
/// up with its log.
pub(super) async fn bootstrap(
    raft: &Raft,
    peers: &Peers,
    member: Member,
) -> Result<(), StartError> {
    let own = &peers.own;
    let has_other_members = raft.metrics().borrow_watched().membership_config.nodes().count() > 1;
    if own.listed.is_empty() && !has_other_members {
        return bootstrap_single_node(raft, own.node, member).await;
    }
    form(raft, peers).await.map_err(StartError::Consensus)?;
    if raft.voter_ids().eq([own.node]) {
        let elected = raft.trigger().elect(false).await;
        elected.map_err(|fatal| StartError::Consensus(fatal.to_string()))?;
    }
    raft.wait_for_recovery(None).await.map(drop).map_err(|_| StartError::NoLeader)
}

/// Initialises a single-node cluster if needed, elects this node if it is the only voter, and waits until the Raft log
/// is applied.
pub(super) async fn bootstrap_single_node(
    raft: &Raft,
    id: u64,
    member: Member,
) -> Result<(), StartError> {
    let consensus_error = |error: &dyn std::fmt::Display| StartError::Consensus(error.to_string());
    if !raft.is_initialized().await.map_err(|error| consensus_error(&error))? {
        let members = BTreeMap::from([(id, member)]);
        raft.initialize(members).await.map_err(|error| consensus_error(&error))?;
    }
    if raft.voter_ids().eq([id]) {
        raft.trigger().elect(false).await.map_err(|error| consensus_error(&error))?;
    }
    let recovered = raft.wait_for_recovery(Some(START_DEADLINE)).await;
    recovered.map(|_| ()).map_err(|error| {
        tracing::warn!(%error, "timed out recovering the Raft log");
        StartError::NoLeader
    })
}
