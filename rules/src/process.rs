//! The operating-system side of a runner: its process, and pipes that fail when the process hangs.

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::fd::AsFd;
use std::process::{Child, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::buffer::spare_capacity;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, retry_on_intr};
use serverv2_platform::process::ticks_if_idle;

use crate::budget::Permit;
use crate::usage;
use crate::watch::Watch;

/// Interval between checks of a process while a pipe is waiting for it.
const CHECK_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 250_000_000 };
/// A call in Node is looked at this often in each such interval.
const WATCHES_PER_CHECK: i64 = 10;
/// The interval between two such looks.
pub(crate) const WATCH_INTERVAL: Duration =
    Duration::from_nanos((CHECK_INTERVAL.tv_nsec / WATCHES_PER_CHECK).unsigned_abs());
/// The most that a pipe holds, in bytes.
pub(crate) const PIPE_BYTES: usize = 64 * 1024;
/// A process is considered hung if it is idle at this many consecutive checks, which takes 2 s. Checks are counted
/// instead of reading a clock, so a pause of this whole node counts as one check.
const IDLE_CHECKS_MAX: u32 = 8;

/// A runner's process. Can be inspected while a call is in progress.
pub(crate) struct Process {
    /// `None` for a runner in a thread.
    id: Option<u32>,
    child: Mutex<Option<Child>>,
    is_lost: AtomicBool,
    /// Returned when the process ends, because idle battles may refer to it for much longer.
    pub(crate) permit: Mutex<Option<Permit>>,
}

impl Process {
    pub(crate) fn new(child: Option<Child>) -> Self {
        let id = child.as_ref().map(Child::id);
        id.into_iter().for_each(usage::add_process);
        Self {
            id,
            child: Mutex::new(child),
            is_lost: AtomicBool::new(false),
            permit: Mutex::default(),
        }
    }

    pub(crate) fn id(&self) -> Option<u32> {
        self.id
    }

    /// Returns whether the process was discarded. Unlike [`Self::is_gone`], it makes no system call.
    pub(crate) fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    /// Returns whether the process has exited or was discarded.
    pub(crate) fn is_gone(&self) -> bool {
        if self.is_lost() {
            return true;
        }
        let has_exited =
            self.child.lock().as_mut().is_some_and(|child| !matches!(child.try_wait(), Ok(None)));
        if has_exited {
            self.discard();
        }
        has_exited
    }

    /// Kills the process after a failure, without waiting.
    pub(crate) fn discard(&self) {
        if let Some(child) = self.kill_as_lost() {
            reap(child);
        }
    }

    /// Like [`Self::discard`], for a process that has closed its pipes. Returns its exit status.
    pub(crate) fn discard_and_wait(&self) -> Option<ExitStatus> {
        self.kill_as_lost()?.wait().ok()
    }

    fn kill_as_lost(&self) -> Option<Child> {
        if !self.is_lost.swap(true, Ordering::Relaxed) {
            usage::count_restart();
        }
        self.kill()
    }

    fn kill(&self) -> Option<Child> {
        *self.permit.lock() = None;
        let mut child = self.child.lock().take()?;
        usage::remove_process(child.id());
        // It may have exited already.
        let _ = child.kill();
        Some(child)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(child) = self.kill() {
            reap(child);
        }
    }
}

/// Reaps a killed process in the background, because the kernel takes a while to free a large one.
fn reap(mut child: Child) {
    if matches!(child.try_wait(), Ok(None)) {
        // If the thread cannot be spawned, the child stays a zombie until this process exits.
        let _ = thread::Builder::new().name("rules-reaper".into()).spawn(move || child.wait());
    }
}

/// One end of a pipe to a runner. Fails with [`io::ErrorKind::TimedOut`] if the process hangs without using CPU.
pub(crate) struct Pipe<End> {
    end: End,
    process: Option<u32>,
    /// The limits of the call that is waited for, if the process does not enforce them itself.
    pub(crate) watch: Option<Watch>,
}

impl<End: AsFd> Pipe<End> {
    pub(crate) fn new(end: End, process: &Process) -> io::Result<Self> {
        rustix::io::ioctl_fionbio(&end, true)?;
        Ok(Self { end, process: process.id, watch: None })
    }

    /// Waits for at most [`CHECK_INTERVAL`].
    fn becomes_ready(&mut self, ready: PollFlags) -> io::Result<bool> {
        let rounds = if self.watch.is_some() { WATCHES_PER_CHECK } else { 1 };
        let interval = Timespec { tv_nsec: CHECK_INTERVAL.tv_nsec / rounds, ..CHECK_INTERVAL };
        for _ in 0..rounds {
            if retry_on_intr(|| poll(&mut [PollFd::new(&self.end, ready)], Some(&interval)))? > 0 {
                return Ok(true);
            }
            self.watch.as_mut().map_or(Ok(()), Watch::check)?;
        }
        Ok(false)
    }

    fn wait_until(&mut self, ready: PollFlags) -> io::Result<()> {
        let (mut idle_checks, mut last_ticks) = (0, None);
        while idle_checks < IDLE_CHECKS_MAX {
            if self.becomes_ready(ready)? {
                return Ok(());
            }
            let ticks = self.process.and_then(ticks_if_idle);
            idle_checks = if ticks.is_some() && ticks == last_ticks { idle_checks + 1 } else { 0 };
            last_ticks = ticks;
        }
        Err(io::ErrorKind::TimedOut.into())
    }
}

/// The pipe from a runner, and what has been read from it but not used.
pub(crate) struct Inbox {
    pub(crate) pipe: Pipe<PipeReader>,
    bytes: Vec<u8>,
    used: usize,
}

impl Inbox {
    pub(crate) fn new(pipe: Pipe<PipeReader>) -> Self {
        Self { pipe, bytes: Vec::new(), used: 0 }
    }

    pub(crate) fn buffered(&self) -> &[u8] {
        &self.bytes[self.used..]
    }

    pub(crate) fn poll_fd(&self) -> PollFd<'_> {
        PollFd::new(&self.pipe.end, PollFlags::IN)
    }

    /// Buffers what the pipe has, without waiting. Returns `false` at the end of the stream.
    pub(crate) fn fetch(&mut self) -> io::Result<bool> {
        self.bytes.drain(..std::mem::take(&mut self.used));
        if self.bytes.is_empty() {
            self.bytes.shrink_to(2 * PIPE_BYTES);
        }
        self.bytes.reserve(PIPE_BYTES);
        match rustix::io::read(&self.pipe.end, spare_capacity(&mut self.bytes)) {
            Err(Errno::AGAIN | Errno::INTR) => Ok(true),
            read => Ok(read? > 0),
        }
    }
}

impl Read for Inbox {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.buffered().is_empty() {
            self.pipe.wait_until(PollFlags::IN)?;
            if !self.fetch()? {
                return Ok(0);
            }
        }
        self.buffered().read(buffer).inspect(|count| self.used += count)
    }
}

impl Pipe<PipeWriter> {
    /// Writes as much as fits, without waiting.
    pub(crate) fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.end.write(bytes)
    }
}

impl Write for Pipe<PipeWriter> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            match self.end.write(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return result,
            }
            self.wait_until(PollFlags::OUT)?;
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
