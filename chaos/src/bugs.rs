//! Checks that the chaos suite detects planted bugs.
//!
//! `chaos/bugs` holds the bugs as patches, and a server built with them enables the one named in its environment. Each
//! bug is run with the faults that expose it, using successive seeds, until a violation of one of its expected
//! invariants is detected. An undetected bug is a failure of the suite.

mod results;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;

use self::results::BugResult;
use crate::check::{self, Verdict};
use crate::cluster::{Game, NetworkMode};
use crate::error::HarnessError;
use crate::evidence::{Evidence, seconds};
use crate::faults::Kind;
use crate::faults::plan::FaultOverlap;
use crate::report;
use crate::run::{self, PlantedBugConfig, RunConfig};
use crate::workload::{ClientBehaviour, WorkloadMix};

/// Maximum number of runs per bug. Some bugs show in only one run out of three.
const RUNS_MAX: u64 = 10;
/// Timeout for one run, because a bug can prevent it from finishing.
const RUN_TIMEOUT: Duration = Duration::from_secs(150);
/// Number of clients that log in and out. Large enough that a partitioned node does not block all of them.
const TOKEN_CLIENTS: u32 = 9;
/// Number of bugs that `--rotate` selects.
const BUGS_PER_ROTATION: usize = 3;

/// A planted bug, and the faults that expose it.
#[derive(Debug)]
struct PlantedBug {
    /// The name by which the server enables it.
    name: &'static str,
    /// The scripted games to play instead of the built-in one. Blitz is played with tight clocks.
    games: &'static [Game],
    faults: &'static [Kind],
    /// Duration of each fault, in milliseconds.
    fault_duration_ms: u64,
    /// Duration of a run.
    seconds: u64,
    /// The invariants that it violates. At least one violation must be detected.
    violates: &'static [&'static str],
}

impl PlantedBug {
    /// Returns the behaviour of the battle clients. The fencing bug only shows if inputs are sent after a battle has
    /// ended, which clients that change their choice do.
    fn client_behaviour(&self) -> ClientBehaviour {
        if self.name == "no-fencing-on-input" {
            ClientBehaviour::indecisive()
        } else {
            ClientBehaviour::varied()
        }
    }
}

macro_rules! planted {
    ($($name:literal $($game:ident)* [$($fault:ident),*] $duration_ms:literal ms, $seconds:literal s: $($invariant:literal)*;)*) => {
        /// All planted bugs.
        const ALL: &[PlantedBug] = &[$(PlantedBug {
            name: $name,
            games: &[$(Game::$game),*],
            faults: &[$(Kind::$fault),*],
            fault_duration_ms: $duration_ms,
            seconds: $seconds,
            violates: &[$($invariant),*],
        },)*];
    };
}

// Columns: name, games, faults, duration of each fault, duration of a run, and the invariants that the bug violates.
planted! {
    "ack-before-commit" [Isolate] 4_000 ms, 14 s: "I8" "I4";
    "io-flushed-before-fsync" [PowerSlow] 2_000 ms, 14 s: "I4" "I7" "I15" "I12" "W";
    "vote-not-synced" [KillLeader, KillAny] 1_500 ms, 20 s: "I12";
    // I10 ignores reads during a fault of the nodes or their network.
    "local-read" [RedisFlush] 1_000 ms, 14 s: "I10";
    "lease-read-without-lease" [LeaderInMinority] 7_000 ms, 18 s: "I8" "I10";
    "no-fencing-on-input" [PauseAny, SlowLink] 2_000 ms, 40 s: "I6" "I7";
    "dedup-off" [SlowLink] 3_000 ms, 12 s: "I13";
    "dedup-not-in-snapshot" [KillAny, KillLeader] 1_500 ms, 24 s: "I13" "I15";
    "match-in-two-entries" [KillAny] 1_500 ms, 16 s: "I1" "I2" "I5" "I15";
    "room-id-from-local-counter" [KillAny] 1_500 ms, 16 s: "I3" "I15" "I5";
    "mirror-without-index-guard" [LeaderInMinority] 5_000 ms, 18 s: "I9";
    "blacklist-fail-open" [RedisPause] 6_000 ms, 16 s: "I8";
    "hash-map-order-in-apply" [SlowLink] 2_000 ms, 12 s: "I15";
    "match-success-only-by-pub-sub" [RedisKill, RedisCut] 5_000 ms, 28 s: "I5";
    "rating-with-the-next-end" [KillAny] 1_500 ms, 12 s: "I17";
    "private-message-to-all" Rounds [SlowNode] 2_000 ms, 12 s: "I19";
    "owner-ignores-prompt" RoundsState [SlowNode] 2_000 ms, 12 s: "I21";
    "stopwatch-runs-during-waits" Blitz [SlowRunners] 3_000 ms, 24 s: "I22";
    "heartbeats-prove-health" Blitz [NoCallsOut] 8_000 ms, 14 s: "I14";
    "lost-seat-not-held" Blitz [KillAny, PauseAny] 3_000 ms, 24 s: "I22";
    "resume-skips-a-message" Rounds [KillAny] 1_500 ms, 16 s: "I23";
    "lost-runner-fails-battle" Rounds [DyingRunners] 4_000 ms, 16 s: "I24";
}

#[derive(Args, Clone)]
pub(crate) struct BugsArgs {
    /// Comma-separated names of the bugs to run.
    #[arg(long, value_delimiter = ',', conflicts_with = "rotate")]
    only: Vec<String>,
    /// Run three bugs selected by this number; consecutive numbers cover all bugs.
    #[arg(long)]
    rotate: Option<u64>,
    /// Control run with no bug enabled, which must violate no invariant.
    #[arg(long)]
    control: bool,
    /// Seed of each bug's first run; later runs increment it.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Server binary, built by `make bugs`.
    #[arg(long, env = "SERVERV2_BIN", default_value = "target/debug/serverv2-planted")]
    server: PathBuf,
    /// Output directory for the results table and each bug's evidence.
    #[arg(long, default_value = "target/chaos/bugs")]
    out: PathBuf,
}

/// Runs the selected bugs in turn and reports which were detected.
pub(crate) async fn run_bugs(args: &BugsArgs) -> Result<Verdict, HarnessError> {
    let mut results = Vec::new();
    for bug in selected_bugs(args)? {
        let result = run_bug(args, bug).await?;
        println!("{}", result.row());
        results.push(result);
        results::write(&args.out, &results)?;
    }
    let undetected = results.iter().filter(|result| result.seconds.is_none()).count();
    println!("\n{}", results::table(&results));
    println!("{} of {} bugs were detected", results.len() - undetected, results.len());
    let passed = if args.control { undetected == results.len() } else { undetected == 0 };
    Ok(if passed { Verdict::Valid } else { Verdict::Invalid })
}

fn selected_bugs(args: &BugsArgs) -> Result<Vec<&'static PlantedBug>, HarnessError> {
    if let Some(number) = args.rotate {
        return Ok(rotated(number));
    }
    if args.only.is_empty() {
        return Ok(ALL.iter().collect());
    }
    let by_name = |name: &String| {
        let unknown = || HarnessError::new("read --only", format!("unknown bug {name}"));
        ALL.iter().find(|bug| bug.name == name).ok_or_else(unknown)
    };
    args.only.iter().map(by_name).collect()
}

fn rotated(number: u64) -> Vec<&'static PlantedBug> {
    let first = usize::try_from(number % ALL.len() as u64).unwrap_or_default() * BUGS_PER_ROTATION;
    ALL.iter().cycle().skip(first).take(BUGS_PER_ROTATION).collect()
}

async fn run_bug(args: &BugsArgs, bug: &'static PlantedBug) -> Result<BugResult, HarnessError> {
    let started_at = Instant::now();
    let mut last = BugResult {
        bug: bug.name,
        seed: args.seed,
        runs: 0,
        seconds: None,
        took: 0.0,
        seen_by: Vec::new(),
        what: "not detected".to_owned(),
    };
    let runs_max = if args.control { 1 } else { RUNS_MAX };
    while last.runs < runs_max && last.seconds.is_none() {
        last.seed = args.seed.wrapping_add(last.runs);
        last.runs += 1;
        let config = run_config(args, bug, last.seed);
        println!("\n{} with seed {}", bug.name, last.seed);
        // Check the recorded evidence even if the run did not finish.
        match tokio::time::timeout(RUN_TIMEOUT, run::run(&config)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => println!("  the run ended early: {error}"),
            Err(_) => println!("  the run timed out"),
        }
        check_evidence(args, &config.evidence, bug, &mut last)?;
        if last.seconds.is_none() && !args.control {
            // Write a full report, to help find out why the bug was not detected.
            report::generate(&config.evidence)?;
        }
    }
    last.took = started_at.elapsed().as_secs_f64();
    Ok(last)
}

fn run_config(args: &BugsArgs, bug: &'static PlantedBug, seed: u64) -> RunConfig {
    let bug_config = PlantedBugConfig {
        bug: bug.name,
        is_enabled: !args.control,
        fault_duration: Duration::from_millis(bug.fault_duration_ms),
        client_behaviour: bug.client_behaviour(),
        violates: bug.violates,
    };
    let tight_clocks = bug.games.contains(&Game::Blitz);
    let workload =
        WorkloadMix { official_clients: 0, token_clients: TOKEN_CLIENTS, ..WorkloadMix::LEGACY };
    RunConfig {
        mode: NetworkMode::Proxy,
        seed,
        length: Duration::from_secs(bug.seconds),
        nodes: 3,
        binary: args.server.clone(),
        kinds: bug.faults.to_vec(),
        overlap: FaultOverlap::Sequential,
        workload: if tight_clocks { WorkloadMix::BESIDE_TABLES } else { workload },
        games: bug.games.to_vec(),
        evidence: args.out.join(bug.name).join(format!("seed-{seed}")),
        tight_clocks,
        lying_disks: false,
        scenario: None,
        planted: Some(bug_config),
    }
}

/// Checks a run's evidence, and records which invariants were violated and when the first violation occurred.
fn check_evidence(
    args: &BugsArgs,
    dir: &Path,
    bug: &PlantedBug,
    result: &mut BugResult,
) -> Result<(), HarnessError> {
    let evidence = Evidence::read(dir)?;
    let is_planted = evidence.logs.iter().flatten().any(|line| announces_bug(&line.text, bug));
    if is_planted == args.control {
        return Err(HarnessError::new(
            "plant a bug",
            "the node logs do not show the expected state of the bug: was the binary built with it?",
        ));
    }
    let mut seen: Vec<_> = check::all(&evidence)
        .into_iter()
        .filter_map(|result| {
            let first = result.violations.first()?.clone();
            Some((
                bug.violates.contains(&result.id),
                first,
                result.id,
                result.file,
                result.violations.len(),
            ))
        })
        .collect();
    // Sort the bug's expected invariants first, then by time. Unknown times sort last.
    seen.sort_by_key(|(is_expected, first, ..)| (!is_expected, first.at.unwrap_or(u64::MAX)));
    for (is_expected, first, id, file, count) in &seen {
        println!(
            "  {id}{} violated {count} times: {first}",
            if *is_expected { "" } else { " (not expected for this bug)" }
        );
        result.seen_by.push(format!("{id} {}", file.rsplit('/').next().unwrap_or(file)));
    }
    // In a control run, any violation counts.
    if let Some((_, first, ..)) =
        seen.first().filter(|(is_expected, ..)| *is_expected || args.control)
    {
        result.seconds = Some(seconds(first.at.unwrap_or_else(|| evidence.end())));
        result.what = first.what.chars().take(200).collect();
    }
    Ok(())
}

fn announces_bug(line: &str, bug: &PlantedBug) -> bool {
    line.contains("A BUG IS PLANTED") && line.contains(bug.name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_bug_has_a_patch_and_names_existing_invariants() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let patches = std::fs::read_dir(root.join("bugs")).expect("the patch directory exists");
        let is_patch = |name: &std::ffi::OsString| name.to_string_lossy().ends_with(".patch");
        let known = patches.flatten().map(|patch| patch.file_name()).filter(is_patch).count();
        assert_eq!(known, ALL.len());
        for bug in ALL {
            assert!(root.join(format!("bugs/{}.patch", bug.name)).is_file(), "{}", bug.name);
            for id in bug.violates {
                assert!(check::ALL.iter().any(|check| check.id == *id), "{}: {id}", bug.name);
            }
        }
    }

    #[test]
    fn rotation_covers_every_bug() {
        let names = |number| rotated(number).into_iter().map(|bug| bug.name);
        let seen: BTreeSet<&str> = (0..ALL.len() as u64).flat_map(names).collect();
        assert_eq!(seen.len(), ALL.len());
        assert!((0..99).all(|number| rotated(number).len() == BUGS_PER_ROTATION));
    }

    #[test]
    fn readme_lists_every_bug() {
        let page = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md"));
        let page = page.expect("the crate has a README");
        for bug in ALL {
            assert!(page.contains(&format!("| `{}` |", bug.name)), "{}", bug.name);
        }
    }
}
