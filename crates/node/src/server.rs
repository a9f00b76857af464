//! A running server: its parts put together, its port served, its end.

mod log_targets;
pub mod run;
pub mod shutdown;
mod start;
pub mod telemetry;
#[cfg(test)]
mod tests;

#[cfg(test)]
pub(crate) use start::testing;
pub use start::{AppError, start};
