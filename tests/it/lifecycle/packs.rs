//! Tests of rolling out a new pack: it is loaded node by node, then activated by command.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::control::{failure_output, run_cli, success_output};
use crate::harness::cluster::TestCluster;
use crate::harness::{TestBattle, TestPlayer};

/// Writes the pack `spring`: a copy of the starter pack with higher hit points.
fn write_spring_pack(dir: &Path) {
    let starter =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("crates/battle/src/arcadia/packs/starter");
    let pack = dir.join("spring");
    fs::create_dir(&pack).expect("create the pack directory");
    for item in fs::read_dir(starter).expect("list the starter pack").flatten() {
        let text = fs::read_to_string(item.path()).expect("read a pack file");
        let text = text.replace("\"id\": \"starter\"", "\"id\": \"spring\"");
        fs::write(pack.join(item.file_name()), text.replace("{hp: ", "{hp: 1"))
            .expect("write a pack file");
    }
}

/// Returns the total hit points of a player's pets, from that player's view.
async fn hit_points(player: &TestPlayer) -> i64 {
    let state = player.state().await;
    let players = state["players"].as_array().expect("two players");
    let own = players
        .iter()
        .find(|side| side["id"] == json!(player.id))
        .expect("the state includes the player");
    let team = own["team"].as_array().expect("the player has a team");
    team.iter().filter_map(|pet| pet["maxHp"].as_i64()).sum()
}

#[tokio::test]
async fn new_pack_activates_once_all_nodes_have_it_for_new_battles_only() {
    let packs = tempfile::tempdir().expect("create a temporary directory");
    write_spring_pack(packs.path());
    let dir = packs.path().to_str().expect("the path is valid UTF-8");
    // Prevent nodes from being marked dead because the test host is busy. Nodes that stop announce it themselves.
    let cluster = TestCluster::start_with(|_, options| options.env("NODE_GONE_AFTER_MS", "600000"));
    let mut cluster = cluster.await;
    let mut battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    let mut prompt = battle.attack_once(-1).await;
    let before = hit_points(&battle.a).await;
    let activate = ["cluster", "activate-pack", "spring"];
    for index in 0..3 {
        let text = failure_output(&run_cli(&cluster.nodes[index], &activate).await);
        assert!(text.contains("no pack matching \"spring\". Specify one of these"), "{text}");
        assert!(cluster.nodes[index].terminate().await.success());
        cluster.nodes[index].set_env("PACKS_DIR", dir);
        cluster.nodes[index].restart().await;
        if index < 2 {
            let text = failure_output(&run_cli(&cluster.nodes[index], &activate).await);
            assert!(text.contains("has not loaded the pack"), "{text}");
        }
        battle.a.reconnect(&cluster.nodes[index]).await;
        battle.b.reconnect(&cluster.nodes[(index + 1) % 3]).await;
        battle.a.client.resume().await;
        battle.b.client.resume().await;
        battle.a.attack().await;
        battle.b.attack().await;
        let turn = battle.b.message_after(prompt, "TURN_END").await.sequence;
        prompt = battle.b.wait_for_prompt(turn).await;
        battle.a.wait_for_prompt(turn).await;
    }
    let text = success_output(&run_cli(&cluster.nodes[1], &activate).await);
    assert!(text.contains("new battles use builtin"), "{text}");
    assert_eq!(hit_points(&battle.a).await, before, "the running battle must keep its pack");
    let new = TestBattle::paired(&cluster.nodes[2]).await;
    new.ready().await;
    assert!(hit_points(&new.a).await > before, "a new battle must use the new pack");
    let (end_a, end_b) = battle.play(5, prompt, true).await;
    assert_eq!(end_a.data, end_b.data);

    // A node without the active pack is not admitted.
    assert!(cluster.nodes[0].terminate().await.success());
    cluster.nodes[0].set_env("PACKS_DIR", "");
    cluster.nodes[0].start_again();
    let log = cluster.nodes[0].log();
    assert_eq!(cluster.nodes[0].wait_for_exit().await.code(), Some(1), "{}", log.tail());
    let reason = log
        .find(|line| line.contains("the cluster rejected this node"))
        .expect("the reason is logged");
    assert!(reason.contains("PACKS_DIR"), "{reason}");
}
