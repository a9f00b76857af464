//! Tests for output streams whose reader has closed or stalled, or whose disk is full. Lines are dropped, and nothing
//! else is affected.

use std::fs::OpenOptions;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::{Child, ChildStderr, Command, Output, Stdio};

use hyper::Method;
use serde_json::Value;

use crate::harness::process::{BINARY, address_of, signal};
use crate::harness::{Http, Server, eventually};

/// A server process whose output streams the test controls.
struct Talker {
    process: Child,
    _folder: tempfile::TempDir,
    /// Socket addresses of the server, or of the nodes that it started.
    at: Vec<SocketAddr>,
}

impl Talker {
    /// Starts `serverv2 dev` with trace logging.
    fn start(args: &[&str], errors: Stdio) -> Self {
        let folder = tempfile::tempdir().expect("create a temporary directory");
        let mut command = Command::new(BINARY);
        command.args(["dev", "--port", "0", "--data-dir"]).arg(folder.path()).args(args);
        command.env_clear().env("LOG_LEVEL", "trace,openraft=trace").current_dir(folder.path());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(errors);
        let mut process = command.spawn().expect("start the server binary");
        let mut out = BufReader::new(process.stdout.take().expect("stdout is piped")).lines();
        let ready = out.find_map(|line| {
            let ready = line.expect("stdout is UTF-8");
            serde_json::from_str::<Value>(ready.strip_prefix("READY ")?).ok()
        });
        let ready = ready.expect("the server prints a READY line");
        let nodes = ready["nodes"].as_array().cloned().unwrap_or_else(|| vec![ready.clone()]);
        let at = nodes.iter().map(|node| address_of(&node["http"])).collect();
        // Standard output is no longer read from here on.
        Self { process, _folder: folder, at }
    }

    fn errors(&mut self) -> ChildStderr {
        self.process.stderr.take().expect("stderr is piped")
    }

    /// Creates guests on each node until it reports dropped log lines, then checks that it still serves.
    async fn serves_and_counts(&self) {
        for at in &self.at {
            eventually("count of dropped log lines", || self.guest_and_lost(*at), |lost| *lost > 0).await;
            self.guest_and_lost(*at).await;
        }
    }

    async fn guest_and_lost(&self, at: SocketAddr) -> u64 {
        for _ in 0..20 {
            // Trace logging overloads the host, and an overloaded cluster may ask the client to retry.
            let make = || async {
                Http::to(at, Method::POST, "/api/v1/auth/create-guest").send().await.status
            };
            eventually("new guest", make, |status| *status == 200).await;
        }
        let page = Http::to(at, Method::GET, "/metrics").send().await;
        let page = String::from_utf8_lossy(&page.body);
        let lost = page.lines().find(|line| line.starts_with("serverv2_log_lines_dropped_total"));
        lost.and_then(|line| line.rsplit(' ').next()?.parse().ok()).expect("the metric is exported")
    }

    /// Sends SIGTERM and waits for a clean exit.
    async fn ends(mut self) {
        signal("TERM", self.process.id());
        let ended = || {
            let status = self.process.try_wait().expect("the process is a child of this one");
            async move { status }
        };
        let status = eventually("process exit", ended, Option::is_some).await;
        assert!(status.is_some_and(|status| status.success()), "{status:?}");
    }
}

impl Drop for Talker {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn full() -> Stdio {
    OpenOptions::new().write(true).open("/dev/full").expect("/dev/full exists on Linux").into()
}

#[tokio::test]
async fn a_node_whose_log_nobody_reads_any_more_goes_on() {
    let mut server = Talker::start(&[], Stdio::piped());
    drop(server.errors());
    server.serves_and_counts().await;
    server.ends().await;
}

#[tokio::test]
async fn a_node_whose_log_has_a_full_disk_goes_on() {
    let server = Talker::start(&[], full());
    server.serves_and_counts().await;
    server.ends().await;
}

#[tokio::test]
async fn a_node_whose_log_reader_hangs_goes_on_and_tells_what_was_lost() {
    let mut server = Talker::start(&[], Stdio::piped());
    let errors = server.errors();
    server.serves_and_counts().await;
    let telling = std::thread::spawn(move || {
        let mut lines = BufReader::new(errors).lines().map_while(Result::ok);
        lines.find(|line| line.contains("log lines were dropped"))
    });
    let told = async || telling.is_finished();
    eventually("log line about dropped lines", told, |told| *told).await;
    assert!(telling.join().expect("the reader thread does not panic").is_some_and(|line| line.contains("lines=")));
    server.ends().await;
}

#[tokio::test]
async fn nodes_that_write_through_another_process_notice_that_nobody_reads() {
    let mut gone = Talker::start(&["--nodes", "3"], Stdio::piped());
    drop(gone.errors());
    gone.serves_and_counts().await;
    gone.ends().await;
    let full = Talker::start(&["--nodes", "3"], full());
    full.serves_and_counts().await;
    full.ends().await;
}

/// Runs a command with the given standard output.
async fn run(args: &[&str], out: Stdio) -> Output {
    let mut command = tokio::process::Command::new(BINARY);
    command.args(args).env_clear().stdin(Stdio::null()).stdout(out).stderr(Stdio::piped());
    let child = command.kill_on_drop(true).spawn().expect("start the binary");
    child.wait_with_output().await.expect("read the command's stderr")
}

/// Returns the write end of a pipe that has no reader.
fn unread() -> Stdio {
    std::io::pipe().expect("create a pipe").1.into()
}

#[tokio::test]
async fn a_command_whose_reader_has_seen_enough_ends_quietly() {
    let server = Server::start().await;
    let folder = server.folder().to_str().expect("the temporary path is valid UTF-8");
    let status = ["cluster", "status", "--data-dir", folder];
    for args in [&status[..], &["--help"], &["run", "--help"], &["--version"], &["demo"]] {
        let ended = run(args, unread()).await;
        assert!(ended.status.success() && ended.stderr.is_empty(), "{args:?}: {ended:?}");
    }
    let ended = run(&status, full()).await;
    let said = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(1), "{said}");
    assert!(said.contains("write to standard output: No space left on device"), "{said}");
}
