//! Tests of the logs: a request can be traced from one player's event to the other player's socket, and no secrets or
//! private data are logged.

use serde_json::{Value, json};

use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::team::{player_schema, secret_name};
use crate::harness::{Server, TestBattle, TestPlayer, eventually, jwt};
use crate::tokens::{GuestTokens, refresh, request_with_token, require_tokens};

fn with_debug_logs(options: Options) -> Options {
    options.env("LOG_FORMAT", "json").env("LOG_LEVEL", "debug")
}

/// Waits for a log line of a node that matches the predicate, and returns the first.
async fn line(node: &Server, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
    let parsed = |line: &str| serde_json::from_str::<Value>(line).ok();
    let find = async || node.log().find(|line| parsed(line).is_some_and(|line| wanted(&line)));
    let found = eventually(what, find, Option::is_some).await;
    found.as_deref().and_then(parsed).expect("the line was found")
}

#[tokio::test]
async fn request_id_traces_selection_to_socket_on_other_node() {
    let cluster = TestCluster::start_with(|_, options| with_debug_logs(options)).await;
    let [one, other] = [&cluster.nodes[0], &cluster.nodes[1]];
    let battle =
        TestBattle::pair(TestPlayer::new(one, 0).await, TestPlayer::new(other, 1).await).await;
    battle.ready().await;
    // B selects last, so B's selection triggers the turn.
    battle.attack_once(-1).await;
    let proposed = line(other, "log line of the event", |line| {
        line["event"] == "submitPlayerSelection"
            && line["player.id"] == *battle.b.id
            && line["request.id"].is_string()
    });
    let request = proposed.await["request.id"].clone();
    let emitted = line(one, "log line on the other node", |line| {
        let span = &line["span"];
        line["event"] == "battleEvent"
            && line["player.id"] == *battle.a.id
            && span["request.id"] == request
    });
    let emitted = emitted.await;
    assert_eq!(
        (&emitted["node.id"], &emitted["span"]["room.id"]),
        (&json!(1), &json!(battle.room))
    );
    assert!(
        emitted["span"]["raft.index"].is_u64() && emitted["span"]["raft.term"].is_u64(),
        "{emitted}"
    );
    let applied = line(other, "log line of the proposal", |line| {
        line["request.id"] == request && line["raft.index"].is_u64()
    });
    assert_eq!(applied.await["raft.index"], emitted["span"]["raft.index"]);
}

#[tokio::test]
async fn debug_logs_contain_no_tokens_or_teams() {
    let server = with_debug_logs(require_tokens(Options::default())).start().await;
    let ann = GuestTokens::create(&server).await;
    let client = ann.builder(&server).open().await;
    client.ok("joinMatchmaking", &[player_schema(0, &ann.id)]).await;
    client.rejected("joinMatchmaking", &[json!({"name": secret_name(9, &ann.id)})]).await;
    let (status, pair) = refresh(&ann.refresh, &server).await;
    assert_eq!(status, 200);
    let access = pair["accessToken"].as_str().expect("a token");
    let logout = request_with_token(access, &server, hyper::Method::POST, "/api/v1/auth/logout")
        .send()
        .await;
    assert_eq!(logout.status, 200);
    client.closed_within(crate::harness::DEADLINE).await;
    server.wait_for_log(&ann.id).await;
    let secret = |text: &Value| text.as_str().expect("a token").to_owned();
    let tokens = [secret(&pair["accessToken"]), secret(&pair["refreshToken"])];
    for secret in [&ann.access, &ann.refresh, &tokens[0], &tokens[1], &jwt::SECRET.to_owned()] {
        assert_eq!(server.log().find(|line| line.contains(secret.as_str())), None);
    }
    let team = format!("of {}", ann.id);
    assert_eq!(server.log().find(|line| line.contains(&team)), None);
}
