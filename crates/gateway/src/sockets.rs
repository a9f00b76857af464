//! This node's open sockets: the messages sent to them and their wire format, disconnection, and
//! counters.
//!
//! All code that sends to clients builds on this module. It contains no game logic.

pub(crate) mod any_event;
pub mod correspondence;
pub(crate) mod counters;
pub(crate) mod disconnector;
pub(crate) mod errors;
pub(crate) mod extended;
mod private_results;
pub mod private_rooms;
pub mod rate_limiter;
pub(crate) mod responder;
pub mod send_queue;
pub(crate) mod socket;
pub(crate) mod steps;
mod subscriber;
pub(crate) mod traffic;
pub(crate) mod wire;

pub use wire::BUSY_RETRY_SECONDS;
