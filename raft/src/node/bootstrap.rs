//! Cluster bootstrap: gets a starting node to the point where it has a leader, alone or with peers.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::watch;
use tokio::time::timeout;

use super::START_DEADLINE;
use super::formation::form;
use crate::consensus::Raft;
use crate::transport::peers::Peers;
use crate::transport::removal::wait_until_removed;
use crate::types::Member;
use crate::types::error::{StartError, StopReason};

/// Time that a failed step of startup waits for the reason why consensus stopped.
const STOP_REASON_TIMEOUT: Duration = Duration::from_millis(500);

/// Runs a step of startup. If consensus stops meanwhile, the error is the reason for that, and not its consequence.
pub(super) async fn unless_stopped(
    stop: &watch::Receiver<Option<StopReason>>,
    step: impl Future<Output = Result<(), StartError>>,
) -> Result<(), StartError> {
    let mut stop = stop.clone();
    let mut stopped = pin!(async move {
        let reason = stop.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
        StartError::Consensus(reason.unwrap_or(StopReason::Shutdown).to_string())
    });
    tokio::select! {
        biased;
        result = step => match result {
            Err(error @ (StartError::NoLeader | StartError::Consensus(_))) => {
                Err(timeout(STOP_REASON_TIMEOUT, stopped).await.unwrap_or(error))
            }
            result => result,
        },
        error = &mut stopped => Err(error),
    }
}

/// Waits until there is a leader, and this node has caught up with its log.
pub(super) async fn find_leader(
    raft: &Raft,
    id: u64,
    peers: Option<&Peers>,
    member: Member,
) -> Result<(), StartError> {
    let Some(peers) = peers else { return bootstrap_single_node(raft, id, member).await };
    tokio::select! {
        met = bootstrap(raft, peers, member) => met,
        () = wait_until_removed(peers) => Err(StartError::Removed),
    }
}

/// Forms the cluster if this node is responsible for that, then waits until there is a leader and this node has caught
/// up with its log.
async fn bootstrap(raft: &Raft, peers: &Peers, member: Member) -> Result<(), StartError> {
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
async fn bootstrap_single_node(raft: &Raft, id: u64, member: Member) -> Result<(), StartError> {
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
