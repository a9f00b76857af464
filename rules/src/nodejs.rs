//! The installed versions of Node.js, in which a pack can choose to run its rules.
//!
//! A pack names a major version, such as `node-26`. Its engine is named after that and after the results of
//! `js/probes.js`, such as `node-26/1-0123456789ab`. A battle keeps that name, so it runs only in a Node that computes
//! the same. Every runner repeats the probes before it loads the rules.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{OnceLock, mpsc};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value as Json, json};
use sha2::{Digest as _, Sha256};

use crate::budget::are_threads_scarce;
use crate::bundle::{Bundle, hex};
use crate::frames;
use crate::interpreter::{self, Limits};

/// The setting that lists the executables. Author tools read it from the environment.
pub const SETTING: &str = "NODEJS_PATHS";
/// Version of the host in Node. A change to what rules compute there, or to the probes, needs a new one.
const HOST_VERSION: u32 = 1;
/// The first versions with `vm.constants.DONT_CONTEXTIFY`.
const OLDEST: [(u32, u32); 2] = [(20, 18), (22, 8)];
const SUPPORTED: &str = "rules need Node.js 20.18, 22.8 or later";
/// Interval between the probes of an executable that has failed them, possibly for a passing reason.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// An executable that has not answered within this time is killed.
const TIMEOUT: Duration = Duration::from_secs(30);
/// V8's stack size in KiB: half of the usual size of the main thread's stack.
const STACK_KIB: usize = 4_000;
const RUNNER: &str = include_str!("js/node-runner.js");
/// Prints the real executable behind a symbolic link or a version manager's script.
const IDENTIFY: &str = "JSON.stringify([process.execPath, process.versions.bun ?? process.versions.deno ?? process.version])";

static INSTALLED: OnceLock<Installed> = OnceLock::new();
static ON_LOSS: OnceLock<fn(&str) -> !> = OnceLock::new();
static IS_NEEDED: OnceLock<Box<IsNeeded>> = OnceLock::new();

/// A file's inode and the time of its last change, if it exists.
type Stamp = Option<(u64, i64, i64)>;
type IsNeeded = dyn Fn(&Bundle) -> bool + Send + Sync;

/// An executable of Node.js that has run the probes.
#[derive(Debug)]
pub struct Nodejs {
    path: PathBuf,
    /// Its version, such as `v26.1.0`.
    pub version: String,
    numbers: (u32, u32),
    /// The name of the engine that it provides.
    pub engine: String,
    /// Whether its last probes have failed.
    is_lost: AtomicBool,
    /// The state of the file before it was last probed, and the time of that.
    stamp: Mutex<(Stamp, Instant)>,
}

/// The executables that this process was given.
#[derive(Debug, Default)]
pub struct Installed {
    /// Those that can run rules.
    pub usable: Vec<Nodejs>,
    /// Why each of the others cannot.
    pub problems: Vec<String>,
}

/// Probes these executables, unless this process already has its list. Blocks.
pub fn install(paths: &[PathBuf]) -> &'static Installed {
    INSTALLED.get_or_init(|| {
        let mut installed = Installed::default();
        for path in paths {
            match Nodejs::open(path) {
                Ok(nodejs) => installed.usable.push(nodejs),
                Err(reason) => installed.problems.push(format!("{} {reason}", path.display())),
            }
        }
        installed
    })
}

/// Returns this process's executables. Without a call to [`install`], those are the ones that the environment lists, or
/// else `node` on the `PATH`.
pub fn installed() -> &'static Installed {
    let listed = std::env::var(SETTING).ok().filter(|it| !it.trim().is_empty());
    let listed = listed.as_deref().unwrap_or("node").replace(',', " ");
    install(&listed.split_whitespace().map(PathBuf::from).collect::<Vec<_>>())
}

/// Whether anything has asked for the executables so far.
pub fn is_in_use() -> bool {
    INSTALLED.get().is_some()
}

/// Sets what happens when an executable turns out to be gone or changed. Otherwise, the runner fails to start.
pub fn on_loss(stop: fn(&str) -> !) {
    ON_LOSS.get_or_init(|| stop);
}

/// Limits [`on_loss`] to the rules for which this returns true when their runner fails to start.
pub fn stop_only_for(is_needed: Box<IsNeeded>) {
    IS_NEEDED.get_or_init(|| is_needed);
}

/// Whether an executable provides this engine, and did so when it was last probed.
pub fn is_available(engine: &str) -> bool {
    installed().find(engine).is_ok_and(|it| !it.is_lost())
}

/// Returns the major version that an engine's name, or a pack's choice of one, asks for.
pub fn major_of(engine: &str) -> Option<u32> {
    engine.strip_prefix("node-")?.split('/').next()?.parse().ok()
}

impl Installed {
    /// Returns the first executable of a major version, or what to do about its absence.
    pub fn of_major(&self, major: u32) -> Result<&Nodejs, String> {
        self.usable.iter().find(|it| it.numbers.0 == major).ok_or_else(|| self.lack_of(major))
    }

    /// Returns the first executable that provides an engine, preferring those that still work, or what to do about its absence.
    pub fn find(&self, engine: &str) -> Result<&Nodejs, String> {
        let found =
            self.usable.iter().filter(|it| it.engine == engine).min_by_key(|it| it.is_lost());
        found.ok_or_else(|| self.lack_of(major_of(engine).unwrap_or_default()))
    }

    fn lack_of(&self, major: u32) -> String {
        if major < OLDEST[0].0 {
            return format!("asks for Node.js {major}, but {SUPPORTED}");
        }
        let usable =
            self.usable.iter().map(|it| format!("{} is {}", it.path.display(), it.version));
        let others: Vec<String> = usable.chain(self.problems.iter().cloned()).collect();
        let others = if others.is_empty() { "it lists none".into() } else { others.join("; ") };
        format!("needs Node.js {major}: add its executable to {SETTING} ({others})")
    }
}

impl Nodejs {
    fn open(path: &Path) -> Result<Self, String> {
        let mut identify = Command::new(path);
        let identify = identify.args(["-p", IDENTIFY]).env_remove("NODE_OPTIONS");
        let output = output_of(identify, None, TIMEOUT)
            .map_err(|error| format!("cannot be started: {error}"))?;
        let identity = serde_json::from_slice(&output.stdout).ok();
        let (path, version, numbers) = identity
            .and_then(|(path, version): (PathBuf, String)| {
                let mut numbers = version.strip_prefix('v')?.split('.').map(|it| it.parse().ok());
                let numbers = (numbers.next()??, numbers.next()??);
                Some((path, version, numbers))
            })
            .ok_or_else(|| format!("is not a working Node.js: {}", failure_of(&output)))?;
        if numbers < OLDEST[usize::from(numbers.0 > OLDEST[0].0)] {
            return Err(format!("is {version}, but {SUPPORTED}"));
        }
        let (stamp, is_lost) = ((stamp_of(&path), Instant::now()).into(), false.into());
        let mut nodejs = Self { path, version, numbers, engine: String::new(), is_lost, stamp };
        nodejs.engine = nodejs.engine_for(&results_of(nodejs.probe())?);
        Ok(nodejs)
    }

    fn probe(&self) -> io::Result<Output> {
        let init = json!({"scripts": scripts()}).to_string();
        output_of(&mut self.command(Limits::default()), Some(init.as_bytes()), TIMEOUT)
    }

    fn engine_for(&self, probe_results: &[u8]) -> String {
        let hash = hex(Sha256::new_with_prefix(probe_results));
        format!("node-{}/{HOST_VERSION}-{}", self.numbers.0, &hash[..12])
    }

    /// Returns the command that starts a runner.
    pub(crate) fn command(&self, limits: Limits) -> Command {
        let has_stable_permissions =
            self.numbers >= (23, 5) || ((22, 13)..(23, 0)).contains(&self.numbers);
        let mut command = Command::new(&self.path);
        command.env_clear().env("TZ", "UTC0").args([
            "--title=serverv2 rules-runner node",
            if has_stable_permissions { "--permission" } else { "--experimental-permission" },
            "--disallow-code-generation-from-strings",
            "--experimental-vm-modules",
            "--no-warnings",
            // Keeps the thread that waits for SIGINT, which each call would otherwise start and join.
            "--trace-sigint",
            // Helper threads shorten a collection, but cost more CPU in total.
            "--single-threaded-gc",
            // By default, the heap grows to a multiple of its live data before it is collected.
            "--heap-growing-percent=30",
            "--max-semi-space-size=16",
            &format!("--max-old-space-size={}", limits.memory >> 20),
            &format!("--stack-size={STACK_KIB}"),
        ]);
        // In this version, the optimising compiler takes a third of a large engine's CPU time for hundreds of moves.
        // Later versions have other tiers and flags.
        if self.numbers.0 == 20 {
            command.arg("--max-inlined-bytecode-size-cumulative=200");
        }
        command.args(["--eval", RUNNER]);
        command
    }

    /// Checks the results of the probes in a runner for these rules.
    pub(crate) fn verify(&self, probe_results: Vec<u8>, bundle: &Bundle) -> Result<(), String> {
        self.record(Ok(probe_results)).inspect_err(|message| self.stop_if_needed(bundle, message))
    }

    /// Checks that the executable still provides the engine of these rules, after their runner has failed to start with
    /// this error.
    pub(crate) fn probe_again(&self, bundle: &Bundle, error: &io::Error) -> Result<(), String> {
        // The machine may be short of memory or threads, which says nothing about a file that has passed before. Without
        // its threads, Node.js aborts or hangs.
        let has_passed = !self.is_lost() && stamp_of(&self.path) == self.stamp.lock().0;
        let hangs = |error: &io::Error| error.kind() == io::ErrorKind::TimedOut;
        if is_shortage(error) || has_passed && (hangs(error) || are_threads_scarce()) {
            return Ok(());
        }
        let output = self.probe();
        let signals = [Signal::KILL, Signal::ABORT, Signal::TRAP].map(|it| Some(it.as_raw()));
        let is_inconclusive = match &output {
            Ok(output) => has_passed && signals.contains(&output.status.signal()),
            Err(error) => is_shortage(error) || has_passed && hangs(error),
        };
        if is_inconclusive {
            return Ok(());
        }
        self.record(results_of(output)).inspect_err(|message| self.stop_if_needed(bundle, message))
    }

    /// Whether its last probes have failed.
    pub fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    /// Repeats the probes if the file has changed or has failed them, and returns a new result. Blocks. A failure does not
    /// stop this process, because its runners still work, and the file may be restored before it needs another.
    pub fn probe_if_changed(&self) -> Option<Result<(), String>> {
        let (now, (before, at)) = (stamp_of(&self.path), *self.stamp.lock());
        if now == before && !(self.is_lost() && at.elapsed() >= RETRY_INTERVAL) {
            return None;
        }
        *self.stamp.lock() = (now, Instant::now());
        Some(self.record(results_of(self.probe()))).filter(|result| now != before || result.is_ok())
    }

    /// Remembers whether these results are those of the engine, and otherwise returns what to do.
    fn record(&self, probe_results: Result<Vec<u8>, String>) -> Result<(), String> {
        let Self { path, version, engine, .. } = self;
        let problem = match probe_results {
            Ok(results) if self.engine_for(&results) == *engine => None,
            Ok(_) => Some("was replaced by a version that computes other results".into()),
            Err(reason) => Some(reason),
        };
        self.is_lost.store(problem.is_some(), Ordering::Relaxed);
        problem.map_or(Ok(()), |reason| {
            let path = path.display();
            Err(format!(
                "{path} {reason}: restore Node.js {version}, which the rules on {engine} need"
            ))
        })
    }

    fn stop_if_needed(&self, bundle: &Bundle, message: &str) {
        if let Some(stop) = ON_LOSS.get()
            && !is_available(&self.engine)
            && IS_NEEDED.get().is_none_or(|is_needed| is_needed(bundle))
        {
            stop(message);
        }
    }
}

/// Runs a command to its end, with at most one frame as its input. After the timeout, it is killed with its children.
fn output_of(command: &mut Command, frame: Option<&[u8]>, timeout: Duration) -> io::Result<Output> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.process_group(0).spawn()?;
    let group = Pid::from_child(&child);
    let (running, ended) = mpsc::channel::<()>();
    let watchdog = std::thread::Builder::new().name("nodejs-probe".into()).spawn(move || {
        ended.recv_timeout(timeout) == Err(mpsc::RecvTimeoutError::Timeout)
            && kill_process_group(group, Signal::KILL).is_ok()
    });
    if watchdog.is_err() {
        // Nothing could end it later.
        let _ = kill_process_group(group, Signal::KILL);
    }
    // If it does not read this, its output says why.
    let _ = child.stdin.take().zip(frame).map(|(input, frame)| frames::write(input, frame));
    let output = child.wait_with_output();
    drop(running);
    if watchdog?.join().unwrap_or(false) {
        let message = format!("no answer within {} s", timeout.as_secs());
        return Err(io::Error::new(io::ErrorKind::TimedOut, message));
    }
    output
}

/// Whether the system lacks the processes, memory or file descriptors to start any program.
fn is_shortage(error: &io::Error) -> bool {
    let shortages = [Errno::AGAIN, Errno::NOMEM, Errno::MFILE, Errno::NFILE];
    Errno::from_io_error(error).is_some_and(|it| shortages.contains(&it))
}

/// Returns the results of the probes, or why there are none.
fn results_of(output: io::Result<Output>) -> Result<Vec<u8>, String> {
    let output = output.map_err(|error| format!("cannot run rules: {error}"))?;
    let results = frames::read(&output.stdout[..]).ok().flatten();
    results.ok_or_else(|| format!("cannot run rules: {}", failure_of(&output)))
}

fn stamp_of(path: &Path) -> Stamp {
    path.metadata().ok().map(|it| (it.ino(), it.ctime(), it.ctime_nsec()))
}

/// Returns the scripts that a runner evaluates, by name.
pub(crate) fn scripts() -> Json {
    let own = [
        ("node-globals", include_str!("js/node-globals.js")),
        ("probes", include_str!("js/probes.js")),
    ];
    json!(interpreter::SCRIPTS.into_iter().chain(own).collect::<BTreeMap<_, _>>())
}

/// Describes how an executable has failed.
fn failure_of(Output { status, stderr, .. }: &Output) -> String {
    if status.signal().is_some() && std::env::var_os("INVOCATION_ID").is_some() {
        return format!(
            "{status}. Under systemd, it needs MemoryDenyWriteExecute=false (docs/install.md)"
        );
    }
    if status.signal() == Some(Signal::SEGV.as_raw()) {
        return format!("{status}. The file may be damaged, or `ulimit -s` below 8 MiB");
    }
    let text = String::from_utf8_lossy(stderr);
    let line = text.lines().find(|line| !line.trim().is_empty());
    line.map_or_else(|| status.to_string(), |line| format!("{status}: {line:.200}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_hangs_is_killed_with_its_children() {
        let mut command = Command::new("sh");
        command.args(["-c", "sleep 1000; exit"]);
        let error = output_of(&mut command, None, Duration::from_millis(50)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
