//! Helpers for the tests of the server's crates. The server does not depend on this crate.

#![expect(clippy::unwrap_used, reason = "only tests call this code")]

pub mod docs;
pub mod fuzz;
mod node;

pub use goldenscript;
pub use jsonschema::Validator;
pub use node::SingleNode;
