//! Captures a node's output in `logs/node-N.log`. Each line is prefixed with its time, the node's start number and the
//! stream name.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::error::{ErrorContext as _, HarnessError};

/// Name of the log directory in the evidence.
pub(crate) const DIR: &str = "logs";
/// Number of lines shown for a node that fails to start.
const LAST_LINES: usize = 8;

/// Returns the path of a node's log.
pub(crate) fn path(evidence: &Path, node: usize) -> PathBuf {
    evidence.join(DIR).join(format!("node-{}.log", node + 1))
}

/// Writer for a node's log.
#[derive(Clone)]
pub(crate) struct NodeLog {
    path: PathBuf,
    file: Arc<Mutex<File>>,
    started_at: Instant,
    /// Start number of the latest process that logged that it is ready.
    ready: watch::Sender<u32>,
}

impl NodeLog {
    pub(crate) fn create(
        evidence: &Path,
        node: usize,
        started_at: Instant,
    ) -> Result<Self, HarnessError> {
        std::fs::create_dir_all(evidence.join(DIR)).context("create the log directory")?;
        let path = path(evidence, node);
        let file = File::create(&path).context("create a log file")?;
        Ok(Self {
            path,
            file: Arc::new(Mutex::new(file)),
            started_at,
            ready: watch::Sender::new(0),
        })
    }

    /// Whether the process with this start number has logged the text.
    pub(crate) fn contains(&self, start_number: u32, text: &str) -> bool {
        self.lines_of(start_number).iter().any(|line| line.contains(text))
    }

    /// Returns the last lines of the process with this start number, for display in the terminal.
    pub(crate) fn last_lines(&self, start_number: u32) -> String {
        let lines = self.lines_of(start_number);
        lines[lines.len().saturating_sub(LAST_LINES)..].join("\n")
    }

    fn lines_of(&self, start_number: u32) -> Vec<String> {
        let text = std::fs::read(&self.path).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        text.lines()
            .filter_map(parse)
            .filter(|line| line.start_number == start_number)
            .map(|line| line.text)
            .collect()
    }

    /// Copies a process's output stream to the log until it ends.
    pub(crate) fn follow(
        &self,
        start_number: u32,
        stream: &'static str,
        from: impl Read + Send + 'static,
    ) -> JoinHandle<()> {
        let log = self.clone();
        std::thread::spawn(move || {
            for line in BufReader::new(from).split(b'\n').map_while(Result::ok) {
                let text = String::from_utf8_lossy(&line);
                let at = log.started_at.elapsed().as_nanos();
                // Use one unbuffered write per line, so that nothing is lost if this program dies.
                let _ = log
                    .file
                    .lock()
                    .write_all(format!("{at} {start_number} {stream} {text}\n").as_bytes());
                if text.starts_with("READY ") {
                    log.ready.send_replace(start_number);
                }
            }
        })
    }

    /// Waits until the process with this start number has logged that it is ready.
    pub(crate) async fn ready(&self, start_number: u32) {
        // Cannot fail: `self` owns the sender.
        let _ = self.ready.subscribe().wait_for(|ready| *ready >= start_number).await;
    }
}

/// A parsed line of a node's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogLine {
    pub(crate) at: u64,
    pub(crate) start_number: u32,
    pub(crate) text: String,
}

/// Opens a node's log for the lines that are written from now on.
pub(crate) fn tail(evidence: &Path, node: usize) -> Result<BufReader<File>, HarnessError> {
    let mut file = File::open(path(evidence, node)).context("open a node's log")?;
    file.seek(SeekFrom::End(0)).context("open a node's log")?;
    Ok(BufReader::new(file))
}

/// Reads a saved log.
pub(crate) fn read(evidence: &Path, node: usize) -> Result<Vec<LogLine>, HarnessError> {
    let text = std::fs::read(path(evidence, node)).context("read a node's log")?;
    let text = String::from_utf8_lossy(&text);
    Ok(text.lines().filter_map(parse).collect())
}

fn parse(line: &str) -> Option<LogLine> {
    let mut parts = line.splitn(4, ' ');
    let at = parts.next()?.parse().ok()?;
    let start_number = parts.next()?.parse().ok()?;
    let _stream = parts.next()?;
    Some(LogLine { at, start_number, text: parts.next()?.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn lines_are_stored_with_their_start_number() {
        let dir = tempfile::tempdir().expect("create a directory");
        let log = NodeLog::create(dir.path(), 0, Instant::now()).expect("create the log");
        log.follow(1, "out", &b"a b c\nREADY {}\n"[..]).join().expect("the reader finishes");
        log.ready(1).await;
        log.follow(2, "err", &b"d"[..]).join().expect("the reader finishes");
        let lines = read(dir.path(), 0).expect("the log exists");
        let actual: Vec<_> =
            lines.iter().map(|line| (line.start_number, line.text.as_str())).collect();
        assert_eq!(actual, [(1, "a b c"), (1, "READY {}"), (2, "d")]);
        assert_eq!(log.last_lines(1), "a b c\nREADY {}");
    }
}
