//! What nodes say to each other.

use serverv2_gateway::announce::local;
use serverv2_machine::limits::{ANSWERS_PER_NODE_MAX, NODES_MAX};
use serverv2_raft::{NOTICE_BYTES_MAX, limits};

use super::{Limit, bytes, count, preset, time};

#[rustfmt::skip]
pub(super) fn rows() -> Vec<Limit> {
    vec![
        ("Connections that have not proved to be a node's", count(limits::STRANGERS_MAX), "one, for a moment", "the oldest is closed"),
        ("Time for that proof", time(limits::HANDSHAKE_PATIENCE), "two round trips", "the connection is closed"),
        ("Message of that proof", bytes(limits::HANDSHAKE_BYTES_MAX), "less than 1 KB", "the connection is closed"),
        ("Connections of nodes", count(limits::CONNECTIONS_MAX), "a cluster of seven has 40", "the one that was silent for longest is closed"),
        ("Any other message", bytes(limits::FRAME_BYTES_MAX), "what players do in some milliseconds; up to 4 MiB for a node that lags", "the connection is closed"),
        ("Notice beside the log", bytes(NOTICE_BYTES_MAX), "an announcement, or how full a node is", "it is refused"),
        ("Notices that wait to be carried out", count(local::WAITING_MAX), "none", "it is dropped, and counted"),
        ("Nodes that a cluster has ever had", count(NODES_MAX), "3 to 7, and those that were replaced", "the node is refused"),
        ("Requests of one node that wait for commit", count(preset("WAITING_PROPOSALS_MAX")).by("WAITING_PROPOSALS_MAX"),
            "the log takes thousands in a second, so few wait",
            "refused as without a majority, and safe to repeat"),
        ("Requests of one node whose answers are remembered", count(ANSWERS_PER_NODE_MAX), "as many as wait", "refused in the same way"),
    ]
}
