//! All writes of this process to standard output and standard error.
//!
//! A writer never waits for the reader. Each stream has a thread and a bounded queue ([`outlet`]), so a stalled reader,
//! a paused terminal, a closed pipe or a full disk only causes lines to be dropped. Lines stay whole and in order; if
//! both streams are the same file, they share one queue. Call [`finish`] before exiting, so that the last lines have
//! time to be written.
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

mod outlet;

use outlet::Outlet;
pub use outlet::{Gone, tell_losses_by};

/// Timeout for writing a panic message before the thread unwinds, which may end the process.
const PANIC_PATIENCE: Duration = Duration::from_millis(50);
/// Interval between polls of the output queues.
const LOOK_AGAIN: Duration = Duration::from_millis(5);

static OUTPUTS: LazyLock<Outputs> = LazyLock::new(|| {
    let (out, err) = (io::stdout(), io::stderr());
    let [out, err] = [out.as_fd(), err.as_fd()].map(open);
    let place = |file: &Option<File>| file.as_ref()?.metadata().ok().map(|it| (it.dev(), it.ino()));
    let is_one = place(&out).is_some_and(|it| Some(it) == place(&err));
    let out = Outlet::new(out, "output");
    Outputs { err: if is_one { out.clone() } else { Outlet::new(err, "errors") }, out }
});

struct Outputs {
    out: Outlet,
    err: Outlet,
}

/// Duplicates the descriptor, to bypass the standard library's buffer and lock.
fn open(stream: BorrowedFd<'_>) -> Option<File> {
    stream.try_clone_to_owned().ok().map(File::from)
}

/// Prints lines to standard output.
pub fn say(text: &str) {
    OUTPUTS.out.push(line(text));
}

/// Prints an error message to standard error.
pub fn complain(text: &str) {
    OUTPUTS.err.push(line(text));
}

/// Prints text that is already styled for a terminal, without escaping it.
pub fn say_styled(text: &str, is_error: bool) {
    let outlet = if is_error { &OUTPUTS.err } else { &OUTPUTS.out };
    outlet.push(text.as_bytes().to_vec());
}

/// Forwards a line from a child's standard error. Waits for queue space, so that it is the child that notices a stalled
/// reader and drops and counts lines. Fails once the reader is gone.
pub async fn pass_on(text: &str) -> Result<(), Gone> {
    let line = line(text);
    while !OUTPUTS.err.has_room_to_pass_on()? {
        tokio::time::sleep(LOOK_AGAIN).await;
    }
    OUTPUTS.err.push(line);
    Ok(())
}

/// Retains lines whose write fails, for a process that only forwards output; see [`pass_on`].
pub fn keep_what_fails() {
    OUTPUTS.err.keep_what_fails();
}

/// Returns the number of lines dropped from both streams since the process started.
pub fn dropped() -> u64 {
    let Outputs { out, err } = &*OUTPUTS;
    if out.is(err) { out.dropped() } else { out.dropped() + err.dropped() }
}

/// Waits without a timeout until everything has been written.
pub async fn written() {
    while !(OUTPUTS.out.is_written() && OUTPUTS.err.is_written()) {
        tokio::time::sleep(LOOK_AGAIN).await;
    }
}

/// Stops waiting for lines that have not been written yet.
pub fn give_up() {
    OUTPUTS.out.give_up();
    OUTPUTS.err.give_up();
}

/// Waits until everything has been written or the timeout expires. Fails if any standard output was lost, unless its
/// reader closed the pipe, as `head` does.
pub fn finish(patience: Option<Duration>) -> io::Result<()> {
    let until = patience.map(|patience| Instant::now() + patience);
    OUTPUTS.out.wait(until);
    OUTPUTS.err.wait(until);
    OUTPUTS.out.failure().map_or(Ok(()), Err)
}

/// Installs a panic hook that writes through the output queue.
pub fn tell_panics() {
    std::panic::set_hook(Box::new(|info: &PanicHookInfo<'_>| {
        let thread = std::thread::current();
        let mut text = format!("thread '{}' {info}", thread.name().unwrap_or("(unnamed)"));
        let backtrace = std::backtrace::Backtrace::capture();
        if backtrace.status() == std::backtrace::BacktraceStatus::Captured {
            let _ = write!(text, "\n{backtrace}");
        }
        complain(&text);
        settle();
    }));
}

/// Briefly waits for a panic message to be written, because a second panic in the same thread aborts the process.
pub fn settle() {
    if !OUTPUTS.err.hangs(PANIC_PATIENCE) {
        OUTPUTS.err.wait(Some(Instant::now() + PANIC_PATIENCE));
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
    let mut line = plain(text, |character| character == '\n').into_owned().into_bytes();
    line.push(b'\n');
    line
}

/// Escapes, as `\u{…}`, all characters that could move a terminal's cursor, change its colours, end a line or change
/// the text direction, except those that `may` allows.
pub fn plain(text: &str, may: impl Fn(char) -> bool) -> Cow<'_, str> {
    escaped(text, may, |character| character.escape_default().to_string())
}

/// Like [`plain`] for JSON, in which such characters can occur only inside strings.
pub fn plain_json(text: &str) -> Cow<'_, str> {
    escaped(text, |_| false, |character| format!("\\u{:04x}", u32::from(character)))
}

fn escaped(
    text: &str,
    may: impl Fn(char) -> bool,
    escape: impl Fn(char) -> String,
) -> Cow<'_, str> {
    let acts = |character: char| acts(character) && !may(character);
    if !text.contains(acts) {
        return Cow::Borrowed(text);
    }
    let mut plain = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        if acts(character) { plain += &escape(character) } else { plain.push(character) }
    }
    Cow::Owned(plain)
}

/// Returns whether a terminal or an editor interprets the character instead of displaying it.
fn acts(character: char) -> bool {
    let turns = matches!(character, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    (character.is_control() && character != '\t') || turns
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_others_stays_text() {
        let evil = "Ann\u{1b}[2J\r\nERROR \u{9b}31m\u{202e}x\tü";
        let shown = r"Ann\u{1b}[2J\r\nERROR \u{9b}31m\u{202e}x".to_owned() + "\tü";
        assert_eq!(plain(evil, |_| false), shown);
        assert_eq!(plain("two\nlines", |it| it == '\n'), "two\nlines");
        assert_eq!(plain_json("{\"name\":\"\u{9b}31m\u{7f}\"}"), r#"{"name":"\u009b31m\u007f"}"#);
    }
}
