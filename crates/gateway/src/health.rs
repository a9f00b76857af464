//! This node's health, for clients, load balancers and operators: readiness, load and cluster statistics.

pub mod backups;
pub mod condition;
mod readiness;
pub(crate) mod stats;

pub use condition::{Condition, Health, Instance, LocalCondition};
pub use readiness::{LocalReadiness, State};
pub use stats::has_started;
pub use stats::{LocalStats, Stats};
