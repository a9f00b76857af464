//! The `serverv2` program: the command line, the demo, and the bots that a node can start.
//!
//! The server itself is in the crates under `crates/`; see `ARCHITECTURE.md`.

mod cli;
mod client;
mod demo;

use std::process::ExitCode;

fn main() -> ExitCode {
    cli::main()
}
