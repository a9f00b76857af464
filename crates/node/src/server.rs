//! The running server: assembling its components, serving its port, and shutting down.

pub mod bounds;
mod prepare;
pub mod rehearsal;
pub mod run;
mod services;
pub mod shutdown;
mod start;
pub mod status;
pub mod telemetry;
#[cfg(test)]
mod tests;

pub use prepare::{Prepared, UnusableSettings, check, prepare};
pub use services::check_services;
pub(crate) use services::node_data;
#[cfg(test)]
pub(crate) use start::testing;
pub use start::{ServerStartError, start};
