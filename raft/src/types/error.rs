//! Error types. They indicate whether the operation took effect and whether it can be retried.

use std::fmt;
use std::net::SocketAddr;

use serverv2_machine::{NodeId, PackRef, Rejection, SERVED_LEVEL_MIN};
use serverv2_storage::StorageError;

/// Error of a proposal.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The state machine rejected the command, which had no effect. A retry must use a new request.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// Not proposed: the queue was full, or no leader was found in time. Safe to retry.
    #[error("the server is busy, try again")]
    Busy,
    /// The command is too large to ever be proposed.
    #[error("the request is too large")]
    TooLarge,
    /// Timed out with an unknown outcome. Resubmitting the same request id is safe: it is applied at most once.
    #[error("timed out: the request may or may not have been applied")]
    Unknown,
    /// This node is shutting down. The command had no effect and cannot be retried on this node.
    #[error("the server is stopping")]
    Stopped,
}

/// Error of starting a node. All causes are permanent, except a directory that is in use and a timeout.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory is in use, belongs to another node or program, has a newer format, or is corrupt.
    #[error("{error}; {}", error.advice())]
    Storage {
        /// The cause.
        #[from]
        error: StorageError,
    },
    /// Storage failed while the snapshot was loaded or the Raft log was replayed.
    #[error("{0}; {advice}", advice = .0.advice_after_opening())]
    Replay(StorageError),
    /// A setting is out of range.
    #[error("{0}")]
    Setting(String),
    /// The operating system could not create threads.
    #[error("cannot start threads: {0}; raise the limits of this user or container (`ulimit -u`)")]
    Threads(std::io::Error),
    /// Binding the peer listener failed.
    #[error(
        "cannot listen for peers on {0}: {1}; stop the process that uses the port, or change PEER_BIND and PEERS"
    )]
    PeerListener(SocketAddr, std::io::Error),
    /// Consensus rejected the directory's state, or failed during startup.
    #[error("cannot start consensus: {0}")]
    Consensus(String),
    /// The cluster rejected this node.
    #[error("the cluster rejected this node: {0}")]
    Rejected(Rejection),
    /// This node lacks something that the cluster requires.
    #[error("the cluster rejected this node: {0}")]
    Incompatible(UnmetRequirement),
    /// A live node's build prevents the raise to the lowest feature level that is served.
    #[error(
        "node {} supports only feature level {level}, but this version needs {SERVED_LEVEL_MIN}: stop or upgrade \
         that node, then start this one again",
        node.0
    )]
    OlderNode {
        /// The live node.
        node: NodeId,
        /// The highest level that it supports.
        level: u32,
    },
    /// This node was permanently removed from its cluster.
    #[error("this node was removed from the cluster")]
    Removed,
    /// No leader was found, or it committed nothing in time.
    #[error(
        "timed out waiting for a leader: the disk may be very slow or full; restart the node and check its logs"
    )]
    NoLeader,
}

/// A cluster requirement that a node does not meet.
#[derive(Debug, thiserror::Error)]
pub enum UnmetRequirement {
    /// The active pack, which holds the rules and data for new battles.
    #[error(
        "its battles use the pack {active}, but this node has {}: give every node the same files in PACKS_DIR and \
         the same server version",
        format_packs(own)
    )]
    Pack {
        /// The cluster's active pack.
        active: PackRef,
        /// The packs that this node has.
        own: Vec<PackRef>,
    },
    /// An engine in Node.js on which the active pack or a battle runs.
    #[error(
        "its rules run on the engine {engine}, but this node has {}: add {} to NODEJS_PATHS. No battle is lost meanwhile",
        format_engines(own),
        version.as_ref().map_or_else(|| "the Node.js that they were deployed with".into(), |it| format!("Node.js {it}"))
    )]
    Engine {
        /// The engine's name.
        engine: std::sync::Arc<str>,
        /// A version of Node.js that has provided it.
        version: Option<String>,
        /// The engines that this node has.
        own: Vec<PackRef>,
    },
    /// Support for the cluster's feature level.
    #[error(
        "its feature level is {cluster}, but this build only supports levels up to {own}: start a newer version"
    )]
    Level {
        /// The cluster's level.
        cluster: u32,
        /// The highest level that this build supports.
        own: u32,
    },
}

fn format_engines(engines: &[PackRef]) -> String {
    let describe = |it: &PackRef| format!("{} ({})", it.engine, it.nodejs_version().unwrap_or("?"));
    let engines: Vec<_> = engines.iter().map(describe).collect();
    if engines.is_empty() { "no Node.js".into() } else { engines.join(", ") }
}

fn format_packs(packs: &[PackRef]) -> String {
    let packs: Vec<_> = packs.iter().map(ToString::to_string).collect();
    if packs.is_empty() { "none".into() } else { packs.join(", ") }
}

/// Reason why a node stopped. For any reason other than [`Self::Shutdown`], the process must exit with an error so that
/// it is restarted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// A shutdown was requested.
    Shutdown,
    /// The disk failed, or the stored state is corrupt.
    Storage(String),
    /// A component panicked.
    Panicked,
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Shutdown => f.write_str("shutdown was requested"),
            Self::Storage(reason) => write!(f, "storage failed: {reason}"),
            Self::Panicked => {
                f.write_str("consensus panicked; restart the node: acknowledged data is preserved")
            }
        }
    }
}
