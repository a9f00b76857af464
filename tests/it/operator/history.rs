//! The console's history outlasts the process, but not an erasure.

use std::path::PathBuf;

use serde_json::Value;

use super::{console_get, console_token};
use crate::control::{run_cli, success_output};
use crate::harness::cluster::TestCluster;
use crate::harness::process::run_to_exit;
use crate::harness::{Server, eventually, guest};
use crate::personal::erasure::files_with;

async fn history(server: &Server) -> Value {
    let (_, token) = console_token(server, &["--read-only"]).await;
    console_get(server, &token, "history").await.json()
}

fn history_files(server: &Server, text: &str) -> Vec<PathBuf> {
    files_with(&server.dir().join("history"), text)
}

/// Performs an action, and waits until the text is on disk.
async fn act(server: &Server, command: &[&str], text: &str) {
    success_output(&run_cli(server, command).await);
    let files = async || history_files(server, text);
    eventually("the event on disk", files, |files| !files.is_empty()).await;
}

#[tokio::test]
async fn history_survives_a_crash_a_restart_and_a_failed_start() {
    let mut server = Server::start().await;
    act(&server, &["ban", "network", "10.1.0.0/16"], "10.1.0.0/16 is banned").await;
    let copy = tempfile::tempdir().expect("create a directory");
    let to = copy.path().join("backup").display().to_string();
    act(&server, &["backup", "--to", &to], "a backup was started").await;
    let first_sample = history(&server).await["samples"][0].clone();
    assert!(first_sample["at"].is_u64(), "{first_sample}");
    server.kill9();
    server.restart().await;
    server.terminate().await;
    let dir = server.dir().to_str().expect("the path is valid UTF-8");
    let other_store = [("DATA_DIR", dir), ("DATABASE_URL", "postgres://ann@127.0.0.1:1/game")];
    let failed = run_to_exit(&["dev", "--port", "0"], &other_store).await;
    assert!(String::from_utf8_lossy(&failed.stderr).contains("embedded records"), "{failed:?}");
    server.restart().await;
    let (_, token) = console_token(&server, &[]).await;
    let read = async || console_get(&server, &token, "history").await.json();
    let history =
        eventually("the stored samples", read, |it| it["samples"][0] == first_sample).await;
    let events = history["events"].to_string();
    let expected = [("has started", 3), ("is the leader", 3), ("is banned", 1), ("has stopped", 1)];
    for (text, count) in expected {
        assert_eq!(events.matches(text).count(), count, "{text}: {events}");
    }
}

#[tokio::test]
async fn node_that_was_down_during_an_erasure_forgets_the_player() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    let down = (leader + 1) % 3;
    let (erased, other) = (guest(&cluster.nodes[down]).await, guest(&cluster.nodes[down]).await);
    for (node, blocked) in [(leader, "block"), (down, "unblock")] {
        act(&cluster.nodes[node], &["player", blocked, &other, &erased], &erased).await;
    }
    act(&cluster.nodes[down], &["ban", "player", &other], "is banned").await;
    cluster.nodes[down].kill9();

    let erase = ["player", "erase", &erased, "--id", "--yes"];
    success_output(&run_cli(&cluster.nodes[leader], &erase).await);
    let shown = history(&cluster.nodes[leader]).await.to_string();
    assert!(shown.contains("a player was erased") && !shown.contains(&erased), "{shown}");
    cluster.nodes[down].restart().await;
    for (node, kept) in [(leader, "a player was erased"), (down, "is banned")] {
        let node = &cluster.nodes[node];
        let files = async || (history_files(node, &erased).len(), history_files(node, kept).len());
        eventually("a history without the player", files, |(found, kept)| *found == 0 && *kept > 0)
            .await;
        let shown = history(node).await.to_string();
        assert!(shown.contains(kept) && !shown.contains(&erased), "{shown}");
    }
}
