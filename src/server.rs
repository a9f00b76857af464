//! The running server: assembling its components, serving its port, and shutting down.

pub(crate) mod packs;
pub mod run;
pub mod shutdown;
mod start;
pub mod telemetry;

#[cfg(test)]
pub(crate) use start::testing;
pub use start::{AppError, start};
