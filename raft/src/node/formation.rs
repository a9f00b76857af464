//! Cluster bootstrap. The listed node with the lowest id forms the cluster once it has reached all listed nodes and all
//! of them are empty.
//!
//! A node whose data directory belongs to a cluster never forms another, so there is only one cluster regardless of the
//! start order. The first membership records the id of each node's data directory and a random cluster id. After that,
//! no other node can join under these node ids.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::consensus::Raft;
use crate::transport::peers::Peers;
use crate::types::Member;

/// Delay between attempts to reach all listed nodes.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Forms the cluster if this node is responsible for that, and waits until it is in one.
pub(crate) async fn form(raft: &Raft, peers: &Peers) -> Result<(), String> {
    let own = &peers.own;
    let is_responsible = own.listed.first() == Some(&own.node);
    loop {
        if raft.is_initialized().await.map_err(|error| error.to_string())? {
            return Ok(());
        }
        if is_responsible && let Some(members) = collect_members(peers).await {
            match raft.initialize(members).await {
                Ok(()) => {
                    let nodes: Vec<String> = own.listed.iter().map(u64::to_string).collect();
                    tracing::info!(nodes = nodes.join(","), "formed the cluster");
                }
                Err(error) => {
                    crate::log_limited!(warn, error; %error, "failed to form the cluster");
                }
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Returns all listed nodes, if all are reachable and none is in a cluster.
async fn collect_members(peers: &Peers) -> Option<BTreeMap<u64, Member>> {
    let own = &peers.own;
    let cluster = rand::random();
    let mut members = BTreeMap::new();
    for id in &own.listed {
        let address = peers.address_book.listed(*id)?.clone();
        let dir = if *id == own.node {
            own.dir
        } else {
            let handshake = peers.client_to(*id, address.clone()).handshake().await;
            let hello = match handshake {
                Ok(hello) => hello,
                Err(error) => {
                    tracing::debug!(%error, "not all listed nodes are reachable yet");
                    return None;
                }
            };
            if hello.in_cluster {
                tracing::debug!(
                    node = id,
                    "a listed node is already in a cluster, but this node is not"
                );
                return None;
            }
            hello.dir
        };
        members.insert(*id, Member { address, dir, cluster });
    }
    Some(members)
}
