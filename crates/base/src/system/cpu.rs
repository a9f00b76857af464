//! CPU usage of this process, as a fraction of the time between two samples.

use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

/// Returns the CPU time used so far, in user and system mode.
pub fn used() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}

/// Holds the previous sample.
#[derive(Default)]
pub struct CpuSampler(Option<(Instant, Duration)>);

impl CpuSampler {
    /// Returns the usage in percent of one core since the last call, or since the process started serving.
    pub fn percent(&mut self, used: Duration, uptime: Duration) -> f64 {
        let (elapsed, used_before) = match self.0 {
            Some((at, used)) => (at.elapsed(), used),
            None => (uptime, Duration::ZERO),
        };
        self.0 = Some((Instant::now(), used));
        let used = used.saturating_sub(used_before).as_secs_f64();
        // The first sample may be taken immediately after the start.
        100.0 * used / elapsed.as_secs_f64().max(0.001)
    }
}
