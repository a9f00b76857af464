//! Runs a server as an operator would: the real binary, in its own process, with a temporary directory.
//!
//! The process is killed and reaped when its handle is dropped, even if the test fails. It is also killed when the test
//! process is killed (a small guard process waits for its pipe to close). The environment contains only what the test
//! sets, so the host's settings have no effect. A server panic fails the test that started it.

mod child;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use serde_json::Value;

use self::child::Process;
use super::disk::FaultyDisk;
use super::log::Log;
use super::powercut::PowerCut;
use super::{DEADLINE, eventually};

/// Appears in every panic message: the server's own, and the standard library's before logging is set up.
const PANIC: &str = "panicked";
/// Logged after a panic in a battle engine was caught. The panic itself has its own log line, which is checked instead.
const PANIC_CAUGHT: &str = "the engine panicked";

/// Returns the absolute path of the server under test: `SERVERV2_BIN` if it is set, or else the binary that cargo built.
pub(crate) fn binary() -> &'static Path {
    static BINARY: LazyLock<PathBuf> = LazyLock::new(|| {
        let chosen = std::env::var_os("SERVERV2_BIN").filter(|path| !path.is_empty());
        let path = chosen.map_or_else(|| env!("CARGO_BIN_EXE_serverv2").into(), PathBuf::from);
        path.canonicalize().unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    });
    &BINARY
}

/// Returns whether the server under test was built with fail points. A release build has none.
fn has_failpoints() -> bool {
    static FOUND: LazyLock<bool> = LazyLock::new(|| {
        let bytes = std::fs::read(binary()).expect("read the server");
        memchr::memmem::find(&bytes, b"FAILPOINTS").is_some()
    });
    *FOUND
}

/// Options for starting a server.
#[derive(Clone, Default)]
pub(crate) struct Options {
    /// `run` instead of `dev`.
    production: bool,
    env: Vec<(String, String)>,
    args: Vec<String>,
    /// Whether to use a disk that can lose unsynced writes.
    power_loss_disk: bool,
    /// Panics whose message contains one of these strings are left to the caller.
    may_panic: &'static [&'static str],
    /// Whether to use a disk with fault injection.
    faulty_disk: bool,
    /// Resource limits, as `ulimit` arguments.
    limits: Vec<String>,
    /// Another build of the server.
    binary: Option<PathBuf>,
}

impl Options {
    /// Plays these scripted rules. Also returns the directory of their pack, which must outlive the server's start.
    pub(crate) fn with_rules(self, rules: &str) -> (Self, tempfile::TempDir) {
        let pack = tempfile::tempdir().expect("create a directory");
        let manifest = r#"{"id": "short", "version": "1", "rules": "rules.js"}"#;
        for (name, text) in [("pack.json", manifest), ("rules.js", rules)] {
            std::fs::write(pack.path().join(name), text).expect("write the pack file");
        }
        (self.env("PACKS_DIR", pack.path().to_str().expect("the path is valid UTF-8")), pack)
    }

    /// Puts the data directory on a disk that supports [`Server::roll_back_disk`].
    pub(crate) fn on_power_loss_disk(mut self) -> Self {
        self.power_loss_disk = true;
        self
    }

    /// Tolerates panics whose message contains one of these strings. The caller checks for them with
    /// [`Server::has_logged`].
    pub(crate) fn may_panic(mut self, pattern: &'static [&'static str]) -> Self {
        self.may_panic = pattern;
        self
    }

    /// Puts the data directory on a disk into which [`Server::disk`] can inject faults.
    pub(crate) fn on_faulty_disk(mut self) -> Self {
        self.faulty_disk = true;
        self
    }

    /// Starts with `run` instead of `dev`.
    pub(crate) fn production(mut self) -> Self {
        self.production = true;
        self
    }

    /// Sets an environment variable.
    pub(crate) fn env(mut self, name: &str, value: &str) -> Self {
        if matches!(name, "FAILPOINTS" | "SERVERV2_PRETEND_LEVEL") {
            assert!(
                has_failpoints(),
                "this test needs a server with fail points; see docs/testing.md"
            );
        }
        self.env.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Sets the soft limit on open files.
    pub(crate) fn open_files(mut self, limit: u32) -> Self {
        self.limits.push(format!("-Sn {limit}"));
        self
    }

    /// Sets the soft and hard limits on open files.
    pub(crate) fn open_files_at_most(mut self, limit: u32) -> Self {
        self.limits.push(format!("-n {limit}"));
        self
    }

    /// Limits the process's writable memory. It dies if it needs more.
    pub(crate) fn memory_mib(mut self, limit: u32) -> Self {
        self.limits.push(format!("-d {}", limit * 1024));
        self
    }

    /// Adds an argument after `dev`.
    pub(crate) fn arg(mut self, arg: &str) -> Self {
        self.args.push(arg.to_owned());
        self
    }

    /// Returns a server that is not started yet, on an existing directory.
    pub(crate) fn with_dir(self, dir: tempfile::TempDir) -> Server {
        let disk = self.power_loss_disk.then(PowerCut::new);
        Server { options: self, dir, disk, faulty: None, process: None }
    }

    /// Runs another build of the server.
    pub(crate) fn binary(mut self, binary: &Path) -> Self {
        self.binary = Some(binary.to_owned());
        self
    }

    /// Starts the server and waits until it prints its `READY` line.
    pub(crate) async fn start(self) -> Server {
        let mut server = self.launch();
        server.until_ready().await;
        server
    }

    /// Starts the server without waiting for it to become ready.
    pub(crate) fn launch(self) -> Server {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let disk = self.power_loss_disk.then(PowerCut::new);
        let faulty = self.faulty_disk.then(FaultyDisk::new);
        let mut server = Server { options: self, dir, disk, faulty, process: None };
        server.start_again();
        server
    }

    /// Runs a server whose startup must fail, and returns its output.
    pub(crate) async fn run_to_exit(self) -> Output {
        let command = if self.production { "run" } else { "dev" };
        let mut args = vec![command, "--port", "0", "--data-dir", "."];
        args.extend(self.args.iter().map(String::as_str));
        let env: Vec<_> = self.env.iter().map(|(name, value)| (&**name, &**value)).collect();
        run_to_exit(&args, &env).await
    }
}

/// A server process and its data directory.
pub(crate) struct Server {
    options: Options,
    dir: tempfile::TempDir,
    disk: Option<PowerCut>,
    faulty: Option<FaultyDisk>,
    process: Option<Process>,
}

impl Server {
    /// Starts `serverv2 dev` with default settings, a free port and a temporary directory.
    pub(crate) async fn start() -> Self {
        Options::default().start().await
    }

    /// Returns options with one environment variable set.
    pub(crate) fn with(name: &str, value: &str) -> Options {
        Options::default().env(name, value)
    }

    /// Returns the HTTP socket address.
    pub(crate) fn address(&self) -> SocketAddr {
        address_of(&self.ready()["http"])
    }

    /// Returns the JSON of the `READY` line.
    pub(crate) fn ready(&self) -> &Value {
        &self.process().ready
    }

    /// Returns the data directory.
    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the process id.
    pub(crate) fn pid(&self) -> u32 {
        self.process().child.id()
    }

    /// Returns the resident memory in KiB, as reported by the kernel.
    pub(crate) fn resident_kib(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid()))
            .expect("the server is running");
        let line = status
            .lines()
            .find(|line| line.starts_with("VmRSS:"))
            .expect("the kernel reports VmRSS");
        line.split_whitespace().nth(1).and_then(|kib| kib.parse().ok()).expect("VmRSS is a number")
    }

    /// Returns the soft limit on open files, as reported by the kernel.
    pub(crate) fn open_files_max(&self) -> String {
        let limits = std::fs::read_to_string(format!("/proc/{}/limits", self.pid()))
            .expect("the server is running");
        let line = limits.lines().find(|line| line.starts_with("Max open files"));
        line.and_then(|line| line.split_whitespace().nth(3)).unwrap_or_default().to_owned()
    }

    /// Waits for a log line that contains this text, and returns it. It may arrive after the corresponding response.
    pub(crate) async fn wait_for_log(&self, text: &str) -> String {
        let find = async || self.process().log.find(|line| line.contains(text));
        let line = eventually(&format!("log line with {text:?}"), find, Option::is_some).await;
        line.expect("the line was found")
    }

    /// Returns whether any log line so far contains this text.
    pub(crate) fn has_logged(&self, text: &str) -> bool {
        self.process().log.find(|line| line.contains(text)).is_some()
    }

    /// Returns whether the server has logged a panic since it was started.
    pub(crate) fn has_panicked(&self) -> bool {
        self.has_logged(PANIC)
    }

    /// Returns whether the process has exited by itself.
    #[allow(dead_code, reason = "only used by the soak test")]
    pub(crate) fn has_exited(&mut self) -> bool {
        let process = self.process.as_mut().expect("the server was started");
        process.child.try_wait().expect("poll the child process").is_some()
    }

    /// Returns the captured output, which stays readable after the process exits.
    pub(crate) fn log(&self) -> Log {
        self.process().log.clone()
    }

    /// Returns whether the server was started and has not been stopped since.
    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Kills the server with `kill -9`, and reaps it.
    pub(crate) fn kill9(&mut self) {
        self.process.take().expect("the server is running").kill();
    }

    /// Simulates a power loss after the server has died, by rolling back its unsynced writes. Returns how many were
    /// rolled back.
    pub(crate) fn roll_back_disk(&self) -> usize {
        assert!(self.process.is_none(), "the server is still running");
        self.disk.as_ref().expect("the disk supports power loss").roll_back(self.dir.path())
    }

    /// Returns the fault-injecting disk of the data directory.
    pub(crate) fn disk(&self) -> &FaultyDisk {
        self.faulty.as_ref().expect("the disk supports fault injection")
    }

    /// Starts the server again with the same directory, on a different port.
    pub(crate) async fn restart(&mut self) {
        self.start_again();
        self.until_ready().await;
    }

    /// Waits until the server prints its `READY` line.
    pub(crate) async fn until_ready(&mut self) {
        let process = self.process.as_mut().expect("the server is running");
        process.ready = process.log.wait("the READY line", parse_ready).await;
    }

    /// Changes a setting for the next start.
    pub(crate) fn set_env(&mut self, name: &str, value: &str) {
        self.options.env.push((name.to_owned(), value.to_owned()));
    }

    /// Switches to the current build for the next start.
    pub(crate) fn upgrade(&mut self) {
        self.options.binary = None;
    }

    /// Starts the server again without waiting for it to become ready.
    pub(crate) fn start_again(&mut self) {
        assert!(self.process.is_none(), "the server is still running");
        let dir = self.dir.path();
        let power_loss = self.disk.iter().flat_map(|disk| disk.env(dir));
        let faulty = self.faulty.iter().flat_map(|disk| disk.env(dir));
        let mut disk: BTreeMap<_, PathBuf> = BTreeMap::new();
        for (name, value) in faulty.chain(power_loss) {
            // Fault injection comes first, so that a failed write does not reach the disk.
            let both =
                disk.get(name).map(|first| format!("{}:{}", first.display(), value.display()));
            disk.insert(name, both.map_or(value, PathBuf::from));
        }
        self.process = Some(Process::launch(&self.options, dir, disk));
    }

    /// Starts a replacement with the same settings and an empty directory. The old process must be dead.
    pub(crate) fn start_with_empty_dir(&mut self) {
        self.dir = tempfile::tempdir().expect("create a temporary directory");
        self.start_again();
    }

    /// Returns a copy of the data directory. The server must be dead.
    pub(crate) fn copy_dir(&self) -> tempfile::TempDir {
        assert!(!self.is_running(), "the server is still using its directory");
        let copy = tempfile::tempdir().expect("create a temporary directory");
        let mut cp = Command::new("cp");
        cp.arg("-a").arg(self.dir.path().join(".")).arg(copy.path());
        assert!(cp.status().expect("run cp").success(), "the data directory is copied");
        copy
    }

    /// Uses another data directory from the next start on, and returns the former one. The server must be dead.
    pub(crate) fn replace_dir(&mut self, dir: tempfile::TempDir) -> tempfile::TempDir {
        assert!(!self.is_running(), "the server is still using its directory");
        std::mem::replace(&mut self.dir, dir)
    }

    /// Swaps the data directories of two servers. Both must be dead.
    pub(crate) fn swap_dirs(&mut self, other: &mut Self) {
        assert!(!self.is_running() && !other.is_running(), "a server is still using its directory");
        std::mem::swap(&mut self.dir, &mut other.dir);
    }

    /// Sends SIGTERM and waits for the server to exit. The shutdown must be clean.
    pub(crate) async fn terminate(&mut self) -> ExitStatus {
        signal("TERM", self.pid());
        let (process, status) = self.reap().await;
        let late = process.log.find(|line| line.contains("timed out closing the data directory"));
        assert_eq!(late, None, "the data directory is closed in time");
        status
    }

    /// Waits until the server exits by itself.
    pub(crate) async fn wait_for_exit(&mut self) -> ExitStatus {
        self.reap().await.1
    }

    async fn reap(&mut self) -> (Process, ExitStatus) {
        let mut process = self.process.take().expect("the server is running");
        let started = Instant::now();
        loop {
            if let Some(status) = process.child.try_wait().expect("poll the child process") {
                return (process, status);
            }
            assert!(started.elapsed() < DEADLINE, "still running\n{}", process.log.tail());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Pauses the server with SIGSTOP. Its connections stay open.
    pub(crate) fn pause(&self) {
        signal("STOP", self.pid());
    }

    /// Resumes the server after [`Server::pause`].
    pub(crate) fn unpause(&self) {
        signal("CONT", self.pid());
    }

    fn process(&self) -> &Process {
        self.process.as_ref().expect("the server is running")
    }
}

/// Runs the binary until it exits and returns its output, for example to test invalid settings.
pub(crate) async fn run_to_exit(args: &[&str], env: &[(&str, &str)]) -> Output {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let mut command = Command::new(binary());
    command.args(args).current_dir(dir.path()).env_clear().envs(env.iter().copied());
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let child = command.spawn().expect("start the server binary");
    let pid = child.id();
    let ended = tokio::task::spawn_blocking(move || child.wait_with_output());
    match tokio::time::timeout(DEADLINE, ended).await {
        Ok(output) => output.expect("the waiting task does not panic").expect("read its output"),
        Err(_) => {
            signal("KILL", pid);
            panic!("{args:?} with {env:?} was expected to exit immediately but is still running");
        }
    }
}

/// Sends a signal to a child process.
pub(crate) fn signal(name: &str, pid: u32) {
    let status = Command::new("/bin/sh")
        .args(["-c", "kill -s \"$0\" -- \"$1\"", name, &pid.to_string()])
        .status();
    assert!(status.expect("sh can be started").success(), "kill -{name} {pid}");
}

/// Parses the machine-readable line that a server prints at startup: `READY {"http": URL, …}`.
fn parse_ready(line: &str) -> Option<Value> {
    serde_json::from_str(line.strip_prefix("READY ")?).ok()
}

/// Returns the socket address of a URL without a path.
pub(crate) fn address_of(url: &Value) -> SocketAddr {
    let address = url.as_str().and_then(|url| url.strip_prefix("http://")?.parse().ok());
    address.unwrap_or_else(|| panic!("{url} is not a server URL"))
}
