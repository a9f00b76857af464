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
const PASSED_ON_BYTES_MAX: usize = 64 * 1024;
/// Delay before retrying a write to a full pipe.
const FULL_PAUSE: Duration = Duration::from_millis(5);
/// Delay before retrying after a failed write, if there is nothing new to write.
const FAILED_PAUSE: Duration = Duration::from_secs(1);
/// Minimum interval between reports of dropped lines, even if writes succeed in between.
const TELL_PERIOD: Duration = Duration::from_secs(10);

/// Callback that reports dropped lines, given their count and the reason.
type Tell = fn(u64, &str);
static TELL: OnceLock<Tell> = OnceLock::new();

/// Sets the callback that reports dropped lines. Whatever `tell` writes becomes the report. Without a callback, there
/// is no report.
pub fn tell_losses_by(tell: Tell) {
    // A second call would set the same callback.
    let _ = TELL.set(tell);
}

thread_local! {
    /// Captures the writer thread's own output, which bypasses the queue.
    static TOLD: RefCell<Option<Vec<u8>>> = const { RefCell::new(None) };
}

/// Error returned when the reader has closed the stream.
#[derive(Debug)]
pub struct Gone;

/// Handle to an output stream. Clones write to the same stream.
#[derive(Clone)]
pub(super) struct Outlet(Arc<Shared>);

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
    failed: Option<Failure>,
    /// Number of dropped lines not yet reported. `reason` is why the last one was dropped.
    untold: u64,
    reason: String,
    /// Time of the last report of dropped lines.
    told: Option<Instant>,
    keeps_what_fails: bool,
    is_given_up: bool,
}

#[derive(Clone)]
struct Failure {
    at: Instant,
    kind: ErrorKind,
    text: String,
}

/// The writer thread's next action.
enum Next {
    Line(Vec<u8>),
    Tell(u64, String),
}

impl Outlet {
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
        let own = TOLD.with_borrow_mut(|told| told.as_mut().map(|told| told.extend(&text)));
        if own.is_some() {
            return;
        }
        let mut queue = self.0.queue.lock();
        let size = text.len() + ENTRY_BYTES;
        // An entry larger than the capacity is still accepted if the queue is empty.
        if queue.bytes > 0 && queue.bytes + size > BYTES_MAX {
            self.0.lose(&mut queue, "the reader was too slow");
            return;
        }
        queue.bytes += size;
        queue.lines.push_back(text);
        self.0.changed.notify_all();
    }

    /// Returns whether the queue has room for a forwarded line.
    pub(super) fn has_room_to_pass_on(&self) -> Result<bool, Gone> {
        let queue = self.0.queue.lock();
        match &queue.failed {
            Some(failure) if failure.kind == ErrorKind::BrokenPipe => Err(Gone),
            _ => Ok(queue.bytes < PASSED_ON_BYTES_MAX),
        }
    }

    /// Retries failed writes instead of dropping the lines, unless the reader has closed the stream.
    pub(super) fn keep_what_fails(&self) {
        self.0.queue.lock().keeps_what_fails = true;
    }

    pub(super) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(super) fn dropped(&self) -> u64 {
        self.0.dropped.load(Ordering::Relaxed)
    }

    /// Returns whether all queued lines have been written.
    pub(super) fn is_written(&self) -> bool {
        self.0.queue.lock().is_written()
    }

    /// Returns whether the current write has been blocked for at least `patience`.
    pub(super) fn hangs(&self, patience: Duration) -> bool {
        self.0.queue.lock().writing.is_some_and(|since| since.elapsed() >= patience)
    }

    /// Releases all current and future waiters.
    pub(super) fn give_up(&self) {
        self.0.queue.lock().is_given_up = true;
        self.0.changed.notify_all();
    }

    /// Waits until the queue has drained, or until the deadline.
    pub(super) fn wait(&self, until: Option<Instant>) {
        let mut queue = self.0.queue.lock();
        while !(queue.is_written() || queue.is_given_up) {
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
    fn is_written(&self) -> bool {
        self.lines.is_empty() && self.writing.is_none()
    }

    /// Returns the delay until dropped lines are reported, if there are any. Reports are rate-limited, and delayed
    /// after a failed write.
    fn tells_in(&self) -> Option<Duration> {
        if self.untold == 0 || TELL.get().is_none() {
            return None;
        }
        let told = self.told.map(|at| at + TELL_PERIOD);
        let failed = self.failed.as_ref().map(|failed| failed.at + FAILED_PAUSE);
        let wait = |at: Instant| at.saturating_duration_since(Instant::now());
        Some(told.max(failed).map_or(Duration::ZERO, wait))
    }

    fn fail(&mut self, error: &io::Error) {
        let (at, kind, text) = (Instant::now(), error.kind(), error.to_string());
        self.failed = Some(Failure { at, kind, text });
    }
}

impl Shared {
    fn lose(&self, queue: &mut Queue, reason: &str) {
        self.dropped.fetch_add(1, Ordering::Relaxed);
        queue.untold += 1;
        reason.clone_into(&mut queue.reason);
    }

    fn write_to(&self, file: File) {
        let mut file = Lines { file, is_torn: false };
        loop {
            match self.next() {
                Next::Line(line) => {
                    let written = file.write(&line);
                    self.wrote(line, written);
                }
                Next::Tell(count, reason) => {
                    let line = told(count, &reason);
                    let written = if line.is_empty() { Ok(()) } else { file.write(&line) };
                    let mut queue = self.queue.lock();
                    match written {
                        Ok(()) => {
                            queue.untold -= count;
                            (queue.told, queue.failed) = (Some(Instant::now()), None);
                        }
                        // The report is retried later.
                        Err(error) => queue.fail(&error),
                    }
                }
            }
        }
    }

    /// Blocks until there is something to write.
    fn next(&self) -> Next {
        let mut queue = self.queue.lock();
        queue.writing = None;
        loop {
            let (tells_in, has_room) = (queue.tells_in(), queue.bytes < BYTES_MAX / 2);
            if has_room && tells_in == Some(Duration::ZERO) {
                queue.writing = Some(Instant::now());
                return Next::Tell(queue.untold, queue.reason.clone());
            }
            if let Some(line) = queue.lines.pop_front() {
                queue.bytes -= line.len() + ENTRY_BYTES;
                queue.writing = Some(Instant::now());
                return Next::Line(line);
            }
            self.changed.notify_all();
            match tells_in {
                Some(pause) => drop(self.changed.wait_for(&mut queue, pause)),
                None => self.changed.wait(&mut queue),
            }
        }
    }

    fn wrote(&self, line: Vec<u8>, written: io::Result<()>) {
        let mut queue = self.queue.lock();
        let Err(error) = written else {
            queue.failed = None;
            return;
        };
        queue.fail(&error);
        if queue.keeps_what_fails && error.kind() != ErrorKind::BrokenPipe {
            queue.bytes += line.len() + ENTRY_BYTES;
            queue.lines.push_front(line);
            drop(queue);
            std::thread::sleep(FAILED_PAUSE);
        } else {
            self.lose(&mut queue, &error.to_string());
        }
    }
}

/// Returns the report of dropped lines as the logger formats it. Empty if the logger writes nothing.
fn told(count: u64, reason: &str) -> Vec<u8> {
    TOLD.set(Some(Vec::new()));
    if let Some(tell) = TELL.get() {
        tell(count, reason);
    }
    TOLD.take().unwrap_or_default()
}

/// Writes complete lines to a file.
struct Lines {
    file: File,
    /// Whether the last line was only partially written.
    is_torn: bool,
}

impl Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        if self.is_torn {
            self.write_all(b"\n")?;
            self.is_torn = false;
        }
        self.write_all(line)
    }

    fn write_all(&mut self, mut rest: &[u8]) -> io::Result<()> {
        let all = rest.len();
        while !rest.is_empty() {
            match self.file.write(rest) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => rest = &rest[written..],
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // Another process that shares this pipe has made it non-blocking.
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    std::thread::sleep(FULL_PAUSE);
                }
                Err(error) => {
                    self.is_torn |= rest.len() < all;
                    return Err(error);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
