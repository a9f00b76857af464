//! Operator commands against a running node, through the control socket in its data directory.

use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Output};

use crate::harness::cluster::TestCluster;
use crate::harness::process::{Options, binary, run_to_exit, signal};
use crate::harness::{Http, Server, connected_guest, eventually};
use crate::tokens::assert_connection_lost;

/// Runs a CLI command against this server's node and waits for it to exit.
pub(crate) async fn run_cli(server: &Server, command: &[&str]) -> Output {
    let dir = server.dir().to_str().expect("the temporary path is valid UTF-8");
    run_to_exit(&[command, &["--data-dir", dir]].concat(), &[]).await
}

/// Asserts that a command succeeded, and returns its stdout.
pub(crate) fn success_output(output: &Output) -> String {
    let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success(), "{out}{err}");
    out.into_owned()
}

/// Asserts that a command failed with exit code 1, and returns its stderr.
pub(crate) fn failure_output(output: &Output) -> String {
    let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert_eq!(output.status.code(), Some(1), "{out}{err}");
    err.into_owned()
}

#[tokio::test]
async fn drain_command_returns_once_the_node_has_exited() {
    let mut server = Server::start().await;
    let socket = server.dir().join("control.sock");
    let mode = std::fs::metadata(&socket).expect("the socket exists").mode();
    assert_eq!(mode & 0o777, 0o600);
    let (_, client) = connected_guest(&server).await;
    let stdout = success_output(&run_cli(&server, &["drain"]).await);
    assert!(
        stdout.contains("node 1 (process ") && stdout.contains("node 1 has exited"),
        "{stdout}"
    );
    assert_connection_lost(&client).await;
    assert!(server.wait_for_exit().await.success());
    assert!(!socket.exists(), "the socket is removed");
    assert!(failure_output(&run_cli(&server, &["drain"]).await).contains("no node is running"));
}

#[tokio::test]
async fn drain_is_idempotent() {
    let slow = |_, options: crate::harness::process::Options| options.env("DRAIN_NOTICE", "3");
    let mut cluster = TestCluster::start_with(slow).await;
    let leader = cluster.leader(0).await;
    let node = &cluster.nodes[leader];
    let again = async {
        let state = || async { Http::get(node, "/ready").send().await.json()["state"].clone() };
        eventually("draining", state, |state| state == "draining").await;
        run_cli(node, &["drain"]).await
    };
    let (first, second) = tokio::join!(run_cli(node, &["drain"]), again);
    for drained in [first, second] {
        assert!(success_output(&drained).contains("has exited"));
    }
    assert!(cluster.nodes[leader].wait_for_exit().await.success(), "the node exited cleanly");
    assert_ne!(cluster.leader((leader + 1) % 3).await, leader, "leadership was transferred");
}

#[tokio::test]
async fn ready_command_matches_the_ready_endpoint() {
    let slow = |_, options: crate::harness::process::Options| options.env("DRAIN_NOTICE", "60");
    let cluster = TestCluster::start_with(slow).await;
    let node = &cluster.nodes[0];
    assert!(success_output(&run_cli(node, &["ready"]).await).contains("node 1 is ready"));
    signal("TERM", node.pid());
    let check = || async { run_cli(node, &["ready"]).await };
    let draining = eventually("a failed check", check, |check| !check.status.success()).await;
    assert!(failure_output(&draining).contains("node 1 is draining"));
}

#[tokio::test]
async fn stale_control_socket_is_not_mistaken_for_a_node() {
    let mut server = Server::start().await;
    server.kill9();
    assert!(server.dir().join("control.sock").exists(), "the killed node left its socket behind");
    assert!(failure_output(&run_cli(&server, &["drain"]).await).contains("no node is running"));
    server.restart().await;
    success_output(&run_cli(&server, &["drain"]).await);
    assert!(server.wait_for_exit().await.success());
}

#[tokio::test]
async fn missing_dir_and_hung_node_give_different_errors() {
    let none = run_to_exit(&["drain", "--data-dir", "nowhere"], &[]).await;
    assert!(failure_output(&none).contains("no node is running in the data directory nowhere"));
    let server = Server::start().await;
    server.pause();
    let late = run_cli(&server, &["drain", "--timeout", "1"]).await;
    server.unpause();
    assert!(failure_output(&late).contains("did not respond within 1 s"));
}

#[tokio::test]
async fn command_finds_the_only_node_in_default_dir_or_lists_several() {
    let work_dir = tempfile::tempdir().expect("create a directory");
    let data = work_dir.path().join("data");
    std::fs::create_dir(&data).expect("create a directory");
    let node = async || {
        let dir = tempfile::tempdir_in(&data).expect("create a directory");
        let mut server = Options::default().with_dir(dir);
        server.restart().await;
        server
    };
    let status = || {
        let mut command = Command::new(binary());
        command.args(["cluster", "status"]).current_dir(&work_dir).env_clear();
        command.output().expect("run the binary")
    };
    let first = node().await;
    assert!(success_output(&status()).contains("leader"));
    let second = node().await;
    let stderr = failure_output(&status());
    for dir in [first.dir(), second.dir()] {
        let name = dir.file_name().and_then(|name| name.to_str()).expect("the name is valid UTF-8");
        assert!(stderr.contains(name) && stderr.contains("--data-dir"), "{stderr}");
    }
}

#[tokio::test]
async fn another_user_cannot_operate_a_node() {
    if std::fs::metadata("/proc/self").expect("/proc is mounted").uid() != 0 {
        // Only root can run as another user.
        return;
    }
    let server = Server::start().await;
    // Make the directory accessible, so that only the socket's permissions keep other users out.
    std::fs::set_permissions(server.dir(), Permissions::from_mode(0o755))
        .expect("the test owns the directory");
    let mut command = Command::new(binary());
    command.args(["drain", "--data-dir"]).arg(server.dir()).env_clear().uid(65_534).gid(65_534);
    let output = command.output().expect("run the binary");
    assert!(failure_output(&output).contains("only be operated by the user that runs it"));
    let ready = Http::get(&server, "/ready").send().await;
    assert_eq!(ready.status, 200);
}
