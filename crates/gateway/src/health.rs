//! This node's health, for clients, load balancers and operators: readiness, load and cluster statistics.

mod agreement;
pub mod backups;
pub(crate) mod checks;
pub mod condition;
pub mod guests;
mod readiness;
pub(crate) mod stats;

pub use checks::{CheckResult, NodeChecks};
pub use condition::{Health, Instance, LocalCondition, NodeCondition};
pub use readiness::{LocalReadiness, ReadinessState};
pub use stats::{LocalStats, Stats};
