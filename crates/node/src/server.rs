//! The running server: assembling its components, serving its port, and shutting down.

mod log_targets;
pub mod run;
pub mod shutdown;
mod start;
pub mod status;
pub mod telemetry;
#[cfg(test)]
mod tests;

#[cfg(test)]
pub(crate) use start::testing;
pub use start::{ServerStartError, start};
