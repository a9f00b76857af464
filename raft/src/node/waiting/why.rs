//! Explains to an operator why a peer is unreachable.

use std::io::{self, ErrorKind};
use std::time::Duration;

use tokio::time::timeout;

use crate::transport::handshake::{HandshakeError, NO_MEMBER, WRONG_SECRET};
use crate::transport::link::CallError;
use crate::transport::peers::Peers;

/// Timeout for the TCP connection probe.
const KNOCK_PATIENCE: Duration = Duration::from_millis(500);

/// Describes a failed peer request, for example `node 2 at game2:18102: connection refused`.
pub(super) async fn why(peers: &Peers, node: u64, at: &str, error: &CallError) -> String {
    let (at, why) = match error {
        CallError::Connect(_, at, HandshakeError::Io(error)) => (at.as_str(), broken(error)),
        CallError::Connect(_, at, HandshakeError::RefusedThere(why)) if why.contains(NO_MEMBER) => {
            let own = peers.own.node;
            let place = peers.places.of(own).into_iter().next().unwrap_or_else(|| "HOST:PORT".to_owned());
            return in_a_cluster(own, &place, node, at);
        }
        CallError::Connect(_, at, HandshakeError::Refused(why) | HandshakeError::RefusedThere(why))
            if why.contains(WRONG_SECRET) =>
        {
            let text = "wrong cluster secret: CLUSTER_SECRET must be the same on all nodes";
            (at.as_str(), text.to_owned())
        }
        CallError::Connect(_, at, error) => (at.as_str(), error.to_string()),
        CallError::Late(_) => (at, match knock(peers, at).await {
            Ok(()) => "it accepts the connection but does not respond: it is hung, or this is not a peer port".to_owned(),
            Err(why) => why,
        }),
        CallError::Broken(_, error) => (at, broken(error)),
        CallError::Failed(_, why) => (at, why.clone()),
    };
    format!("node {node} at {at}: {why}")
}

/// Message for a node that is not in a cluster and has reached a peer that is.
pub(super) fn in_a_cluster(own: u64, place: &str, node: u64, at: &str) -> String {
    format!(
        "node {node} at {at}: its data directory is not empty, and its cluster does not include this node. To add \
         this node, run `serverv2 cluster add {own}={place}` there"
    )
}

/// Checks that the address accepts connections, and returns the reason if it does not.
pub(super) async fn knock(peers: &Peers, at: &str) -> Result<(), String> {
    match timeout(KNOCK_PATIENCE, peers.own.net.connect(at)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(broken(&error)),
        Err(_) => {
            Err("no response: the host is down or unreachable, or a firewall drops the connection"
                .to_owned())
        }
    }
}

fn broken(error: &io::Error) -> String {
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
