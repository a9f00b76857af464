//! Three-node cluster: players on different nodes are matched and play, and the failure of any node is transparent to
//! them.

mod drain;
mod encrypted;
mod failpoint;
mod high_latency;
mod identity;
mod partition;
mod pause;
pub(crate) mod snapshot;
mod tokens;
mod waiting;
mod wall_clock;

use std::collections::BTreeMap;

use serde_json::json;

use crate::harness::battle::messages;
use crate::harness::cluster::TestCluster;
use crate::harness::guests::{GuestCreators, missing};
use crate::harness::process::Options;
use crate::harness::visibility::assert_same_messages;
use crate::harness::{ClientBuilder, Http, TestBattle, TestPlayer, eventually, guest, team};

#[tokio::test]
async fn players_on_different_nodes_are_matched_and_finish_a_battle() {
    let cluster = TestCluster::start().await;
    for (one, other) in [(0, 1), (1, 2), (2, 0)] {
        let battle = TestBattle::started_on(&cluster.nodes[one], &cluster.nodes[other]).await;
        let (end_a, end_b) = battle.play(5, -1, false).await;
        assert_eq!(end_a.data, end_b.data);
        assert_same_messages(&messages(&battle.a.client), &messages(&battle.b.client));
        battle.a.client.event("roomClosed").await;
        battle.b.client.event("roomClosed").await;
    }
}

#[tokio::test]
async fn battle_continues_when_the_leader_dies_with_a_player_on_it() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    let [second, third] = [(leader + 1) % 3, (leader + 2) % 3];
    let mut battle = TestBattle::started_on(&cluster.nodes[leader], &cluster.nodes[second]).await;
    let last = battle.attack_once(-1).await;

    // The leader acknowledges this choice and is killed immediately afterwards.
    battle.a.attack().await;
    cluster.nodes[leader].kill9();
    battle.a.reconnect(&cluster.nodes[third]).await;
    assert_eq!(battle.a.client.resume().await["status"], "On");
    battle.b.attack().await;
    let turn = battle.b.message_after(last, "TURN_END").await;
    assert_eq!(turn.sequence, battle.a.message_after(last, "TURN_END").await.sequence);

    let prompt = battle.b.wait_for_prompt(turn.sequence).await;
    battle.a.wait_for_prompt(turn.sequence).await;
    let (end_a, end_b) = battle.play(7, prompt, true).await;
    assert_eq!(end_a.data, end_b.data, "both players saw the same end");

    cluster.nodes[leader].restart().await;
    assert_ne!(cluster.leader(leader).await, leader, "it rejoined as a follower");
}

#[tokio::test]
async fn follower_death_fails_no_command() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    let [second, dying] = [(leader + 1) % 3, (leader + 2) % 3];
    let battle = TestBattle::started_on(&cluster.nodes[leader], &cluster.nodes[second]).await;
    cluster.nodes[dying].kill9();
    let (end_a, end_b) = battle.play(11, -1, false).await;
    assert_eq!(end_a.data, end_b.data);
}

#[tokio::test]
async fn leader_shuts_down_cleanly_and_the_others_continue() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    let battle = TestBattle::started(&cluster.nodes[(leader + 1) % 3]).await;
    assert!(cluster.nodes[leader].terminate().await.success());
    battle.attack_once(-1).await;
    cluster.nodes[leader].restart().await;
}

#[tokio::test]
async fn leader_shutdown_under_load_takes_one_election() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let term = cluster.terms().await[others[0]];
    let creators =
        others.map(|index| GuestCreators::start(std::slice::from_ref(&cluster.nodes[index]), 4));
    creators[0].wait_for_more(50).await;
    let log = cluster.nodes[leader].log();
    assert!(cluster.nodes[leader].terminate().await.success());
    assert!(
        log.find(|line| line.contains("transferred leadership")).is_some(),
        "leadership was transferred before it exited"
    );
    for creators in &creators {
        creators.wait_for_more(50).await;
    }
    let mut acknowledged = Vec::new();
    for creators in creators {
        acknowledged.extend(creators.stop().await);
    }
    cluster.nodes[leader].restart().await;
    assert_eq!(cluster.terms().await[others[0]], term + 1, "there was exactly one election");
    assert_eq!(missing(&cluster.nodes, &acknowledged).await, Vec::<String>::new());
}

#[tokio::test]
async fn battles_rooms_and_queue_survive_killing_all_nodes() {
    let mut cluster = TestCluster::start().await;
    let mut battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    battle.attack_once(-1).await;
    battle.a.attack().await;
    let c = TestPlayer::new(&cluster.nodes[2], 4).await;
    let d = TestPlayer::new(&cluster.nodes[0], 5).await;
    let mut room = TestBattle::pair(c, d).await;
    room.a.client.ok("ready", &[]).await;
    let mut waiting = TestPlayer::new(&cluster.nodes[2], 2).await;
    waiting.join().await;
    let (before, unstarted_state) = (battle.b.state().await, room.b.state().await);

    cluster.nodes.iter_mut().for_each(crate::harness::Server::kill9);
    cluster.restart_dead().await;
    battle.a.reconnect(&cluster.nodes[1]).await;
    battle.b.reconnect(&cluster.nodes[2]).await;
    assert_eq!(battle.b.client.resume().await, before);
    battle.a.client.resume().await;
    battle.b.attack().await;
    battle.b.message("TURN_END").await;

    room.a.reconnect(&cluster.nodes[0]).await;
    room.b.reconnect(&cluster.nodes[1]).await;
    assert_eq!(room.b.state().await, unstarted_state);
    room.b.client.ok("ready", &[]).await;
    let start_message = room.a.message("BATTLE_START").await;
    assert_eq!(
        start_message.sequence, 0,
        "the battle had not started, and the first ready survived"
    );
    let (prompt, prompt_b) = tokio::join!(room.a.wait_for_prompt(0), room.b.wait_for_prompt(0));
    assert_eq!(prompt, prompt_b);

    waiting.reconnect(&cluster.nodes[0]).await;
    waiting.join().await;
    let late = TestPlayer::new(&cluster.nodes[1], 3).await;
    late.join().await;
    assert_eq!(waiting.matched().await, late.matched().await, "the ticket survived");
    assert_eq!(waiting.state().await["players"][0]["id"], json!(waiting.id));
}

#[tokio::test]
async fn two_hundred_concurrent_joins_yield_a_hundred_rooms() {
    let cluster = TestCluster::start().await;
    let mut joining = Vec::new();
    for number in 0..200 {
        let server = &cluster.nodes[number % 3];
        let id = guest(server).await;
        let client = ClientBuilder::player(server, &id).open().await;
        joining.push((id, client));
    }
    let joins = joining.iter().map(|(id, client)| {
        let team = team::player_schema(0, id);
        async move { client.ok("joinMatchmaking", &[team]).await }
    });
    futures::future::join_all(joins).await;
    let mut rooms: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (id, client) in &joining {
        let found = client.event("matchSuccess").await;
        let room = found.arg()["data"]["roomId"].as_str().expect("a room").to_owned();
        rooms.entry(room).or_default().push(id.clone());
    }
    assert_eq!(rooms.len(), 100);
    assert!(rooms.values().all(|players| players.len() == 2), "{rooms:?}");
    for (_, client) in &joining {
        assert_eq!(client.events("matchSuccess").len(), 1, "each player is matched once");
    }
}

#[tokio::test]
async fn ended_battle_is_readable_through_an_uninvolved_node() {
    let cluster = TestCluster::start().await;
    let mut battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    battle.a.attack().await;
    battle.b.submit(&battle.b.surrender()).await;
    let end = battle.a.message("BATTLE_END").await;
    battle.a.reconnect(&cluster.nodes[2]).await;
    let state = battle.a.state().await;
    assert_eq!((&state["status"], &state["sequenceId"]), (&json!("Ended"), &json!(end.sequence)));
}

#[tokio::test]
async fn join_retried_on_another_node_is_idempotent() {
    let cluster = TestCluster::start().await;
    let id = guest(&cluster.nodes[0]).await;
    let team = team::player_schema(0, &id);
    let key = json!({"requestId": "join-1"});
    let first = ClientBuilder::player(&cluster.nodes[0], &id).session("tab").open().await;
    let reply = first.ok("joinMatchmaking", &[team.clone(), key.clone()]).await;
    let second = ClientBuilder::player(&cluster.nodes[1], &id).session("tab").open().await;
    assert_eq!(second.ok("joinMatchmaking", &[team, key]).await, reply);
    let queued = || async { cluster.stats(2).await["matchmaking"]["queueSize"].as_u64() };
    eventually("one ticket on the third node", queued, |queued| *queued == Some(1)).await;
}

#[tokio::test]
async fn write_on_one_node_is_immediately_visible_on_the_others() {
    let cluster = TestCluster::start().await;
    let id = guest(&cluster.nodes[0]).await;
    for round in 0..60 {
        let name = format!("name {round}");
        let renaming = Http::put(&cluster.nodes[round % 3], "/api/v1/auth/update-player-name")
            .json(&json!({"playerId": id, "name": name}));
        assert_eq!(renaming.send().await.status, 200);
        for other in [(round + 1) % 3, (round + 2) % 3] {
            let path = format!("/api/v1/auth/check-player/{id}");
            let response = Http::get(&cluster.nodes[other], &path).send().await.json();
            assert_eq!(response["data"]["playerName"], name, "node {other}");
        }
    }
}

#[tokio::test]
async fn sessions_of_one_player_are_not_matched_and_cancel_is_global() {
    let cluster = TestCluster::start().await;
    let id = guest(&cluster.nodes[0]).await;
    let [one, two] = [
        ClientBuilder::player(&cluster.nodes[0], &id).session("one").open().await,
        ClientBuilder::player(&cluster.nodes[1], &id).session("two").open().await,
    ];
    for client in [&one, &two] {
        client.ok("joinMatchmaking", &[team::player_schema(0, &id)]).await;
    }
    let queued = || async { cluster.stats(2).await["matchmaking"]["queueSize"].as_u64() };
    eventually("two tickets on the third node", queued, |queued| *queued == Some(2)).await;
    one.ok("cancelMatchmaking", &[]).await;
    let other = TestPlayer::new(&cluster.nodes[2], 1).await;
    other.join().await;
    let room = other.matched().await;
    assert_eq!(two.event("matchSuccess").await.arg()["data"]["roomId"], json!(room));
    assert!(one.events("matchSuccess").is_empty(), "that session had cancelled");
}

#[tokio::test]
async fn dead_leader_is_replaced_before_the_election_timeout() {
    // The timeouts exceed any test's wait, so only detecting the closed connection can trigger an election.
    let long_election_timeouts = |_, options: Options| {
        options.env("RAFT_ELECTION_MIN_MS", "40000").env("RAFT_ELECTION_MAX_MS", "60000")
    };
    let mut cluster = TestCluster::start_with(long_election_timeouts).await;
    let leader = cluster.leader(0).await;
    cluster.nodes[leader].kill9();
    let battle = TestBattle::paired(&cluster.nodes[(leader + 1) % 3]).await;
    battle.ready().await;
}
