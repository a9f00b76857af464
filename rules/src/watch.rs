//! Enforces the limits of a call in Node.js, which cannot measure its own CPU time while it runs the rules.

use std::io;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serverv2_platform::process::{Memory, limit_further_cpu, main_thread_clock};

/// CPU time, beyond twice its limit, after which a call that ignores its interruption is taken to be inside a built-in.
const KILL_AFTER: Duration = Duration::from_millis(500);

/// CPU time that a process may use after the last renewal of its lease.
const LEASE_SECONDS: u64 = 5;
const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

/// A limit on a process's CPU time that is raised while this process lives. If this one dies during a call that loops,
/// the kernel ends the other. A parent-death signal would instead depend on the thread that started it.
#[derive(Clone, Copy)]
pub(crate) struct Lease {
    process: u32,
    renewed_at: Option<Instant>,
}

impl Lease {
    pub(crate) fn new(process: u32) -> Self {
        Self { process, renewed_at: None }
    }

    fn pid(self) -> Option<Pid> {
        Pid::from_raw(self.process.try_into().ok()?)
    }

    fn renew(&mut self) {
        if self.renewed_at.is_some_and(|at| at.elapsed() < RENEWAL_INTERVAL) {
            return;
        }
        self.renewed_at = Some(Instant::now());
        limit_further_cpu(self.process, LEASE_SECONDS);
    }
}

/// The limit that a call has exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Excess {
    Time,
    Memory,
}

/// Watches one call.
pub(crate) struct Watch {
    pub(crate) lease: Lease,
    time_limit: Duration,
    /// Resident bytes at which the process is killed. V8's own limit leaves out buffers.
    resident_max: u64,
    /// The CPU time at the first check. Most calls return before it, and cost nothing here.
    cpu_at_first: Option<Duration>,
    pub(crate) excess: Option<Excess>,
}

impl Watch {
    pub(crate) fn new(mut lease: Lease, time_limit: Duration, resident_max: u64) -> Self {
        lease.renew();
        Self { lease, time_limit, resident_max, cpu_at_first: None, excess: None }
    }

    /// Interrupts a call that has used up its time. An error means that the process must be killed.
    pub(crate) fn check(&mut self) -> io::Result<()> {
        self.lease.renew();
        if Memory::of(self.lease.process).is_some_and(|it| it.resident > self.resident_max) {
            self.excess = Some(Excess::Memory);
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        let Some(cpu) = main_thread_clock(self.lease.process) else { return Ok(()) };
        let used = cpu.saturating_sub(*self.cpu_at_first.get_or_insert(cpu));
        if used > self.time_limit.saturating_mul(2).saturating_add(KILL_AFTER)
            && self.excess.is_some()
        {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        if used >= self.time_limit && self.excess.replace(Excess::Time).is_none() {
            kill_process(self.lease.pid().ok_or(io::ErrorKind::NotFound)?, Signal::INT)?;
        }
        Ok(())
    }
}
