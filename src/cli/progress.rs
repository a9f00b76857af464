//! A progress line that is redrawn in place on a terminal. By default, nothing is printed if standard error is not a
//! terminal, to keep logs clean.

use std::io::{self, IsTerminal as _, Read};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_base::system::output::{print_error, print_styled};

/// Minimum interval between redraws.
const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
/// Commands that finish within this time show no progress.
const INITIAL_DELAY: Duration = Duration::from_millis(500);
/// Interval between the lines that replace redraws without a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(2);
const BAR_WIDTH: usize = 20;
const MIB: f64 = 1_048_576.0;

/// Progress indicator for a command that transfers bytes.
pub(super) struct Progress {
    label: &'static str,
    started: Instant,
    /// Time of the last redraw. The outer `Option` is `None` if standard error is not a terminal.
    last_drawn: Option<Mutex<Option<Instant>>>,
    /// Time of the last line, if lines are printed instead.
    last_line: Option<Mutex<Instant>>,
}

impl Progress {
    pub(super) fn new(label: &'static str) -> Self {
        let is_terminal = std::io::stderr().is_terminal();
        let last_drawn = is_terminal.then(Mutex::default);
        Self { label, started: Instant::now(), last_drawn, last_line: None }
    }

    /// Like [`Self::new`], but prints a line now and then if standard error is not a terminal.
    pub(super) fn with_lines(label: &'static str) -> Self {
        let mut progress = Self::new(label);
        progress.last_line = progress.last_drawn.is_none().then(|| Mutex::new(progress.started));
        progress
    }

    /// Returns a reader that reports how much of the input was read.
    pub(super) fn reader(self, input: impl Read, total: Option<u64>) -> impl Read {
        ProgressReader { input, done: 0, total, progress: self }
    }

    /// Reports the number of bytes done, and the total if it is known.
    pub(super) fn update(&self, done: u64, total: Option<u64>) {
        if let Some(mut last_line) = self.last_line.as_ref().map(Mutex::lock)
            && last_line.elapsed() >= LINE_INTERVAL
        {
            *last_line = Instant::now();
            print_error(&line(self.label, done, total, self.started.elapsed()));
        }
        let Some(last_drawn) = &self.last_drawn else { return };
        let mut last_drawn = last_drawn.lock();
        let is_due = last_drawn.unwrap_or(self.started + INITIAL_DELAY - REDRAW_INTERVAL).elapsed()
            >= REDRAW_INTERVAL;
        if is_due && self.started.elapsed() >= INITIAL_DELAY {
            *last_drawn = Some(Instant::now());
            let line = line(self.label, done, total, self.started.elapsed());
            print_styled(&format!("\r{}{line}\u{1b}[K", bar(done, total)), true);
        }
    }
}

struct ProgressReader<R> {
    input: R,
    done: u64,
    total: Option<u64>,
    progress: Progress,
}

impl<R: Read> Read for ProgressReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.input.read(buffer)?;
        self.done += read as u64;
        self.progress.update(self.done, self.total);
        Ok(read)
    }
}

impl Drop for Progress {
    /// Clears the progress line so that later output starts on an empty line.
    fn drop(&mut self) {
        if self.last_drawn.as_ref().is_some_and(|last_drawn| last_drawn.lock().is_some()) {
            print_styled("\r\u{1b}[K", true);
        }
    }
}

fn bar(done: u64, total: Option<u64>) -> String {
    let Some(total) = total.filter(|total| *total > 0) else { return String::new() };
    let filled = "#".repeat((done.min(total) * BAR_WIDTH as u64 / total) as usize);
    format!("[{filled:-<BAR_WIDTH$}] ")
}

fn line(label: &str, done: u64, total: Option<u64>, elapsed: Duration) -> String {
    let (done, seconds) = (done as f64, elapsed.as_secs_f64());
    match total.map(|total| total as f64).filter(|total| *total > 0.0) {
        Some(total) => {
            let fraction = (done / total).min(1.0);
            let left = seconds / fraction.max(0.001) * (1.0 - fraction);
            format!(
                "{label}: {:.0} % of {:.0} MiB, {left:.0} s left",
                fraction * 100.0,
                total / MIB
            )
        }
        None => {
            format!("{label}: {:.0} MiB, {:.0} MiB/s", done / MIB, done / MIB / seconds.max(0.001))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remaining_time_is_shown_when_total_is_known() {
        let render = |done: u64, total_bytes| {
            line("restore", done << 20, total_bytes, Duration::from_secs(10))
        };
        assert_eq!(render(25, Some(100 << 20)), "restore: 25 % of 100 MiB, 30 s left");
        assert_eq!(render(100, Some(100 << 20)), "restore: 100 % of 100 MiB, 0 s left");
        assert_eq!(render(25, None), "restore: 25 MiB, 2 MiB/s");
        assert_eq!([bar(1, Some(4)), bar(1, None)], ["[#####---------------] ", ""]);
    }
}
