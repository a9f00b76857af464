//! A server's captured output, which tests search and print on failure.

use std::io::{BufRead, BufReader, Read};
use std::sync::Arc;
use std::thread;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::DEADLINE;

/// Number of lines printed when a test fails.
const TAIL_LINES: usize = 60;

/// A server's captured output, line by line.
#[derive(Clone, Default)]
pub(crate) struct Log(Arc<LogInner>);

#[derive(Default)]
struct LogInner {
    lines: Mutex<Vec<String>>,
    line_count: watch::Sender<usize>,
}

impl Log {
    /// Spawns a thread that captures a process's output stream until it closes.
    pub(super) fn follow(
        &self,
        name: &'static str,
        from: impl Read + Send + 'static,
    ) -> thread::JoinHandle<()> {
        let log = self.0.clone();
        thread::spawn(move || {
            for line in BufReader::new(from).split(b'\n').map_while(Result::ok) {
                log.lines.lock().push(String::from_utf8_lossy(&line).into_owned());
                log.line_count.send_modify(|lines| *lines += 1);
            }
            log.lines.lock().push(format!("(end of {name})"));
            log.line_count.send_modify(|lines| *lines += 1);
        })
    }

    /// Returns the first line that matches the predicate.
    pub(crate) fn find(&self, matcher: impl Fn(&str) -> bool) -> Option<String> {
        self.0.lines.lock().iter().find(|line| matcher(line)).cloned()
    }

    /// Returns the number of lines that contain `text`.
    pub(crate) fn count(&self, text: &str) -> usize {
        self.0.lines.lock().iter().filter(|line| line.contains(text)).count()
    }

    /// Returns the last lines.
    pub(crate) fn tail(&self) -> String {
        let lines = self.0.lines.lock();
        lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
    }

    /// Waits for a line for which `matcher` returns a value, and returns that value.
    pub(super) async fn wait<T>(&self, what: &str, matcher: impl Fn(&str) -> Option<T>) -> T {
        let mut line_count = self.0.line_count.subscribe();
        let found = async {
            loop {
                line_count.borrow_and_update();
                if let Some(found) = self.0.lines.lock().iter().find_map(|line| matcher(line)) {
                    return Some(found);
                }
                if self.find(|line| line == "(end of out)").is_some() {
                    return None;
                }
                line_count.changed().await.expect("the log outlives its reader");
            }
        };
        match tokio::time::timeout(DEADLINE, found).await {
            Ok(Some(found)) => found,
            Ok(None) => panic!("the server exited before {what}\n{}", self.tail()),
            Err(_) => panic!("no {what} within {DEADLINE:?}\n{}", self.tail()),
        }
    }
}
