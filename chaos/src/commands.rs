//! Command-line interface of the chaos tool.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::{Args, Parser, Subcommand};
use rand::Rng as _;

use crate::broken::{Broken, Doing as _};
use crate::bugs::{self, BugsArgs};
use crate::check::Verdict;
use crate::cluster::links::wires::{HoldArgs, hold_packets};
use crate::cluster::{Game, Mode};
use crate::faults::Kind;
use crate::faults::plan::Turns;
use crate::report::{self, Track};
use crate::run::{self, Order};
use crate::scenarios;
use crate::workload::Crowd;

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
    pub(crate) fn mode(&self) -> Mode {
        match &self.command {
            Command::Run(args) => args.mode,
            Command::Long(args) => args.run.mode,
            _ => Mode::Proxy,
        }
    }

    /// Executes the command.
    pub(crate) async fn act(self) -> Result<Verdict, Broken> {
        match self.command {
            Command::Run(args) => Ok(run::judged(&args.order(None)?).await?.0),
            Command::Scenario { name, place } => scenario(name.as_deref(), &place).await,
            Command::Long(args) => long(&args).await,
            Command::Bugs(args) => bugs::hunt(&args).await,
            Command::HoldPackets(args) => hold_packets(&args).map(|()| Verdict::Valid),
            Command::Replay { folder } => Ok(report::make(&folder)?.0),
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
        place: Place,
    },
    /// Check that every planted bug is detected; needs a server built with the bugs.
    Bugs(BugsArgs),
    /// Internal: helper process that delays the packets of a link.
    #[command(hide = true)]
    HoldPackets(HoldArgs),
    /// Check a saved evidence directory again.
    Replay {
        /// Evidence directory of a run.
        folder: PathBuf,
    },
}

#[derive(Args, Clone)]
struct RunArgs {
    /// Network mode, which determines the available faults.
    #[arg(long, value_enum, default_value_t)]
    mode: Mode,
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
    place: Place,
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
    #[arg(long, default_value_t = Crowd::default().fighters)]
    fighters: u32,
    /// Number of those players that use the official Socket.IO client; needs Node.js and the packages of `tests/js`.
    #[arg(long, default_value_t = Crowd::default().npm)]
    npm: u32,
    /// Number of clients that log in and out.
    #[arg(long, default_value_t = Crowd::default().tokens)]
    tokens: u32,
    /// Rotate between these games with scripted rules instead of playing the built-in one.
    #[arg(long, value_enum, value_delimiter = ',')]
    games: Vec<Game>,
}

/// Paths of the server binary and the output.
#[derive(Args, Clone)]
struct Place {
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
    fn order(&self, seed: Option<u64>) -> Result<Order, Broken> {
        let seed = seed.or(self.seed).unwrap_or_else(|| rand::rng().random_range(SEEDS));
        let by_name = |name: &String| {
            let unknown = || Broken::new("read --faults", format!("unknown fault {name}"));
            Kind::from_name(name).ok_or_else(unknown)
        };
        let kinds = match self.faults.as_slice() {
            [] => Kind::ALL.to_vec(),
            [none] if none == "none" => Vec::new(),
            names => names.iter().map(by_name).collect::<Result<_, _>>()?,
        };
        Ok(Order {
            mode: self.mode,
            seed,
            length: self.length,
            nodes: usize::from(self.nodes),
            binary: self.place.server.clone(),
            kinds,
            turns: if self.overlap { Turns::All } else { Turns::One },
            crowd: Crowd {
                fighters: self.fighters,
                npm: self.npm,
                tokens: self.tokens,
                ..Crowd::default()
            },
            games: self.games.clone(),
            evidence: self.place.out.join(format!("seed-{seed}")),
            lying_disks: self.lying_disks,
            scenario: None,
            planted: None,
        })
    }
}

/// Runs a scenario, or lists all scenarios if no name is given.
async fn scenario(name: Option<&str>, place: &Place) -> Result<Verdict, Broken> {
    let Some(name) = name else {
        for scenario in scenarios::ALL {
            println!("{}\n    {}", scenario.name, scenario.story);
        }
        return Ok(Verdict::Valid);
    };
    let unknown = || Broken::new("find the scenario", format!("unknown scenario {name}"));
    let scenario = scenarios::by_name(name).ok_or_else(unknown)?;
    println!("{name}: {}", scenario.story);
    Ok(run::judged(&scenario.order(place.server.clone(), &place.out)).await?.0)
}

/// Repeats runs with successive seeds.
async fn long(args: &LongArgs) -> Result<Verdict, Broken> {
    let (began, mut track) = (Instant::now(), Track::default());
    let first = args.run.order(None)?.seed;
    while began.elapsed() < args.total {
        let order = args.run.order(Some(first.wrapping_add(track.runs as u64)))?;
        let order = Order { turns: if args.in_turn { order.turns } else { Turns::All }, ..order };
        match run::judged(&order).await {
            Ok((verdict, measures)) => {
                if verdict == Verdict::Valid {
                    std::fs::remove_dir_all(&order.evidence)
                        .doing("remove the evidence of a valid run")?;
                }
                track.add(order.seed, verdict, &measures);
            }
            Err(error) if track.failed < FAILURES_MAX => {
                println!("seed {}: the chaos tool failed: {error}", order.seed);
                track.failed += 1;
                track.runs += 1;
            }
            Err(error) => return Err(error),
        }
        track.write(&args.run.place.out)?;
        let (Track { valid, runs, others, .. }, at) = (&track, began.elapsed().as_secs());
        println!("after {at} s: {valid} of {runs} runs are valid; others: {others:?}\n");
    }
    let worst = |wanted| track.others.iter().any(|(_, verdict)| *verdict == wanted);
    Ok(match (worst(Verdict::Invalid), worst(Verdict::Unknown)) {
        (true, _) => Verdict::Invalid,
        (false, true) => Verdict::Unknown,
        (false, false) => Verdict::Valid,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_with_their_units() {
        assert_eq!(duration("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(duration("1h"), Ok(Duration::from_secs(3_600)));
        assert!(duration("x").is_err() && duration("5y").is_err());
    }
}
