//! Battle clocks and animations (docs/protocol §5.8, 3.5.9; row 21). The limits are set low to keep the tests short.

mod host_pause;
mod outage;

use serde_json::{Value, json};

use crate::harness::battle::messages;
use crate::harness::process::Options;
use crate::harness::{Server, TestBattle, TestPlayer, eventually};

async fn timer(player: &TestPlayer) -> Value {
    player.client.ok("getPlayerTimerState", &[json!({"playerId": player.id})]).await
}

fn turn_left(timer: &Value) -> f64 {
    timer["remainingTurnTime"].as_f64().expect("seconds")
}

#[tokio::test]
async fn turn_timeout_picks_the_first_available_choice() {
    // The choices must be listed within the first turn.
    let server = Server::with("TURN_TIME_LIMIT", "4").start().await;
    let battle = TestBattle::paired(&server).await;
    battle.a.client.emit("ready", &[]).await;
    battle.b.client.emit("ready", &[]).await;
    let first = battle.a.message("TURN_ACTION").await;
    let (for_a, for_b) = (battle.a.available().await, battle.b.available().await);
    let turn_end = battle.a.message_after(first.sequence, "TURN_END").await;
    let mut used: Vec<String> = messages(&battle.a.client)
        .into_iter()
        .filter(|m| {
            m.sequence < turn_end.sequence
                && m.kind.starts_with("SKILL_USE")
                && m.data["skill"].is_string()
        })
        .map(|m| m.data["skill"].as_str().unwrap().to_owned())
        .collect();
    let mut expected: Vec<&str> =
        [&for_a[0], &for_b[0]].map(|choice| choice["skill"].as_str().unwrap()).to_vec();
    used.sort_unstable();
    used.dedup();
    expected.sort_unstable();
    assert_eq!(used, expected, "both used the skill that was listed first");
}

#[tokio::test]
async fn player_out_of_total_time_loses_immediately() {
    // A must choose within this time.
    let server =
        Options::default().env("TURN_TIME_LIMIT", "4").env("TOTAL_TIME_LIMIT", "4").start().await;
    let battle = TestBattle::started(&server).await;
    battle.a.attack().await;
    for player in [&battle.a, &battle.b] {
        let end = player.message("BATTLE_END").await;
        assert_eq!(end.data, json!({"winner": battle.a.id, "reason": "total_time_timeout"}));
        player.client.event("roomClosed").await;
    }
}

#[tokio::test]
async fn timers_run_only_for_the_player_who_has_not_chosen() {
    let server = Server::start().await;
    let battle = TestBattle::paired(&server).await;
    let config = json!({
        "enabled": true, "turnTimeLimit": 30, "totalTimeLimit": 1500,
        "animationPauseEnabled": true, "maxAnimationDuration": 20000,
    });
    assert_eq!(battle.a.client.ok("getTimerConfig", &[]).await, config);
    assert_eq!(battle.a.client.ok("isTimerEnabled", &[]).await, json!(true));
    let before = timer(&battle.a).await;
    assert_eq!((&before["state"], &before["playerId"]), (&json!("stopped"), &json!(battle.a.id)));
    assert_eq!((turn_left(&before), before["remainingTotalTime"].as_f64()), (30.0, Some(1500.0)));

    battle.ready().await;
    battle.a.attack().await;
    let both = battle.b.client.ok("getAllPlayerTimerStates", &[]).await;
    assert_eq!((&both[0]["playerId"], &both[0]["state"]), (&json!(battle.a.id), &json!("paused")));
    assert_eq!((&both[1]["playerId"], &both[1]["state"]), (&json!(battle.b.id), &json!("running")));
    assert_eq!(
        battle.a.client.ok("getPlayerTimerState", &[json!({"playerId": battle.b.id})]).await["playerId"],
        json!(battle.b.id)
    );
    assert_eq!(
        battle.a.client.ok("getPlayerTimerState", &[json!({})]).await["playerId"],
        json!(battle.a.id),
        "defaults to the caller"
    );
    let unknown_player = json!({"playerId": "AAAAAAAAAAAAAAAAAAAAA"});
    assert_eq!(battle.a.client.ok("getPlayerTimerState", &[unknown_player]).await, Value::Null);

    let initial = turn_left(&timer(&battle.b).await);
    assert!(initial > 0.0 && initial <= 30.0);
    let thinking = eventually(
        "the clock to advance",
        || timer(&battle.b),
        |now| turn_left(now) < initial - 0.3,
    )
    .await;
    let (turn, total) = (turn_left(&thinking), thinking["remainingTotalTime"].as_f64().unwrap());
    assert!((30.0 - turn - (1500.0 - total)).abs() < 0.05, "both clocks run together: {thinking}");
    let waiting = timer(&battle.a).await;
    assert!(turn_left(&waiting) > turn, "A's clock is paused: {waiting}");
}

#[tokio::test]
async fn clocks_pause_during_an_animation() {
    let server = Server::start().await;
    let battle = TestBattle::started(&server).await;
    let pet = battle.a.state().await["players"][0]["activePet"].clone();
    let animation = json!({"source": pet, "expectedDuration": 15_000, "ownerId": battle.a.id});
    let id = battle.a.client.ok("startAnimation", &[animation]).await;
    assert!(id.as_str().is_some_and(|id| id.len() == 21), "{id}");

    let paused = timer(&battle.b).await;
    let passed = |now: &Value| {
        now["lastUpdateTime"].as_u64().unwrap() - paused["lastUpdateTime"].as_u64().unwrap()
    };
    let later =
        eventually("a second of wall time", || timer(&battle.b), |now| passed(now) > 1_000).await;
    assert!((turn_left(&later) - turn_left(&paused)).abs() < 0.001, "{paused} {later}");

    battle.b.client.emit("endAnimation", &[json!({"animationId": "AAAAAAAAAAAAAAAAAAAAA"})]).await;
    battle
        .a
        .client
        .emit("reportAnimationEnd", &[json!({"animationId": id, "actualDuration": 900})])
        .await;
    eventually(
        "running clocks",
        || timer(&battle.b),
        |now| turn_left(now) < turn_left(&paused) - 0.2,
    )
    .await;
}

#[tokio::test]
async fn unfinished_animation_is_ended_by_the_server() {
    let server = Server::start().await;
    let battle = TestBattle::started(&server).await;
    let animation = json!({"source": "skill_x", "expectedDuration": 100, "ownerId": battle.b.id});
    battle.b.client.ok("startAnimation", &[animation]).await;
    let paused = turn_left(&timer(&battle.a).await);
    eventually("running clocks", || timer(&battle.a), |now| turn_left(now) < paused - 0.2).await;
}

#[tokio::test]
async fn turn_does_not_time_out_during_an_animation() {
    // The animation must start within the first turn.
    let server = Server::with("TURN_TIME_LIMIT", "4").start().await;
    let battle = TestBattle::paired(&server).await;
    battle.a.client.emit("ready", &[]).await;
    battle.b.client.emit("ready", &[]).await;
    battle.a.message("TURN_ACTION").await;
    let animation =
        json!({"source": "skill_x", "expectedDuration": 15_000, "ownerId": battle.a.id});
    let id = battle.a.client.ok("startAnimation", &[animation]).await;
    let before = timer(&battle.a).await["lastUpdateTime"].as_u64().unwrap();
    eventually(
        "twice the turn time limit",
        || timer(&battle.a),
        |now| now["lastUpdateTime"].as_u64().unwrap() > before + 8_000,
    )
    .await;
    assert!(
        messages(&battle.a.client).iter().all(|m| m.kind != "TURN_START"),
        "the turn timed out during an animation"
    );
    battle.a.client.emit("endAnimation", &[json!({"animationId": id})]).await;
    battle.a.message("TURN_START").await;
}
