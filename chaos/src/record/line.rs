//! The types of line in the history.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::ledger::LedgerEntry;
use super::{ActorId, Call, Nanos, OpId, OutcomeClass};

/// State of a private room, as sent to its members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PrivateRoomState {
    pub(crate) code: String,
    pub(crate) host: String,
    pub(crate) players: Vec<String>,
    /// The players who are ready.
    pub(crate) ready: Vec<String>,
    pub(crate) spectators: Vec<String>,
    pub(crate) status: String,
    /// Room id of its battle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) battle: Option<String>,
}

/// An event that the server pushed to a socket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case")]
pub(crate) enum ServerEvent {
    Matched {
        room: String,
        opponent: String,
    },
    /// A numbered battle message. `digest` covers the part that must be identical for all viewers.
    Battle {
        room: String,
        sequence: i64,
        kind: String,
        #[serde(rename = "story")]
        digest: String,
        winner: Option<String>,
    },
    RoomClosed {
        room: String,
    },
    /// Battle information that a viewer has newly received.
    Seen {
        room: String,
        /// Sequence number of the last message that it covers.
        sequence: i64,
        /// Whether the viewer is one of the players.
        plays: bool,
        /// Other players' pets and skills that the viewer had not seen before.
        seen: Vec<String>,
        /// Items that are revealed to all viewers from this message on.
        open: Vec<String>,
    },
    /// The players whose secrets of Rounds were in an event or ack.
    Secrets {
        source: String,
        owners: BTreeSet<String>,
    },
    /// Messages to a viewer who resumes by sequence number.
    Delivered {
        room: String,
        /// The sequence number and the `content_digest` of each.
        messages: Vec<(i64, String)>,
        /// Set for `missedMessages`: the number of earlier ones that the server no longer has.
        lost: Option<i64>,
        is_end: bool,
    },
    /// An update of the viewer's private room.
    #[serde(rename = "private-room")]
    PrivateRoom(PrivateRoomState),
    /// Any other private room event.
    #[serde(rename = "private-room-news")]
    PrivateRoomEvent {
        kind: String,
    },
    /// The current state of a battle, sent to a reconnected player.
    Resumed {
        room: String,
    },
    /// The connection ended. `by_server` is true if the server disconnected it explicitly.
    #[serde(rename = "gone")]
    Disconnected {
        #[serde(rename = "dismissed")]
        by_server: bool,
        #[serde(rename = "why")]
        reason: String,
    },
}

/// How a battle ended for one seat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SeatResult {
    pub(crate) player: String,
    /// Such as `played` or `timed_out`.
    pub(crate) status: String,
    pub(crate) place: u64,
}

/// A lifecycle event of a node's process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "life", rename_all = "kebab-case")]
pub(crate) enum LifecycleEvent {
    Started {
        number: u32,
        pid: u32,
    },
    Ready,
    /// Killed by this program.
    Killed,
    /// Stopped on request with SIGTERM.
    Stopped {
        code: Option<i32>,
    },
    /// The directory was wiped, and the next process there is a new node with this id.
    Replaced {
        id: u64,
    },
    /// Exited on its own.
    Died {
        code: Option<i32>,
        signal: Option<i32>,
    },
}

/// A node's Raft status, from `raft` in `/cluster/status`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RaftStatus {
    pub(crate) ready: bool,
    pub(crate) leader: Option<u64>,
    pub(crate) term: u64,
    pub(crate) vote: Vote,
    pub(crate) committed_index: u64,
    pub(crate) applied_index: u64,
    pub(crate) snapshot_index: u64,
    pub(crate) members: Vec<u64>,
}

/// The last vote that a node has persisted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Vote {
    pub(crate) term: u64,
    pub(crate) node: u64,
}

/// Outcome of a fault injection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub(crate) enum FaultOutcome {
    /// The fault was injected and its effect was observed.
    Installed,
    /// The fault was not attempted.
    Skipped { reason: String },
    /// The fault was attempted, but its effect could not be confirmed.
    Indeterminate { reason: String },
}

impl FaultOutcome {
    pub(crate) fn installed_if(happened: bool, reason: &str) -> Self {
        if happened { Self::Installed } else { Self::indeterminate(reason) }
    }

    pub(crate) fn indeterminate(reason: impl fmt::Display) -> Self {
        Self::Indeterminate { reason: reason.to_string() }
    }

    pub(crate) fn skipped(reason: impl fmt::Display) -> Self {
        Self::Skipped { reason: reason.to_string() }
    }
}

/// A line of the history. In each, `t` is the time since the start of the run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "ev", rename_all = "kebab-case")]
pub(crate) enum HistoryLine {
    /// The first line, with the run's parameters.
    Run {
        seed: u64,
        nodes: usize,
        seconds: f64,
        version: String,
        plan: Vec<String>,
        redis: bool,
        /// Command that repeats the run.
        #[serde(default)]
        again: String,
        /// Number of players that use the official client.
        #[serde(default, rename = "npm")]
        official_clients: u32,
        /// The games with scripted rules, in the order in which they are played.
        #[serde(default)]
        games: Vec<String>,
        #[serde(default)]
        tight_clocks: bool,
    },
    Invoke {
        t: Nanos,
        op: OpId,
        actor: ActorId,
        node: usize,
        #[serde(flatten)]
        call: Call,
    },
    Return {
        t: Nanos,
        op: OpId,
        class: OutcomeClass,
        /// The server's error code, or the reason why there was no response.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        code: String,
        /// The output: the part of the response that the checks need.
        #[serde(default, skip_serializing_if = "Value::is_null")]
        out: Value,
    },
    #[serde(rename = "heard")]
    Received {
        t: Nanos,
        actor: ActorId,
        node: usize,
        player: String,
        session: String,
        /// The socket id assigned by the server.
        socket: String,
        #[serde(flatten)]
        event: ServerEvent,
    },
    /// An entry of a session's ledger.
    Ledger {
        t: Nanos,
        player: String,
        session: String,
        #[serde(flatten)]
        entry: LedgerEntry,
    },
    /// A battle's result, as the backend gets it.
    Result {
        t: Nanos,
        room: String,
        is_aborted: bool,
        seats: Vec<SeatResult>,
    },
    FaultBegins {
        t: Nanos,
        fault: u32,
        kind: String,
        lane: String,
        nodes: Vec<String>,
    },
    FaultEnds {
        t: Nanos,
        fault: u32,
        #[serde(flatten)]
        outcome: FaultOutcome,
    },
    Node {
        t: Nanos,
        node: usize,
        #[serde(flatten)]
        lifecycle: LifecycleEvent,
    },
    /// Sample of a node's Raft status.
    Sample {
        t: Nanos,
        node: usize,
        #[serde(flatten)]
        status: RaftStatus,
    },
    /// Sample of the resource usage of a node's process and data directory.
    #[serde(rename = "footprint")]
    ResourceSample {
        t: Nanos,
        node: usize,
        resident_kib: u64,
        open_files: u64,
        #[serde(rename = "folder_bytes")]
        dir_bytes: u64,
    },
    /// Sample of the Redis mirror's progress.
    Mirror {
        t: Nanos,
        /// When the query was sent, if known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[serde(rename = "asked")]
        requested_at: Option<Nanos>,
        up: bool,
        cluster: String,
        applied: u64,
    },
    /// Start of a phase of the run: `healthy`, `faults`, `healed`, `converged`, `final-reads`, …
    Phase {
        t: Nanos,
        phase: String,
    },
    /// A battle's report: each message's type, and its digest as its recipients record it.
    Report {
        t: Nanos,
        room: String,
        messages: Vec<(String, String)>,
    },
    /// An observation made by querying the cluster at the end of the run.
    #[serde(rename = "found")]
    Observation {
        t: Nanos,
        /// The kind of observation, such as `converged`.
        about: String,
        node: usize,
        /// What was queried, such as a player id.
        item: String,
        /// The result.
        answer: String,
    },
}
