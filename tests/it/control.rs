//! Operator commands against a running node, through the control socket in its data directory.

use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Output};

use crate::harness::cluster::Trio;
use crate::harness::process::{BINARY, Options, run_to_end, signal};
use crate::harness::{Http, Server, connected_guest, eventually};
use crate::tokens::is_cut;

/// Runs a CLI command against this server's node and waits for it to exit.
pub(crate) async fn operate(server: &Server, command: &[&str]) -> Output {
    let folder = server.folder().to_str().expect("the temporary path is valid UTF-8");
    run_to_end(&[command, &["--data-dir", folder]].concat(), &[]).await
}

/// Asserts that a command succeeded, and returns its stdout.
pub(crate) fn said(output: &Output) -> String {
    let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success(), "{out}{err}");
    out.into_owned()
}

/// Asserts that a command failed with exit code 1, and returns its stderr.
pub(crate) fn refused(output: &Output) -> String {
    let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert_eq!(output.status.code(), Some(1), "{out}{err}");
    err.into_owned()
}

#[tokio::test]
async fn a_node_that_is_drained_by_command_has_ended_when_the_command_has() {
    let mut server = Server::start().await;
    let socket = server.folder().join("control.sock");
    let mode = std::fs::metadata(&socket).expect("the socket exists").mode();
    assert_eq!(mode & 0o777, 0o600);
    let (_, client) = connected_guest(&server).await;
    let said = said(&operate(&server, &["drain"]).await);
    assert!(said.contains("node 1 (process ") && said.contains("node 1 has exited"), "{said}");
    is_cut(&client).await;
    assert!(server.died().await.success());
    assert!(!socket.exists(), "the socket is removed");
    assert!(refused(&operate(&server, &["drain"]).await).contains("no node is running"));
}

#[tokio::test]
async fn draining_twice_is_draining_once() {
    let slow = |_, options: crate::harness::process::Options| options.env("DRAIN_NOTICE", "1");
    let mut trio = Trio::start_with(slow).await;
    let leader = trio.leader(0).await;
    let node = &trio.nodes[leader];
    let again = async {
        let state = || async { Http::get(node, "/ready").send().await.json()["state"].clone() };
        eventually("draining", state, |state| state == "draining").await;
        operate(node, &["drain"]).await
    };
    let (first, second) = tokio::join!(operate(node, &["drain"]), again);
    for drained in [first, second] {
        assert!(said(&drained).contains("has exited"));
    }
    assert!(trio.nodes[leader].died().await.success(), "the node exited cleanly");
    assert_ne!(trio.leader((leader + 1) % 3).await, leader, "leadership was transferred");
}

#[tokio::test]
async fn a_health_check_says_what_the_node_says_at_ready() {
    let slow = |_, options: crate::harness::process::Options| options.env("DRAIN_NOTICE", "60");
    let trio = Trio::start_with(slow).await;
    let node = &trio.nodes[0];
    assert!(said(&operate(node, &["ready"]).await).contains("node 1 is ready"));
    signal("TERM", node.pid());
    let check = || async { operate(node, &["ready"]).await };
    let draining = eventually("a failed check", check, |check| !check.status.success()).await;
    assert!(refused(&draining).contains("node 1 is draining"));
}

#[tokio::test]
async fn what_a_killed_node_left_behind_is_no_node() {
    let mut server = Server::start().await;
    server.kill9();
    assert!(server.folder().join("control.sock").exists(), "the killed node left its socket behind");
    assert!(refused(&operate(&server, &["drain"]).await).contains("no node is running"));
    server.restart().await;
    said(&operate(&server, &["drain"]).await);
    assert!(server.died().await.success());
}

#[tokio::test]
async fn a_folder_that_is_none_and_a_hanging_node_are_told_apart() {
    let none = run_to_end(&["drain", "--data-dir", "nowhere"], &[]).await;
    assert!(refused(&none).contains("no node is running in the data directory nowhere"));
    let server = Server::start().await;
    server.pause();
    let late = operate(&server, &["drain", "--timeout", "1"]).await;
    server.unpause();
    assert!(refused(&late).contains("did not respond within 1 s"));
}

#[tokio::test]
async fn a_command_finds_the_only_node_below_the_usual_folder_and_names_them_if_there_are_more() {
    let home = tempfile::tempdir().expect("create a directory");
    let data = home.path().join("data");
    std::fs::create_dir(&data).expect("create a directory");
    let node = async || {
        let folder = tempfile::tempdir_in(&data).expect("create a directory");
        let mut server = Options::default().on(folder);
        server.restart().await;
        server
    };
    let status = || {
        let mut command = Command::new(BINARY);
        command.args(["cluster", "status"]).current_dir(&home).env_clear();
        command.output().expect("run the binary")
    };
    let first = node().await;
    assert!(said(&status()).contains("leader"));
    let second = node().await;
    let why = refused(&status());
    for folder in [first.folder(), second.folder()] {
        let name = folder.file_name().and_then(|name| name.to_str()).expect("the name is valid UTF-8");
        assert!(why.contains(name) && why.contains("--data-dir"), "{why}");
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
    std::fs::set_permissions(server.folder(), Permissions::from_mode(0o755)).expect("the test owns the directory");
    let mut command = Command::new(BINARY);
    command.args(["drain", "--data-dir"]).arg(server.folder()).env_clear().uid(65_534).gid(65_534);
    let output = command.output().expect("run the binary");
    assert!(refused(&output).contains("only be operated by the user that runs it"));
    let ready = Http::get(&server, "/ready").send().await;
    assert_eq!(ready.status, 200);
}
