//! A child process that is only signalled by its exact pid and never outlives this program.
//!
//! Each child leads its own process group, so that Ctrl-C in a terminal reaches only this program. A small guard
//! process waits for a pipe from this program to close, which happens however the program exits, and then kills the
//! child's group.

use std::fs;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::containers::Container;
use crate::error::HarnessError;

/// Interval for polling whether a process has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Timeout for the attached `docker` process to exit after its container is killed.
const ATTACHED_EXIT_TIMEOUT: Duration = Duration::from_secs(10);
const GUARD_SCRIPT: &str = "read -r _; kill -s KILL -- \"-$0\"";

/// A running child process. Dropping it kills and reaps the process.
pub(crate) struct Process {
    child: Child,
    /// The container that runs the real process. The child is then only the attached `docker` client.
    container: Option<Container>,
    guard: Child,
    exit_status: Option<ExitStatus>,
}

/// A child's piped output streams.
pub(crate) struct Streams {
    pub(crate) out: Option<std::process::ChildStdout>,
    pub(crate) err: Option<std::process::ChildStderr>,
}

impl Process {
    /// Spawns the command, and returns the process and any piped streams.
    pub(crate) fn start(mut command: Command) -> io::Result<(Self, Streams)> {
        command.stdin(Stdio::null()).process_group(0);
        let mut child = command.spawn()?;
        let guard = Command::new("/bin/sh")
            .args(["-c", GUARD_SCRIPT, &child.id().to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn();
        let guard = match guard {
            Ok(guard) => guard,
            Err(error) => {
                let _ = child.kill();
                let _ = child.wait();
                return Err(error);
            }
        };
        let streams = Streams { out: child.stdout.take(), err: child.stderr.take() };
        Ok((Self { child, container: None, guard, exit_status: None }, streams))
    }

    /// Associates the process with a container, to which signals are then sent.
    pub(crate) fn in_container(mut self, container: Option<&Container>) -> Self {
        self.container = container.cloned();
        self
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal, unless the process has been reaped and its pid may have been reused.
    pub(crate) fn signal(&mut self, signal: Signal) -> io::Result<()> {
        if self.try_wait().is_some() {
            return Err(io::ErrorKind::NotFound.into());
        }
        if let Some(container) = &self.container {
            return tokio::task::block_in_place(|| signal_container(container, signal))
                .map_err(io::Error::other);
        }
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
        let pid = pid.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(kill_process(pid, signal)?)
    }

    /// Returns the exit status if the process has exited.
    pub(crate) fn try_wait(&mut self) -> Option<ExitStatus> {
        if self.exit_status.is_none()
            && let Ok(Some(status)) = self.child.try_wait()
        {
            self.stop_guard();
            self.exit_status = Some(status);
        }
        self.exit_status
    }

    /// Kills and reaps the process.
    pub(crate) fn kill(&mut self) -> io::Result<ExitStatus> {
        if let Some(status) = self.try_wait() {
            return Ok(status);
        }
        let Some(container) = &self.container else {
            return self.kill_child();
        };
        // SIGKILL stops the container shortly, whatever state it is in.
        let signalled = container.signal("KILL").is_ok();
        let started_at = Instant::now();
        while signalled && started_at.elapsed() < ATTACHED_EXIT_TIMEOUT {
            if let Some(status) = self.try_wait() {
                return Ok(status);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        self.kill_child()
    }

    fn kill_child(&mut self) -> io::Result<ExitStatus> {
        self.child.kill()?;
        // Stop the guard before the pid that it would kill can be reused.
        self.stop_guard();
        let status = self.child.wait()?;
        self.exit_status = Some(status);
        Ok(status)
    }

    /// Waits for the process to exit. Returns `None` on timeout.
    pub(crate) async fn wait_timeout(&mut self, timeout: Duration) -> Option<ExitStatus> {
        let ended = async {
            loop {
                if let Some(status) = self.try_wait() {
                    return status;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(timeout, ended).await.ok()
    }

    /// Whether the kernel reports the process as stopped. SIGSTOP takes effect asynchronously.
    pub(crate) fn is_stopped(&self) -> bool {
        match &self.container {
            Some(container) => container.is_paused(),
            None => state(self.child.id()) == Some('T'),
        }
    }

    fn stop_guard(&mut self) {
        let _ = self.guard.kill();
        let _ = self.guard.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.kill();
        self.stop_guard();
    }
}

fn signal_container(container: &Container, signal: Signal) -> Result<(), HarnessError> {
    match signal {
        Signal::STOP => container.pause(true),
        Signal::CONT => container.pause(false),
        Signal::TERM => container.signal("TERM"),
        _ => container.signal("KILL"),
    }
}

/// Returns the process's state letter from `/proc`.
fn state(pid: u32) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The process name before it can contain any characters.
    stat.rsplit_once(") ")?.1.chars().next()
}

/// Returns the resident memory in KiB and the number of open files, or `None` if the process does not exist.
pub(crate) fn resource_usage(pid: u32) -> Option<(u64, u64)> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with("VmRSS:"))?;
    let resident = line.split_whitespace().nth(1)?.parse().ok()?;
    let files = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count();
    Some((resident, u64::try_from(files).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sleeper() -> Process {
        let mut command = Command::new("/bin/sleep");
        command.arg("600").stdout(Stdio::null()).stderr(Stdio::null());
        Process::start(command).expect("spawn sleep").0
    }

    #[tokio::test]
    async fn process_can_be_stopped_and_resumed() {
        let mut process = sleeper();
        process.signal(Signal::STOP).expect("the process is running");
        let stopped = async {
            while !process.is_stopped() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(5), stopped).await.expect("the process stops");
        process.signal(Signal::CONT).expect("the process exists");
        assert!(process.try_wait().is_none());
    }

    #[test]
    fn reaped_process_is_never_signalled() {
        let mut process = sleeper();
        process.kill().expect("the process is running");
        let error = process.signal(Signal::TERM).expect_err("the process was reaped");
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn drop_kills_the_process_and_its_guard() {
        let process = sleeper();
        let (child, guard) = (process.id(), process.guard.id());
        drop(process);
        assert_eq!((state(child), state(guard)), (None, None));
    }
}
