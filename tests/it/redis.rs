//! Tests for the Redis integration: what other services can read from it, and that players are unaffected when it is
//! down.

mod blacklist;
mod connection;
mod erased;
mod failover;
mod mirror;
mod outage;
mod registry;
mod resharding;
mod seen;
mod sentinel;
mod sessions;
mod several;
mod told;
