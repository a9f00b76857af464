//! What this process writes to standard output and standard error.
//!
//! Promises: nobody who writes waits for who reads. Each of the two has a thread and a bounded queue ([`outlet`]), so a
//! reader that hangs, a terminal that was stopped, a pipe without a reader and a full disk cost lines and nothing else.
//! Lines stay whole and in order; where both streams are one file, they share one queue. Whoever ends the process calls
//! [`finish`], which gives the last lines time to be written.
//!
//! Nothing else may write there: `println!` panics where nobody reads, and blocks where nobody goes on reading.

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

/// Time for a panic's message to be written before the thread unwinds, which may end the process.
const PANIC_PATIENCE: Duration = Duration::from_millis(50);
/// Pause between two looks at what is still to be written.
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

/// A descriptor of its own, without the buffer and the lock of the standard library.
fn open(stream: BorrowedFd<'_>) -> Option<File> {
    stream.try_clone_to_owned().ok().map(File::from)
}

/// Says something to whoever called: some lines on standard output.
pub fn say(text: &str) {
    OUTPUTS.out.push(line(text));
}

/// Says on standard error why something was not done.
pub fn complain(text: &str) {
    OUTPUTS.err.push(line(text));
}

/// Text that is styled for a terminal already, as it is.
pub fn say_styled(text: &str, is_error: bool) {
    let outlet = if is_error { &OUTPUTS.err } else { &OUTPUTS.out };
    outlet.push(text.as_bytes().to_vec());
}

/// Passes on what a child of this process wrote to its standard error. Waits for room, so that it is the child who
/// notices a reader that hangs, drops lines and counts them; fails once nobody reads any more.
pub async fn pass_on(text: &str) -> Result<(), Gone> {
    let line = line(text);
    while !OUTPUTS.err.has_room_to_pass_on()? {
        tokio::time::sleep(LOOK_AGAIN).await;
    }
    OUTPUTS.err.push(line);
    Ok(())
}

/// Keeps what can't be written now, for a process that only passes on; see [`pass_on`].
pub fn keep_what_fails() {
    OUTPUTS.err.keep_what_fails();
}

/// Lines of both streams that were dropped since the process began.
pub fn dropped() -> u64 {
    let Outputs { out, err } = &*OUTPUTS;
    if out.is(err) { out.dropped() } else { out.dropped() + err.dropped() }
}

/// Waits until all is written, for as long as that takes.
pub async fn written() {
    while !(OUTPUTS.out.is_written() && OUTPUTS.err.is_written()) {
        tokio::time::sleep(LOOK_AGAIN).await;
    }
}

/// What is not written yet is not waited for any more.
pub fn give_up() {
    OUTPUTS.out.give_up();
    OUTPUTS.err.give_up();
}

/// Waits until all is written, or has been given its time. Fails if something of standard output was lost, but not
/// where its reader went away: who reads the first line alone wants no more.
pub fn finish(patience: Option<Duration>) -> io::Result<()> {
    let until = patience.map(|patience| Instant::now() + patience);
    OUTPUTS.out.wait(until);
    OUTPUTS.err.wait(until);
    OUTPUTS.out.failure().map_or(Ok(()), Err)
}

/// The message of a panic goes the same way as all else.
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

/// After a panic: a second one in the same thread ends the process at once.
pub fn settle() {
    if !OUTPUTS.err.hangs(PANIC_PATIENCE) {
        OUTPUTS.err.wait(Some(Instant::now() + PANIC_PATIENCE));
    }
}

/// For log lines, one with each write.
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

/// Text that does nothing but stand there, whoever wrote it: what would move a terminal's cursor, change its colours,
/// end a line or turn the direction of writing is written as `\u{…}`, but for what `may` stay.
pub fn plain(text: &str, may: impl Fn(char) -> bool) -> Cow<'_, str> {
    escaped(text, may, |character| character.escape_default().to_string())
}

/// The same within JSON, where such a character can only stand inside a string.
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

/// Whether a terminal or an editor does something else with it than to show it.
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
