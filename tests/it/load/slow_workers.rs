//! Tests with battle workers that always lag. Players must still receive every event exactly once and in order.

use futures::future::join_all;
use serde_json::json;
use tokio::sync::Mutex;

use crate::harness::battle::messages;
use crate::harness::socket::{Event, events};
use crate::harness::{Server, TestBattle, TestPlayer};

const BATTLES: usize = 6;

/// Starts a server whose workers sleep this long before each task.
async fn slow_workers(ms: u32) -> Server {
    Server::with("FAILPOINTS", &format!("battles=sleep({ms})")).start().await
}

/// Waits for a match in a room other than `last`.
async fn matched_again(player: &TestPlayer, last: &str) -> String {
    let other = |found: &Event| found.arg()["data"]["roomId"] != last;
    let found = player.client.event_where("matchSuccess", other).await;
    found.arg()["data"]["roomId"].as_str().expect("a match has a room").to_owned()
}

/// Waits for the first message of this type after a sequence number in this room's battle, and returns its sequence
/// number.
async fn message(player: &TestPlayer, room: &str, after: i64, kind: &str) -> i64 {
    let found = player.client.wait(kind, |records| {
        let is_before_match = |event: &&Event| event.arg()["data"]["roomId"] != room;
        let mut numbers = events(records)
            .skip_while(is_before_match)
            .filter(|event| event.name == "battleEvent" && event.arg()["type"] == kind)
            .filter_map(|event| event.arg()["sequenceId"].as_i64());
        numbers.find(|number| *number > after)
    });
    found.await
}

/// Plays one turn, then player A surrenders. Returns once both have received the end.
async fn play_battle(battle: &TestBattle) {
    let both = [&battle.a, &battle.b];
    let mut after = -1;
    for player in both {
        player.client.ok("ready", &[]).await;
    }
    for turn in 0..2 {
        let prompt = both.map(|player| message(player, &battle.room, after, "TURN_ACTION"));
        after = join_all(prompt).await[0];
        if turn == 0 {
            join_all(both.map(TestPlayer::attack)).await;
        }
    }
    battle.a.submit(&battle.a.surrender()).await;
    join_all(both.map(|player| message(player, &battle.room, after, "BATTLE_END"))).await;
}

/// Plays two battles between the same players and checks the events that they received.
pub(super) async fn play_two_battles(mut battle: TestBattle, queue: &Mutex<()>) {
    play_battle(&battle).await;
    let first = battle.room.clone();
    {
        // Queue one pair at a time. The first room may not be closed yet, but the next match must be delivered after
        // its closing.
        let _guard = queue.lock().await;
        tokio::join!(battle.a.join(), battle.b.join());
        battle.room = matched_again(&battle.a, &first).await;
        assert_eq!(battle.room, matched_again(&battle.b, &first).await);
    }
    play_battle(&battle).await;
    for player in [&battle.a, &battle.b] {
        let closed = |event: &Event| *event.arg() == json!({"roomId": battle.room});
        player.client.event_where("roomClosed", closed).await;
        player.client.settle().await;
        assert_delivered_once_and_in_order(player, &[&first, &battle.room]);
    }
}

/// Returns the battle events that a socket received, one line each.
fn event_summary(player: &TestPlayer) -> Vec<String> {
    let line = |event: &Event| {
        let it = event.arg();
        match event.name.as_str() {
            "matchSuccess" => Some(format!("match {}", it["data"]["roomId"])),
            "battleEvent" => Some(it["sequenceId"].to_string()),
            "roomClosed" => Some(format!("closed {}", it["roomId"])),
            _ => None,
        }
    };
    events(&player.client.records()).filter_map(line).collect()
}

/// Asserts that each room's match, gapless messages and closing were received exactly once and in order.
fn assert_delivered_once_and_in_order(player: &TestPlayer, rooms: &[&str]) {
    let all = messages(&player.client);
    let battles: Vec<_> = all.chunk_by(|a, b| a.battle == b.battle).collect();
    assert_eq!(battles.len(), rooms.len());
    let mut expected = Vec::new();
    for (room, battle) in rooms.iter().zip(battles) {
        expected.push(format!("match {}", json!(room)));
        expected.extend((0..battle.len()).map(|number| number.to_string()));
        expected.push(format!("closed {}", json!(room)));
        let ends = battle.iter().filter(|message| message.kind == "BATTLE_END").count();
        assert_eq!(ends, 1);
    }
    assert_eq!(event_summary(player), expected);
}

#[tokio::test]
async fn lagging_worker_delivers_all_events_once_and_in_order() {
    let server = slow_workers(100).await;
    let mut battles = Vec::new();
    for _ in 0..BATTLES {
        battles.push(TestBattle::paired(&server).await);
    }
    let queue = Mutex::new(());
    join_all(battles.into_iter().map(|battle| play_two_battles(battle, &queue))).await;
}

#[tokio::test]
async fn reconnect_with_lagging_worker_resumes_after_sent_state() {
    let server = slow_workers(40).await;
    let mut battle = TestBattle::started(&server).await;
    let prompt = battle.attack_once(-1).await;
    battle.a.reconnect(&server).await;
    battle.b.attack().await;
    battle.a.client.resume().await;
    battle.a.attack().await;
    let turn = battle.a.message_after(prompt, "TURN_END").await;
    battle.a.message_after(turn.sequence, "TURN_ACTION").await;
    battle.a.assert_state_in_sync().await;
    battle.a.submit(&battle.a.surrender()).await;
    for player in [&battle.a, &battle.b] {
        player.message("BATTLE_END").await;
        player.client.event("roomClosed").await;
    }
}

#[tokio::test]
async fn hung_worker_reports_battle_as_temporarily_unavailable() {
    // Sleep for longer than the timeout of a request to the worker.
    let server = slow_workers(8_000).await;
    let battle = TestBattle::paired(&server).await;
    let rejection = battle.a.client.rejected("ready", &[]).await;
    assert_eq!(rejection, ("READY_ERROR".into(), "BATTLE_OWNER_TEMP_UNAVAILABLE".into()));
}
