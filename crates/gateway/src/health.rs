//! This node's health, for clients, load balancers and operators: readiness, load and cluster statistics.

pub mod backups;
pub mod condition;
mod readiness;
pub(crate) mod stats;

pub use condition::{Health, Instance, LocalCondition, NodeCondition};
pub use readiness::{LocalReadiness, ReadinessState};
pub use stats::{LocalStats, Stats};
