//! Limits on traffic between nodes.

use serverv2_gateway::announce::local;
use serverv2_machine::limits::{ANSWERS_PER_NODE_MAX, NODES_MAX};
use serverv2_raft::{NOTICE_BYTES_MAX, limits};

use super::{Limit, bytes, count, preset, time};

#[rustfmt::skip]
pub(super) fn rows() -> Vec<Limit> {
    vec![
        ("Unauthenticated peer connections", count(limits::STRANGERS_MAX), "one, briefly", "the oldest is closed"),
        ("Time for the peer handshake", time(limits::HANDSHAKE_PATIENCE), "two round trips", "the connection is closed"),
        ("Peer handshake message", bytes(limits::HANDSHAKE_BYTES_MAX), "less than 1 KB", "the connection is closed"),
        ("Peer connections", count(limits::CONNECTIONS_MAX), "a cluster of seven has 40", "the one that has been idle longest is closed"),
        ("Any other message", bytes(limits::FRAME_BYTES_MAX), "a few milliseconds of player actions; up to 4 MiB for a lagging node", "the connection is closed"),
        ("Notice outside the Raft log", bytes(NOTICE_BYTES_MAX), "an announcement, or a node's load", "it is rejected"),
        ("Notices waiting to be processed", count(local::WAITING_MAX), "none", "it is dropped and counted"),
        ("Nodes that a cluster has ever had", count(NODES_MAX), "3 to 7, plus replaced nodes", "the node is rejected"),
        ("Requests of one node waiting for commit", count(preset("WAITING_PROPOSALS_MAX")).by("WAITING_PROPOSALS_MAX"),
            "few, because the Raft log commits thousands per second",
            "rejected as if there were no quorum; safe to retry"),
        ("Requests of one node whose replies are remembered", count(ANSWERS_PER_NODE_MAX), "as many as are waiting", "rejected in the same way"),
    ]
}
