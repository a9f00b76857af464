//! Battle clocks (docs/protocol §5.8). The conformance suite tests their expiry.

mod host_pause;
mod outage;

use serde_json::{Value, json};

use crate::harness::{Server, TestBattle, TestPlayer, eventually};

async fn timer(player: &TestPlayer) -> Value {
    player.client.ok("getPlayerTimerState", &[json!({"playerId": player.id})]).await
}

fn turn_left(timer: &Value) -> f64 {
    timer["remainingTurnTime"].as_f64().expect("seconds")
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
