//! Command-line interface of the chaos tool.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::{Args, Parser, Subcommand};
use rand::RngExt as _;

use crate::bugs::{self, BugsArgs};
use crate::check::Verdict;
use crate::cluster::links::veth::{HoldArgs, hold_packets};
use crate::cluster::{Game, NetworkMode};
use crate::error::{ErrorContext as _, HarnessError};
use crate::faults::Kind;
use crate::faults::plan::FaultOverlap;
use crate::report::{self, RunTotals};
use crate::run::{self, RunConfig};
use crate::scenarios;
use crate::workload::WorkloadMix;

/// Injects faults into a cluster and reports which invariants were violated.
///
/// Exit codes: 0 valid, 1 invariant violated, 2 inconclusive, 3 error in this tool.
#[derive(Parser)]
#[command(version)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,
}

impl Cli {
    /// Returns the network mode of the requested command.
    pub(crate) fn mode(&self) -> NetworkMode {
        match &self.command {
            Command::Run(args) => args.mode,
            Command::Long(args) => args.run.mode,
            _ => NetworkMode::Proxy,
        }
    }

    /// Executes the command.
    pub(crate) async fn execute(self) -> Result<Verdict, HarnessError> {
        match self.command {
            Command::Run(args) => Ok(run::run_and_check(&args.run_config(None)?).await?.0),
            Command::Scenario { name, paths } => scenario(name.as_deref(), &paths).await,
            Command::Long(args) => long(&args).await,
            Command::Bugs(args) => bugs::run_bugs(&args).await,
            Command::HoldPackets(args) => hold_packets(&args).map(|()| Verdict::Valid),
            Command::Replay { dir } => Ok(report::generate(&dir)?.0),
        }
    }
}

#[derive(Subcommand)]
enum Command {
    /// Do one run with a seeded fault plan, then print the verdict and write a report.
    Run(RunArgs),
    /// Repeat runs with successive seeds, keeping the evidence only of runs that are not valid.
    Long(LongArgs),
    /// Run a named regression scenario, or list all scenarios if no name is given.
    Scenario {
        name: Option<String>,
        #[command(flatten)]
        paths: PathArgs,
    },
    /// Check that every planted bug is detected; needs a server built with the bugs.
    Bugs(BugsArgs),
    /// Internal: helper process that delays the packets of a link.
    #[command(hide = true)]
    HoldPackets(HoldArgs),
    /// Check a saved evidence directory again.
    Replay {
        /// Evidence directory of a run.
        #[arg(value_name = "DIR")]
        dir: PathBuf,
    },
}

#[derive(Args, Clone)]
struct RunArgs {
    /// Network mode, which determines the available faults.
    #[arg(long, value_enum, default_value_t)]
    mode: NetworkMode,
    /// Seed for the fault plan and the actors; random and printed if omitted.
    #[arg(long)]
    seed: Option<u64>,
    /// Duration of the fault phase, such as 90s, 10m or 1h.
    #[arg(long = "for", default_value = "120s", value_parser = duration)]
    length: Duration,
    /// Number of nodes in the cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=5))]
    nodes: u8,
    #[command(flatten)]
    paths: PathArgs,
    /// Comma-separated names of the faults to inject, or `none`.
    #[arg(long, value_delimiter = ',')]
    faults: Vec<String>,
    /// Give the nodes disks that only pretend to sync.
    ///
    /// A run with a power cut must then be invalid, which proves that data loss is detected.
    #[arg(long)]
    lying_disks: bool,
    /// Inject process, network and Redis faults concurrently, instead of one process or network fault at a time.
    #[arg(long)]
    overlap: bool,
    /// Number of players that play battles.
    #[arg(long, default_value_t = WorkloadMix::default().players)]
    fighters: u32,
    /// Number of those players that use the official Socket.IO client; needs Node.js and the packages of `tests/js`.
    #[arg(long, default_value_t = WorkloadMix::default().official_clients)]
    npm: u32,
    /// Number of clients that log in and out.
    #[arg(long, default_value_t = WorkloadMix::default().token_clients)]
    tokens: u32,
    /// Rotate between these games with scripted rules instead of playing the built-in one.
    #[arg(long, value_enum, value_delimiter = ',')]
    games: Vec<Game>,
    /// Play with clocks of seconds, and aim the faults at the seat that is closest to its deadline.
    ///
    /// The game is the built-in one, `blitz` or `blitz-state`.
    #[arg(long, conflicts_with_all = ["fighters", "npm", "tokens"])]
    tight_clocks: bool,
}

/// Paths of the server binary and the output.
#[derive(Args, Clone)]
struct PathArgs {
    /// Server binary.
    #[arg(long, env = "SERVERV2_BIN", default_value = "target/debug/serverv2")]
    server: PathBuf,
    /// Evidence directory, with one subdirectory per run.
    #[arg(long, default_value = "target/chaos")]
    out: PathBuf,
}

#[derive(Args, Clone)]
struct LongArgs {
    #[command(flatten)]
    run: RunArgs,
    /// Total duration of all runs.
    #[arg(long, default_value = "1h", value_parser = duration)]
    total: Duration,
    /// Inject one process or network fault at a time, as in a single run.
    #[arg(long)]
    in_turn: bool,
}

/// Number of runs in a series that may fail because of this tool, for example on a host that is too busy to start
/// nodes.
const FAILURES_MAX: usize = 10;
/// Range of random seeds, kept short so that they are easy to pass on.
const SEEDS: std::ops::Range<u64> = 0..1_000_000;

fn duration(text: &str) -> Result<Duration, String> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let number: u64 = digits.parse().map_err(|_| format!("{text} is not a duration"))?;
    let seconds = match &text[digits.len()..] {
        "s" | "" => 1,
        "m" => 60,
        "h" => 3_600,
        unit => return Err(format!("unknown unit {unit}: use s, m or h")),
    };
    Ok(Duration::from_secs(number.saturating_mul(seconds)))
}

impl RunArgs {
    /// Builds the run configuration, optionally overriding the seed.
    fn run_config(&self, seed: Option<u64>) -> Result<RunConfig, HarnessError> {
        let seed = seed.or(self.seed).unwrap_or_else(|| rand::rng().random_range(SEEDS));
        let by_name = |name: &String| {
            let unknown = || HarnessError::new("read --faults", format!("unknown fault {name}"));
            Kind::from_name(name).ok_or_else(unknown)
        };
        let has_tables = matches!(self.games[..], [] | [Game::Blitz | Game::BlitzState]);
        if self.tight_clocks && (!has_tables || self.mode == NetworkMode::Compose) {
            let reason = "it needs the built-in game, blitz or blitz-state, and no containers";
            return Err(HarnessError::new("read --tight-clocks", reason));
        }
        let workload = WorkloadMix {
            players: self.fighters,
            official_clients: self.npm,
            token_clients: self.tokens,
            ..WorkloadMix::default()
        };
        let kinds = match self.faults.as_slice() {
            [] => Kind::by_default(!self.games.is_empty(), self.tight_clocks),
            [none] if none == "none" => Vec::new(),
            names => names.iter().map(by_name).collect::<Result<_, _>>()?,
        };
        Ok(RunConfig {
            mode: self.mode,
            seed,
            length: self.length,
            nodes: usize::from(self.nodes),
            binary: self.paths.server.clone(),
            kinds,
            overlap: if self.overlap { FaultOverlap::Concurrent } else { FaultOverlap::Sequential },
            workload: if self.tight_clocks { WorkloadMix::BESIDE_TABLES } else { workload },
            tight_clocks: self.tight_clocks,
            games: self.games.clone(),
            evidence: self.paths.out.join(format!("seed-{seed}")),
            lying_disks: self.lying_disks,
            scenario: None,
            planted: None,
        })
    }
}

/// Runs a scenario, or lists all scenarios if no name is given.
async fn scenario(name: Option<&str>, paths: &PathArgs) -> Result<Verdict, HarnessError> {
    let Some(name) = name else {
        for scenario in scenarios::ALL {
            println!("{}\n    {}", scenario.name, scenario.description);
        }
        return Ok(Verdict::Valid);
    };
    let unknown = || HarnessError::new("find the scenario", format!("unknown scenario {name}"));
    let scenario = scenarios::by_name(name).ok_or_else(unknown)?;
    println!("{name}: {}", scenario.description);
    Ok(run::run_and_check(&scenario.run_config(paths.server.clone(), &paths.out)).await?.0)
}

/// Repeats runs with successive seeds.
async fn long(args: &LongArgs) -> Result<Verdict, HarnessError> {
    let (started_at, mut totals) = (Instant::now(), RunTotals::default());
    let first = args.run.run_config(None)?.seed;
    while started_at.elapsed() < args.total {
        let config = args.run.run_config(Some(first.wrapping_add(totals.runs as u64)))?;
        let config = RunConfig {
            overlap: if args.in_turn { config.overlap } else { FaultOverlap::Concurrent },
            ..config
        };
        match run::run_and_check(&config).await {
            Ok((verdict, measures)) => {
                if verdict == Verdict::Valid {
                    std::fs::remove_dir_all(&config.evidence)
                        .context("remove the evidence of a valid run")?;
                }
                totals.add(config.seed, verdict, &measures);
            }
            Err(error) if totals.failed < FAILURES_MAX => {
                println!("seed {}: the chaos tool failed: {error}", config.seed);
                totals.failed += 1;
                totals.runs += 1;
            }
            Err(error) => return Err(error),
        }
        totals.write(&args.run.paths.out)?;
        let (RunTotals { valid, runs, others, .. }, elapsed) =
            (&totals, started_at.elapsed().as_secs());
        println!("after {elapsed} s: {valid} of {runs} runs are valid; others: {others:?}\n");
    }
    let any_verdict = |wanted| totals.others.iter().any(|(_, verdict)| *verdict == wanted);
    Ok(match (any_verdict(Verdict::Invalid), any_verdict(Verdict::Unknown)) {
        (true, _) => Verdict::Invalid,
        (false, true) => Verdict::Unknown,
        (false, false) => Verdict::Valid,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_with_units() {
        assert_eq!(duration("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(duration("1h"), Ok(Duration::from_secs(3_600)));
        assert!(duration("x").is_err() && duration("5y").is_err());
    }
}
