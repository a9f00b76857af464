//! All writes of this process to standard output and standard error.
//!
//! A writer never waits for the reader. Each stream has a thread and a bounded queue (`output/stream.rs`), so a stalled
//! reader, a paused terminal, a closed pipe or a full disk only causes lines to be dropped. Lines stay whole and in
//! order; if both streams are the same file, they share one queue. Call [`finish`] before exiting, so that the last
//! lines have time to be written.
//!
//! Nothing else may write to these streams: `println!` panics if the reader is gone and blocks if it stalls.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt as _;
use std::panic::PanicHookInfo;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

mod stream;

use stream::OutputStream;
pub use stream::{ReaderClosed, set_loss_reporter};

/// Timeout for writing a panic message before the thread unwinds, which may end the process.
const PANIC_TIMEOUT: Duration = Duration::from_millis(50);
/// Interval between polls of the output queues.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

static OUTPUTS: LazyLock<Outputs> = LazyLock::new(|| {
    let (out, err) = (io::stdout(), io::stderr());
    let [out, err] = [out.as_fd(), err.as_fd()].map(open);
    let file_id =
        |file: &Option<File>| file.as_ref()?.metadata().ok().map(|it| (it.dev(), it.ino()));
    let is_same_file = file_id(&out).is_some_and(|it| Some(it) == file_id(&err));
    let out = OutputStream::new(out, "output");
    Outputs { err: if is_same_file { out.clone() } else { OutputStream::new(err, "errors") }, out }
});

struct Outputs {
    out: OutputStream,
    err: OutputStream,
}

/// Duplicates the descriptor, to bypass the standard library's buffer and lock.
fn open(stream: BorrowedFd<'_>) -> Option<File> {
    stream.try_clone_to_owned().ok().map(File::from)
}

/// Prints lines to standard output.
pub fn print(text: &str) {
    OUTPUTS.out.push(line(text));
}

/// Prints an error message to standard error.
pub fn print_error(text: &str) {
    OUTPUTS.err.push(line(text));
}

/// Prints text that is already styled for a terminal, without escaping it.
pub fn print_styled(text: &str, is_error: bool) {
    let stream = if is_error { &OUTPUTS.err } else { &OUTPUTS.out };
    stream.push(text.as_bytes().to_vec());
}

/// Forwards a line from a child's standard error. Waits for queue space, so a stalled reader applies backpressure to
/// the child, which drops and counts its own lines. Fails once the reader is gone.
pub async fn forward(text: &str) -> Result<(), ReaderClosed> {
    let line = line(text);
    while !OUTPUTS.err.can_forward()? {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    OUTPUTS.err.push(line);
    Ok(())
}

/// Retains lines whose write fails, for a process that only forwards output; see [`forward`].
pub fn retain_failed_lines() {
    OUTPUTS.err.retry_failed_writes();
}

/// Returns the number of lines dropped from both streams since the process started.
pub fn dropped() -> u64 {
    let Outputs { out, err } = &*OUTPUTS;
    if out.is_same(err) { out.dropped() } else { out.dropped() + err.dropped() }
}

/// Waits without a timeout until everything has been written.
pub async fn written() {
    while !(OUTPUTS.out.is_drained() && OUTPUTS.err.is_drained()) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Stops waiting for lines that have not been written yet.
pub fn give_up() {
    OUTPUTS.out.abandon();
    OUTPUTS.err.abandon();
}

/// Waits until everything has been written or the timeout expires. Fails if any standard output was lost, unless its
/// reader closed the pipe, as `head` does.
pub fn finish(timeout: Option<Duration>) -> io::Result<()> {
    let until = timeout.map(|timeout| Instant::now() + timeout);
    OUTPUTS.out.wait(until);
    OUTPUTS.err.wait(until);
    OUTPUTS.out.failure().map_or(Ok(()), Err)
}

/// Installs a panic hook that writes through the output queue.
pub fn install_panic_hook() {
    std::panic::set_hook(Box::new(|info: &PanicHookInfo<'_>| {
        let thread = std::thread::current();
        let mut text = format!("thread '{}' {info}", thread.name().unwrap_or("(unnamed)"));
        let backtrace = std::backtrace::Backtrace::capture();
        if backtrace.status() == std::backtrace::BacktraceStatus::Captured {
            let _ = write!(text, "\n{backtrace}");
        }
        print_error(&text);
        flush_after_panic();
    }));
}

/// Briefly waits for a panic message to be written, because a second panic in the same thread aborts the process.
pub fn flush_after_panic() {
    if !OUTPUTS.err.is_stalled(PANIC_TIMEOUT) {
        OUTPUTS.err.wait(Some(Instant::now() + PANIC_TIMEOUT));
    }
}

/// Writer for log lines. Each write is one line.
pub struct LogLines;

impl io::Write for LogLines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        OUTPUTS.err.push(line.to_vec());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn line(text: &str) -> Vec<u8> {
    let mut line = escape_controls(text, |character| character == '\n').into_owned().into_bytes();
    line.push(b'\n');
    line
}

/// Escapes, as `\u{…}`, all characters that could move a terminal's cursor, change its colours, end a line or change
/// the text direction, except those that `allow` allows.
pub fn escape_controls(text: &str, allow: impl Fn(char) -> bool) -> Cow<'_, str> {
    escaped(text, allow, |character| character.escape_default().to_string())
}

/// Like [`escape_controls`] for JSON, in which such characters can occur only inside strings.
pub fn escape_controls_json(text: &str) -> Cow<'_, str> {
    escaped(text, |_| false, |character| format!("\\u{:04x}", u32::from(character)))
}

fn escaped(
    text: &str,
    allow: impl Fn(char) -> bool,
    escape: impl Fn(char) -> String,
) -> Cow<'_, str> {
    let is_control = |character: char| is_control(character) && !allow(character);
    if !text.contains(is_control) {
        return Cow::Borrowed(text);
    }
    let mut result = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        if is_control(character) { result += &escape(character) } else { result.push(character) }
    }
    Cow::Owned(result)
}

/// Returns whether a terminal or an editor interprets the character instead of displaying it.
fn is_control(character: char) -> bool {
    let is_separator_or_bidi = matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    (character.is_control() && character != '\t') || is_separator_or_bidi
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        let hostile = "Ann\u{1b}[2J\r\nERROR \u{9b}31m\u{202e}x\tü";
        let expected = r"Ann\u{1b}[2J\r\nERROR \u{9b}31m\u{202e}x".to_owned() + "\tü";
        assert_eq!(escape_controls(hostile, |_| false), expected);
        assert_eq!(escape_controls("two\nlines", |it| it == '\n'), "two\nlines");
        assert_eq!(
            escape_controls_json("{\"name\":\"\u{9b}31m\u{7f}\"}"),
            r#"{"name":"\u009b31m\u007f"}"#
        );
    }
}
