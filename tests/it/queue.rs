//! Tests for the matchmaking queue: validation, pairing and ordering (rows 9, 11, 12).

use serde_json::{Value, json};

use crate::harness::{
    Client, ClientBuilder, Server, TestBattle, TestPlayer, connected_guest, eventually, team,
};

async fn queue_length(client: &Client) -> u64 {
    client.ok("getServerState", &[]).await["matchmakingQueue"]
        .as_u64()
        .expect("the queue length is a number")
}

#[tokio::test]
async fn older_ticket_becomes_player_a() {
    let server = Server::start().await;
    let battle = TestBattle::paired(&server).await;
    for player in [&battle.a, &battle.b] {
        let players = player.state().await["players"].clone();
        assert_eq!(
            (&players[0]["id"], &players[1]["id"]),
            (&json!(battle.a.id), &json!(battle.b.id))
        );
    }
}

#[tokio::test]
async fn disconnect_suspends_ticket_until_its_session_reconnects() {
    let server = Server::start().await;
    let TestPlayer { id, session, team, client } = TestPlayer::new(&server, 0).await;
    client.ok("joinMatchmaking", &[team]).await;
    let (_, watcher) = connected_guest(&server).await;
    client.leave().await;
    eventually("empty queue", || queue_length(&watcher), |count| *count == 0).await;
    let other = TestPlayer::new(&server, 1).await;
    other.join().await;
    assert_eq!(queue_length(&other.client).await, 1, "a suspended ticket is not paired");
    let back = ClientBuilder::player(&server, &id).session(&session).open().await;
    let room = other.matched().await;
    assert_eq!(back.event("matchSuccess").await.arg()["data"]["roomId"], json!(room));
    assert_eq!(back.event("battleReconnect").await.arg()["roomId"], json!(room));
    assert_eq!(other.state().await["players"][0]["id"], json!(id), "the ticket kept its position");
}

#[tokio::test]
async fn all_test_teams_are_valid() {
    let server = Server::start().await;
    assert!(team::count() >= 3);
    for number in 0..team::count() {
        let player = TestPlayer::new(&server, number).await;
        player.join().await;
        player.client.ok("cancelMatchmaking", &[]).await;
    }
}

/// Returns variants of a valid team with one error each, and the text that the rejection's details must contain.
/// Section 5.1 of the conformance suite has more.
fn invalid_teams(valid: &Value) -> Vec<(Value, &'static str)> {
    let with = |path: &str, value: Value| {
        let mut team = valid.clone();
        *team.pointer_mut(path).unwrap_or_else(|| panic!("{path} is in the team")) = value;
        team
    };
    let without = |path: &str, key: &str| {
        let mut team = valid.clone();
        team.pointer_mut(path)
            .and_then(Value::as_object_mut)
            .expect("an object")
            .remove(key)
            .expect("the key exists");
        team
    };
    vec![
        (without("", "name"), "Required"),
        (without("", "team"), "Required"),
        (without("/team/0", "nature"), "Required"),
        (with("/team/0/ivs/hp", json!(1.5)), "Expected integer, received float"),
        (with("/team/0/nature", json!("Angry")), ""),
    ]
}

#[tokio::test]
async fn invalid_team_is_rejected_with_specific_error() {
    let server = Server::start().await;
    let player = TestPlayer::new(&server, 0).await;
    for (team, text) in invalid_teams(&player.team) {
        let (code, details) =
            player.client.rejected("joinMatchmaking", std::slice::from_ref(&team)).await;
        assert_eq!(code, "VALIDATION_ERROR", "{team}");
        assert!(
            details.starts_with("Invalid player data: ") && details.contains(text),
            "{details:?} for {team}"
        );
    }
    player.join().await;
}
