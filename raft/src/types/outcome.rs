//! Results returned to callers: command outcomes and local reads.

use serverv2_machine::{Rejection, Reply};

/// Outcome of a command, from the first time it was applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandOutcome {
    /// Index of the entry that produced the outcome. Local reads reflect that entry.
    pub index: u64,
    /// The reply, or a rejection. A rejected command changed nothing.
    pub outcome: Result<Reply, Rejection>,
}

/// Result of a successful command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed<R> {
    /// Index of the entry that produced the reply.
    pub index: u64,
    /// The command's typed reply.
    pub reply: R,
}

/// A value read from the state, with the index at which it was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamped<T> {
    /// The applied index at the time of the read.
    pub index: u64,
    /// The value.
    pub value: T,
}
