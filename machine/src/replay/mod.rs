//! Behaviour that exists only for released formats and lower feature levels. Its results must never change, because old
//! Raft logs are replayed and older builds may share the cluster.
//!
//! Only the table of commands imports this module. It adds methods and trait implementations to the types of the others,
//! which stay where they are stored. A feature that a lower level merely lacks has no code here, only a check of the
//! level where it is used.

mod clocks;
pub(crate) mod commands;
mod encodings;
mod logins;
mod queue;
mod starts;
mod upgrade;
