//! A progress line that is redrawn in place on a terminal. Nothing is printed if standard error is not a terminal, to
//! keep logs clean.

use std::io::IsTerminal as _;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_base::system::output::say_styled;

/// Minimum interval between redraws.
const PACE: Duration = Duration::from_millis(200);
/// Commands that finish within this time show no progress.
const SILENT_FOR: Duration = Duration::from_millis(500);
const MIB: f64 = 1_048_576.0;

/// Progress indicator for a command that transfers bytes.
pub(super) struct Progress {
    what: &'static str,
    began: Instant,
    /// Time of the last redraw. The outer `Option` is `None` if standard error is not a terminal.
    written: Option<Mutex<Option<Instant>>>,
}

impl Progress {
    pub(super) fn of(what: &'static str) -> Self {
        let is_seen = std::io::stderr().is_terminal();
        Self { what, began: Instant::now(), written: is_seen.then(Mutex::default) }
    }

    /// Reports the number of bytes done, and the total if it is known.
    pub(super) fn at(&self, done: u64, of: Option<u64>) {
        let Some(written) = &self.written else { return };
        let mut written = written.lock();
        let is_due = written.unwrap_or(self.began + SILENT_FOR - PACE).elapsed() >= PACE;
        if is_due && self.began.elapsed() >= SILENT_FOR {
            *written = Some(Instant::now());
            say_styled(
                &format!("\r{}\u{1b}[K", line(self.what, done, of, self.began.elapsed())),
                true,
            );
        }
    }
}

impl Drop for Progress {
    /// Clears the progress line so that later output starts on an empty line.
    fn drop(&mut self) {
        if self.written.as_ref().is_some_and(|written| written.lock().is_some()) {
            say_styled("\r\u{1b}[K", true);
        }
    }
}

fn line(what: &str, done: u64, of: Option<u64>, took: Duration) -> String {
    let (done, seconds) = (done as f64, took.as_secs_f64());
    match of.map(|of| of as f64).filter(|of| *of > 0.0) {
        Some(of) => {
            let part = (done / of).min(1.0);
            let left = seconds / part.max(0.001) * (1.0 - part);
            format!("{what}: {:.0} % of {:.0} MiB, {left:.0} s left", part * 100.0, of / MIB)
        }
        None => {
            format!("{what}: {:.0} MiB, {:.0} MiB/s", done / MIB, done / MIB / seconds.max(0.001))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_end_is_in_sight_where_the_size_is_known() {
        let said = |done: u64, of| line("restore", done << 20, of, Duration::from_secs(10));
        assert_eq!(said(25, Some(100 << 20)), "restore: 25 % of 100 MiB, 30 s left");
        assert_eq!(said(100, Some(100 << 20)), "restore: 100 % of 100 MiB, 0 s left");
        assert_eq!(said(25, None), "restore: 25 MiB, 2 MiB/s");
    }
}
