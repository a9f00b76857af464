//! Integration tests of this crate's public guarantees, using real nodes and a real disk.

#![expect(clippy::unwrap_used, reason = "a panic is the right way for a test to fail")]

mod blocked_state;
mod common;
mod damaged_files;
#[path = "../../../tests/it/harness/fault_proxy.rs"]
#[expect(dead_code, reason = "shared with the server's tests")]
mod fault_proxy;
mod freshness;
mod high_latency;
mod interrupted_snapshot;
mod invalid_peers;
#[path = "../../../tests/it/harness/links.rs"]
#[expect(dead_code, reason = "shared with the server's tests")]
mod links;
mod long_outage;
mod lost_connections;
mod peers;
mod restart;
mod single;
mod snapshot;
