//! Tests of mixed-version clusters and rolling upgrades.
//!
//! The older build is normally this build in emulation mode (`SERVERV2_PRETEND_LEVEL`), in which it cannot decode commands
//! above its feature level. `SERVERV2_PREVIOUS` names a real older build: `make mixed` builds the previous release and
//! runs the last tests with it.

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::control::{failure_output, run_cli, success_output};
use crate::harness::cluster::TestCluster;
use crate::harness::process::{Options, run_to_exit};
use crate::harness::{Server, TestBattle, eventually};

const PRETEND: &str = "SERVERV2_PRETEND_LEVEL";

/// Prevents nodes from being marked dead because the test host is busy. Nodes that stop announce it themselves.
fn without_dead_node_timeout(options: Options) -> Options {
    options.env("NODE_GONE_AFTER_MS", "600000")
}

/// Starts three nodes of the older build.
async fn old_cluster(old: impl Fn(Options) -> Options) -> TestCluster {
    TestCluster::start_with(|_, options| old(without_dead_node_timeout(options))).await
}

/// Replaces a node with this build, and returns a copy of its data directory from before that.
async fn replace(node: &mut Server) -> TempDir {
    assert!(node.terminate().await.success());
    let old_dir = node.copy_dir();
    node.set_env(PRETEND, "");
    node.upgrade();
    node.restart().await;
    old_dir
}

async fn status(node: &Server) -> String {
    success_output(&run_cli(node, &["cluster", "status"]).await)
}

/// Upgrades the nodes one at a time during a battle. If the old build lacks a feature level, also checks that the level
/// can be raised only afterwards.
async fn upgrade_one_by_one(mut cluster: TestCluster, lacks_level: bool) {
    let mut battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    let mut prompt = battle.attack_once(-1).await;
    replace(&mut cluster.nodes[2]).await;
    if lacks_level {
        assert!(status(&cluster.nodes[2]).await.contains("; feature level 15;"));
        let text = failure_output(&run_cli(&cluster.nodes[2], &["cluster", "upgrade"]).await);
        assert!(text.contains("supports feature level"), "{text}");
        assert!(text.contains(", not 16: upgrade it first"), "{text}");
    }

    let mut old_dirs = Vec::new();
    for at in 0..2 {
        let elsewhere = 1 - at;
        old_dirs.push(replace(&mut cluster.nodes[at]).await);
        battle.a.reconnect(&cluster.nodes[elsewhere]).await;
        battle.b.reconnect(&cluster.nodes[2]).await;
        battle.a.client.resume().await;
        battle.b.client.resume().await;
        battle.a.attack().await;
        battle.b.attack().await;
        let turn = battle.b.message_after(prompt, "TURN_END").await.sequence;
        prompt = battle.b.wait_for_prompt(turn).await;
        battle.a.wait_for_prompt(turn).await;
    }
    if lacks_level {
        let leader = cluster.leader(2).await;
        let due = || async {
            cluster.nodes[leader].has_logged("`serverv2 cluster upgrade` to enable it")
        };
        eventually("log line that an upgrade is available", due, |logged| *logged).await;
    }
    let (end, same) = battle.play(3, prompt, true).await;
    assert_eq!(end.data, same.data);
    if lacks_level {
        raise_level_and_reject_old_node(&mut cluster, old_dirs.remove(1)).await;
    }
}

/// Returns the line of `--version` that lists a build's feature levels.
fn feature_levels(binary: &Path) -> Option<String> {
    let output = Command::new(binary).arg("--version").output().expect("start the server");
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().find(|line| line.contains("feature level")).map(str::to_owned)
}

/// Raises the feature level, then checks that an old node is rejected and the others keep working without it.
///
/// `old_dir` is the second node's data directory from before its upgrade. Its current one gets commands of the new level
/// at once, and an old build that finds those in its own Raft log stops without contacting the others.
async fn raise_level_and_reject_old_node(cluster: &mut TestCluster, old_dir: TempDir) {
    let text = success_output(&run_cli(&cluster.nodes[0], &["cluster", "upgrade"]).await);
    assert!(text.contains("raised the feature level from 15 to 16:"), "{text}");
    cluster.nodes[1].kill9();
    let current_dir = cluster.nodes[1].replace_dir(old_dir);
    cluster.nodes[1].set_env(PRETEND, "15");
    cluster.nodes[1].start_again();
    let rejection = "it supports feature level 15";
    let is_rejected =
        || async { [0, 2].map(|at| cluster.nodes[at].has_logged(rejection)).contains(&true) };
    eventually("rejection of the old node", is_rejected, |logged| *logged).await;
    assert!(cluster.nodes[1].log().find(|line| line.starts_with("READY")).is_none());
    TestBattle::paired(&cluster.nodes[0]).await.ready().await;
    cluster.nodes[1].kill9();
    cluster.nodes[1].replace_dir(current_dir);
    cluster.nodes[1].set_env(PRETEND, "");
    cluster.nodes[1].restart().await;
    TestBattle::paired(&cluster.nodes[1]).await.ready().await;
}

#[tokio::test]
async fn new_cluster_starts_at_highest_level_that_all_nodes_support() {
    let mixed = |at, options: Options| if at == 2 { options.env(PRETEND, "15") } else { options };
    let cluster = TestCluster::start_with(mixed).await;
    assert!(status(&cluster.nodes[0]).await.contains("; feature level 15;"));
}

#[tokio::test]
async fn rolling_upgrade_keeps_battle_running_then_rejects_old_nodes() {
    upgrade_one_by_one(old_cluster(|options| options.env(PRETEND, "15")).await, true).await;
}

fn previous_build() -> PathBuf {
    std::env::var_os("SERVERV2_PREVIOUS").expect("SERVERV2_PREVIOUS names a binary").into()
}

#[tokio::test]
#[ignore = "requires another build of the server: make mixed"]
async fn rolling_upgrade_from_real_older_build_keeps_battle_running() {
    let binary = previous_build();
    let levels = feature_levels(Path::new(env!("CARGO_BIN_EXE_serverv2")));
    assert!(levels.is_some(), "`--version` lists the feature levels");
    let cluster = old_cluster(|options| options.binary(&binary)).await;
    upgrade_one_by_one(cluster, feature_levels(&binary) != levels).await;
}

/// The operator of this cluster has installed the previous release, but has not run `cluster upgrade`.
#[tokio::test]
#[ignore = "requires another build of the server: make mixed"]
async fn rolling_upgrade_from_real_older_build_raises_level_14_at_the_first_node() {
    let binary = previous_build();
    let mut cluster = old_cluster(|options| options.binary(&binary).env(PRETEND, "14")).await;
    let has_level = |text: &String| text.contains("; feature level 14;");
    eventually("feature level 14", || status(&cluster.nodes[0]), has_level).await;
    for node in &mut cluster.nodes {
        node.kill9();
        node.set_env(PRETEND, "");
    }
    cluster.restart_dead().await;
    assert!(has_level(&status(&cluster.nodes[0]).await));
    let dir = cluster.nodes[0].dir().to_str().expect("the temporary path is valid UTF-8");
    let check = ["config", "check", "--dev", "--guest-auth", "open", "--data-dir", dir];
    let advice = success_output(&run_to_exit(&check, &[]).await);
    assert!(advice.contains("raises the feature level from 14 to 15"), "{advice}");
    upgrade_one_by_one(cluster, true).await;
}
