//! The open sockets of this node: who holds which session, what is said to them and in which form, how they are cut and
//! how often that was.
//!
//! Everything that speaks to clients stands on this; nothing here knows why something is said.

pub(crate) mod counters;
pub(crate) mod cutter;
pub mod gates;
pub mod line;
pub mod parties;
pub mod sessions;
pub(crate) mod socket;
pub(crate) mod wire;
