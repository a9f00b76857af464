//! Multiple sessions per player, and multiple sockets per session (docs/protocol §3.8, row 25).

use serde_json::json;

use crate::harness::{ClientBuilder, Server, TestBattle, TestPlayer, guest, team};

#[tokio::test]
async fn one_player_can_play_two_battles_in_two_sessions() {
    let server = Server::start().await;
    let id = guest(&server).await;
    let tab = async |session: &str, number: usize| TestPlayer {
        team: team::player_schema(number, &id),
        client: ClientBuilder::player(&server, &id).session(session).open().await,
        id: id.clone(),
        session: session.to_owned(),
    };
    let first = TestBattle::pair(tab("one", 0).await, TestPlayer::new(&server, 1).await).await;
    let second = TestBattle::pair(tab("two", 2).await, TestPlayer::new(&server, 1).await).await;
    first.ready().await;
    second.ready().await;
    first.attack_once(-1).await;
    assert_eq!(second.a.state().await["currentTurn"], 0, "the other battle is unaffected");
    second.attack_once(-1).await;
    first.b.attack().await;
    first.a.submit(&first.a.surrender()).await;
    let end = first.a.message("BATTLE_END").await;
    assert_eq!(end.data["winner"], json!(first.b.id));
    first.a.client.event("roomClosed").await;
    assert_eq!(second.a.state().await["status"], "On");
    assert!(second.a.client.events("roomClosed").is_empty());
}

#[tokio::test]
async fn newer_socket_takes_over_and_closing_the_older_is_harmless() {
    let server = Server::start().await;
    let mut battle = TestBattle::started(&server).await;
    let newer =
        ClientBuilder::player(&server, &battle.a.id).session(&battle.a.session).open().await;
    let state = newer.resume().await;
    assert_eq!(state["status"], "On", "the newer socket is in the battle");
    let older = std::mem::replace(&mut battle.a.client, newer);
    assert!(!older.is_closed(), "the older socket stays open");
    older.settle().await;
    let received = older.events("battleEvent").len();

    let next = battle.attack_once(-1).await;
    older.settle().await;
    assert_eq!(older.events("battleEvent").len(), received, "messages go to the newer socket");
    older.leave().await;
    let after = battle.attack_once(next).await;
    battle.a.assert_state_in_sync().await;
    battle.b.assert_state_in_sync().await;
    assert!(after > next && battle.b.client.events("roomClosed").is_empty());
}

#[tokio::test]
async fn closing_an_older_socket_keeps_the_session_queued() {
    let server = Server::start().await;
    let mut player = TestPlayer::new(&server, 0).await;
    player.join().await;
    let newer = ClientBuilder::player(&server, &player.id).session(&player.session).open().await;
    std::mem::replace(&mut player.client, newer).leave().await;
    let other = TestPlayer::new(&server, 1).await;
    other.join().await;
    let room = other.matched().await;
    assert_eq!(player.matched().await, room);
}

#[tokio::test]
async fn older_socket_can_queue_and_the_newer_receives_the_match() {
    let server = Server::start().await;
    let mut player = TestPlayer::new(&server, 0).await;
    let newer = ClientBuilder::player(&server, &player.id).session(&player.session).open().await;
    newer.settle().await;
    player.join().await;
    let other = TestPlayer::new(&server, 1).await;
    other.join().await;
    let older = std::mem::replace(&mut player.client, newer);
    assert_eq!(player.matched().await, other.matched().await);
    assert!(older.events("matchSuccess").is_empty());
}
