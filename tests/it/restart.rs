//! A node that is killed and restarted on the same directory resumes where it stopped. A node that is asked to stop
//! shuts down cleanly.

use std::time::Duration;

use serde_json::json;

use crate::harness::battle::{Message, messages};
use crate::harness::visibility::{assert_no_hidden_data_leaked, assert_same_messages};
use crate::harness::{Duel, Http, Server, TestPlayer, connected_guest};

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
    let status = Http::get(&server, "/cluster/status").send().await.json();
    assert_eq!(status["stats"]["matchmaking"]["queueSize"], 2, "the ticket survived");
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
    let mut duel = Duel::paired(&server).await;
    duel.a.client.ok("ready", &[]).await;
    let before = duel.b.state().await;
    server.kill9();
    server.restart().await;
    duel.a.reconnect(&server).await;
    duel.b.reconnect(&server).await;
    assert_eq!(duel.b.state().await, before);
    duel.b.client.ok("ready", &[]).await;
    assert_eq!(duel.a.message("BATTLE_START").await.sequence, 0, "A's ready survived");
    duel.b.message("TURN_ACTION").await;
    duel.attack_once(1).await;
}

#[tokio::test]
async fn running_battle_survives_repeated_kill_9_and_finishes() {
    let mut server = Server::start().await;
    let mut duel = Duel::started(&server).await;
    let mut last = duel.attack_once(-1).await;
    let mut received: [Vec<Message>; 2] = [messages(&duel.a.client), messages(&duel.b.client)];
    for round in 0..3 {
        // An acknowledged choice is committed, so it need not be repeated after the crash.
        duel.a.attack().await;
        let before = [duel.a.state().await, duel.b.state().await];
        server.kill9();
        server.restart().await;
        duel.a.reconnect(&server).await;
        duel.b.reconnect(&server).await;
        let after = [duel.a.client.resume().await, duel.b.client.resume().await];
        assert_eq!(before, after, "round {round}");

        duel.b.attack().await;
        let turn_end = duel.a.message_after(last, "TURN_END").await;
        let first = messages(&duel.a.client)[0].sequence;
        assert_eq!(first, last + 1, "sequence numbers continue where they stopped");
        last = duel.a.wait_for_prompt(turn_end.sequence).await;
        duel.b.wait_for_prompt(turn_end.sequence).await;
        duel.a.assert_state_in_sync().await;
        duel.b.assert_state_in_sync().await;
        if round < 2 {
            received[0].extend(messages(&duel.a.client));
            received[1].extend(messages(&duel.b.client));
        }
    }
    let (end, _) = duel.play(9, last, true).await;
    assert_eq!(end.data["reason"], "all_pet_fainted");
    received[0].extend(messages(&duel.a.client));
    received[1].extend(messages(&duel.b.client));
    assert_same_messages(&received[0], &received[1]);
    assert_no_hidden_data_leaked(&duel.a.id, &duel.b.id, &received[0]);
    assert_no_hidden_data_leaked(&duel.b.id, &duel.a.id, &received[1]);
    duel.a.client.event("roomClosed").await;
}

#[tokio::test]
async fn downtime_does_not_count_against_the_clock() {
    let mut server = Server::with("TURN_TIME_LIMIT", "10").start().await;
    let mut duel = Duel::started(&server).await;
    let left = async |fighter: &TestPlayer| {
        let timer =
            fighter.client.ok("getPlayerTimerState", &[json!({"playerId": fighter.id})]).await;
        (
            timer["remainingTurnTime"].as_f64().unwrap(),
            timer["remainingTotalTime"].as_f64().unwrap(),
        )
    };
    let before = left(&duel.a).await;
    server.kill9();
    // Stay down for longer than the tolerance below.
    tokio::time::sleep(Duration::from_secs(3)).await;
    server.restart().await;
    duel.a.reconnect(&server).await;
    let after = left(&duel.a).await;
    // The Raft log only has the time of its last entry, so the time between that and the crash is refunded.
    assert!(
        after.0 <= 10.0 && after.1 <= 1500.0,
        "no clock exceeds its limit: {before:?} {after:?}"
    );
    assert!(before.1 - after.1 < 3.0, "an outage costs no player time: {before:?} {after:?}");
    duel.b.reconnect(&server).await;
}

#[tokio::test]
async fn ended_battle_stays_ended_after_kill_9() {
    let mut server = Server::start().await;
    let mut duel = Duel::started(&server).await;
    duel.a.submit(&duel.a.surrender()).await;
    let end = duel.a.message("BATTLE_END").await;
    duel.a.client.event("roomClosed").await;
    server.kill9();
    server.restart().await;
    for fighter in [&mut duel.a, &mut duel.b] {
        fighter.reconnect(&server).await;
        // The server cannot know whether the end was delivered before the crash, so it repeats it.
        assert_eq!(*fighter.client.event("roomClosed").await.arg(), json!({"roomId": duel.room}));
        let repeated = fighter.client.event("battleEvent").await;
        assert_eq!(repeated.arg()["sequenceId"], end.sequence);
        assert_eq!(repeated.arg()["data"], end.data);
        assert_eq!(fighter.state().await["status"], "Ended");
    }
    let next = Duel::pair(duel.a, duel.b).await;
    assert_ne!(next.room, duel.room, "a room id is never reused");
}

#[tokio::test]
async fn sigterm_disconnects_clients_exits_0_and_restart_resumes() {
    let mut server = Server::start().await;
    let mut duel = Duel::started(&server).await;
    duel.a.attack().await;
    let before = duel.b.state().await;
    let status = server.terminate().await;
    assert_eq!(status.code(), Some(0), "{status:?}");
    duel.a.client.closed_within(Duration::from_secs(5)).await;
    server.restart().await;
    duel.a.reconnect(&server).await;
    duel.b.reconnect(&server).await;
    assert_eq!(duel.b.client.resume().await, before);
    duel.b.attack().await;
    duel.b.message("TURN_END").await;
}

#[tokio::test]
async fn battle_survives_stop_and_crash_even_without_a_grace_period() {
    let mut server = Server::with("DISCONNECT_GRACE_PERIOD_TTL", "0").start().await;
    let mut duel = Duel::started(&server).await;
    for crash in [false, true] {
        if crash {
            server.kill9();
        } else {
            server.terminate().await;
        }
        server.restart().await;
        duel.a.reconnect(&server).await;
        duel.b.reconnect(&server).await;
        assert_eq!(duel.a.client.resume().await["status"], "On", "crash: {crash}");
        duel.b.client.resume().await;
    }
    duel.attack_once(-1).await;
}
