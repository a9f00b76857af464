//! Tests for disconnects during a battle: with and without a grace period, and which sessions may take the seat
//! (docs/protocol §3.8, 3.10; rows 23, 24).

use std::net::Ipv4Addr;

use serde_json::json;

use crate::harness::battle::messages;
use crate::harness::socket::events;
use crate::harness::{Client, ClientBuilder, Server, TestBattle, TestPlayer, eventually, team};

const GRACE: &str = "DISCONNECT_GRACE_PERIOD_TTL";
/// A loopback address that the server sees as a different host.
const OTHER_HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 77);

async fn assert_wins_by_surrender(player: &TestPlayer, room: &str) {
    let end = player.message("BATTLE_END").await;
    assert_eq!(end.data, json!({"winner": player.id, "reason": "surrender"}));
    let closed = player.client.event("roomClosed").await;
    assert_eq!(*closed.arg(), json!({"roomId": room}));
    assert_eq!(messages(&player.client).iter().filter(|m| m.kind == "BATTLE_END").count(), 1);
}

/// Waits until the server has noticed a disconnect and counts only `others` players as online.
async fn wait_for_online_count(client: &Client, others: u64) {
    let online = || async { client.ok("getServerState", &[]).await["onlinePlayers"].as_u64() };
    eventually("drop in the online count", online, |online| *online == Some(others)).await;
}

#[tokio::test]
async fn disconnect_without_grace_period_ends_unstarted_battle() {
    let server = Server::with(GRACE, "0").start().await;
    let TestBattle { a, b, room } = TestBattle::paired(&server).await;
    b.client.leave().await;
    assert_wins_by_surrender(&a, &room).await;
    assert_eq!(
        a.message("BATTLE_END").await.state["status"],
        "Ended",
        "the message's delta is the complete state"
    );
}

#[tokio::test]
async fn same_session_resumes_battle_within_grace_period() {
    let server = Server::start().await;
    let mut battle = TestBattle::started(&server).await;
    let next = battle.attack_once(-1).await;
    let before = battle.a.state().await;
    let TestPlayer { id, session, team, client } = battle.a;
    client.disconnect();
    wait_for_online_count(&battle.b.client, 1).await;
    battle.b.attack().await;
    assert!(battle.b.client.events("roomClosed").is_empty());

    let client = ClientBuilder::player(&server, &id).session(&session).open().await;
    battle.a = TestPlayer { id, session, team, client };
    assert_eq!(battle.a.client.resume().await, before, "nothing was resolved meanwhile");
    battle.a.attack().await;
    let turn_end = battle.b.message_after(next, "TURN_END").await;
    assert_eq!(battle.a.message_after(next, "TURN_END").await.data, turn_end.data);
    battle.a.assert_state_in_sync().await;
    let (a, b) = tokio::join!(
        battle.a.play(5, turn_end.sequence, false),
        battle.b.play(6, turn_end.sequence, false)
    );
    assert_eq!((a.data, a.sequence), (b.data, b.sequence));
}

#[tokio::test]
async fn turn_played_while_disconnected_is_visible_after_reconnect() {
    let server = Server::with("TURN_TIME_LIMIT", "2").start().await;
    let mut battle = TestBattle::started(&server).await;
    let TestPlayer { id, session, team, client } = battle.a;
    client.disconnect();
    wait_for_online_count(&battle.b.client, 1).await;
    // The disconnected player's clock keeps running, so the server chooses for them and the turn ends.
    let turn_end = battle.b.message("TURN_END").await;
    let client = ClientBuilder::player(&server, &id).session(&session).open().await;
    battle.a = TestPlayer { id, session, team, client };
    let state = battle.a.client.resume().await;
    assert!(state["sequenceId"].as_i64().unwrap() >= turn_end.sequence, "{state}");
    assert!(state["currentTurn"].as_u64().unwrap() >= 1);
}

#[tokio::test]
async fn battle_is_lost_after_grace_period() {
    let server = Server::with(GRACE, "1").start().await;
    let TestBattle { a, b, room } = TestBattle::started(&server).await;
    let (id, session) = (a.id.clone(), a.session.clone());
    a.client.disconnect();
    assert_wins_by_surrender(&b, &room).await;
    let late = ClientBuilder::player(&server, &id).session(&session).open().await;
    assert_eq!(late.rejected("getState", &[]).await.1, "BATTLE_NOT_FOUND");
    assert_eq!(late.ok("getAvailableSelection", &[]).await, json!([]));
    late.ok("joinMatchmaking", &[team::player_schema(0, &id)]).await;
}

#[tokio::test]
async fn guest_id_from_another_ip_cannot_take_seat_or_forfeit_battle() {
    let server = Server::start().await;
    let TestBattle { a, b, .. } = TestBattle::started(&server).await;
    let (id, session) = (a.id.clone(), a.session.clone());
    a.client.disconnect();
    wait_for_online_count(&b.client, 1).await;
    let impostor =
        ClientBuilder::player(&server, &id).session("impostor").from(OTHER_HOST).open().await;
    let anonymous = ClientBuilder::player(&server, &id).from(OTHER_HOST).open().await;
    for intruder in [&impostor, &anonymous] {
        assert_eq!(intruder.rejected("getState", &[]).await.1, "BATTLE_NOT_FOUND");
        assert_eq!(intruder.ok("getAvailableSelection", &[]).await, json!([]));
        intruder.ok("joinMatchmaking", &[team::player_schema(0, &id)]).await;
    }
    assert!(messages(&b.client).iter().all(|m| m.kind != "BATTLE_END"), "the battle continues");
    let back = ClientBuilder::player(&server, &id).session(&session).open().await;
    assert_eq!(back.resume().await["status"], "On");
}

#[tokio::test]
async fn already_connected_tab_does_not_affect_battle() {
    let server = Server::start().await;
    let a = TestPlayer::new(&server, 0).await;
    let tab = ClientBuilder::player(&server, &a.id).session("other-tab").open().await;
    let battle = TestBattle::pair(a, TestPlayer::new(&server, 1).await).await;
    battle.ready().await;
    let TestBattle { a, b, .. } = battle;
    let (id, session) = (a.id.clone(), a.session.clone());
    a.client.disconnect();
    // The tab keeps the player online, so the online count does not show the disconnect. Only the tab's restrictions
    // can be checked.
    assert_eq!(tab.rejected("getState", &[]).await.1, "BATTLE_NOT_FOUND");
    tab.ok("joinMatchmaking", &[team::player_schema(0, &id)]).await;
    b.client.settle().await;
    assert!(messages(&b.client).iter().all(|m| m.kind != "BATTLE_END"));
    let back = ClientBuilder::player(&server, &id).session(&session).open().await;
    assert_eq!(back.resume().await["status"], "On");
}

/// Checks the events, and their order, that a reconnected client receives when it queues again instead of resuming its
/// battle.
async fn assert_queueing_again_ends_the_old_battle(server: &Server, returning: ClientBuilder) {
    let battle = TestBattle::started(server).await;
    let TestBattle { a, b, room } = battle;
    let id = a.id.clone();
    a.client.disconnect();
    wait_for_online_count(&b.client, 1).await;
    let client = returning.with_player(&id).open().await;
    client.ok("joinMatchmaking", &[team::player_schema(0, &id)]).await;
    assert_wins_by_surrender(&b, &room).await;
    // The ticket exists, so the previous opponent can be matched again.
    b.join().await;
    let found = client.event("matchSuccess").await;
    assert_ne!(found.arg()["data"]["roomId"], json!(room));
    client.settle().await;
    let records = client.records();
    let names: Vec<&str> = events(&records).map(|event| event.name.as_str()).collect();
    let found =
        names.iter().position(|name| *name == "matchSuccess").expect("the event was just received");
    assert!(!names[found..].contains(&"roomClosed"), "a late roomClosed would end the next battle");
}

#[tokio::test]
async fn client_without_session_id_ends_old_battle_when_queueing() {
    let server = Server::start().await;
    assert_queueing_again_ends_the_old_battle(&server, ClientBuilder::query(&server, "")).await;
}

#[tokio::test]
async fn session_with_inherited_seat_ends_battle_when_queueing() {
    let server = Server::start().await;
    assert_queueing_again_ends_the_old_battle(
        &server,
        ClientBuilder::query(&server, "").session("another-tab"),
    )
    .await;
}
