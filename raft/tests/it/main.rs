//! Integration tests of this crate's public guarantees, using real nodes and a real disk.

#![expect(clippy::unwrap_used, reason = "a panic is the right way for a test to fail")]

mod away;
mod broken_off;
mod certainty;
mod common;
mod far;
#[path = "../../../tests/it/harness/links.rs"]
#[expect(dead_code, reason = "shared with the server's tests")]
mod links;
mod lost;
mod noise;
mod peers;
mod restart;
mod single;
mod snapshot;
