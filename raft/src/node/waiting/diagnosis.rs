//! Explains to an operator why a peer is unreachable.

use std::io::{self, ErrorKind};
use std::time::Duration;

use tokio::time::timeout;

use crate::transport::client::CallError;
use crate::transport::handshake::{HandshakeError, NOT_A_MEMBER};
use crate::transport::peers::Peers;
use crate::transport::proof::WRONG_SECRET;

/// Timeout for the TCP connection probe.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

const DIFFERENT_SECRET: &str = "wrong cluster secret: CLUSTER_SECRET must be the same on all nodes";

/// Moves the reasons about the cluster secret to the front, because waiting never resolves them. Returns their number.
pub(super) fn put_secret_first(reasons: &mut [String]) -> usize {
    reasons.sort_by_key(|reason| !reason.contains(DIFFERENT_SECRET));
    reasons.iter().filter(|reason| reason.contains(DIFFERENT_SECRET)).count()
}

/// Describes a failed peer request, for example `node 2 at game2:18102: connection refused`.
pub(super) async fn reason(peers: &Peers, node: u64, at: &str, error: &CallError) -> String {
    let (at, reason) = match error {
        CallError::Connect(_, at, HandshakeError::Io(error)) => (at.as_str(), describe_io_error(error)),
        CallError::Connect(_, at, HandshakeError::RejectedByPeer(reason)) if reason.contains(NOT_A_MEMBER) => {
            let own = peers.own.node;
            let own_address = peers.address_book.addresses(own).into_iter().next().unwrap_or_else(|| "HOST:PORT".to_owned());
            return not_a_member_message(own, &own_address, node, at);
        }
        CallError::Connect(_, at, HandshakeError::Rejected(reason) | HandshakeError::RejectedByPeer(reason))
            if reason.contains(WRONG_SECRET) =>
        {
            (at.as_str(), DIFFERENT_SECRET.to_owned())
        }
        CallError::Connect(_, at, error) => (at.as_str(), error.to_string()),
        CallError::Timeout(_) => (at, match probe_port(peers, at).await {
            Ok(()) => "it accepts the connection but does not respond: it is hung, or this is not a peer port".to_owned(),
            Err(reason) => reason,
        }),
        CallError::Io(_, error) => (at, describe_io_error(error)),
        CallError::Failed(_, reason) => (at, reason.clone()),
        CallError::Snapshot(_) => (at, error.to_string()),
    };
    format!("node {node} at {at}: {reason}")
}

/// Message for a node that is not in a cluster and has reached a peer that is.
pub(super) fn not_a_member_message(own: u64, own_address: &str, node: u64, at: &str) -> String {
    format!(
        "node {node} at {at}: its data directory is not empty, and its cluster does not include this node. To add \
         this node, run `serverv2 cluster add {own}={own_address}` there"
    )
}

/// Checks that the address accepts connections, and returns the reason if it does not.
pub(super) async fn probe_port(peers: &Peers, at: &str) -> Result<(), String> {
    match timeout(PROBE_TIMEOUT, peers.own.net.connect(at)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(describe_io_error(&error)),
        Err(_) => {
            Err("no response: the host is down or unreachable, or a firewall drops the connection"
                .to_owned())
        }
    }
}

fn describe_io_error(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
            "it closed the connection: it is shutting down, or this is not a peer port".to_owned()
        }
        // The standard library's message for a `getaddrinfo` failure.
        _ if error.to_string().contains("failed to lookup address") => {
            let text = error.to_string();
            let detail = text.rsplit(": ").next().unwrap_or_default();
            format!("its host name cannot be resolved ({detail})")
        }
        _ => error.to_string(),
    }
}
