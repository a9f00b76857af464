//! Notices: best-effort messages between nodes that bypass the Raft log and do not affect the replicated state.
//!
//! A notice and its reply are opaque byte strings of at most [`NOTICE_BYTES_MAX`]. Notices use a dedicated connection
//! to each peer, one at a time, so that they and consensus traffic never block each other. After a timeout, the peer
//! may or may not have received the notice.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use serverv2_machine::NodeId;
use tokio::time::timeout;

use super::link::{CallError, Link};
use super::message::{Request, Response};
use super::peers::Peers;

/// Maximum size of a notice or its reply.
pub const NOTICE_BYTES_MAX: usize = 64 * 1024;

/// Handles a notice from another node and returns the reply. Must not block.
pub type Listener = Box<dyn Fn(NodeId, &[u8]) -> Vec<u8> + Send + Sync>;

/// This node's notice handler, and its notice links to peers.
#[derive(Default)]
pub(crate) struct Notices {
    listener: OnceLock<Listener>,
    /// Links by peer, bounded by the number of nodes that were ever members. Each is locked for one notice at a time.
    ways: Mutex<BTreeMap<u64, Arc<tokio::sync::Mutex<Option<Link>>>>>,
}

impl Notices {
    /// Installs the handler. Returns false if one is already installed.
    pub(crate) fn listen(&self, listener: Listener) -> bool {
        self.listener.set(listener).is_ok()
    }

    /// Handles a notice from a peer.
    pub(crate) fn answer(&self, from: u64, notice: &[u8]) -> Response {
        if notice.len() > NOTICE_BYTES_MAX {
            return Response::Failed(format!("a notice of {} bytes is too large", notice.len()));
        }
        // A node that is still starting has no handler, and no sockets to notify.
        let answer = self.listener.get().map(|listener| listener(NodeId(from), notice));
        Response::Noticed(answer.filter(|answer| answer.len() <= NOTICE_BYTES_MAX))
    }

    /// Sends a notice to the given peers concurrently. The timeout for each is `patience` plus an allowance for its
    /// round-trip time. Returns the replies of the peers that have a handler.
    pub(crate) async fn tell(
        &self,
        peers: &Peers,
        to: &[NodeId],
        notice: &[u8],
        patience: Duration,
    ) -> BTreeMap<NodeId, Vec<u8>> {
        let telling = to.iter().map(|peer| async move {
            // For a distant peer, connecting alone can take longer than the timeout.
            let patience = patience + 4 * peers.own.distances.there_and_back(peer.0);
            let told = timeout(patience, self.tell_one(peers, peer.0, notice, patience)).await;
            match told {
                Ok(Ok(answer)) => answer.map(|answer| (*peer, answer)),
                Ok(Err(error)) => {
                    tracing::debug!(peer = peer.0, %error, "failed to deliver a notice");
                    None
                }
                Err(_) => {
                    tracing::debug!(peer = peer.0, "notice timed out");
                    None
                }
            }
        });
        join_all(telling).await.into_iter().flatten().collect()
    }

    async fn tell_one(
        &self,
        peers: &Peers,
        peer: u64,
        notice: &[u8],
        patience: Duration,
    ) -> Result<Option<Vec<u8>>, CallError> {
        let way = self.ways.lock().entry(peer).or_default().clone();
        let mut way = way.lock().await;
        let request = Request::Notice(notice.to_vec());
        // A cached connection may have been closed by a restart of the peer.
        if let Some(mut link) = way.take() {
            match link.call(&request, patience).await {
                Ok(response) => {
                    *way = Some(link);
                    return answer_in(peer, response);
                }
                Err(CallError::Broken(..)) => {}
                Err(error) => return Err(error),
            }
        }
        let mut link = peers.link(peer).ok_or_else(|| nowhere(peer))?;
        let response = link.call(&request, patience).await?;
        *way = Some(link);
        answer_in(peer, response)
    }
}

fn answer_in(peer: u64, response: Response) -> Result<Option<Vec<u8>>, CallError> {
    match response {
        Response::Noticed(answer) => Ok(answer),
        _ => Err(CallError::Failed(peer, "unexpected response type".to_owned())),
    }
}

fn nowhere(peer: u64) -> CallError {
    CallError::Failed(peer, "its address is unknown".to_owned())
}
