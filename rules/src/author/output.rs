//! Output for commands whose result matters even if their output is not read.

use std::io::{self, Write};

/// Discards output once the pipe is closed, so that `rules test | head` still reaches its verdict.
pub(super) struct IgnoreClosedPipe<'a>(pub(super) &'a mut dyn Write);

fn or_if_closed<T>(result: io::Result<T>, fallback: T) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(fallback),
        result => result,
    }
}

impl Write for IgnoreClosedPipe<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        or_if_closed(self.0.write(bytes), bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        or_if_closed(self.0.flush(), ())
    }
}
