//! Wall clock jumps do not affect log time, which determines the players' remaining time.

use std::path::Path;

use serde_json::{Value, json};

use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::programs::program;
use crate::harness::{Http, Server, TestBattle, TestPlayer};

/// Gives each node its own wall clock, controlled by a file. Monotonic clocks are unaffected.
fn with_own_clock(dir: &Path) -> impl Fn(usize, Options) -> Options {
    let library = faketime();
    move |index, options| {
        let file = clock_file(dir, index);
        set_clock(dir, index, 0);
        options
            .env("LD_PRELOAD", &library)
            .env("FAKETIME_TIMESTAMP_FILE", &file)
            .env("FAKETIME_NO_CACHE", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            .env("TURN_TIME_LIMIT", "100")
            .env("TOTAL_TIME_LIMIT", "110")
    }
}

fn faketime() -> String {
    let mut faketime = std::process::Command::new(program("faketime"));
    let output = faketime.args(["-m", "-f", "+0", "printenv", "LD_PRELOAD"]).output();
    let output = output.expect("run faketime");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn clock_file(dir: &Path, node: usize) -> String {
    dir.join(format!("clock-{node}")).to_str().expect("the path is valid UTF-8").to_owned()
}

fn set_clock(dir: &Path, node: usize, seconds: i64) {
    let file = clock_file(dir, node);
    // Replace the file atomically, because the node may read it at any time.
    let new = format!("{file}.new");
    std::fs::write(&new, format!("{seconds:+}s\n")).expect("write the clock file");
    std::fs::rename(new, file).expect("rename the clock file");
}

/// Returns a node's wall clock time, in seconds since midnight.
async fn wall_time(node: &Server) -> i64 {
    let health = Http::get(node, "/health").send().await.json();
    let time = health["timestamp"].as_str().expect("a time").to_owned();
    let (_, time) = time.split_once('T').expect("date and time");
    let parts: Vec<i64> = time[..8].split(':').map(|part| part.parse().expect("digits")).collect();
    (parts[0] * 60 + parts[1]) * 60 + parts[2]
}

/// Returns how many seconds a node's clock is ahead of another's.
async fn ahead(node: &Server, other: &Server) -> i64 {
    const DAY: i64 = 24 * 60 * 60;
    (wall_time(node).await - wall_time(other).await + DAY + DAY / 2).rem_euclid(DAY) - DAY / 2
}

/// Returns a player's remaining total time, in seconds.
async fn total_time_left(player: &TestPlayer, via: &TestPlayer) -> f64 {
    let timer = via.client.ok("getPlayerTimerState", &[json!({"playerId": player.id})]).await;
    assert_eq!(timer["state"], "running", "{timer}");
    timer["remainingTotalTime"].as_f64().unwrap_or_else(|| panic!("{timer}"))
}

#[tokio::test]
async fn leader_clock_jump_does_not_affect_player_time() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let mut cluster = TestCluster::start_with(with_own_clock(dir.path())).await;
    let leader = cluster.leader(0).await;
    let [second, third] = [(leader + 1) % 3, (leader + 2) % 3];
    let battle = TestBattle::started_on(&cluster.nodes[second], &cluster.nodes[third]).await;
    let mut prompt = -1;
    for jump in [120, -120] {
        set_clock(dir.path(), leader, jump);
        let offset = ahead(&cluster.nodes[leader], &cluster.nodes[second]).await;
        assert!((offset - jump).abs() <= 2, "its clock is {offset} s ahead");
        // The leader stamps these entries. By its wall clock, the 100 s turn limit and the 110 s total would both have
        // expired.
        prompt = battle.attack_once(prompt).await;
        for (player, opponent) in [(&battle.a, &battle.b), (&battle.b, &battle.a)] {
            let seconds = total_time_left(player, opponent).await;
            assert!(seconds > 60.0, "{seconds} s of 110 remain");
        }
    }
    // The next leader continues from the same log time.
    cluster.nodes[leader].kill9();
    prompt = battle.attack_once(prompt).await;
    for (player, via) in [(&battle.a, &battle.b), (&battle.b, &battle.a)] {
        let seconds = total_time_left(player, via).await;
        assert!(seconds > 60.0, "{seconds} s of 110 remain");
    }
    let choices: Vec<Value> = battle.b.available().await;
    assert!(!choices.is_empty() && prompt > 0, "the battle continues");
}
