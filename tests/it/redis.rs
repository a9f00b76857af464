//! A Redis beside the cluster: what others see in it, and that nobody notices when it is away.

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
