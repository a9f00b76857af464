//! Limits on traffic between nodes.

use serverv2_gateway::announce::local;
use serverv2_machine::limits::{NODES_MAX, REPLIES_PER_NODE_MAX};
use serverv2_platform::shares;
use serverv2_raft::{NOTICE_BYTES_MAX, limits};

use super::{LimitRow, bytes, count, setting_default, time};

#[rustfmt::skip]
pub(super) fn rows() -> Vec<LimitRow> {
    vec![
        ("Unauthenticated peer connections", count(limits::UNAUTHENTICATED_MAX), "one, briefly", "the oldest is closed"),
        ("Time for the peer handshake", time(limits::HANDSHAKE_TIMEOUT), "two round trips", "the connection is closed"),
        ("Peer handshake message", bytes(limits::HANDSHAKE_BYTES_MAX), "less than 1 KB", "the connection is closed"),
        ("Peer connections", count(limits::CONNECTIONS_MAX), "a cluster of seven has 40", "the one that has been idle longest is closed"),
        ("Any other message", bytes(limits::FRAME_BYTES_MAX), "a few milliseconds of player actions; up to 4 MiB for a lagging node", "the connection is closed"),
        ("Notice outside the Raft log", bytes(NOTICE_BYTES_MAX), "an announcement, or a node's load", "it is rejected"),
        ("Notices waiting to be processed", count(local::QUEUED_MAX), "none", "it is dropped and counted"),
        ("Nodes that a cluster has ever had", count(NODES_MAX), "3 to 7, plus replaced nodes", "the node is rejected"),
        ("Requests of one node waiting for commit", count(setting_default("WAITING_PROPOSALS_MAX")).set_by("WAITING_PROPOSALS_MAX"),
            "few, because the Raft log commits thousands per second",
            "rejected as if there were no quorum; safe to retry"),
        ("Requests of one node whose replies are remembered", count(REPLIES_PER_NODE_MAX), "as many as are waiting", "rejected in the same way"),
        ("Size of one node's requests waiting for commit", bytes(shares::PROPOSALS.bytes_at(u64::MAX)),
            "those up to 1 KiB are exempt; [less](../deploy.md#resource-limits) below 4 GiB of memory",
            "rejected in the same way"),
        ("Requests of all nodes waiting on the leader", bytes(limits::WAITING_BYTES_MAX),
            "at most 1 MiB per node",
            "their node sends them again"),
        ("Effects waiting for delivery on one node", bytes(shares::FEED.bytes_at(u64::MAX)),
            "a few entries; [less](../deploy.md#resource-limits) below 4 GiB of memory",
            "they are skipped, and clients are brought up to date from the state"),
        ("Choices and inputs waiting for the battle workers of one node", bytes(shares::MAILBOXES.bytes_at(u64::MAX)),
            "only choices above 1 KiB and the inputs of removed rooms count, because the state holds the other inputs; [less](../deploy.md#resource-limits) below 4 GiB of memory",
            "a choice is sent again; a room is closed without its last messages"),
    ]
}
