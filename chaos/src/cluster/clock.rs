//! Per-node clocks that can be offset or sped up while the node runs, using `tests/faults/clock.c` preloaded into the
//! server. Requires a C compiler; without one, clock faults are skipped.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use tempfile::TempDir;

use super::disk::library;
use crate::error::{ErrorContext as _, HarnessError};

const SOURCE: &str = include_str!("../../../tests/faults/clock.c");
const SECOND: i64 = 1_000_000_000;
/// Size of one value in the control file.
const VALUE_BYTES: u64 = 8;
/// Maximum number of fast periods that the library supports.
const PERIODS_MAX: u64 = 31;

/// The clocks of one node.
pub(crate) struct NodeClock {
    dir: TempDir,
    /// Number of fast periods so far.
    periods: AtomicU64,
}

impl NodeClock {
    /// Creates a clock that shows the correct time.
    pub(crate) fn new() -> Result<Self, HarnessError> {
        let dir = tempfile::tempdir().context("create a directory for a clock")?;
        let clock = Self { dir, periods: AtomicU64::new(0) };
        let numbers = usize::try_from(VALUE_BYTES * (1 + 2 * PERIODS_MAX)).unwrap_or_default();
        fs::write(clock.file(), vec![0; numbers]).context("create a clock")?;
        Ok(clock)
    }

    /// Returns the environment variables that the server needs.
    pub(crate) fn env(&self) -> [(&'static str, PathBuf); 2] {
        static LIBRARY: OnceLock<PathBuf> = OnceLock::new();
        let library = LIBRARY.get_or_init(|| library::compiled("clock", SOURCE));
        [("LD_PRELOAD", library.clone()), ("CLOCK_OFFSET", self.file())]
    }

    /// Sets the wall clock's offset from the correct time.
    pub(crate) fn set_offset(&self, seconds: i64) -> Result<(), HarnessError> {
        self.write(0, seconds * SECOND)
    }

    /// Makes all the node's clocks run at 1.5 times normal speed until [`Self::restore_speed`]. Returns false if the
    /// limit on fast periods is reached.
    pub(crate) fn speed_up(&self) -> Result<bool, HarnessError> {
        let period = self.periods.load(Ordering::Relaxed);
        if period >= PERIODS_MAX {
            return Ok(false);
        }
        // The library ignores a period that has no end, so write the start first.
        self.write(1 + 2 * period, monotonic())?;
        self.write(2 + 2 * period, i64::MAX)?;
        self.periods.store(period + 1, Ordering::Relaxed);
        Ok(true)
    }

    /// Restores normal speed. The clocks keep the time that they have gained.
    pub(crate) fn restore_speed(&self) -> Result<(), HarnessError> {
        self.write(2 * self.periods.load(Ordering::Relaxed), monotonic())
    }

    fn write(&self, number: u64, value: i64) -> Result<(), HarnessError> {
        // Write in place, because the node has memory-mapped this file.
        let file = File::options().write(true).open(self.file()).context("set a clock")?;
        file.write_all_at(&value.to_ne_bytes(), number * VALUE_BYTES).context("set a clock")
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join("offset")
    }
}

/// Returns the host's monotonic time in nanoseconds.
fn monotonic() -> i64 {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    now.tv_sec * SECOND + now.tv_nsec
}
