//! A node under test: successive server processes on one data directory, with fixed ports.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::process::Signal;

use super::clock::NodeClock;
use super::containers::Container;
use super::disk::{NodeDisk, clear_dir};
use super::host::Host;
use super::ports::ReservedPort;
use super::process::{Process, resource_usage};
use crate::error::{ErrorContext as _, HarnessError};
use crate::record::log::NodeLog;

/// Client port of a node inside a container.
const CONTAINER_PORT: u16 = 8102;
/// Timeout for a started node to become ready, which includes waiting for its peers.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Launch configuration of a node, used for every start.
pub(crate) struct LaunchConfig {
    pub(crate) binary: PathBuf,
    pub(crate) host: Host,
    pub(crate) http: ReservedPort,
    pub(crate) peers: ReservedPort,
    pub(crate) dir: PathBuf,
    pub(crate) env: Vec<(String, String)>,
}

/// A node of the cluster under test.
pub(crate) struct Node {
    config: LaunchConfig,
    log: NodeLog,
    disk: Option<NodeDisk>,
    clock: Option<NodeClock>,
    start_count: u32,
    process: Option<Process>,
    readers: Vec<JoinHandle<()>>,
}

impl Node {
    pub(crate) fn new(
        config: LaunchConfig,
        log: NodeLog,
        disk: Option<NodeDisk>,
        clock: Option<NodeClock>,
    ) -> Self {
        Self { config, log, disk, clock, start_count: 0, process: None, readers: Vec::new() }
    }

    /// Returns the node's client address.
    pub(crate) fn address(&self) -> SocketAddr {
        let port =
            self.config.host.as_container().map_or(self.config.http.number, |_| CONTAINER_PORT);
        SocketAddr::from((self.config.host.address, port))
    }

    /// Returns the node's container, if it has one.
    pub(crate) fn container(&self) -> Option<Container> {
        self.config.host.as_container().cloned()
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.config.dir
    }

    /// Wipes the node's directory and overrides the given settings for its next start.
    pub(crate) fn wipe(&mut self, settings: &[(&str, String)]) -> Result<(), HarnessError> {
        clear_dir(&self.config.dir).context("wipe a node's data directory")?;
        if let Some(disk) = &self.disk {
            disk.clear_image(&self.config.dir)?;
        }
        for (name, value) in &mut self.config.env {
            if let Some((_, new)) = settings.iter().find(|(key, _)| key == name) {
                value.clone_from(new);
            }
        }
        Ok(())
    }

    /// Returns the number of times that the node has been started.
    pub(crate) fn start_count(&self) -> u32 {
        self.start_count
    }

    /// Whether the node's current or latest process has logged this text.
    pub(crate) fn has_logged(&self, text: &str) -> bool {
        self.log.contains(self.start_count, text)
    }

    pub(crate) fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::id)
    }

    /// Starts the node without waiting for it to be ready.
    pub(crate) fn launch(&mut self) -> Result<(), HarnessError> {
        if self.process.is_some() {
            return Err(HarnessError::new("start a node", "it is already running"));
        }
        let LaunchConfig { binary, host, http, peers, dir, env } = &self.config;
        let mut command = Command::new(binary);
        command
            .args(["run", "--port", &http.number.to_string(), "--bind-host"])
            .args([host.address.to_string(), "--peer-bind".to_owned()])
            .args([format!("{}:{}", host.address, peers.number), "--data-dir".to_owned()])
            .arg(dir)
            .current_dir(dir)
            .env_clear()
            .envs(env.iter().map(|(name, value)| (name, value)));
        let disk = self.disk.iter().flat_map(|disk| disk.env(dir));
        let clock = self.clock.iter().flat_map(NodeClock::env);
        command.envs(merge_env(disk.chain(clock).chain(host.env())));
        let mut command = host.wrap_command(command);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let (process, streams) = Process::start(command).context("start the server")?;
        let process = process.in_container(host.as_container());
        self.start_count += 1;
        let (log, start_count) = (&self.log, self.start_count);
        self.readers =
            streams.out.map(|out| log.follow(start_count, "out", out)).into_iter().collect();
        self.readers.extend(streams.err.map(|err| log.follow(start_count, "err", err)));
        self.process = Some(process);
        Ok(())
    }

    /// Waits until the node logs that it is ready.
    pub(crate) async fn wait_until_ready(&mut self) -> Result<(), HarnessError> {
        let operation = format!("wait for node {}", self.config.dir.display());
        let logged_ready = tokio::time::timeout(READY_TIMEOUT, self.log.ready(self.start_count));
        let process = self.process.as_mut();
        let process = process.ok_or_else(|| HarnessError::new(&operation, "it was not started"))?;
        let reason = tokio::select! {
            logged_ready = logged_ready => match logged_ready {
                Ok(()) => return Ok(()),
                Err(_) => format!("it is not ready after {READY_TIMEOUT:?}"),
            },
            Some(status) = process.wait_timeout(READY_TIMEOUT) => format!("it exited: {status}"),
        };
        Err(HarnessError::new(
            operation,
            format!("{reason}. Its last log lines:\n{}", self.log.last_lines(self.start_count)),
        ))
    }

    /// Kills the process with SIGKILL, reaps it and drains its output. Returns `None` if it was not running.
    pub(crate) fn kill(&mut self) -> Option<ExitStatus> {
        let mut process = self.process.take()?;
        let status = process.kill().ok();
        self.drain_output();
        status
    }

    /// Sends SIGTERM and waits for the process to exit. Kills it on timeout.
    pub(crate) async fn terminate(&mut self, timeout: Duration) -> Option<ExitStatus> {
        let process = self.process.as_mut()?;
        let signalled = process.signal(Signal::TERM).is_ok();
        let status =
            if signalled { process.wait_timeout(timeout).await } else { process.try_wait() };
        self.kill();
        status
    }

    /// Waits for the process to exit on its own. Returns `None` on timeout.
    pub(crate) async fn wait_for_exit(&mut self, timeout: Duration) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.wait_timeout(timeout).await?;
        self.clean_up_after_exit();
        Some(status)
    }

    /// Returns the exit status if the process has exited on its own.
    pub(crate) fn try_exit_status(&mut self) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.try_wait()?;
        self.clean_up_after_exit();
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
    pub(crate) fn disk(&self) -> Option<&NodeDisk> {
        self.disk.as_ref()
    }

    /// Returns the node's adjustable clock, if it has one.
    pub(crate) fn clock(&self) -> Option<&NodeClock> {
        self.clock.as_ref()
    }

    /// Returns the resident memory in KiB and the number of open files.
    pub(crate) fn resource_usage(&self) -> Option<(u64, u64)> {
        if self.container().is_some() {
            // The process is only visible in the engine's PID namespace.
            return None;
        }
        resource_usage(self.pid()?)
    }

    fn clean_up_after_exit(&mut self) {
        self.process = None;
        self.drain_output();
    }

    fn drain_output(&mut self) {
        for reader in self.readers.drain(..) {
            let _ = reader.join();
        }
    }
}

/// Merges environment variables. Values of a repeated name, such as `LD_PRELOAD`, are joined with colons.
fn merge_env(
    parts: impl Iterator<Item = (&'static str, PathBuf)>,
) -> BTreeMap<&'static str, PathBuf> {
    let mut env: BTreeMap<_, PathBuf> = BTreeMap::new();
    for (name, value) in parts {
        let before = env.get(name);
        let both = before.map(|first| format!("{}:{}", first.display(), value.display()));
        env.insert(name, both.map_or(value, PathBuf::from));
    }
    env
}
