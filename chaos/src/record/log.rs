//! Captures a node's output in `logs/node-N.log`. Each line is prefixed with its time, the node's start number and the
//! stream name.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::broken::{Broken, Doing as _};

/// Name of the log directory in the evidence.
pub(crate) const FOLDER: &str = "logs";
/// Number of lines shown for a node that fails to start.
const LAST_LINES: usize = 8;

/// Returns the path of a node's log.
pub(crate) fn path(evidence: &Path, place: usize) -> PathBuf {
    evidence.join(FOLDER).join(format!("node-{}.log", place + 1))
}

/// Writer for a node's log.
#[derive(Clone)]
pub(crate) struct Log {
    path: PathBuf,
    file: Arc<Mutex<File>>,
    began: Instant,
    /// Start number of the latest process that logged that it is ready.
    ready: watch::Sender<u32>,
}

impl Log {
    pub(crate) fn make(evidence: &Path, place: usize, began: Instant) -> Result<Self, Broken> {
        std::fs::create_dir_all(evidence.join(FOLDER)).doing("create the log directory")?;
        let path = path(evidence, place);
        let file = File::create(&path).doing("create a log file")?;
        Ok(Self { path, file: Arc::new(Mutex::new(file)), began, ready: watch::Sender::new(0) })
    }

    /// Whether the process with this start number has logged the text.
    pub(crate) fn says(&self, life: u32, words: &str) -> bool {
        self.lines_of(life).iter().any(|line| line.contains(words))
    }

    /// Returns the last lines of the process with this start number, for display in the terminal.
    pub(crate) fn last_words(&self, life: u32) -> String {
        let lines = self.lines_of(life);
        lines[lines.len().saturating_sub(LAST_LINES)..].join("\n")
    }

    fn lines_of(&self, life: u32) -> Vec<String> {
        let text = std::fs::read(&self.path).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        text.lines()
            .filter_map(parse)
            .filter(|line| line.life == life)
            .map(|line| line.text)
            .collect()
    }

    /// Copies a process's output stream to the log until it ends.
    pub(crate) fn follow(
        &self,
        life: u32,
        stream: &'static str,
        from: impl Read + Send + 'static,
    ) -> JoinHandle<()> {
        let log = self.clone();
        std::thread::spawn(move || {
            for line in BufReader::new(from).split(b'\n').map_while(Result::ok) {
                let text = String::from_utf8_lossy(&line);
                let at = log.began.elapsed().as_nanos();
                // Use one unbuffered write per line, so that nothing is lost if this program dies.
                let _ =
                    log.file.lock().write_all(format!("{at} {life} {stream} {text}\n").as_bytes());
                if text.starts_with("READY ") {
                    log.ready.send_replace(life);
                }
            }
        })
    }

    /// Waits until the process with this start number has logged that it is ready.
    pub(crate) async fn ready(&self, life: u32) {
        // Cannot fail: `self` owns the sender.
        let _ = self.ready.subscribe().wait_for(|ready| *ready >= life).await;
    }
}

/// A parsed line of a node's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Written {
    pub(crate) at: u64,
    pub(crate) life: u32,
    pub(crate) text: String,
}

/// Reads a saved log.
pub(crate) fn read(evidence: &Path, place: usize) -> Result<Vec<Written>, Broken> {
    let text = std::fs::read(path(evidence, place)).doing("read a node's log")?;
    let text = String::from_utf8_lossy(&text);
    Ok(text.lines().filter_map(parse).collect())
}

fn parse(line: &str) -> Option<Written> {
    let mut parts = line.splitn(4, ' ');
    let at = parts.next()?.parse().ok()?;
    let life = parts.next()?.parse().ok()?;
    let _stream = parts.next()?;
    Some(Written { at, life, text: parts.next()?.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn lines_are_kept_with_the_life_that_wrote_them() {
        let folder = tempfile::tempdir().expect("create a directory");
        let log = Log::make(folder.path(), 0, Instant::now()).expect("create the log");
        log.follow(1, "out", &b"a b c\nREADY {}\n"[..]).join().expect("the reader finishes");
        log.ready(1).await;
        log.follow(2, "err", &b"d"[..]).join().expect("the reader finishes");
        let lines = read(folder.path(), 0).expect("the log exists");
        let told: Vec<_> = lines.iter().map(|line| (line.life, line.text.as_str())).collect();
        assert_eq!(told, [(1, "a b c"), (1, "READY {}"), (2, "d")]);
        assert_eq!(log.last_words(1), "a b c\nREADY {}");
    }
}
