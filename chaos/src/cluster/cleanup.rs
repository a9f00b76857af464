//! Removes a run's temporary files and cgroups if this program is killed.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use super::{containers, disk};
use crate::error::{ErrorContext as _, HarnessError};

/// Script that waits for the pipe from this program to close, gives the writing processes time to be killed, and then
/// removes the files.
const CLEANUP_SCRIPT: &str = "read -r _; sleep 1; rm -rf -- \"$@\"
find /sys/fs/cgroup -depth -type d -path \"*/$0*\" -exec rmdir {} +";

/// Guard process that cleans up when this program ends, unless it is cancelled.
pub(crate) struct CleanupGuard {
    guard: Child,
}

impl CleanupGuard {
    /// Starts the guard for the nodes' data and the libraries compiled for them.
    pub(crate) fn start(data: &Path) -> Result<Self, HarnessError> {
        let guard = Command::new("/bin/sh")
            .args(["-c", CLEANUP_SCRIPT, &containers::cgroup()])
            .args([data, &disk::libraries_dir()])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn();
        Ok(Self { guard: guard.context("start the cleanup guard")? })
    }

    /// Leaves the cleanup to each resource's owner.
    pub(crate) fn cancel(mut self) {
        let _ = self.guard.kill();
        let _ = self.guard.wait();
    }
}

impl Drop for CleanupGuard {
    /// The nodes of an interrupted run write files until this program ends, so the pipe stays open until then.
    fn drop(&mut self) {
        std::mem::forget(self.guard.stdin.take());
    }
}
