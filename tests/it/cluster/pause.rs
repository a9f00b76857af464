//! A hung process is marked dead, and rejoins as a new incarnation when it resumes.

use crate::harness::cluster::TestCluster;
use crate::harness::{ClientBuilder, DEADLINE, Duel, TestPlayer, eventually, guest};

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
    let a = TestPlayer::new(&cluster.nodes[hanging], 0).await;
    let b = TestPlayer::new(&cluster.nodes[others[0]], 1).await;
    let mut duel = Duel::pair(a, b).await;
    duel.ready().await;
    let newcomer = guest(&cluster.nodes[others[0]]).await;

    cluster.nodes[hanging].pause();
    let message = "marked an unresponsive node dead";
    let marked_dead =
        || async { others.iter().any(|node| cluster.nodes[*node].has_logged(message)) };
    eventually("the node to be marked dead", marked_dead, |marked_dead| *marked_dead).await;
    duel.b.attack().await;

    cluster.nodes[hanging].unpause();
    // A new client can connect even while the node is discovering that it was marked dead.
    let newcomer = ClientBuilder::player(&cluster.nodes[hanging], &newcomer).open().await;
    newcomer.settle().await;
    duel.a.client.closed_within(DEADLINE).await;
    duel.a.reconnect(&cluster.nodes[hanging]).await;
    assert_eq!(duel.a.client.resume().await["status"], "On");
    duel.a.attack().await;
    let turn = duel.a.message("TURN_END").await;
    duel.a.wait_for_prompt(turn.sequence).await;
    let prompt = duel.b.wait_for_prompt(turn.sequence).await;
    let (end, same) = duel.play(13, prompt, true).await;
    assert_eq!(end.data, same.data, "both players saw the same end");
}
