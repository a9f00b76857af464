//! This node's open sockets: their sessions, the messages sent to them and their wire format, disconnection, and
//! counters.
//!
//! All code that sends to clients builds on this module. It contains no game logic.

pub(crate) mod counters;
pub(crate) mod cutter;
pub mod gates;
pub mod line;
pub mod parties;
pub mod sessions;
pub(crate) mod socket;
pub(crate) mod wire;
