//! Retries with a `requestId` or an `Idempotency-Key`. A repeated request gets the original reply and is applied once
//! (contract 3.3, *New in our server*).

use serde_json::json;

use crate::harness::battle::messages;
use crate::harness::{Duel, Http, Server, TestPlayer, connected_guest};

#[tokio::test]
async fn retried_join_is_applied_once() {
    let server = Server::start().await;
    let fighter = TestPlayer::new(&server, 0).await;
    let join = [fighter.team.clone(), json!({"requestId": "join-1"})];
    assert_eq!(fighter.client.ok("joinMatchmaking", &join).await, json!({"status": "QUEUED"}));
    fighter.client.ok("cancelMatchmaking", &[]).await;
    assert_eq!(
        fighter.client.ok("joinMatchmaking", &join).await,
        json!({"status": "QUEUED"}),
        "the original reply"
    );
    assert_eq!(
        fighter.client.ok("getServerState", &[]).await["matchmakingQueue"],
        0,
        "the retry had no effect"
    );
    let again = [fighter.team.clone(), json!({"requestId": "join-2"})];
    fighter.client.ok("joinMatchmaking", &again).await;
    assert_eq!(fighter.client.ok("getServerState", &[]).await["matchmakingQueue"], 1);
}

#[tokio::test]
async fn request_ids_are_scoped_per_player() {
    let server = Server::start().await;
    let (a, b) = (TestPlayer::new(&server, 0).await, TestPlayer::new(&server, 1).await);
    for fighter in [&a, &b] {
        fighter
            .client
            .ok("joinMatchmaking", &[fighter.team.clone(), json!({"requestId": "the-same"})])
            .await;
    }
    assert_eq!(a.matched().await, b.matched().await);
}

#[tokio::test]
async fn retried_choice_gets_original_reply_and_skips_the_next_turn() {
    let server = Server::start().await;
    let duel = Duel::started(&server).await;
    let choice = duel.a.available_of("use-skill").await;
    let submit = [choice, json!({"requestId": "turn-1"})];
    let accepted = json!({"status": "ACTION_ACCEPTED"});
    assert_eq!(duel.a.client.ok("submitPlayerSelection", &submit).await, accepted);
    assert_eq!(duel.a.client.ok("submitPlayerSelection", &submit).await, accepted);
    duel.b.attack().await;
    let turn_end = duel.a.message("TURN_END").await;
    duel.a.wait_for_prompt(turn_end.sequence).await;
    assert_eq!(
        duel.a.client.ok("submitPlayerSelection", &submit).await,
        accepted,
        "also after the turn has ended"
    );
    let timer = duel.a.client.ok("getPlayerTimerState", &[json!({"playerId": duel.a.id})]).await;
    assert_eq!(timer["state"], "running", "no choice was made for this turn");
    assert!(messages(&duel.a.client).iter().filter(|m| m.kind == "TURN_START").count() == 1);
}

#[tokio::test]
async fn retried_request_gets_the_original_reply_after_a_crash() {
    let mut server = Server::start().await;
    let mut duel = Duel::started(&server).await;
    let submit = [duel.a.available_of("use-skill").await, json!({"requestId": "before-the-crash"})];
    let accepted = duel.a.client.ok("submitPlayerSelection", &submit).await;
    server.kill9();
    server.restart().await;
    duel.a.reconnect(&server).await;
    duel.b.reconnect(&server).await;
    assert_eq!(duel.a.client.ok("submitPlayerSelection", &submit).await, accepted);
    duel.b.client.resume().await;
    duel.b.attack().await;
    duel.b.message("TURN_END").await;
}

#[tokio::test]
async fn invalid_request_id_is_rejected_without_effect() {
    let server = Server::start().await;
    let fighter = TestPlayer::new(&server, 0).await;
    for bad in [json!(""), json!("a b"), json!("x".repeat(65)), json!(5), json!(null), json!("é")]
    {
        let join = [fighter.team.clone(), json!({"requestId": bad})];
        fighter.client.rejected("joinMatchmaking", &join).await;
    }
    assert_eq!(fighter.client.ok("getServerState", &[]).await["matchmakingQueue"], 0);
}

#[tokio::test]
async fn idempotency_key_creates_one_guest_for_two_requests() {
    let server = Server::start().await;
    let create = |key: &'static str| {
        Http::post(&server, "/api/v1/auth/create-guest").header("idempotency-key", key).send()
    };
    let first = create("once").await.json();
    assert_eq!(create("once").await.json(), first);
    assert_ne!(create("twice").await.json()["data"]["playerId"], first["data"]["playerId"]);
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
