//! A hung process is marked dead, and rejoins as a new incarnation when it resumes.

use crate::harness::cluster::TestCluster;
use crate::harness::{ClientBuilder, DEADLINE, TestBattle, eventually, guest};

#[tokio::test]
async fn hung_follower_rejoins_and_its_players_resume() {
    hang(false).await;
}

#[tokio::test]
async fn hung_leader_rejoins_and_its_players_resume() {
    hang(true).await;
}

async fn hang(is_leader: bool) {
    let cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    let hanging = if is_leader { leader } else { (leader + 1) % 3 };
    let others = [(hanging + 1) % 3, (hanging + 2) % 3];
    let mut battle =
        TestBattle::started_on(&cluster.nodes[hanging], &cluster.nodes[others[0]]).await;
    let newcomer = guest(&cluster.nodes[others[0]]).await;

    cluster.nodes[hanging].pause();
    let message = "marked an unresponsive node dead";
    let marked_dead =
        || async { others.iter().any(|node| cluster.nodes[*node].has_logged(message)) };
    eventually("the node to be marked dead", marked_dead, |marked_dead| *marked_dead).await;
    battle.b.attack().await;

    cluster.nodes[hanging].unpause();
    // A new client can connect even while the node is discovering that it was marked dead.
    let newcomer = ClientBuilder::player(&cluster.nodes[hanging], &newcomer).open().await;
    newcomer.settle().await;
    battle.a.client.closed_within(DEADLINE).await;
    battle.a.reconnect(&cluster.nodes[hanging]).await;
    assert_eq!(battle.a.client.resume().await["status"], "On");
    battle.a.attack().await;
    let turn = battle.a.message("TURN_END").await;
    battle.a.wait_for_prompt(turn.sequence).await;
    let prompt = battle.b.wait_for_prompt(turn.sequence).await;
    let (end_a, end_b) = battle.play(13, prompt, true).await;
    assert_eq!(end_a.data, end_b.data, "both players saw the same end");
}
