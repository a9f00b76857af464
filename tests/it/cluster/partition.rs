//! A partitioned node returns errors, keeps its sockets open, and recovers when the partition heals.

use std::time::Duration;

use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::socket::Client;
use crate::harness::{ClientBuilder, Http, Server, TestBattle, TestPlayer, eventually, guest};

/// A node without a majority responds within 5 s (docs/protocol §3.3). The rest is allowance for latency.
const ACK_TIMEOUT: Duration = Duration::from_secs(7);
/// Timeout for REST responses. It only has to detect requests that wait indefinitely for a majority.
const REST_TIMEOUT: Duration = Duration::from_secs(10);

#[tokio::test]
async fn partitioned_follower_rejects_keeps_sockets_and_recovers() {
    assert_partition_behaviour(false).await;
}

#[tokio::test]
async fn partitioned_leader_rejects_keeps_sockets_and_recovers() {
    assert_partition_behaviour(true).await;
}

#[tokio::test]
async fn correspondence_battle_leaves_an_owner_that_cannot_call_out() {
    let pack = tempfile::tempdir().expect("a directory");
    let rules = "export default { start: () => ({ n: 0 }), choices: (_, seat) => (seat === 0 ? ['go'] : []),
        choose(state) { state.n += 1 }, end: () => null, view: state => state }";
    std::fs::create_dir(pack.path().join("rulesets")).expect("a directory");
    for (name, text) in [
        ("pack.json", r#"{"id": "turns", "rules": "rules.js"}"#),
        ("rules.js", rules),
        ("rulesets/days.toml", "id = 'days'\ncorrespondence = true"),
    ] {
        std::fs::write(pack.path().join(name), text).expect("a file");
    }
    let dir = pack.path().to_string_lossy();
    let (cluster, links) = TestCluster::start_with_links(|_, it| it.env("PACKS_DIR", &dir)).await;
    let leader = cluster.leader(0).await;
    let healthy = &cluster.nodes[leader];
    let player = async || {
        let request =
            Http::post(healthy, "/api/v1/auth/create-guest").json(&json!({"token": true}));
        let account = request.send().await.json();
        let text = |pointer| account.pointer(pointer).and_then(Value::as_str).expect("a text");
        let client = ClientBuilder::player(healthy, text("/data/playerId"));
        client.token(text("/data/auth/accessToken")).open().await
    };
    // Each node gets one of the battles.
    let mut clients = Vec::new();
    for _ in &cluster.nodes {
        let (pair, request) = ([player().await, player().await], [json!({"ruleSetId": "days"})]);
        pair[0].ok("requestCorrespondence", &request).await;
        let room = pair[1].ok("requestCorrespondence", &request).await["roomId"].take();
        for client in pair {
            client.ok("openBattle", &[json!({"roomId": room})]).await;
            client.ok("getState", &[]).await;
            clients.push(client);
        }
    }
    links.block_calls_from((leader + 1) % 3);
    let go = [json!("go")];
    let acks = join_all(clients.iter().map(|it| it.request("submitPlayerSelection", &go))).await;
    let taken = acks.iter().filter(|it| it["status"] == "SUCCESS");
    assert_eq!(taken.count(), cluster.nodes.len(), "{acks:?}");
    let is_dead = |stats: &Value| stats["instances"]["healthy"] == 2;
    eventually("dead node", || cluster.stats(leader), is_dead).await;
}

async fn assert_partition_behaviour(is_leader: bool) {
    // No node is marked dead in this test; another test covers that.
    let never_mark_dead = |_, options: Options| options.env("NODE_GONE_AFTER_MS", "600000");
    let (cluster, links) = TestCluster::start_with_links(never_mark_dead).await;
    let leader = cluster.leader(0).await;
    let isolated = if is_leader { leader } else { (leader + 1) % 3 };
    let [second, third] = [(isolated + 1) % 3, (isolated + 2) % 3];
    let battle = TestBattle::started_on(&cluster.nodes[isolated], &cluster.nodes[second]).await;
    let queued = TestPlayer::new(&cluster.nodes[isolated], 2).await;
    queued.join().await;
    let joining = TestPlayer::new(&cluster.nodes[isolated], 3).await;
    joining.client.settle().await;
    let choice = battle.a.available_of("use-skill").await;

    links.isolate(isolated);
    let key = |id: &str| json!({"requestId": id});
    let join = [joining.team.clone(), key("join")];
    let submit = [choice, key("choice")];
    let (join_refused, choice_refused, cancel_refused, ()) = tokio::join!(
        rejection(&joining.client, "joinMatchmaking", &join),
        rejection(&battle.a.client, "submitPlayerSelection", &submit),
        rejection(&queued.client, "cancelMatchmaking", &[]),
        assert_rest_responds(&cluster.nodes[isolated], &queued.id),
    );
    let texts = |code: &str, details: &str| (code.to_owned(), details.to_owned());
    assert_eq!(join_refused, texts("VALIDATION_ERROR", "Failed to add to matchmaking queue"));
    assert_eq!(
        choice_refused,
        texts("BATTLE_ACTION_ERROR", "BATTLE_OWNER_TEMP_UNAVAILABLE"),
        "{}",
        battle.a.client.transcript()
    );
    assert_eq!(cancel_refused, texts("CANCEL_FAILED", "CLUSTER_UNAVAILABLE"));

    // The majority keeps serving, and the partitioned node's clients stay connected.
    guest(&cluster.nodes[second]).await;
    guest(&cluster.nodes[third]).await;
    battle.b.attack().await;
    for client in [&joining.client, &battle.a.client, &queued.client] {
        client.settle().await;
    }

    links.heal();
    retry_until_success(&joining.client, "joinMatchmaking", &join).await;
    retry_until_success(&battle.a.client, "submitPlayerSelection", &submit).await;
    battle.a.message("TURN_END").await;
    battle.b.message("TURN_END").await;
    // The earlier cancellation had an unknown outcome, so repeat it.
    retry_until_success(&queued.client, "cancelMatchmaking", &[]).await;
    let waiting = || async { cluster.stats(third).await["matchmaking"]["queueSize"].clone() };
    let matched = joining.client.events("matchSuccess").len();
    let expected = json!(1 - matched);
    eventually("each ticket to be counted once", waiting, |queue| *queue == expected).await;
}

#[tokio::test]
async fn last_live_node_responds_to_rest_in_time_and_recovers() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    for isolated in [leader, (leader + 1) % 3] {
        let known = guest(&cluster.nodes[isolated]).await;
        for dying in [(isolated + 1) % 3, (isolated + 2) % 3] {
            cluster.nodes[dying].kill9();
        }
        assert_rest_responds(&cluster.nodes[isolated], &known).await;
        cluster.restart_dead().await;
        guest(&cluster.nodes[isolated]).await;
    }
}

/// Asserts that without a majority, REST promptly rejects writes and reads that need the leader, and serves reads from
/// local state.
async fn assert_rest_responds(node: &Server, known: &str) {
    let rename = json!({"playerId": known, "name": "Nobody"});
    let check = |id: &str| Http::get(node, &format!("/api/v1/auth/check-player/{id}"));
    let rejected = [
        Http::post(node, "/api/v1/auth/create-guest"),
        Http::put(node, "/api/v1/auth/update-player-name").json(&rename),
        check("nobody-knows-this-one"),
    ];
    let served = [check(known), Http::get(node, "/health"), Http::get(node, "/cluster/status")];
    let responses = join_all(rejected.into_iter().chain(served).map(Http::send));
    let responses =
        timeout(REST_TIMEOUT, responses).await.expect("every request gets a response in time");
    let (rejected, served) = responses.split_at(3);
    for response in rejected {
        response.assert_error(503, "CLUSTER_UNAVAILABLE", None);
        assert_eq!(response.header("retry-after"), "1");
    }
    assert_eq!([200; 3], [0, 1, 2].map(|index| served[index].status.as_u16()), "{served:?}");
}

async fn rejection(client: &Client, name: &str, args: &[Value]) -> (String, String) {
    let id = client.emit_for_ack(name, args).await;
    let response = client.ack_within(ACK_TIMEOUT, id, name).await;
    assert_eq!(response["status"], "ERROR", "{name}: {response}");
    let text = |key: &str| response[key].as_str().unwrap_or_default().to_owned();
    (text("code"), text("details"))
}

/// Retries a request until it succeeds, as clients do after a retryable error.
async fn retry_until_success(client: &Client, name: &str, args: &[Value]) {
    let request = || client.request(name, args);
    eventually("success", request, |response| response["status"] == "SUCCESS").await;
}
