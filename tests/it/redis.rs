//! Tests for the Redis integration: what other services can read from it, and that players are unaffected when it is
//! down.

mod blacklist;
mod connection;
pub(crate) mod erased;
mod failover;
mod mirror;
mod monitoring;
mod outage;
mod redis_cluster;
mod registry;
mod resharding;
mod sentinel;
mod sessions;
mod snapshot;
