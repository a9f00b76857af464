//! `chaos`: black-box fault injection for a `ServerV2` cluster, which reports the invariants that were violated.
//!
//! It starts real servers and uses them as clients do, while it kills, pauses, partitions and starves them according to
//! a seeded plan. Everything is recorded, and afterwards one check per invariant examines the record. It depends on
//! none of the server's crates.
//!
//! Its modules are layered. Each uses only those listed before it:
//!
//! * `error`: errors of the tool itself
//! * `record`: the history and node logs of a run
//! * `client`: clients that use only the wire protocol
//! * `cluster`: the servers under test and their network
//! * `faults`: the faults and their schedule; to add one, add a line to `faults.rs`
//! * `workload`: the actors that use the cluster; to add one, add a file there and start it in `workload.rs`
//! * `evidence`: the record, loaded and indexed
//! * `check`: the invariants and the verdict; to add one, add a line to `check.rs` and a file there
//! * `report`: the HTML report, and statistics for one run and for many
//! * `run`: a run from startup to the final reads
//! * `bugs`: planted bugs, and whether they are detected
//! * `scenarios`: regression scenarios
//! * `commands`: the command line

mod bugs;
mod check;
mod client;
mod cluster;
mod commands;
mod error;
mod evidence;
mod faults;
mod record;
mod report;
mod run;
mod scenarios;
mod workload;

use std::process::ExitCode;

use clap::Parser as _;

use crate::check::Verdict;
use crate::cluster::disk;
use crate::commands::Cli;
use crate::error::HarnessError;

/// Returns the exit code for a verdict.
fn exit_code(verdict: Verdict) -> ExitCode {
    match verdict {
        Verdict::Valid => ExitCode::SUCCESS,
        Verdict::Invalid => ExitCode::from(1),
        Verdict::Unknown => ExitCode::from(2),
    }
}

/// Exit code for an error of this tool, which says nothing about the server.
const EXIT_TOOL_ERROR: u8 = 3;

fn main() -> ExitCode {
    let cli = Cli::parse();
    // Do this before starting any threads, because it may re-execute the program in a new namespace.
    if let Err(error) = cli.mode().enter() {
        eprintln!("chaos: {error}");
        return ExitCode::from(EXIT_TOOL_ERROR);
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let result = match runtime {
        Ok(runtime) => runtime.block_on(execute(cli)),
        Err(error) => Err(HarnessError::new("start", error)),
    };
    // The libraries are compiled once and shared by all runs.
    disk::remove_libraries();
    match result {
        Ok(verdict) => exit_code(verdict),
        Err(error) => {
            eprintln!("chaos: {error}");
            ExitCode::from(EXIT_TOOL_ERROR)
        }
    }
}

async fn execute(cli: Cli) -> Result<Verdict, HarnessError> {
    tokio::select! {
        result = cli.execute() => result,
        _ = tokio::signal::ctrl_c() => Err(HarnessError::new("run", "interrupted")),
    }
}
