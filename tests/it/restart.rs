//! A node that is killed and restarted on the same directory resumes where it stopped. A node that is asked to stop
//! shuts down cleanly.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use crate::harness::battle::{Message, messages};
use crate::harness::visibility::{assert_no_hidden_data_leaked, assert_same_messages};
use crate::harness::{
    DEADLINE, Http, Server, TestBattle, TestPlayer, connected_guest, eventually, stats,
};

#[tokio::test]
async fn players_and_their_names_survive_kill_9() {
    let mut server = Server::start().await;
    let (id, _client) = connected_guest(&server).await;
    let rename = Http::put(&server, "/api/v1/auth/update-player-name")
        .json(&json!({"playerId": id, "name": "Ann"}));
    assert_eq!(rename.send().await.status, 200);
    for _ in 0..2 {
        server.kill9();
        server.restart().await;
        let shown = Http::get(&server, &format!("/api/v1/auth/check-player/{id}")).send().await;
        assert_eq!(
            (shown.status.as_u16(), &shown.json()["data"]["playerName"]),
            (200, &json!("Ann"))
        );
    }
}

#[tokio::test]
async fn ticket_survives_kill_9_and_waits_for_its_session() {
    let mut server = Server::start().await;
    let mut first = TestPlayer::new(&server, 0).await;
    first.join().await;
    server.kill9();
    server.restart().await;

    let second = TestPlayer::new(&server, 1).await;
    second.join().await;
    let has_both = |stats: &Value| stats["matchmaking"]["queueSize"] == 2;
    eventually("the surviving ticket beside the new one", || stats(&server), has_both).await;
    assert_eq!(
        second.client.ok("getServerState", &[]).await["matchmakingQueue"],
        1,
        "players are not shown suspended tickets"
    );
    assert!(
        second.client.events("matchSuccess").is_empty(),
        "the ticket is not matched while its session is disconnected"
    );
    first.reconnect(&server).await;
    let room = first.matched().await;
    assert_eq!(second.matched().await, room);
    assert_eq!(
        first.state().await["players"][0]["id"],
        json!(first.id),
        "the older ticket is player A"
    );
}

#[tokio::test]
async fn room_waiting_for_ready_survives_kill_9() {
    let mut server = Server::start().await;
    let mut battle = TestBattle::paired(&server).await;
    battle.a.client.ok("ready", &[]).await;
    let before = battle.b.state().await;
    server.kill9();
    server.restart().await;
    battle.a.reconnect(&server).await;
    battle.b.reconnect(&server).await;
    assert_eq!(battle.b.state().await, before);
    battle.b.client.ok("ready", &[]).await;
    assert_eq!(battle.a.message("BATTLE_START").await.sequence, 0, "A's ready survived");
    battle.b.message("TURN_ACTION").await;
    battle.attack_once(1).await;
}

#[tokio::test]
async fn running_battle_survives_repeated_kill_9_and_finishes() {
    let mut server = Server::start().await;
    let mut battle = TestBattle::started(&server).await;
    let mut last = battle.attack_once(-1).await;
    let mut received: [Vec<Message>; 2] = [messages(&battle.a.client), messages(&battle.b.client)];
    for round in 0..3 {
        // An acknowledged choice is committed, so it need not be repeated after the crash.
        battle.a.attack().await;
        let before = [battle.a.state().await, battle.b.state().await];
        server.kill9();
        server.restart().await;
        battle.a.reconnect(&server).await;
        battle.b.reconnect(&server).await;
        let after = [battle.a.client.resume().await, battle.b.client.resume().await];
        assert_eq!(before, after, "round {round}");

        battle.b.attack().await;
        let turn_end = battle.a.message_after(last, "TURN_END").await;
        let first = messages(&battle.a.client)[0].sequence;
        assert_eq!(first, last + 1, "sequence numbers continue where they stopped");
        last = battle.a.wait_for_prompt(turn_end.sequence).await;
        battle.b.wait_for_prompt(turn_end.sequence).await;
        battle.a.assert_state_in_sync().await;
        battle.b.assert_state_in_sync().await;
        if round < 2 {
            received[0].extend(messages(&battle.a.client));
            received[1].extend(messages(&battle.b.client));
        }
    }
    let (end, _) = battle.play(9, last, true).await;
    assert_eq!(end.data["reason"], "all_pet_fainted");
    received[0].extend(messages(&battle.a.client));
    received[1].extend(messages(&battle.b.client));
    assert_same_messages(&received[0], &received[1]);
    assert_no_hidden_data_leaked(&battle.a.id, &battle.b.id, &received[0]);
    assert_no_hidden_data_leaked(&battle.b.id, &battle.a.id, &received[1]);
    battle.a.client.event("roomClosed").await;
}

#[tokio::test]
async fn downtime_does_not_count_against_the_clock() {
    const OUTAGE: Duration = Duration::from_secs(3);
    let mut server = Server::start().await;
    let mut battle = TestBattle::started(&server).await;
    let left = async |player: &TestPlayer| {
        let timer =
            player.client.ok("getPlayerTimerState", &[json!({"playerId": player.id})]).await;
        (
            timer["remainingTurnTime"].as_f64().unwrap(),
            timer["remainingTotalTime"].as_f64().unwrap(),
        )
    };
    let since = Instant::now();
    let before = left(&battle.a).await;
    server.kill9();
    // Stay down for longer than the tolerance below.
    tokio::time::sleep(OUTAGE).await;
    server.restart().await;
    battle.a.reconnect(&server).await;
    let after = left(&battle.a).await;
    // The Raft log only has the time of its last entry, so the time between that and the crash is refunded.
    assert!(
        after.0 <= 30.0 && after.1 <= 1500.0,
        "no clock exceeds its limit: {before:?} {after:?}"
    );
    // Startup and requests can take any time on a busy host.
    let allowed_loss = since.elapsed().saturating_sub(OUTAGE).as_secs_f64() + 1.0;
    assert!(
        before.1 - after.1 < allowed_loss,
        "an outage costs no player time: {before:?} {after:?}"
    );
    battle.b.reconnect(&server).await;
}

#[tokio::test]
async fn ended_battle_stays_ended_after_kill_9() {
    let mut server = Server::start().await;
    let mut battle = TestBattle::started(&server).await;
    battle.a.submit(&battle.a.surrender()).await;
    let end = battle.a.message("BATTLE_END").await;
    battle.a.client.event("roomClosed").await;
    server.kill9();
    server.restart().await;
    for player in [&mut battle.a, &mut battle.b] {
        player.reconnect(&server).await;
        // The server cannot know whether the end was delivered before the crash, so it repeats it.
        assert_eq!(*player.client.event("roomClosed").await.arg(), json!({"roomId": battle.room}));
        let repeated = player.client.event("battleEvent").await;
        assert_eq!(repeated.arg()["sequenceId"], end.sequence);
        assert_eq!(repeated.arg()["data"], end.data);
        assert_eq!(player.state().await["status"], "Ended");
    }
    let next = TestBattle::pair(battle.a, battle.b).await;
    assert_ne!(next.room, battle.room, "a room id is never reused");
}

#[tokio::test]
async fn sigterm_disconnects_clients_exits_0_and_restart_resumes() {
    let mut server = Server::start().await;
    let mut battle = TestBattle::started(&server).await;
    battle.a.attack().await;
    let before = battle.b.state().await;
    let status = server.terminate().await;
    assert_eq!(status.code(), Some(0), "{status:?}");
    battle.a.client.closed_within(DEADLINE).await;
    server.restart().await;
    battle.a.reconnect(&server).await;
    battle.b.reconnect(&server).await;
    assert_eq!(battle.b.client.resume().await, before);
    battle.b.attack().await;
    battle.b.message("TURN_END").await;
}

#[tokio::test]
async fn battle_survives_stop_and_crash_even_without_a_grace_period() {
    let mut server = Server::with("DISCONNECT_GRACE_PERIOD_TTL", "0").start().await;
    let mut battle = TestBattle::started(&server).await;
    for crash in [false, true] {
        if crash {
            server.kill9();
        } else {
            server.terminate().await;
        }
        server.restart().await;
        battle.a.reconnect(&server).await;
        battle.b.reconnect(&server).await;
        assert_eq!(battle.a.client.resume().await["status"], "On", "crash: {crash}");
        battle.b.client.resume().await;
    }
    battle.attack_once(-1).await;
}
