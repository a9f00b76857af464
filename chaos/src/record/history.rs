//! The history of a run: requests and responses, events received by sockets, faults, and node status samples. Each is
//! one line of JSON in `history.jsonl`.
//!
//! Times are nanoseconds since the start of the run, from one monotonic clock. An operation has two lines. Its
//! invocation is written before anything is sent, so that it is recorded even if this program dies.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::Mutex;

use super::{ActorId, Call, HistoryLine, Nanos, OpId};
use crate::error::{ErrorContext as _, HarnessError};

/// File name in the evidence directory.
const FILE: &str = "history.jsonl";

/// Writer for the history of a run in progress.
pub(crate) struct History {
    dir: PathBuf,
    started_at: Instant,
    next: AtomicU64,
    file: Mutex<BufWriter<File>>,
}

impl History {
    pub(crate) fn create(dir: &Path) -> Result<Self, HarnessError> {
        let file = File::create(dir.join(FILE)).context("create the history")?;
        let file = Mutex::new(BufWriter::new(file));
        let dir = dir.to_owned();
        Ok(Self { dir, started_at: Instant::now(), next: AtomicU64::new(0), file })
    }

    /// Returns the time since the start of the run.
    pub(crate) fn now(&self) -> Nanos {
        u64::try_from(self.started_at.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Returns the evidence directory.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the instant at which the run started.
    pub(crate) fn started_at(&self) -> Instant {
        self.started_at
    }

    /// Writes a line with the current time. Lines are written in time order.
    pub(crate) fn write(&self, line: impl FnOnce(Nanos) -> HistoryLine) {
        let mut file = self.file.lock();
        let line = line(self.now());
        // Write errors are detected at the end, when the history is read.
        if serde_json::to_writer(&mut *file, &line).is_ok() {
            let _ = file.write_all(b"\n");
        }
    }

    /// Records the invocation of an operation and returns its id.
    pub(crate) fn invoke(&self, actor: ActorId, node: usize, call: Call) -> OpId {
        let op = self.next.fetch_add(1, Ordering::Relaxed);
        self.write(|t| HistoryLine::Invoke { t, op, actor, node, call });
        op
    }

    pub(crate) fn phase(&self, phase: &str) {
        self.write(|t| HistoryLine::Phase { t, phase: phase.to_owned() });
    }

    /// Flushes buffered lines to the file.
    pub(crate) fn flush(&self) -> Result<(), HarnessError> {
        self.file.lock().flush().context("write the history")
    }
}

/// Reads all lines of a history. Ignores an incomplete last line, which may still be being written or come from a
/// killed process.
pub(crate) fn read(dir: &Path) -> Result<Vec<HistoryLine>, HarnessError> {
    let text = std::fs::read_to_string(dir.join(FILE)).context("read the history")?;
    let complete_lines = text.rfind('\n').map_or("", |end| &text[..end]);
    let mut lines = Vec::new();
    for (number, line) in complete_lines.lines().enumerate() {
        let read = serde_json::from_str(line);
        lines.push(read.context(&format!("read line {} of the history", number + 1))?);
    }
    Ok(lines)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::record::{OutcomeClass, ServerEvent};

    #[test]
    fn lines_round_trip_in_time_order() {
        let dir = tempfile::tempdir().expect("create a directory");
        let history = History::create(dir.path()).expect("create the history");
        let call = Call::Verify { family: "f".into() };
        let op = history.invoke(3, 1, call.clone());
        history.write(|t| HistoryLine::Return {
            t,
            op,
            class: OutcomeClass::Ok,
            code: String::new(),
            out: Value::Null,
        });
        let event = ServerEvent::Disconnected { by_server: true, reason: "kicked".into() };
        history.write(|t| HistoryLine::Received {
            t,
            actor: 3,
            node: 1,
            player: "p".into(),
            session: "s".into(),
            socket: "x".into(),
            event: event.clone(),
        });
        history.flush().expect("written");
        let lines = read(dir.path()).expect("readable");
        let [
            HistoryLine::Invoke { t: first, call: read, .. },
            HistoryLine::Return { t: second, .. },
            HistoryLine::Received { event: read_event, .. },
        ] = &lines[..]
        else {
            panic!("{lines:?}")
        };
        assert!(first <= second);
        assert_eq!((read, read_event), (&call, &event));
    }

    #[test]
    fn truncated_last_line_is_ignored() {
        let dir = tempfile::tempdir().expect("create a directory");
        let history = History::create(dir.path()).expect("create the history");
        history.phase("healthy");
        history.flush().expect("written");
        let path = dir.path().join(FILE);
        let whole = std::fs::read_to_string(&path).expect("the file exists");
        std::fs::write(&path, format!("{whole}{{\"ev\":\"pha")).expect("written");
        assert_eq!(read(dir.path()).expect("readable").len(), 1);
        std::fs::write(&path, format!("{{\"ev\":\"pha\n{whole}")).expect("written");
        assert!(read(dir.path()).is_err(), "an incomplete line anywhere else is an error");
    }
}
