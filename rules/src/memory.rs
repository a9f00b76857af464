//! The memory limit of a runner.
//!
//! Rules can catch the interpreter's out-of-memory exception and continue, with a result that depends on the other
//! battles in the runner. So a runner process measures its own memory after each call, and the interpreter fails
//! allocations only well above the limit. A call that starts within the limit therefore sees that exception only if it
//! needs more than half the limit by itself.

use std::time::Duration;

use serverv2_platform::process::{DataSize, Memory};

/// Minimum CPU time of a call for the peak to be checked. The peak is slower to read than the current size, and a
/// shorter call cannot have filled much memory.
const PEAK_CHECK_FROM: Duration = Duration::from_millis(5);

/// Measures the memory that this process has allocated since the meter was created.
pub(crate) struct MemoryMeter {
    /// `None` if the process does other work too, or the system cannot measure it.
    data: Option<DataSize>,
    limit: usize,
    data_at_start: usize,
    resident_at_start: u64,
}

impl MemoryMeter {
    pub(crate) fn new(limit: usize, is_own_process: bool) -> Self {
        let data = is_own_process.then(DataSize::open).flatten();
        let resident_at_start = Memory::own().map_or(0, |it| it.resident);
        let meter = Self { data, limit, data_at_start: 0, resident_at_start };
        Self { data_at_start: meter.used(), ..meter }
    }

    /// Returns the size at which the interpreter itself fails allocations.
    pub(crate) fn hard_limit(&self) -> usize {
        if self.data.is_some() { self.limit.saturating_add(self.limit / 2) } else { self.limit }
    }

    /// Bytes allocated now; 0 if that is unknown.
    pub(crate) fn used(&self) -> usize {
        self.data.as_ref().and_then(DataSize::bytes).unwrap_or(0).saturating_sub(self.data_at_start)
    }

    /// Returns whether a call that took `cpu` and left `used` bytes allocated exceeded the limit.
    pub(crate) fn is_exceeded(&self, used: usize, cpu: Duration) -> bool {
        let peak = || Memory::own().and_then(|it| it.peak).unwrap_or(0);
        used > self.limit
            || self.data.is_some()
                && cpu >= PEAK_CHECK_FROM
                && peak().saturating_sub(self.resident_at_start) > self.limit as u64
    }
}
