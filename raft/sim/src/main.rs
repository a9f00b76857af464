//! Deterministic simulation of whole clusters on one thread, with fault injection. Each run is reproducible from its
//! seed.
//!
//! A run has three or five nodes. They run the production code (the sources of `serverv2-raft` down to its messages,
//! and `serverv2-machine`) on simulated disks, networks and clocks (turmoil). Simulated clients use the cluster while
//! nodes are killed, lose power and unsynced data, are partitioned in one or both directions, and receive delayed
//! messages. A checker observes every entry that any node applies and every reply that a client receives.
//!
//! Equal seeds give equal runs, down to the bytes sent between nodes. Each output line includes the digest of its run.
//!
//! ```console
//! $ make sim                     # seeds 1 to 100
//! $ make sim SEEDS=500..600      # seeds 500 to 599
//! $ make sim SEEDS=1000 FOR=1h   # from seed 1 on, for an hour
//! $ make sim SEED=20             # one seed, with its faults; SHOW=1 prints everything
//! ```
//!
//! Exits with 1 if an invariant was violated, after printing the command that reproduces it, and with 2 if the
//! simulation could not run.

mod chaos;
mod checker;
mod clients;
mod entropy;
mod logs;
mod net;
mod node;
mod seeds;
mod shared;
mod trace;
mod world;

use std::io;
use std::ops::Range;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use serverv2_raft_simulated::simulation::PlantedDefect;

use crate::trace::Verbosity;

/// Exit code if the simulation could not run.
const FAILED: u8 = 2;

/// Simulate clusters with fault injection, one run per seed.
#[derive(Clone, Parser)]
#[command(name = "sim")]
struct Arguments {
    /// Seeds to run: A..B (excluding B), or a number N for seeds 1 to N.
    #[arg(long, value_name = "A..B", default_value = "100", value_parser = parse_seeds)]
    seeds: Range<u64>,
    /// Run a single seed and print each injected fault.
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Run consecutive seeds, starting at the first, for this long: 90s, 10m, 1h.
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
    time: Option<Duration>,
    /// Number of parallel runs; defaults to the number of CPUs.
    #[arg(long)]
    jobs: Option<usize>,
    /// Inject a known defect; the run fails unless it is detected.
    #[arg(long)]
    planted: Option<Defect>,
    /// Write the full trace to standard error.
    #[arg(long)]
    show: bool,
    /// Run `--seed` in this process instead of spawning one.
    #[arg(long, hide = true)]
    here: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Defect {
    /// Treat entries as durable before they are synced.
    AppendUnsynced,
    /// Treat votes as durable before they are synced.
    VoteUnsynced,
    /// Treat retried requests as new ones.
    RepeatedAsNew,
}

impl Defect {
    /// Returns the corresponding disk defect, if there is one.
    fn disk_defect(self) -> Option<PlantedDefect> {
        match self {
            Self::AppendUnsynced => Some(PlantedDefect::AppendUnsynced),
            Self::VoteUnsynced => Some(PlantedDefect::VoteUnsynced),
            Self::RepeatedAsNew => None,
        }
    }

    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}

fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let number = |text: &str| text.parse::<u64>().map_err(|_| format!("{text:?} is not a number"));
    let seeds = match text.split_once("..") {
        Some((from, to)) => number(from)?..number(to)?,
        None => 1..number(text)?.saturating_add(1),
    };
    if seeds.is_empty() { Err("the range of seeds is empty".into()) } else { Ok(seeds) }
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    let unit = text.chars().last().filter(char::is_ascii_lowercase);
    let number = text.trim_end_matches(|last| Some(last) == unit);
    let seconds = match unit {
        Some('s') => 1,
        Some('m') => 60,
        Some('h') => 3_600,
        _ => return Err("expected a duration such as 90s, 10m or 1h".into()),
    };
    let number: u32 = number.parse().map_err(|_| format!("{number:?} is not a number"))?;
    Ok(Duration::from_secs(seconds * u64::from(number)))
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let result = match arguments.seed {
        Some(seed) if arguments.here && entropy::is_seeded() => run(seed, &arguments),
        _ => seeds::run(&arguments),
    };
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(FAILED)
        }
    }
}

/// Runs one seed in this process. Returns `true` if no invariant was violated.
fn run(seed: u64, arguments: &Arguments) -> io::Result<bool> {
    let verbosity = if arguments.show { Verbosity::Everything } else { Verbosity::MajorEvents };
    let run = world::RunConfig { seed, planted: arguments.planted, verbosity };
    // Use a new thread, so that the run does not depend on this thread's earlier state.
    let running = std::thread::Builder::new().name("simulation".into());
    let report = running.spawn(move || world::run(run))?.join();
    let report = report.map_err(|_| io::Error::other("the simulation itself panicked"))?;
    println!("seed {seed}: {:016x}, {} lines, {}", report.digest, report.lines, report.summary);
    println!("{}{}", seeds::ACCEPTED, report.accepted.join(" "));
    match report.violation {
        None => Ok(true),
        Some(violation) => {
            println!("seed {seed}: VIOLATION: {violation}");
            Ok(false)
        }
    }
}
