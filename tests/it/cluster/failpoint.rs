//! Failpoint tests. The leader dies after committing an entry and before replying, which is the worst case for a
//! waiting client. Also checks that a node exits if its consensus panics.

use serde_json::{Value, json};

use crate::harness::battle::messages;
use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::{Http, Server, TestBattle, TestPlayer, eventually, guest};

/// The request id that triggers the failpoint.
const CRASH_REQUEST_ID: &str = "8e03978e-40d5-43e8-bc93-6894a57f9324";

/// Starts a cluster whose first node is the leader, and will die between committing the request [`CRASH_REQUEST_ID`]
/// and replying to it.
async fn start_with_crashing_leader() -> TestCluster {
    let cluster = TestCluster::start_with(|index, options: Options| match index {
        0 => options.env("FAILPOINTS", &format!("committed=return({CRASH_REQUEST_ID})")),
        // The others start no election until they detect its death.
        _ => options.env("RAFT_ELECTION_MIN_MS", "40000").env("RAFT_ELECTION_MAX_MS", "60000"),
    });
    let cluster = cluster.await;
    assert_eq!(cluster.leader(1).await, 0);
    cluster
}

fn crash_request() -> Value {
    json!({"requestId": CRASH_REQUEST_ID})
}

#[tokio::test]
async fn join_committed_before_leader_crash_applies_once_on_retry() {
    let mut cluster = start_with_crashing_leader().await;
    let early = TestPlayer::new(&cluster.nodes[1], 0).await;
    early.join().await;
    let mut late = TestPlayer::new(&cluster.nodes[0], 1).await;
    let join = [late.team.clone(), crash_request()];
    late.client.emit_for_ack("joinMatchmaking", &join).await;
    cluster.nodes[0].wait_for_exit().await;
    assert!(late.client.events("matchSuccess").is_empty(), "the match was not delivered");

    late.reconnect(&cluster.nodes[2]).await;
    let reply = late.client.ok("joinMatchmaking", &join).await;
    assert_eq!(reply, json!({"status": "QUEUED"}), "the original reply");
    let room = early.matched().await;
    let state = late.state().await;
    assert_eq!(state["players"].as_array().map(Vec::len), Some(2), "the battle exists");
    let battle = TestBattle { a: early, b: late, room };
    battle.ready().await;
    assert_eq!(battle.a.client.events("matchSuccess").len(), 1, "matched once");
    for node in [1, 2] {
        let one_room =
            |stats: &Value| stats["rooms"]["total"] == 1 && stats["matchmaking"]["queueSize"] == 0;
        eventually("one room and an empty queue", || cluster.stats(node), one_room).await;
    }
}

#[tokio::test]
async fn forwarded_join_is_acked_once_despite_leader_crash() {
    let mut cluster = start_with_crashing_leader().await;
    let early = TestPlayer::new(&cluster.nodes[1], 0).await;
    early.join().await;
    let late = TestPlayer::new(&cluster.nodes[2], 1).await;
    let join = [late.team.clone(), crash_request()];
    let id = late.client.emit_for_ack("joinMatchmaking", &join).await;
    cluster.nodes[0].wait_for_exit().await;
    let reply = late.client.ack(id, "joinMatchmaking").await;
    assert_eq!(reply["data"], json!({"status": "QUEUED"}), "the new leader replies: {reply}");
    let room = early.matched().await;
    assert_eq!(late.matched().await, room);
    let battle = TestBattle { a: early, b: late, room };
    battle.ready().await;
    for player in [&battle.a, &battle.b] {
        assert_eq!(player.client.events("matchSuccess").len(), 1, "matched once");
    }
}

#[tokio::test]
async fn choice_committed_before_leader_crash_applies_once() {
    let mut cluster = start_with_crashing_leader().await;
    let mut battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    let choice = battle.a.available_of("use-skill").await;
    let submit = [choice.clone(), crash_request()];
    battle.a.client.emit_for_ack("submitPlayerSelection", &submit).await;
    cluster.nodes[0].wait_for_exit().await;

    // The turn ends before the retry, which must not count as a choice for the next turn.
    battle.b.attack().await;
    let end = battle.b.message("TURN_END").await;
    let turn = messages(&battle.b.client);
    let used = turn.iter().filter(|message| message.kind == "SKILL_USE");
    assert_eq!(used.count(), 2, "both choices were played");
    battle.a.reconnect(&cluster.nodes[2]).await;
    let reply = battle.a.client.ok("submitPlayerSelection", &submit).await;
    assert_eq!(reply, json!({"status": "ACTION_ACCEPTED"}), "the original reply");
    battle.b.wait_for_prompt(end.sequence).await;
    let timer =
        battle.a.client.ok("getPlayerTimerState", &[json!({"playerId": battle.a.id})]).await;
    assert_eq!(timer["state"], "running", "no choice was made for the next turn");
}

#[tokio::test]
async fn node_exits_on_a_consensus_panic_and_recovers_on_restart() {
    let options = Server::with("FAILPOINTS", &format!("appended=return({CRASH_REQUEST_ID})"));
    let expected_panics = &["consensus failpoint triggered", "consensus panicked", "openraft"];
    let mut server = options.may_panic(expected_panics).start().await;
    let id = guest(&server).await;
    let create = Http::post(&server, "/api/v1/auth/create-guest")
        .header("idempotency-key", CRASH_REQUEST_ID);
    let reply = create.exchange().await;
    assert!(reply.is_ok_and(|reply| reply.status == 503), "the outcome is unknown");
    let log = server.log();
    assert!(!server.wait_for_exit().await.success());
    let reason = log.find(|line| line.contains("this node cannot continue: consensus panicked"));
    assert!(reason.is_some(), "{}", log.tail());

    server.set_env("FAILPOINTS", "");
    server.restart().await;
    let known = Http::get(&server, &format!("/api/v1/auth/check-player/{id}")).send().await;
    assert_eq!(known.status, 200);
}
