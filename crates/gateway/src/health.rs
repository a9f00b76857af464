//! How this node is, for clients, balancers and operators: whether it can serve, how full it is, and what the cluster
//! counts.

pub mod backups;
pub mod condition;
mod readiness;
pub(crate) mod stats;

pub use condition::{Condition, Health, Instance, LocalCondition};
pub use readiness::{LocalReadiness, State};
pub use stats::has_started;
pub use stats::{LocalStats, Stats};
