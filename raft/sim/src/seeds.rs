//! Runs many seeds in parallel, each in its own process, so that no run can affect another.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::{Child, Stdio};
use std::thread::{available_parallelism, sleep};
use std::time::{Duration, Instant};

use crate::{Arguments, FAILED, entropy};

/// Start of the line in which a run names the commands that were accepted.
pub(crate) const ACCEPTED: &str = "accepted: ";
/// Interval for polling the running processes.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A seed that takes longer than this is considered hung.
const SEED_TIMEOUT: Duration = Duration::from_secs(600);

/// Runs all requested seeds. Returns `true` if the result is as expected: no violation, or detection of the planted
/// defect.
pub(crate) fn run(arguments: &Arguments) -> io::Result<bool> {
    let library = entropy::library()?;
    let started = Instant::now();
    let mut waiting = match arguments.seed {
        Some(seed) => seed..seed.saturating_add(1),
        None if arguments.time.is_some() => arguments.seeds.start..u64::MAX,
        None => arguments.seeds.clone(),
    };
    let from = waiting.start;
    let jobs =
        arguments.jobs.or_else(|| available_parallelism().ok().map(usize::from)).unwrap_or(1);
    let mut running: BTreeMap<u64, (Child, Instant)> = BTreeMap::new();
    let (mut ran, mut violated) = (0_u64, Vec::new());
    let mut unaccepted: Vec<_> = serverv2_generator::names().collect();
    loop {
        let is_found = arguments.planted.is_some() && !violated.is_empty();
        let is_over = arguments.time.is_some_and(|time| started.elapsed() >= time);
        while running.len() < jobs.max(1) && !is_found && !is_over {
            let Some(seed) = waiting.next() else { break };
            running.insert(seed, (spawn_seed(&library, seed, arguments)?, Instant::now()));
        }
        if running.is_empty() {
            break;
        }
        let mut ended = Vec::new();
        for (seed, (child, since)) in &mut running {
            if child.try_wait()?.is_some() {
                ended.push(*seed);
            } else if since.elapsed() > SEED_TIMEOUT {
                println!("seed {seed}: VIOLATION: timed out");
                child.kill()?;
            }
        }
        for seed in ended {
            let Some((child, since)) = running.remove(&seed) else { continue };
            let output = child.wait_with_output()?;
            for line in String::from_utf8_lossy(&output.stdout).lines() {
                match line.strip_prefix(ACCEPTED) {
                    Some(names) => unaccepted.retain(|it| names.split(' ').all(|name| name != *it)),
                    None => println!("{line}"),
                }
            }
            ran += 1;
            // This exit code means that the simulation did not run, not that it found a violation.
            if output.status.code() == Some(i32::from(FAILED)) {
                return Err(io::Error::other(format!("seed {seed} could not be run")));
            }
            if !output.status.success() {
                violated.push(seed);
                let seconds = since.elapsed().as_secs_f64();
                println!(
                    "seed {seed}: failed after {seconds:.1} s; to reproduce: {}",
                    repro_command(seed, arguments)
                );
            }
        }
        sleep(POLL_INTERVAL);
    }
    let seconds = started.elapsed().as_secs_f64();
    println!("never accepted: {}", unaccepted.join(" "));
    println!("{ran} seeds from {from} in {seconds:.1} s, {} failed", violated.len());
    if !violated.is_empty() {
        println!("failed seeds: {violated:?}");
    }
    match arguments.planted {
        None => Ok(violated.is_empty()),
        Some(defect) if violated.is_empty() => {
            println!("the planted defect {} was not found", defect.name());
            Ok(false)
        }
        Some(defect) => {
            println!("the planted defect {} was found by seed {}", defect.name(), violated[0]);
            Ok(true)
        }
    }
}

fn spawn_seed(library: &Path, seed: u64, arguments: &Arguments) -> io::Result<Child> {
    let mut process = entropy::process(library, seed)?;
    if let Some(defect) = arguments.planted {
        process.args(["--planted", &defect.name()]);
    }
    if arguments.show {
        process.arg("--show");
    }
    // Show the details on standard error when running a single seed.
    let stderr = if arguments.seed.is_some() { Stdio::inherit() } else { Stdio::null() };
    let stderr = if arguments.show { Stdio::inherit() } else { stderr };
    process.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(stderr).spawn()
}

/// Returns the command that reproduces a seed with its details.
fn repro_command(seed: u64, arguments: &Arguments) -> String {
    let planted =
        arguments.planted.map(|defect| format!(" PLANTED={}", defect.name())).unwrap_or_default();
    format!("make sim SEED={seed}{planted}")
}
