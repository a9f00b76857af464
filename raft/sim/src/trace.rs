//! The ordered trace of a run. Every line is added to a digest, which must be the same for two runs of one seed.
//!
//! The bytes sent between nodes are added too, so almost any nondeterminism changes the digest.

use std::cell::RefCell;
use std::fmt;
use std::hash::{DefaultHasher, Hasher as _};

thread_local! {
    static TRACE: RefCell<Trace> = RefCell::new(Trace::default());
}

/// Selects the lines that are written to standard error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verbosity {
    #[default]
    Nothing,
    /// Fault events, and the event that ends the run.
    MajorEvents,
    /// All lines, interleaved with the nodes' own log lines.
    Everything,
}

#[derive(Default)]
struct Trace {
    hasher: DefaultHasher,
    lines: u64,
    now_ms: u128,
    verbosity: Verbosity,
}

/// Sets which lines are written to standard error from now on.
pub(crate) fn set_verbosity(verbosity: Verbosity) {
    TRACE.with_borrow_mut(|trace| trace.verbosity = verbosity);
}

/// Writes a line that is not part of the trace, if everything is shown.
pub(crate) fn print_untraced(message: &str) {
    // Skip the line if the trace is already borrowed to write another.
    TRACE.with(|trace| {
        if let Ok(trace) = trace.try_borrow()
            && trace.verbosity == Verbosity::Everything
        {
            eprintln!("{:>6}    {message}", trace.now_ms);
        }
    });
}

/// Sets the timestamp for subsequent lines.
pub(crate) fn set_now(now_ms: u128) {
    TRACE.with_borrow_mut(|trace| trace.now_ms = now_ms);
}

/// Returns the time since the start of the run, in milliseconds.
pub(crate) fn now_ms() -> u128 {
    TRACE.with_borrow(|trace| trace.now_ms)
}

/// Adds a line to the trace, and prints it if the verbosity is at least the given level.
pub(crate) fn line(level: Verbosity, message: fmt::Arguments<'_>) {
    TRACE.with_borrow_mut(|trace| {
        let line = format!("{:>6} {message}", trace.now_ms);
        if trace.verbosity >= level {
            eprintln!("{line}");
        }
        trace.hasher.write(line.as_bytes());
        trace.lines += 1;
    });
}

/// Adds bytes sent from one node to another.
pub(crate) fn sent(from: u64, to: u64, bytes: &[u8]) {
    TRACE.with_borrow_mut(|trace| {
        trace.hasher.write_u64(from);
        trace.hasher.write_u64(to);
        trace.hasher.write(bytes);
    });
}

/// Returns the digest of the trace so far and its number of lines.
pub(crate) fn digest() -> (u64, u64) {
    TRACE.with_borrow(|trace| (trace.hasher.finish(), trace.lines))
}

/// Adds a line, formatted like `println!`.
macro_rules! note {
    ($($what:tt)*) => {
        $crate::trace::line($crate::trace::Verbosity::Everything, format_args!($($what)*))
    };
}
pub(crate) use note;

/// Like `note!`, for fault events and other major events.
macro_rules! note_major {
    ($($what:tt)*) => {
        $crate::trace::line($crate::trace::Verbosity::MajorEvents, format_args!($($what)*))
    };
}
pub(crate) use note_major;
