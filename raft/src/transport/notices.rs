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

use super::client::{CallError, PeerClient};
use super::message::{PeerRequest, PeerResponse};
use super::peers::Peers;

/// Maximum size of a notice or its reply.
pub const NOTICE_BYTES_MAX: usize = 64 * 1024;

/// Handles a notice from another node and returns the reply. Runs on the blocking pool, and may read the state.
pub type NoticeHandler = Box<dyn Fn(NodeId, &[u8]) -> Vec<u8> + Send + Sync>;

/// This node's notice handler, and its notice clients to peers.
#[derive(Default)]
pub(crate) struct Notices {
    handler: OnceLock<NoticeHandler>,
    /// Links by peer, bounded by the number of nodes that were ever members. Each is locked for one notice at a time.
    clients: Mutex<BTreeMap<u64, Arc<tokio::sync::Mutex<Option<PeerClient>>>>>,
}

impl Notices {
    /// Installs the handler. Returns false if one is already installed.
    pub(crate) fn set_handler(&self, handler: NoticeHandler) -> bool {
        self.handler.set(handler).is_ok()
    }

    /// Handles a notice from a peer.
    pub(crate) async fn handle(self: Arc<Self>, from: u64, notice: Vec<u8>) -> PeerResponse {
        if notice.len() > NOTICE_BYTES_MAX {
            return PeerResponse::Failed(format!(
                "a notice of {} bytes is too large",
                notice.len()
            ));
        }
        // A node that is still starting has no handler, and no sockets to notify.
        if self.handler.get().is_none() {
            return PeerResponse::NoticeReply(None);
        }
        let handle = move || self.handler.get().map(|handler| handler(NodeId(from), &notice));
        let reply = tokio::task::spawn_blocking(handle).await.ok().flatten();
        PeerResponse::NoticeReply(reply.filter(|reply| reply.len() <= NOTICE_BYTES_MAX))
    }

    /// Sends a notice to the given peers concurrently. The timeout for each is `max_wait` plus an allowance for its
    /// round-trip time. Returns the replies of the peers that have a handler.
    pub(crate) async fn broadcast(
        &self,
        peers: &Peers,
        to: &[NodeId],
        notice: &[u8],
        max_wait: Duration,
    ) -> BTreeMap<NodeId, Vec<u8>> {
        let sends = to.iter().map(|peer| async move {
            // For a distant peer, connecting alone can take longer than the timeout.
            let max_wait = max_wait + peers.own.rtts.first_request(peer.0);
            let result = timeout(max_wait, self.send_to(peers, peer.0, notice, max_wait)).await;
            match result {
                Ok(Ok(reply)) => reply.map(|reply| (*peer, reply)),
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
        join_all(sends).await.into_iter().flatten().collect()
    }

    async fn send_to(
        &self,
        peers: &Peers,
        peer: u64,
        notice: &[u8],
        timeout: Duration,
    ) -> Result<Option<Vec<u8>>, CallError> {
        let slot = self.clients.lock().entry(peer).or_default().clone();
        let mut slot = slot.lock().await;
        let request = PeerRequest::Notice(notice.to_vec());
        // A cached connection may have been closed by a restart of the peer.
        if let Some(mut client) = slot.take() {
            match client.call(&request, timeout).await {
                Ok(response) => {
                    *slot = Some(client);
                    return notice_reply(peer, response);
                }
                Err(CallError::Io(..)) => {}
                Err(error) => return Err(error),
            }
        }
        let mut client = peers.client(peer).ok_or_else(|| unknown_address(peer))?;
        let response = client.call(&request, timeout).await?;
        *slot = Some(client);
        notice_reply(peer, response)
    }
}

fn notice_reply(peer: u64, response: PeerResponse) -> Result<Option<Vec<u8>>, CallError> {
    match response {
        PeerResponse::NoticeReply(reply) => Ok(reply),
        _ => Err(CallError::Failed(peer, "unexpected response type".to_owned())),
    }
}

fn unknown_address(peer: u64) -> CallError {
    CallError::Failed(peer, "its address is unknown".to_owned())
}
