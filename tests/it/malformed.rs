//! Tests of malformed payloads. Each gets an ack with a stable error code, and the connection stays open.

use serde_json::{Value, json};

use crate::harness::{Client, Server, TestBattle, TestPlayer, connected_guest};

/// Returns values that are not a valid payload of any event.
fn malformed_payloads() -> Vec<Value> {
    let mut deep = json!(1);
    for _ in 0..60 {
        deep = json!([deep]);
    }
    vec![
        Value::Null,
        json!(true),
        json!(5),
        json!(-1.5e300),
        json!("text"),
        json!("\u{0}\u{fffd}🐠"),
        json!([]),
        json!([[]]),
        json!({}),
        json!({"": ""}),
        json!({"player": 5}),
        json!({"type": "use-skill"}),
        json!({"type": ["use-skill"], "player": {}}),
        json!({"name": {}, "id": [], "team": "x"}),
        json!({"name": "x", "team": [null, 5, "x"]}),
        json!({"playerSchema": 5}),
        json!({"source": 5, "expectedDuration": "x", "ownerId": null}),
        json!({"source": "", "expectedDuration": 0, "ownerId": ""}),
        json!({"source": "x".repeat(5_000), "expectedDuration": 1e308, "ownerId": "x"}),
        json!({"__proto__": {"a": 1}, "constructor": 1}),
        deep,
    ]
}

async fn assert_all_rejected(client: &Client, event: &str) {
    for payload in malformed_payloads() {
        client.rejected(event, &[payload]).await;
    }
    client.rejected(event, &[]).await;
    client.settle().await;
}

#[tokio::test]
async fn malformed_join_is_rejected() {
    let server = Server::start().await;
    let (_, client) = connected_guest(&server).await;
    assert_all_rejected(&client, "joinMatchmaking").await;
    assert_eq!(client.ok("getServerState", &[]).await["matchmakingQueue"], 0);
}

#[tokio::test]
async fn unknown_fields_in_team_are_ignored() {
    let server = Server::start().await;
    let player = TestPlayer::new(&server, 0).await;
    let mut payload = player.team.clone();
    payload["notes"] = json!("x".repeat(3_000_000));
    payload["team"][0]["history"] = json!([[["deep"]]]);
    assert_eq!(player.client.ok("joinMatchmaking", &[payload]).await["status"], "QUEUED");
    let (code, details) = player.client.rejected("joinMatchmaking", &[]).await;
    assert_eq!((&*code, &*details), ("VALIDATION_ERROR", "Invalid player data: Required"));
}

#[tokio::test]
async fn malformed_selection_is_rejected_in_and_outside_battle() {
    let server = Server::start().await;
    let (_, client) = connected_guest(&server).await;
    assert_all_rejected(&client, "submitPlayerSelection").await;
    let battle = TestBattle::started(&server).await;
    for payload in malformed_payloads() {
        let (code, details) =
            battle.a.client.rejected("submitPlayerSelection", std::slice::from_ref(&payload)).await;
        assert_eq!(
            (code.as_str(), details.as_str()),
            ("BATTLE_ACTION_ERROR", "INVALID_SELECTION_DATA"),
            "{payload}"
        );
    }
    battle.attack_once(-1).await;
}

#[tokio::test]
async fn malformed_animation_events_do_not_affect_battle() {
    let server = Server::start().await;
    let (_, client) = connected_guest(&server).await;
    for payload in malformed_payloads() {
        assert_eq!(client.ok("startAnimation", &[payload]).await, json!("disabled"));
    }
    let battle = TestBattle::started(&server).await;
    for payload in malformed_payloads() {
        assert_eq!(battle.a.client.ok("startAnimation", &[payload]).await, json!("disabled"));
    }
    for payload in malformed_payloads() {
        battle.a.client.emit("endAnimation", std::slice::from_ref(&payload)).await;
        battle.a.client.emit("reportAnimationEnd", &[payload]).await;
    }
    battle.attack_once(-1).await;
}

#[tokio::test]
async fn malformed_timer_request_is_always_acked() {
    let server = Server::start().await;
    let (_, client) = connected_guest(&server).await;
    for payload in malformed_payloads() {
        let ack = client.request("getPlayerTimerState", &[payload]).await;
        assert!(ack["status"] == "SUCCESS" || ack["code"].is_string(), "{ack}");
    }
    let battle = TestBattle::started(&server).await;
    for payload in malformed_payloads() {
        let ack = battle.a.client.request("getPlayerTimerState", &[payload]).await;
        assert!(ack["status"] == "SUCCESS" || ack["code"].is_string(), "{ack}");
    }
    battle.attack_once(-1).await;
}

#[tokio::test]
async fn events_without_payload_ignore_one() {
    let server = Server::start().await;
    let (_, client) = connected_guest(&server).await;
    for event in [
        "getServerState",
        "cancelMatchmaking",
        "isTimerEnabled",
        "getAllPlayerTimerStates",
        "getTimerConfig",
    ] {
        for payload in [json!("x"), json!([1]), json!({"a": 1})] {
            client.ok(event, &[payload]).await;
        }
    }
}
