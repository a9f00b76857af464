//! A node under test: successive server processes on one data directory, with fixed ports.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::process::Signal;

use super::clock::Clock;
use super::containers::Container;
use super::disk::{Disk, empty};
use super::host::Host;
use super::ports::Port;
use super::process::{Process, footprint};
use crate::broken::{Broken, Doing as _};
use crate::record::log::Log;

/// Client port of a node inside a container.
const INSIDE_PORT: u16 = 8102;
/// Timeout for a started node to become ready, which includes waiting for its peers.
const READY_PATIENCE: Duration = Duration::from_secs(60);

/// Launch configuration of a node, used for every start.
pub(crate) struct Place {
    pub(crate) binary: PathBuf,
    pub(crate) host: Host,
    pub(crate) http: Port,
    pub(crate) peers: Port,
    pub(crate) folder: PathBuf,
    pub(crate) env: Vec<(String, String)>,
}

/// A node of the cluster under test.
pub(crate) struct Node {
    place: Place,
    log: Log,
    disk: Option<Disk>,
    clock: Option<Clock>,
    life: u32,
    process: Option<Process>,
    readers: Vec<JoinHandle<()>>,
}

impl Node {
    pub(crate) fn new(place: Place, log: Log, disk: Option<Disk>, clock: Option<Clock>) -> Self {
        Self { place, log, disk, clock, life: 0, process: None, readers: Vec::new() }
    }

    /// Returns the node's client address.
    pub(crate) fn address(&self) -> SocketAddr {
        let port = self.place.host.as_container().map_or(self.place.http.number, |_| INSIDE_PORT);
        SocketAddr::from((self.place.host.address, port))
    }

    /// Returns the node's container, if it has one.
    pub(crate) fn container(&self) -> Option<Container> {
        self.place.host.as_container().cloned()
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.place.folder
    }

    /// Wipes the node's directory and overrides the given settings for its next start.
    pub(crate) fn is_wiped(&mut self, settings: &[(&str, String)]) -> Result<(), Broken> {
        empty(&self.place.folder).doing("wipe a node's data directory")?;
        if let Some(disk) = &self.disk {
            disk.forget(&self.place.folder)?;
        }
        for (name, value) in &mut self.place.env {
            if let Some((_, new)) = settings.iter().find(|(of, _)| of == name) {
                value.clone_from(new);
            }
        }
        Ok(())
    }

    /// Returns the number of times that the node has been started.
    pub(crate) fn life(&self) -> u32 {
        self.life
    }

    /// Whether the node's current or latest process has logged this text.
    pub(crate) fn has_said(&self, words: &str) -> bool {
        self.log.says(self.life, words)
    }

    pub(crate) fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::id)
    }

    /// Starts the node without waiting for it to be ready.
    pub(crate) fn launch(&mut self) -> Result<(), Broken> {
        if self.process.is_some() {
            return Err(Broken::new("start a node", "it is already running"));
        }
        let Place { binary, host, http, peers, folder, env } = &self.place;
        let mut command = Command::new(binary);
        command
            .args(["run", "--port", &http.number.to_string(), "--bind-host"])
            .args([host.address.to_string(), "--peer-bind".to_owned()])
            .args([format!("{}:{}", host.address, peers.number), "--data-dir".to_owned()])
            .arg(folder)
            .current_dir(folder)
            .env_clear()
            .envs(env.iter().map(|(name, value)| (name, value)));
        let disk = self.disk.iter().flat_map(|disk| disk.env(folder));
        let clock = self.clock.iter().flat_map(Clock::env);
        command.envs(joined(disk.chain(clock).chain(host.env())));
        let mut command = host.inside(command);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let (process, streams) = Process::start(command).doing("start the server")?;
        let process = process.within(host.as_container());
        self.life += 1;
        let (log, life) = (&self.log, self.life);
        self.readers = streams.out.map(|out| log.follow(life, "out", out)).into_iter().collect();
        self.readers.extend(streams.err.map(|err| log.follow(life, "err", err)));
        self.process = Some(process);
        Ok(())
    }

    /// Waits until the node logs that it is ready.
    pub(crate) async fn ready(&mut self) -> Result<(), Broken> {
        let doing = format!("wait for node {}", self.place.folder.display());
        let ready = tokio::time::timeout(READY_PATIENCE, self.log.ready(self.life));
        let process = self.process.as_mut();
        let process = process.ok_or_else(|| Broken::new(&doing, "it was not started"))?;
        let why = tokio::select! {
            ready = ready => match ready {
                Ok(()) => return Ok(()),
                Err(_) => format!("it is not ready after {READY_PATIENCE:?}"),
            },
            Some(status) = process.end_within(READY_PATIENCE) => format!("it exited: {status}"),
        };
        Err(Broken::new(
            doing,
            format!("{why}. Its last log lines:\n{}", self.log.last_words(self.life)),
        ))
    }

    /// Kills the process with SIGKILL, reaps it and drains its output. Returns `None` if it was not running.
    pub(crate) fn kill(&mut self) -> Option<ExitStatus> {
        let mut process = self.process.take()?;
        let status = process.kill().ok();
        self.read_out();
        status
    }

    /// Sends SIGTERM and waits for the process to exit. Kills it on timeout.
    pub(crate) async fn terminate(&mut self, patience: Duration) -> Option<ExitStatus> {
        let process = self.process.as_mut()?;
        let asked = process.signal(Signal::TERM).is_ok();
        let status = if asked { process.end_within(patience).await } else { process.has_ended() };
        self.kill();
        status
    }

    /// Waits for the process to exit on its own. Returns `None` on timeout.
    pub(crate) async fn dies_within(&mut self, patience: Duration) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.end_within(patience).await?;
        self.bury();
        Some(status)
    }

    /// Returns the exit status if the process has exited on its own.
    pub(crate) fn has_died(&mut self) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.has_ended()?;
        self.bury();
        Some(status)
    }

    /// Pauses the process with SIGSTOP. Returns true once the kernel reports it as stopped.
    pub(crate) async fn pause(&mut self) -> bool {
        let Some(process) = &mut self.process else { return false };
        if process.signal(Signal::STOP).is_err() {
            return false;
        }
        for _ in 0..50 {
            if process.is_stopped() {
                return true;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        false
    }

    /// Resumes the process with SIGCONT.
    pub(crate) fn unpause(&mut self) -> bool {
        self.process.as_mut().is_some_and(|process| process.signal(Signal::CONT).is_ok())
    }

    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Returns the node's simulated disk, if it has one.
    pub(crate) fn disk(&self) -> Option<&Disk> {
        self.disk.as_ref()
    }

    /// Returns the node's adjustable clock, if it has one.
    pub(crate) fn clock(&self) -> Option<&Clock> {
        self.clock.as_ref()
    }

    /// Returns the resident memory in KiB and the number of open files.
    pub(crate) fn footprint(&self) -> Option<(u64, u64)> {
        if self.container().is_some() {
            // The process is only visible in the engine's PID namespace.
            return None;
        }
        footprint(self.pid()?)
    }

    fn bury(&mut self) {
        self.process = None;
        self.read_out();
    }

    fn read_out(&mut self) {
        for reader in self.readers.drain(..) {
            let _ = reader.join();
        }
    }
}

/// Merges environment variables. Values of a repeated name, such as `LD_PRELOAD`, are joined with colons.
fn joined(parts: impl Iterator<Item = (&'static str, PathBuf)>) -> BTreeMap<&'static str, PathBuf> {
    let mut env: BTreeMap<_, PathBuf> = BTreeMap::new();
    for (name, value) in parts {
        let before = env.get(name);
        let both = before.map(|first| format!("{}:{}", first.display(), value.display()));
        env.insert(name, both.map_or(value, PathBuf::from));
    }
    env
}
