//! Peer handshake: both sides prove that they know the cluster secret and check that they are in the same cluster.
//!
//! ```text
//! caller  Hello   { version, cluster name and id, node id, directory id, nonce }
//! callee  Welcome { the same fields } + HMAC-SHA256(secret, "callee" Hello Welcome)
//! caller  Proof   HMAC-SHA256(secret, "caller" Hello Welcome)
//! callee  Accepted
//! ```
//!
//! Either side may instead send `Refused` with a reason, so that both nodes log it. The nonces make each proof valid
//! for one connection only. A node in a cluster knows each member's data directory id. It rejects a different directory
//! under a member's node id, because that directory lacks the member's votes and acknowledged entries.
//!
//! A caller that was removed from the cluster receives `Removed` with HMAC-SHA256(secret, "removed" Hello). The caller
//! acts on this message, so it must be authenticated. An unknown node with the same cluster id is accepted, because
//! this node may be behind.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serverv2_storage::DataDirId;
use tokio::time::Instant;

use super::frame::{self, FrameKind, HANDSHAKE_BYTES_MAX};
use super::proof::Prover;
use super::removal::RemovalFlag;
use super::rtt::PeerRtts;
use super::tls::{Channel, PeerEncryption};
use crate::environment::{Net, Stream};
use crate::state::SharedState;
use crate::types::codec;

/// Version of the handshake itself, which never changes. The peer protocol version is negotiated after the handshake
/// (`types/versions.rs`).
const VERSION: u32 = 1;
/// The node id with which another cluster asks whether this one is running ([`cluster_of_peer`]).
const PROBE_NODE: u64 = u64::MAX;
/// Nodes recognise this rejection by its text, including those from other builds. Do not change it.
pub(crate) const NOT_A_MEMBER: &str = "is no member of the cluster";

/// This node's identity, and the shared state that its peer connections need.
pub(crate) struct NodeIdentity {
    pub(crate) node: u64,
    pub(crate) dir: [u8; 16],
    pub(crate) cluster_name: String,
    pub(crate) secret: Vec<u8>,
    /// The nodes listed to form the cluster.
    pub(crate) listed: BTreeSet<u64>,
    pub(crate) shared_state: SharedState,
    /// Whether this node was removed from the cluster.
    pub(crate) removal: RemovalFlag,
    /// The network used to connect to peers.
    pub(crate) net: Arc<dyn Net>,
    /// TLS for connections, or `None` for plaintext only.
    pub(crate) tls: Option<Arc<dyn PeerEncryption>>,
    /// RTT estimates for peers.
    pub(crate) rtts: PeerRtts,
    /// Nonce of a pending probe that this node sent to itself. Cleared when the probe arrives.
    pub(crate) self_probe_nonce: Mutex<Option<[u8; 32]>>,
}

/// Payload of `Hello` and `Welcome`, which identifies the sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Hello {
    version: u32,
    cluster_name: String,
    /// `None` if the node is not in a cluster yet.
    cluster: Option<[u8; 16]>,
    node: u64,
    dir: [u8; 16],
    listed: BTreeSet<u64>,
    nonce: [u8; 32],
}

/// Identity of an authenticated peer.
#[derive(Clone, Debug)]
pub(crate) struct PeerInfo {
    pub(crate) node: u64,
    pub(crate) dir: [u8; 16],
    /// Whether the peer is already in a cluster.
    pub(crate) in_cluster: bool,
}

/// Error of a peer handshake.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    /// The connection failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// This node rejected the peer.
    #[error("{0}")]
    Rejected(String),
    /// The peer rejected this node.
    #[error("it rejected this node: {0}")]
    RejectedByPeer(String),
    /// A member has proved that this node was removed.
    #[error("this node was removed from the cluster")]
    Removed,
}

/// Reason for rejecting a peer.
enum RejectReason {
    Other(String),
    /// The peer was removed from the cluster.
    Removed,
}

impl From<String> for RejectReason {
    fn from(text: String) -> Self {
        Self::Other(text)
    }
}

/// Expected role of the node being connected to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerRole {
    Member,
    /// A node that is about to be added to the cluster.
    Joining,
}

/// Runs the client side of the handshake with the node `expected`. `first` is an initial request that is sent along
/// with the proof to save a round trip. The peer reads it after accepting the proof.
pub(crate) async fn connect(
    Channel { stream, binding, .. }: &mut Channel,
    own: &NodeIdentity,
    expected: u64,
    role: PeerRole,
    first: &[u8],
) -> Result<PeerInfo, HandshakeError> {
    let prover = Prover::new(&own.secret, binding.as_ref());
    let own_hello = own.new_hello();
    let hello = codec::encode(&own_hello);
    let sent_at = Instant::now();
    frame::write(stream, FrameKind::Hello, &hello).await?;
    let received = receive(stream, FrameKind::Welcome).await?;
    let is_voter =
        own.shared_state.roster().members.membership().voter_ids().any(|id| id == expected);
    own.rtts.record_handshake(expected, sent_at.elapsed(), is_voter);
    let (welcome, rest) = match received {
        HandshakeFrame::Expected(welcome, rest) => (welcome, rest),
        HandshakeFrame::Removed(proof) => {
            prover.verify("removed", &hello, &[], &proof).map_err(HandshakeError::Rejected)?;
            own.removal.mark_removed();
            return Err(HandshakeError::Removed);
        }
    };
    let check = |peer: Hello| {
        prover.verify("callee", &hello, &welcome, &rest)?;
        if peer.node != expected {
            let text = format!(
                "reached node {} instead of node {expected}: NODE_ID there or PEERS here is wrong",
                peer.node
            );
            return Err(text.into());
        }
        own.check(&peer, role)?;
        Ok(peer)
    };
    let checked = decode(&welcome).map_err(RejectReason::from).and_then(check);
    let peer = reject_on_error(stream, &prover, &[], checked).await?;
    frame::write(stream, FrameKind::Proof, &prover.proof("caller", &hello, &welcome)).await?;
    if !first.is_empty() {
        frame::write(stream, FrameKind::Request, first).await?;
    }
    wanted(receive(stream, FrameKind::Accepted).await?)?;
    Ok(peer.into())
}

/// Returns whether the connection leads back to this process.
pub(crate) async fn is_self_connection(
    stream: &mut Stream,
    own: &NodeIdentity,
) -> io::Result<bool> {
    let own_hello = own.new_hello();
    *own.self_probe_nonce.lock() = Some(own_hello.nonce);
    frame::write(stream, FrameKind::Hello, &codec::encode(&own_hello)).await?;
    // If the other end is this process, it closes the connection. Any other response is irrelevant.
    let _ = frame::read(stream, HANDSHAKE_BYTES_MAX).await;
    Ok(own.self_probe_nonce.lock().take().is_none())
}

/// Begins a handshake as an unknown node of this cluster, and returns the cluster id in the answer. No secret is needed
/// up to that point, and neither side is authenticated.
pub(crate) async fn cluster_of_peer(
    stream: &mut Stream,
    id: [u8; 16],
    name: &str,
) -> Option<[u8; 16]> {
    let hello = Hello {
        version: VERSION,
        cluster_name: name.to_owned(),
        cluster: Some(id),
        node: PROBE_NODE,
        dir: [0; 16],
        listed: BTreeSet::new(),
        nonce: rand::random(),
    };
    frame::write(stream, FrameKind::Hello, &codec::encode(&hello)).await.ok()?;
    let (welcome, _) = wanted(receive(stream, FrameKind::Welcome).await.ok()?).ok()?;
    decode(&welcome).ok()?.cluster
}

/// Runs the server side of the handshake.
pub(crate) async fn accept(
    Channel { stream, binding, .. }: &mut Channel,
    own: &NodeIdentity,
) -> Result<PeerInfo, HandshakeError> {
    let prover = Prover::new(&own.secret, binding.as_ref());
    let (hello, _) = wanted(receive(stream, FrameKind::Hello).await?)?;
    let check = |peer: Hello| own.check(&peer, PeerRole::Member).map(|()| peer);
    let peer_hello = decode(&hello);
    if let Ok(hello) = &peer_hello
        && own.self_probe_nonce.lock().take_if(|nonce| *nonce == hello.nonce).is_some()
    {
        return Err(io::Error::other("this node connected to itself").into());
    }
    let is_probe = peer_hello.as_ref().is_ok_and(|it| it.node == PROBE_NODE);
    let checked = peer_hello.map_err(RejectReason::from).and_then(check);
    if is_probe && checked.is_err() {
        // A restored node that has the address of an old voter receives its own probe.
        return Err(io::Error::other("a probe looked for another cluster").into());
    }
    let peer = reject_on_error(stream, &prover, &hello, checked).await?;
    let welcome = codec::encode(&own.new_hello());
    let mut body = Vec::with_capacity(welcome.len() + 36);
    body.extend_from_slice(&u32::try_from(welcome.len()).unwrap_or(0).to_be_bytes());
    body.extend_from_slice(&welcome);
    body.extend_from_slice(&prover.proof("callee", &hello, &welcome));
    frame::write(stream, FrameKind::Welcome, &body).await?;
    let (proof, _) = wanted(receive(stream, FrameKind::Proof).await?)?;
    let proved = prover.verify("caller", &hello, &welcome, &proof).map_err(RejectReason::from);
    reject_on_error(stream, &prover, &hello, proved).await?;
    frame::write(stream, FrameKind::Accepted, &[]).await?;
    Ok(peer.into())
}

impl NodeIdentity {
    /// Returns the id of this node's cluster, if it is in one.
    pub(crate) fn cluster(&self) -> Option<[u8; 16]> {
        let roster = self.shared_state.roster();
        let member = roster.members.membership().nodes().next();
        member.map(|(_, member)| member.cluster)
    }

    fn new_hello(&self) -> Hello {
        Hello {
            version: VERSION,
            cluster_name: self.cluster_name.clone(),
            cluster: self.cluster(),
            node: self.node,
            dir: self.dir,
            listed: self.listed.clone(),
            nonce: rand::random(),
        }
    }

    /// Checks that this node may communicate with the peer.
    fn check(&self, peer: &Hello, role: PeerRole) -> Result<(), RejectReason> {
        self.check_cluster(peer)?;
        let roster = self.shared_state.roster();
        let member = roster.members.membership().get_node(&peer.node).map(|member| member.dir);
        match member {
            Some(dir) if dir != peer.dir => Err(RejectReason::Other(format!(
                "node {} has a different data directory ({} instead of {}): its votes and acknowledged entries \
                 were lost with the old one. Start the new directory under a new node id, add it as a learner, and \
                 promote it",
                peer.node,
                DataDirId(peer.dir),
                DataDirId(dir),
            ))),
            None if self.has_removed(peer.node) => Err(RejectReason::Removed),
            None if self.is_self_removed() => {
                Err(RejectReason::Other(format!("node {} was removed from the cluster", self.node)))
            }
            None if peer.cluster.is_none()
                && role == PeerRole::Member
                && self.cluster().is_some() =>
            {
                Err(RejectReason::Other(format!("node {} {NOT_A_MEMBER}", peer.node)))
            }
            // A member, or a node that this node does not know about yet.
            Some(_) | None => Ok(()),
        }
    }

    /// Returns whether this node or the peer may be a new member that has yet to reach the entry that added it. Until
    /// then, it can have the cluster's id from before a recovery. Both sides check, and a recovery leaves no other member,
    /// so a node of the old cluster is still rejected.
    fn is_catching_up(&self, peer: &Hello) -> bool {
        let roster = self.shared_state.roster();
        let members = roster.members.membership();
        match members.get_node(&self.node) {
            Some(_) => members.get_node(&peer.node).is_some_and(|member| member.dir == peer.dir),
            None => !self.is_self_removed(),
        }
    }

    /// Checks that both nodes are in the same cluster, or could form one.
    fn check_cluster(&self, peer: &Hello) -> Result<(), String> {
        if peer.version != VERSION {
            return Err(format!("peer protocol is {}, expected {VERSION}", peer.version));
        }
        if peer.cluster_name != self.cluster_name {
            return Err(format!(
                "the cluster name is {:?} on node {} but {:?} on node {} (CLUSTER_NAME)",
                peer.cluster_name, peer.node, self.cluster_name, self.node
            ));
        }
        if peer.node == self.node {
            return Err(format!("two nodes have the id {}: correct NODE_ID or PEERS", self.node));
        }
        let own = self.cluster();
        match (own, peer.cluster) {
            (Some(own), Some(other)) if own != other && !self.is_catching_up(peer) => {
                return Err("it belongs to another cluster. If a cluster was recovered or restored without a node, that node \
                 cannot rejoin with its old data directory: start it with an empty directory under a new node id, \
                 and add it to the cluster"
                    .to_owned());
            }
            (None, None) if peer.listed != self.listed => {
                return Err(format!(
                    "PEERS lists the nodes {:?} on node {} but {:?} on node {}: all nodes need the same list",
                    peer.listed, peer.node, self.listed, self.node
                ));
            }
            _ => {}
        }
        Ok(())
    }
}

impl From<Hello> for PeerInfo {
    fn from(hello: Hello) -> Self {
        Self { node: hello.node, dir: hello.dir, in_cluster: hello.cluster.is_some() }
    }
}

/// Returns an encoded sample [`Hello`] for golden tests.
#[cfg(test)]
pub(crate) fn golden_hello() -> Vec<u8> {
    codec::encode(&Hello {
        version: VERSION,
        cluster_name: "serverv2".to_owned(),
        cluster: Some([1; 16]),
        node: 2,
        dir: [3; 16],
        listed: BTreeSet::from([1, 2, 3]),
        nonce: [4; 32],
    })
}

/// Decodes and re-encodes a [`Hello`].
#[cfg(test)]
pub(crate) fn reencode_hello(bytes: &[u8]) -> Vec<u8> {
    codec::encode(&decode(bytes).expect("the bytes are a valid Hello"))
}

fn decode(bytes: &[u8]) -> Result<Hello, String> {
    codec::decode(bytes)
}

/// The expected handshake frame, or a `Removed` frame, which can replace any of them.
enum HandshakeFrame {
    /// The body, with an empty second field. For `Welcome`: the encoded [`Hello`] and the proof.
    Expected(Vec<u8>, Vec<u8>),
    /// The proof.
    Removed(Vec<u8>),
}

async fn receive(stream: &mut Stream, wanted: FrameKind) -> Result<HandshakeFrame, HandshakeError> {
    match frame::read(stream, HANDSHAKE_BYTES_MAX).await? {
        (FrameKind::Refused, text) => {
            Err(HandshakeError::RejectedByPeer(String::from_utf8_lossy(&text).into_owned()))
        }
        (FrameKind::Removed, proof) => Ok(HandshakeFrame::Removed(proof)),
        (FrameKind::Welcome, body) if wanted == FrameKind::Welcome => {
            let (length, rest) = body
                .split_first_chunk::<4>()
                .ok_or_else(|| frame::invalid("Welcome frame too short"))?;
            let length = u32::from_be_bytes(*length) as usize;
            if length > rest.len() {
                return Err(frame::invalid("Welcome frame truncated").into());
            }
            let (payload, proof) = rest.split_at(length);
            Ok(HandshakeFrame::Expected(payload.to_vec(), proof.to_vec()))
        }
        (kind, body) if kind == wanted => Ok(HandshakeFrame::Expected(body, Vec::new())),
        (kind, _) => {
            Err(HandshakeError::Rejected(format!("received {kind:?}, expected {wanted:?}")))
        }
    }
}

/// Unwraps the expected frame, at a point where `Removed` is invalid.
fn wanted(received: HandshakeFrame) -> Result<(Vec<u8>, Vec<u8>), HandshakeError> {
    match received {
        HandshakeFrame::Expected(body, rest) => Ok((body, rest)),
        HandshakeFrame::Removed(_) => Err(frame::invalid("unexpected Removed frame").into()),
    }
}

/// If `checked` is an error, sends the reason to the peer before returning it. `hello` is the caller's `Hello` on the
/// server side, and empty otherwise.
async fn reject_on_error<T>(
    stream: &mut Stream,
    prover: &Prover,
    hello: &[u8],
    checked: Result<T, RejectReason>,
) -> Result<T, HandshakeError> {
    // Ignore write errors: the peer may have disconnected, and this node logs the reason anyway.
    match checked {
        Ok(value) => Ok(value),
        Err(RejectReason::Other(reason)) => {
            let _ = frame::write(stream, FrameKind::Refused, reason.as_bytes()).await;
            Err(HandshakeError::Rejected(reason))
        }
        Err(RejectReason::Removed) => {
            let reason = "it was removed from the cluster".to_owned();
            let _ = if hello.is_empty() {
                frame::write(stream, FrameKind::Refused, reason.as_bytes()).await
            } else {
                frame::write(stream, FrameKind::Removed, &prover.proof("removed", hello, &[])).await
            };
            Err(HandshakeError::Rejected(reason))
        }
    }
}
