//! Retries with a `requestId` or an `Idempotency-Key`. A repeated request gets the original reply and is applied once
//! (docs/protocol §3.3).

use serde_json::json;

use crate::harness::battle::messages;
use crate::harness::{Http, Server, TestBattle, TestPlayer, connected_guest};

#[tokio::test]
async fn retried_join_is_applied_once() {
    let server = Server::start().await;
    let player = TestPlayer::new(&server, 0).await;
    let join = [player.team.clone(), json!({"requestId": "join-1"})];
    assert_eq!(player.client.ok("joinMatchmaking", &join).await, json!({"status": "QUEUED"}));
    player.client.ok("cancelMatchmaking", &[]).await;
    assert_eq!(
        player.client.ok("joinMatchmaking", &join).await,
        json!({"status": "QUEUED"}),
        "the original reply"
    );
    assert_eq!(
        player.client.ok("getServerState", &[]).await["matchmakingQueue"],
        0,
        "the retry had no effect"
    );
    let again = [player.team.clone(), json!({"requestId": "join-2"})];
    player.client.ok("joinMatchmaking", &again).await;
    assert_eq!(player.client.ok("getServerState", &[]).await["matchmakingQueue"], 1);
}

#[tokio::test]
async fn request_ids_are_scoped_per_player() {
    let server = Server::start().await;
    let (a, b) = (TestPlayer::new(&server, 0).await, TestPlayer::new(&server, 1).await);
    for player in [&a, &b] {
        player
            .client
            .ok("joinMatchmaking", &[player.team.clone(), json!({"requestId": "the-same"})])
            .await;
    }
    assert_eq!(a.matched().await, b.matched().await);
}

#[tokio::test]
async fn retried_choice_gets_original_reply_and_skips_the_next_turn() {
    let server = Server::start().await;
    let battle = TestBattle::started(&server).await;
    let choice = battle.a.available_of("use-skill").await;
    let submit = [choice, json!({"requestId": "turn-1"})];
    let accepted = json!({"status": "ACTION_ACCEPTED"});
    assert_eq!(battle.a.client.ok("submitPlayerSelection", &submit).await, accepted);
    assert_eq!(battle.a.client.ok("submitPlayerSelection", &submit).await, accepted);
    battle.b.attack().await;
    let turn_end = battle.a.message("TURN_END").await;
    battle.a.wait_for_prompt(turn_end.sequence).await;
    assert_eq!(
        battle.a.client.ok("submitPlayerSelection", &submit).await,
        accepted,
        "also after the turn has ended"
    );
    let timer =
        battle.a.client.ok("getPlayerTimerState", &[json!({"playerId": battle.a.id})]).await;
    assert_eq!(timer["state"], "running", "no choice was made for this turn");
    assert!(messages(&battle.a.client).iter().filter(|m| m.kind == "TURN_START").count() == 1);
}

#[tokio::test]
async fn retried_request_gets_the_original_reply_after_a_crash() {
    let mut server = Server::start().await;
    let mut battle = TestBattle::started(&server).await;
    let submit =
        [battle.a.available_of("use-skill").await, json!({"requestId": "before-the-crash"})];
    let accepted = battle.a.client.ok("submitPlayerSelection", &submit).await;
    server.kill9();
    server.restart().await;
    battle.a.reconnect(&server).await;
    battle.b.reconnect(&server).await;
    assert_eq!(battle.a.client.ok("submitPlayerSelection", &submit).await, accepted);
    battle.b.client.resume().await;
    battle.b.attack().await;
    battle.b.message("TURN_END").await;
}

#[tokio::test]
async fn invalid_request_id_is_rejected_without_effect() {
    let server = Server::start().await;
    let player = TestPlayer::new(&server, 0).await;
    for bad in [json!(""), json!("a b"), json!("x".repeat(65)), json!(5), json!(null), json!("é")]
    {
        let join = [player.team.clone(), json!({"requestId": bad})];
        player.client.rejected("joinMatchmaking", &join).await;
    }
    assert_eq!(player.client.ok("getServerState", &[]).await["matchmakingQueue"], 0);
}

#[tokio::test]
async fn idempotency_key_creates_one_guest_for_two_requests() {
    let server = Server::start().await;
    let create = |key: &'static str| {
        Http::post(&server, "/api/v1/auth/create-guest").header("idempotency-key", key).send()
    };
    let (once, twice) = ("8e03978e-40d5-43e8-bc93-6894a57f9324", "V1StGXR8_Z5jdHi6B-myT");
    let first = create(once).await.json();
    assert_eq!(create(once).await.json(), first);
    assert_ne!(create(twice).await.json()["data"]["playerId"], first["data"]["playerId"]);
    let bad = create("not a key").await;
    assert_eq!(bad.status, 400, "{bad:?}");
}

#[tokio::test]
async fn retried_rename_does_not_undo_a_later_one() {
    let server = Server::start().await;
    let (id, _client) = connected_guest(&server).await;
    let rename = |name: &'static str, key: &'static str| {
        let request =
            Http::put(&server, "/api/v1/auth/update-player-name").header("idempotency-key", key);
        request.json(&json!({"playerId": id, "name": name})).send()
    };
    let first = rename("First", "k1").await;
    rename("Second", "k2").await;
    let retried = rename("First", "k1").await;
    assert_eq!((retried.status, retried.json()), (first.status, first.json()));
    let shown = Http::get(&server, &format!("/api/v1/auth/check-player/{id}")).send().await.json();
    assert_eq!(shown["data"]["playerName"], "Second");
}
