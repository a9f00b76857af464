//! Tests of rolling out a new pack: it is loaded node by node, then activated by command.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::control::{operate, refused, said};
use crate::harness::cluster::Trio;
use crate::harness::{Duel, Fighter};

/// Writes the pack `spring`: a copy of the starter pack with higher hit points.
fn spring(folder: &Path) {
    let starter = Path::new(env!("CARGO_MANIFEST_DIR")).join("crates/battle/src/packs/starter");
    let pack = folder.join("spring");
    fs::create_dir(&pack).expect("create the pack directory");
    for item in fs::read_dir(starter).expect("list the starter pack").flatten() {
        let text = fs::read_to_string(item.path()).expect("read a pack file");
        let text = text.replace("\"id\": \"starter\"", "\"id\": \"spring\"");
        fs::write(pack.join(item.file_name()), text.replace("{hp: ", "{hp: 1")).expect("write a pack file");
    }
}

/// Returns the total hit points of a player's pets, from that player's view.
async fn hit_points(of: &Fighter) -> i64 {
    let state = of.state().await;
    let players = state["players"].as_array().expect("two players");
    let own = players.iter().find(|player| player["id"] == json!(of.id)).expect("the state includes the player");
    let team = own["team"].as_array().expect("the player has a team");
    team.iter().filter_map(|pet| pet["maxHp"].as_i64()).sum()
}

#[tokio::test]
async fn a_new_pack_is_activated_once_every_node_has_it_and_running_battles_keep_theirs() {
    let packs = tempfile::tempdir().expect("create a temporary directory");
    spring(packs.path());
    let folder = packs.path().to_str().expect("the path is valid UTF-8");
    // Prevent nodes from being marked dead because the test host is busy. Nodes that stop announce it themselves.
    let trio = Trio::start_with(|_, options| options.env("NODE_GONE_AFTER_MS", "600000"));
    let mut trio = trio.await;
    let a = Fighter::new(&trio.nodes[0], 0).await;
    let b = Fighter::new(&trio.nodes[1], 1).await;
    let mut duel = Duel::pair(a, b).await;
    duel.ready().await;
    let mut asked = duel.attack_once(-1).await;
    let before = hit_points(&duel.a).await;
    let activate = ["cluster", "activate-pack", "spring"];
    for at in 0..3 {
        let text = refused(&operate(&trio.nodes[at], &activate).await);
        assert!(text.contains("no pack matching \"spring\". Specify one of these"), "{text}");
        assert!(trio.nodes[at].terminate().await.success());
        trio.nodes[at].change("PACKS_DIR", folder);
        trio.nodes[at].restart().await;
        if at < 2 {
            let text = refused(&operate(&trio.nodes[at], &activate).await);
            assert!(text.contains("has not loaded the pack"), "{text}");
        }
        duel.a.reconnect(&trio.nodes[at]).await;
        duel.b.reconnect(&trio.nodes[(at + 1) % 3]).await;
        duel.a.client.resume().await;
        duel.b.client.resume().await;
        duel.a.attack().await;
        duel.b.attack().await;
        let turn = duel.b.message_after(asked, "TURN_END").await.sequence;
        asked = duel.b.wait_until_asked(turn).await;
        duel.a.wait_until_asked(turn).await;
    }
    let text = said(&operate(&trio.nodes[1], &activate).await);
    assert!(text.contains("new battles use builtin"), "{text}");
    assert_eq!(hit_points(&duel.a).await, before, "the running battle must keep its pack");
    let new = Duel::paired(&trio.nodes[2]).await;
    new.ready().await;
    assert!(hit_points(&new.a).await > before, "a new battle must use the new pack");
    let (end, same) = duel.play(5, asked, true).await;
    assert_eq!(end.data, same.data);

    // A node without the active pack is not admitted.
    assert!(trio.nodes[0].terminate().await.success());
    trio.nodes[0].change("PACKS_DIR", "");
    trio.nodes[0].start_again();
    let log = trio.nodes[0].log();
    assert_eq!(trio.nodes[0].died().await.code(), Some(1), "{}", log.tail());
    let why = log.find(|line| line.contains("the cluster rejected this node")).expect("the reason is logged");
    assert!(why.contains("PACKS_DIR"), "{why}");
}
