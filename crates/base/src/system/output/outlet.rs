//! One stream with its queue, and the thread that writes it.
//!
//! The queue has at most [`BYTES_MAX`]; what does not fit is dropped, and so is what can't be written. Both are counted,
//! and told in one line as soon as lines are written again, also if there is nothing else to say by then.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// Bytes that wait to be written: some five thousand lines.
const BYTES_MAX: usize = 1024 * 1024;
/// What an entry of the queue costs beside its text.
const ENTRY_BYTES: usize = 32;
/// Of lines that are only passed on, fewer wait: they are in a pipe already.
const PASSED_ON_BYTES_MAX: usize = 64 * 1024;
/// Pause before writing is tried again, to a pipe that takes nothing now.
const FULL_PAUSE: Duration = Duration::from_millis(5);
/// Pause before writing is tried again after it failed, if there is nothing new to write.
const FAILED_PAUSE: Duration = Duration::from_secs(1);
/// Losses are told at most this often, however often lines come through in between.
const TELL_PERIOD: Duration = Duration::from_secs(10);

/// How losses are told: with how many lines, and why they were lost.
type Tell = fn(u64, &str);
static TELL: OnceLock<Tell> = OnceLock::new();

/// Says how a line about lost lines is made: what `tell` writes is that line. Without it, none is.
pub fn tell_losses_by(tell: Tell) {
    // A second call would say the same.
    let _ = TELL.set(tell);
}

thread_local! {
    /// What the writing thread itself has to say does not go through its queue.
    static TOLD: RefCell<Option<Vec<u8>>> = const { RefCell::new(None) };
}

/// Nobody reads any more.
#[derive(Debug)]
pub struct Gone;

/// A stream; clones write to the same one.
#[derive(Clone)]
pub(super) struct Outlet(Arc<Shared>);

struct Shared {
    queue: Mutex<Queue>,
    /// Lines came, or all are written.
    changed: Condvar,
    dropped: AtomicU64,
}

#[derive(Default)]
struct Queue {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// Since when the thread has been busy with what it took.
    writing: Option<Instant>,
    /// Why the last line could not be written.
    failed: Option<Failure>,
    /// Lines that were dropped and not told of yet, and why the last one was.
    untold: u64,
    reason: String,
    /// When losses were told last.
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

/// What the thread does next.
enum Next {
    Line(Vec<u8>),
    Tell(u64, String),
}

impl Outlet {
    /// Writes to this file, if it could be opened.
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
            // Nothing fits any more: each line is dropped, and nobody waits.
            shared.queue.lock().bytes = BYTES_MAX;
        }
        Self(shared)
    }

    /// Puts some whole lines into the queue, or drops them.
    pub(super) fn push(&self, text: Vec<u8>) {
        let own = TOLD.with_borrow_mut(|told| told.as_mut().map(|told| told.extend(&text)));
        if own.is_some() {
            return;
        }
        let mut queue = self.0.queue.lock();
        let size = text.len() + ENTRY_BYTES;
        // One that is larger than all that fits is written all the same, if nothing else waits.
        if queue.bytes > 0 && queue.bytes + size > BYTES_MAX {
            self.0.lose(&mut queue, "they were not taken in time");
            return;
        }
        queue.bytes += size;
        queue.lines.push_back(text);
        self.0.changed.notify_all();
    }

    /// Whether a line that is only passed on may be pushed.
    pub(super) fn has_room_to_pass_on(&self) -> Result<bool, Gone> {
        let queue = self.0.queue.lock();
        match &queue.failed {
            Some(failure) if failure.kind == ErrorKind::BrokenPipe => Err(Gone),
            _ => Ok(queue.bytes < PASSED_ON_BYTES_MAX),
        }
    }

    /// Lines that can't be written wait until they can, unless nobody reads any more.
    pub(super) fn keep_what_fails(&self) {
        self.0.queue.lock().keeps_what_fails = true;
    }

    pub(super) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(super) fn dropped(&self) -> u64 {
        self.0.dropped.load(Ordering::Relaxed)
    }

    /// Whether nothing waits to be written.
    pub(super) fn is_written(&self) -> bool {
        self.0.queue.lock().is_written()
    }

    /// Whether a write has lasted for so long already.
    pub(super) fn hangs(&self, patience: Duration) -> bool {
        self.0.queue.lock().writing.is_some_and(|since| since.elapsed() >= patience)
    }

    /// Lets nobody wait any more.
    pub(super) fn give_up(&self) {
        self.0.queue.lock().is_given_up = true;
        self.0.changed.notify_all();
    }

    /// Waits until nothing waits to be written, at most until then.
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

    /// Why the last write failed, unless its reader went away.
    pub(super) fn failure(&self) -> Option<io::Error> {
        let failed = self.0.queue.lock().failed.clone()?;
        (failed.kind != ErrorKind::BrokenPipe).then(|| io::Error::new(failed.kind, failed.text))
    }
}

impl Queue {
    fn is_written(&self) -> bool {
        self.lines.is_empty() && self.writing.is_none()
    }

    /// How long losses wait to be told, if there are some: not too often, and not at once after a failure.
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
                        // It is tried again.
                        Err(error) => queue.fail(&error),
                    }
                }
            }
        }
    }

    /// Waits for something to do.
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

/// The line about losses, as whoever logs writes it; empty if he doesn't.
fn told(count: u64, reason: &str) -> Vec<u8> {
    TOLD.set(Some(Vec::new()));
    if let Some(tell) = TELL.get() {
        tell(count, reason);
    }
    TOLD.take().unwrap_or_default()
}

/// A file to which whole lines are written.
struct Lines {
    file: File,
    /// Only a part of the last one came through.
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
                // Whoever shares this pipe with us has made it one that never blocks.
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
