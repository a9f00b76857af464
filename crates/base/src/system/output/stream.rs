//! A non-blocking output stream: a bounded queue and the thread that writes it.
//!
//! The queue holds at most [`BYTES_MAX`]. Lines that do not fit or cannot be written are dropped and counted. The count
//! is reported in one line as soon as writing works again, even if there is no other output by then.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// Queue capacity in bytes: about 5,000 lines.
const BYTES_MAX: usize = 1024 * 1024;
/// Overhead of a queue entry, in addition to its text.
const ENTRY_BYTES: usize = 32;
/// Lower queue limit for forwarded lines, which are already buffered in a pipe.
const FORWARDED_BYTES_MAX: usize = 64 * 1024;
/// Delay before retrying a write to a full pipe.
const PIPE_FULL_DELAY: Duration = Duration::from_millis(5);
/// Delay before retrying after a failed write, if there is nothing new to write.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Minimum interval between reports of dropped lines, even if writes succeed in between.
const LOSS_REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Callback that reports dropped lines, given their count and the reason.
type LossReporter = fn(u64, &str);
static LOSS_REPORTER: OnceLock<LossReporter> = OnceLock::new();

/// Sets the callback that reports dropped lines. Whatever `reporter` writes becomes the report. Without a callback,
/// there is no report.
pub fn set_loss_reporter(reporter: LossReporter) {
    // A second call would set the same callback.
    let _ = LOSS_REPORTER.set(reporter);
}

thread_local! {
    /// Captures the writer thread's own output, which bypasses the queue.
    static CAPTURED: RefCell<Option<Vec<u8>>> = const { RefCell::new(None) };
}

/// Error returned when the reader has closed the stream.
#[derive(Debug)]
pub struct ReaderClosed;

/// Handle to an output stream. Clones write to the same stream.
#[derive(Clone)]
pub(super) struct OutputStream(Arc<Shared>);

struct Shared {
    queue: Mutex<Queue>,
    /// Notified when lines are queued and when the queue has drained.
    changed: Condvar,
    dropped: AtomicU64,
}

#[derive(Default)]
struct Queue {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// Start time of the write in progress.
    writing: Option<Instant>,
    /// Error of the last write, if it failed.
    failed: Option<WriteFailure>,
    /// Number of dropped lines not yet reported. `reason` is why the last one was dropped.
    unreported: u64,
    reason: String,
    /// Time of the last report of dropped lines.
    last_report: Option<Instant>,
    retries_failed_writes: bool,
    is_abandoned: bool,
}

#[derive(Clone)]
struct WriteFailure {
    at: Instant,
    kind: ErrorKind,
    text: String,
}

/// The writer thread's next action.
enum WriterAction {
    Line(Vec<u8>),
    ReportLoss(u64, String),
}

impl OutputStream {
    /// Creates a stream that writes to `file`. With `None`, all lines are dropped.
    pub(super) fn new(file: Option<File>, thread: &str) -> Self {
        let shared = Arc::new(Shared {
            queue: Mutex::default(),
            changed: Condvar::new(),
            dropped: AtomicU64::new(0),
        });
        let writing = shared.clone();
        let started = file.is_some_and(|file| {
            let write = move || writing.write_to(file);
            std::thread::Builder::new().name(thread.to_owned()).spawn(write).is_ok()
        });
        if !started {
            // Mark the queue as full, so that every line is dropped and no caller waits.
            shared.queue.lock().bytes = BYTES_MAX;
        }
        Self(shared)
    }

    /// Queues one or more complete lines, or drops them if the queue is full.
    pub(super) fn push(&self, text: Vec<u8>) {
        let is_captured = CAPTURED
            .with_borrow_mut(|captured| captured.as_mut().map(|captured| captured.extend(&text)));
        if is_captured.is_some() {
            return;
        }
        let mut queue = self.0.queue.lock();
        let size = text.len() + ENTRY_BYTES;
        // An entry larger than the capacity is still accepted if the queue is empty.
        if queue.bytes > 0 && queue.bytes + size > BYTES_MAX {
            self.0.record_drop(&mut queue, "the reader was too slow");
            return;
        }
        queue.bytes += size;
        queue.lines.push_back(text);
        self.0.changed.notify_all();
    }

    /// Returns whether the queue has room for a forwarded line.
    pub(super) fn can_forward(&self) -> Result<bool, ReaderClosed> {
        let queue = self.0.queue.lock();
        match &queue.failed {
            Some(failure) if failure.kind == ErrorKind::BrokenPipe => Err(ReaderClosed),
            _ => Ok(queue.bytes < FORWARDED_BYTES_MAX),
        }
    }

    /// Retries failed writes instead of dropping the lines, unless the reader has closed the stream.
    pub(super) fn retry_failed_writes(&self) {
        self.0.queue.lock().retries_failed_writes = true;
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(super) fn dropped(&self) -> u64 {
        self.0.dropped.load(Ordering::Relaxed)
    }

    /// Returns whether all queued lines have been written.
    pub(super) fn is_drained(&self) -> bool {
        self.0.queue.lock().is_drained()
    }

    /// Returns whether the current write has been blocked for at least `timeout`.
    pub(super) fn is_stalled(&self, timeout: Duration) -> bool {
        self.0.queue.lock().writing.is_some_and(|since| since.elapsed() >= timeout)
    }

    /// Releases all current and future waiters.
    pub(super) fn abandon(&self) {
        self.0.queue.lock().is_abandoned = true;
        self.0.changed.notify_all();
    }

    /// Waits until the queue has drained, or until the deadline.
    pub(super) fn wait(&self, until: Option<Instant>) {
        let mut queue = self.0.queue.lock();
        while !(queue.is_drained() || queue.is_abandoned) {
            match until {
                Some(until) if self.0.changed.wait_until(&mut queue, until).timed_out() => return,
                Some(_) => {}
                None => self.0.changed.wait(&mut queue),
            }
        }
    }

    /// Returns the error of the last write, unless it was a broken pipe.
    pub(super) fn failure(&self) -> Option<io::Error> {
        let failed = self.0.queue.lock().failed.clone()?;
        (failed.kind != ErrorKind::BrokenPipe).then(|| io::Error::new(failed.kind, failed.text))
    }
}

impl Queue {
    fn is_drained(&self) -> bool {
        self.lines.is_empty() && self.writing.is_none()
    }

    /// Returns the delay until dropped lines are reported, if there are any. Reports are rate-limited, and delayed
    /// after a failed write.
    fn report_delay(&self) -> Option<Duration> {
        if self.unreported == 0 || LOSS_REPORTER.get().is_none() {
            return None;
        }
        let next_report = self.last_report.map(|at| at + LOSS_REPORT_INTERVAL);
        let failed = self.failed.as_ref().map(|failed| failed.at + RETRY_DELAY);
        let wait = |at: Instant| at.saturating_duration_since(Instant::now());
        Some(next_report.max(failed).map_or(Duration::ZERO, wait))
    }

    fn fail(&mut self, error: &io::Error) {
        let (at, kind, text) = (Instant::now(), error.kind(), error.to_string());
        self.failed = Some(WriteFailure { at, kind, text });
    }
}

impl Shared {
    fn record_drop(&self, queue: &mut Queue, reason: &str) {
        self.dropped.fetch_add(1, Ordering::Relaxed);
        queue.unreported += 1;
        reason.clone_into(&mut queue.reason);
    }

    fn write_to(&self, file: File) {
        let mut file = LineWriter { file, has_partial_line: false };
        loop {
            match self.next() {
                WriterAction::Line(line) => {
                    let written = file.write(&line);
                    self.finish_write(line, written);
                }
                WriterAction::ReportLoss(count, reason) => {
                    let line = format_loss_report(count, &reason);
                    let written = if line.is_empty() { Ok(()) } else { file.write(&line) };
                    let mut queue = self.queue.lock();
                    match written {
                        Ok(()) => {
                            queue.unreported -= count;
                            (queue.last_report, queue.failed) = (Some(Instant::now()), None);
                        }
                        // The report is retried later.
                        Err(error) => queue.fail(&error),
                    }
                }
            }
        }
    }

    /// Blocks until there is something to write.
    fn next(&self) -> WriterAction {
        let mut queue = self.queue.lock();
        queue.writing = None;
        loop {
            let (report_delay, has_room) = (queue.report_delay(), queue.bytes < BYTES_MAX / 2);
            if has_room && report_delay == Some(Duration::ZERO) {
                queue.writing = Some(Instant::now());
                return WriterAction::ReportLoss(queue.unreported, queue.reason.clone());
            }
            if let Some(line) = queue.lines.pop_front() {
                queue.bytes -= line.len() + ENTRY_BYTES;
                queue.writing = Some(Instant::now());
                return WriterAction::Line(line);
            }
            self.changed.notify_all();
            match report_delay {
                Some(pause) => drop(self.changed.wait_for(&mut queue, pause)),
                None => self.changed.wait(&mut queue),
            }
        }
    }

    fn finish_write(&self, line: Vec<u8>, written: io::Result<()>) {
        let mut queue = self.queue.lock();
        let Err(error) = written else {
            queue.failed = None;
            return;
        };
        queue.fail(&error);
        if queue.retries_failed_writes && error.kind() != ErrorKind::BrokenPipe {
            queue.bytes += line.len() + ENTRY_BYTES;
            queue.lines.push_front(line);
            drop(queue);
            std::thread::sleep(RETRY_DELAY);
        } else {
            self.record_drop(&mut queue, &error.to_string());
        }
    }
}

/// Returns the report of dropped lines as the logger formats it. Empty if the logger writes nothing.
fn format_loss_report(count: u64, reason: &str) -> Vec<u8> {
    CAPTURED.set(Some(Vec::new()));
    if let Some(reporter) = LOSS_REPORTER.get() {
        reporter(count, reason);
    }
    CAPTURED.take().unwrap_or_default()
}

/// Writes complete lines to a file.
struct LineWriter {
    file: File,
    /// Whether the last line was only partially written.
    has_partial_line: bool,
}

impl LineWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        if self.has_partial_line {
            self.write_all(b"\n")?;
            self.has_partial_line = false;
        }
        self.write_all(line)
    }

    fn write_all(&mut self, mut rest: &[u8]) -> io::Result<()> {
        let total_len = rest.len();
        while !rest.is_empty() {
            match self.file.write(rest) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => rest = &rest[written..],
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // Another process that shares this pipe has made it non-blocking.
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    std::thread::sleep(PIPE_FULL_DELAY);
                }
                Err(error) => {
                    self.has_partial_line |= rest.len() < total_len;
                    return Err(error);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
