//! Tests of what docs/starts.md and docs/seats.md promise: the rules of every start, and a table that outlasts its
//! players' connections and accounts.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

mod ends;
mod golden;
#[path = "../golden/hex.rs"]
mod hex;
mod rooms;
mod starts;
mod waiting;
mod world;
