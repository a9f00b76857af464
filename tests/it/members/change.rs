//! Tests of growing and shrinking a cluster, replacing nodes and transferring leadership.

use super::{join, run_cluster_command, status, voters, wait_until_listening};
use crate::harness::cluster::TestCluster;
use crate::harness::guests::{GuestCreators, missing};
use crate::harness::ports::Port;
use crate::harness::process::Options;
use crate::harness::{Http, TestBattle, TestPlayer, eventually};

#[tokio::test]
async fn growing_to_five_and_shrinking_loses_no_battle_or_write() {
    let mut cluster = TestCluster::start().await;
    let creators = GuestCreators::start(&cluster.nodes, 1);
    let mut battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[2]).await;
    let mut prompt = battle.attack_once(-1).await;

    let four = join(&mut cluster, 4, 1).await;
    assert_eq!(voters(&four).await, [1, 2, 3], "node 4 must be a learner");
    // A learner serves players, their commands and their battles.
    battle.a.reconnect(&four).await;
    assert_eq!(battle.a.client.resume().await["status"], "On");
    prompt = battle.attack_once(prompt).await;
    let five = join(&mut cluster, 5, 2).await;
    run_cluster_command(&four, &["promote", "4"]).await;
    run_cluster_command(&cluster.nodes[0], &["promote", "5"]).await;
    assert!(run_cluster_command(&five, &["promote", "5"]).await.contains("nothing to do"));
    assert_eq!(voters(&cluster.nodes[1]).await, [1, 2, 3, 4, 5]);
    prompt = battle.attack_once(prompt).await;
    creators.wait_for_more(20).await;

    // A leader that is removed transfers leadership first.
    run_cluster_command(&cluster.nodes[2], &["transfer-leader", "1"]).await;
    run_cluster_command(&cluster.nodes[2], &["remove", "1"]).await;
    run_cluster_command(&five, &["remove", "2"]).await;
    assert_eq!(voters(&cluster.nodes[2]).await, [3, 4, 5]);
    assert_eq!(status(&four).await["removed"], serde_json::json!([1, 2]));
    let (end_a, end_b) = battle.play(5, prompt, true).await;
    assert_eq!(end_a.data, end_b.data, "both players must see the same end");
    let acknowledged = creators.stop().await;
    assert_eq!(missing(&[four, five], &acknowledged).await, Vec::<String>::new());
}

#[tokio::test]
async fn single_node_grows_to_three_that_find_peers_by_membership() {
    let ports = [Port::reserve(), Port::reserve(), Port::reserve()];
    let address_of = |id: usize| format!("127.0.0.1:{}", ports[id - 1].number);
    let node = |id: usize| {
        Options::default()
            .production()
            .env("BIND_HOST", "127.0.0.1")
            .env("JWT_SECRET", crate::harness::jwt::SECRET)
            .env("RATE_LIMIT_AUTH", "0")
            .env("NODE_ID", &id.to_string())
            .env("PEER_BIND", &address_of(id))
    };
    let mut first = node(1).start().await;
    let peers = |one_id: usize, other_id: usize| {
        format!("{one_id}={},{other_id}={}", address_of(one_id), address_of(other_id))
    };
    let mut second = node(2).env("PEERS", &peers(1, 2)).launch();
    // The third node's settings do not mention the first.
    let mut third = node(3).env("PEERS", &peers(2, 3)).launch();
    for (id, joining) in [(2, &mut second), (3, &mut third)] {
        let peer = format!("{id}={}", address_of(id));
        wait_until_listening(&peer).await;
        run_cluster_command(&first, &["add", &peer]).await;
        joining.until_ready().await;
        run_cluster_command(&first, &["promote", &id.to_string()]).await;
    }
    assert_eq!(voters(&third).await, [1, 2, 3]);
    first.kill9();
    let battle =
        TestBattle::pair(TestPlayer::new(&second, 0).await, TestPlayer::new(&third, 1).await).await;
    battle.ready().await;
    // The first node's own settings still list no peers.
    first.restart().await;
    let leader = || async { status(&first).await["leader"].as_u64() };
    eventually("new leader", leader, |leader| leader.is_some_and(|leader| leader != 1)).await;
}

#[tokio::test]
async fn transfer_leader_moves_leadership_to_requested_node() {
    let cluster = TestCluster::start().await;
    for to in [2, 3, 1] {
        let output =
            run_cluster_command(&cluster.nodes[0], &["transfer-leader", &to.to_string()]).await;
        assert!(output.contains(&format!("node {to} is the leader")), "{output}");
        assert_eq!(cluster.leader(0).await, to - 1);
    }
    let output = run_cluster_command(&cluster.nodes[1], &["transfer-leader", "1"]).await;
    assert!(output.contains("nothing to do"), "{output}");
    run_cluster_command(&cluster.nodes[1], &["transfer-leader"]).await;
    assert_ne!(cluster.leader(0).await, 0);
    let table = run_cluster_command(&cluster.nodes[2], &["status"]).await;
    assert_eq!(table.matches("live").count(), 3, "{table}");
    // The first line also names the leader.
    assert_eq!(table.lines().skip(1).filter(|row| row.contains("leader")).count(), 1, "{table}");
}

#[tokio::test]
async fn dead_learner_is_marked_dead_and_demoted_voter_keeps_serving() {
    let mut cluster = TestCluster::start().await;
    let mut four = join(&mut cluster, 4, 0).await;
    let healthy = || async { cluster.stats(0).await["instances"]["healthy"].as_u64() };
    eventually("count of four healthy nodes", healthy, |healthy| *healthy == Some(4)).await;
    four.kill9();
    eventually("count of three healthy nodes", healthy, |healthy| *healthy == Some(3)).await;
    let leader = cluster.leader(0).await;
    let output =
        run_cluster_command(&cluster.nodes[0], &["demote", &(leader + 1).to_string()]).await;
    assert!(output.contains("is a learner"), "{output}");
    assert_eq!(voters(&cluster.nodes[0]).await.len(), 2);
    assert_eq!(Http::get(&cluster.nodes[leader], "/ready").send().await.status, 200);
    let battle = TestBattle::paired(&cluster.nodes[leader]).await;
    battle.ready().await;
}
