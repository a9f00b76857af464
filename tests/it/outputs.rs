//! Tests for output streams whose reader has closed or stalled, or whose disk is full. Lines are dropped, and nothing
//! else is affected.

use std::fs::OpenOptions;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::{Child, ChildStderr, Command, Output, Stdio};

use hyper::Method;
use serde_json::Value;

use crate::harness::process::{address_of, binary, signal};
use crate::harness::{Http, Server, eventually};

/// A server process whose output streams the test controls.
struct VerboseServer {
    process: Child,
    _dir: tempfile::TempDir,
    /// Socket addresses of the server, or of the nodes that it started.
    addresses: Vec<SocketAddr>,
}

impl VerboseServer {
    /// Starts `serverv2 dev` with trace logging.
    fn start(args: &[&str], stderr: Stdio) -> Self {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let mut command = Command::new(binary());
        command.args(["dev", "--port", "0", "--data-dir"]).arg(dir.path()).args(args);
        command.env_clear().env("LOG_LEVEL", "trace,openraft=trace").current_dir(dir.path());
        // Tracing delays heartbeats so much that a busy host could not keep a leader with the default timeouts.
        command.env("RAFT_ELECTION_MIN_MS", "2000").env("RAFT_ELECTION_MAX_MS", "3000");
        command.env("RAFT_HEARTBEAT_MS", "500").env("NODE_GONE_AFTER_MS", "600000");
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(stderr);
        let mut process = command.spawn().expect("start the server binary");
        let mut out = BufReader::new(process.stdout.take().expect("stdout is piped")).lines();
        let ready = out.find_map(|line| {
            let ready = line.expect("stdout is UTF-8");
            serde_json::from_str::<Value>(ready.strip_prefix("READY ")?).ok()
        });
        let ready = ready.expect("the server prints a READY line");
        let nodes = ready["nodes"].as_array().cloned().unwrap_or_else(|| vec![ready.clone()]);
        let addresses = nodes.iter().map(|node| address_of(&node["http"])).collect();
        // Standard output is no longer read from here on.
        Self { process, _dir: dir, addresses }
    }

    fn stderr(&mut self) -> ChildStderr {
        self.process.stderr.take().expect("stderr is piped")
    }

    /// Creates guests on each node until it reports dropped log lines, then checks that it still serves.
    async fn assert_serves_and_counts_drops(&self) {
        for address in &self.addresses {
            eventually(
                "count of dropped log lines",
                || self.create_guests_and_read_drops(*address),
                |lost| *lost > 0,
            )
            .await;
            self.create_guests_and_read_drops(*address).await;
        }
    }

    async fn create_guests_and_read_drops(&self, address: SocketAddr) -> u64 {
        for _ in 0..20 {
            // Trace logging overloads the host, and an overloaded cluster may ask the client to retry.
            let create_guest = || async {
                Http::to(address, Method::POST, "/api/v1/auth/create-guest").send().await.status
            };
            eventually("new guest", create_guest, |status| *status == 200).await;
        }
        let page = Http::to(address, Method::GET, "/metrics").send().await;
        let page = String::from_utf8_lossy(&page.body);
        let lost = page.lines().find(|line| line.starts_with("serverv2_log_lines_dropped_total"));
        lost.and_then(|line| line.rsplit(' ').next()?.parse().ok()).expect("the metric is exported")
    }

    /// Sends SIGTERM and waits for a clean exit.
    async fn stop(mut self) {
        signal("TERM", self.process.id());
        let ended = || {
            let status = self.process.try_wait().expect("the process is a child of this one");
            async move { status }
        };
        let status = eventually("process exit", ended, Option::is_some).await;
        assert!(status.is_some_and(|status| status.success()), "{status:?}");
    }
}

impl Drop for VerboseServer {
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
async fn node_keeps_serving_when_log_reader_closes() {
    let mut server = VerboseServer::start(&[], Stdio::piped());
    drop(server.stderr());
    server.assert_serves_and_counts_drops().await;
    server.stop().await;
}

#[tokio::test]
async fn node_keeps_serving_when_log_disk_is_full() {
    let server = VerboseServer::start(&[], full());
    server.assert_serves_and_counts_drops().await;
    server.stop().await;
}

#[tokio::test]
async fn node_keeps_serving_and_reports_drops_when_log_reader_stalls() {
    let mut server = VerboseServer::start(&[], Stdio::piped());
    let stderr = server.stderr();
    server.assert_serves_and_counts_drops().await;
    let reader = std::thread::spawn(move || {
        let mut lines = BufReader::new(stderr).lines().map_while(Result::ok);
        lines.find(|line| line.contains("log lines were dropped"))
    });
    let is_reported = async || reader.is_finished();
    eventually("log line about dropped lines", is_reported, |is_reported| *is_reported).await;
    assert!(
        reader
            .join()
            .expect("the reader thread does not panic")
            .is_some_and(|line| line.contains("lines="))
    );
    server.stop().await;
}

#[tokio::test]
async fn dev_cluster_nodes_count_drops_when_parent_output_fails() {
    let mut closed = VerboseServer::start(&["--nodes", "3"], Stdio::piped());
    drop(closed.stderr());
    closed.assert_serves_and_counts_drops().await;
    closed.stop().await;
    let full = VerboseServer::start(&["--nodes", "3"], full());
    full.assert_serves_and_counts_drops().await;
    full.stop().await;
}

/// Runs a command with the given standard output.
async fn run(args: &[&str], out: Stdio) -> Output {
    let mut command = tokio::process::Command::new(binary());
    command.args(args).env_clear().stdin(Stdio::null()).stdout(out).stderr(Stdio::piped());
    let child = command.kill_on_drop(true).spawn().expect("start the binary");
    child.wait_with_output().await.expect("read the command's stderr")
}

/// Returns the write end of a pipe that has no reader.
fn closed_pipe() -> Stdio {
    std::io::pipe().expect("create a pipe").1.into()
}

#[tokio::test]
async fn command_ignores_broken_pipe_but_reports_full_disk() {
    let server = Server::start().await;
    let dir = server.dir().to_str().expect("the temporary path is valid UTF-8");
    let status = ["cluster", "status", "--data-dir", dir];
    for args in [&status[..], &["--help"], &["run", "--help"], &["--version"], &["demo"]] {
        let ended = run(args, closed_pipe()).await;
        assert!(ended.status.success() && ended.stderr.is_empty(), "{args:?}: {ended:?}");
    }
    let ended = run(&status, full()).await;
    let message = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(1), "{message}");
    assert!(message.contains("write to standard output: No space left on device"), "{message}");
}
