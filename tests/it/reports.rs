//! Battle reports (checklist row 26). Every battle has exactly one report with everything that an observer would have
//! seen, regardless of node failures and of where reports are stored.

mod crashes;
mod database;
mod lists;
mod reasons;

use serde_json::{Value, json};

use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::harness::battle::messages;
use crate::harness::patch;
use crate::harness::process::Options;
use crate::harness::{Http, Server, TestBattle, TestPlayer, eventually};

for_each_account_storage! {
    battle_is_reported_from_match_to_end
    battle_without_messages_is_reported
    reports_can_be_disabled
}

/// Returns a route's JSON response, asserting that its status is 200.
async fn get(server: &Server, path: &str) -> Value {
    let response = Http::get(server, &format!("/api/v1{path}")).send().await;
    assert_eq!(response.status, 200, "{path}: {response:?}");
    response.json()
}

/// Returns a player's reports, newest first.
async fn reports_of(server: &Server, player: &str) -> Vec<Value> {
    get(server, &format!("/players/{player}/battles")).await["data"]
        .as_array()
        .expect("a list")
        .clone()
}

/// Waits for a player's only report. A database receives it shortly after the match.
async fn only_report(server: &Server, player: &str) -> Value {
    let fetch = || async { reports_of(server, player).await };
    let mut reports = eventually("a report", fetch, |reports| !reports.is_empty()).await;
    assert_eq!(reports.len(), 1, "{reports:?}");
    reports.remove(0)
}

/// Waits until the report of a player's last battle has its messages, and returns it in full.
async fn last_report(server: &Server, player: &str) -> Value {
    let fetch = || async {
        let last = reports_of(server, player).await.first()?.clone();
        let id = last["id"].as_str().expect("a report has an id").to_owned();
        Some(get(server, &format!("/battles/{id}")).await)
    };
    let has_messages = |report: &Option<Value>| {
        let messages = report.as_ref().and_then(|report| report["battle_messages"].as_array());
        messages.is_some_and(|messages| !messages.is_empty())
    };
    eventually("a report with messages", fetch, has_messages).await.expect("the report was found")
}

/// Returns a player's statistics, or null before their first battle.
async fn stats(server: &Server, player: &str) -> Value {
    let response = Http::get(server, &format!("/api/v1/players/{player}/stats")).send().await;
    if response.status == 404 { Value::Null } else { response.json() }
}

/// Ends a battle: `winner` chooses and `loser` surrenders. The end is recorded by the time this returns.
pub(crate) async fn surrender(loser: &TestPlayer, winner: &TestPlayer) {
    winner.attack().await;
    loser.submit(&loser.surrender()).await;
    winner.message("BATTLE_END").await;
    winner.client.event("roomClosed").await;
}

/// Waits for a player's battles, wins, losses and draws. A report has its result before a database has counted it.
async fn wait_for_counts(server: &Server, player: &str, expected: [u64; 4]) {
    eventually("the statistics", || stats(server, player), |it| counts(it) == expected.map(Some))
        .await;
}

fn counts(stats: &Value) -> [Option<u64>; 4] {
    ["total_battles", "wins", "losses", "draws"].map(|key| stats[key].as_u64())
}

/// Asserts that a report is complete: contiguous sequence numbers, the end message, and deltas that lead to the final
/// state.
fn assert_complete_report(report: &Value) {
    let messages = report["battle_messages"].as_array().expect("a list");
    let mut state = json!({});
    for (number, message) in messages.iter().enumerate() {
        assert_eq!(message["sequenceId"], number, "{message}");
        if let Some(delta) = message.get("stateDelta") {
            patch::apply(&mut state, delta).expect("the delta applies");
        }
    }
    assert_eq!(messages.last().expect("some")["type"], "BATTLE_END");
    let mut last = report["final_state"].clone();
    last.as_object_mut().expect("a state").remove("sequenceId");
    assert_eq!(state, last, "the deltas lead to the final state");
    assert!(!report.to_string().contains(r#""isUnknown":true"#), "nothing is hidden");
}

async fn battle_is_reported_from_match_to_end(store: AccountStorage) {
    let server = store.start().await;
    let battle = TestBattle::paired(&server).await;
    let (a, b) = (&battle.a.id, &battle.b.id);
    let open = only_report(&server, a).await;
    assert_eq!((&open["opponent_id"], &open["is_winner"]), (&json!(b), &Value::Null));
    assert_eq!((&open["ended_at"], &open["battle_result"]), (&Value::Null, &json!("abandoned")));
    let id = open["id"].as_str().expect("an id").to_owned();
    let row = get(&server, &format!("/battles/{id}")).await;
    assert_eq!((&row["battle_messages"], &row["final_state"]), (&json!([]), &json!({})));
    assert_eq!((&row["end_reason"], &row["winner_id"]), (&json!("disconnect"), &Value::Null));
    assert_eq!(row["metadata"], json!({"battleId": battle.room}));
    assert_eq!(stats(&server, a).await, Value::Null);
    assert_eq!(get(&server, "/statistics").await["total_battles"], 0, "the battle has not ended");

    battle.ready().await;
    battle.attack_once(-1).await;
    surrender(&battle.a, &battle.b).await;
    let report = last_report(&server, a).await;
    let received = messages(&battle.b.client);
    let reported: Vec<_> = report["battle_messages"].as_array().expect("a list").clone();
    assert_eq!(reported.len(), received.len(), "as many messages as the players received");
    for (reported, message) in reported.iter().zip(&received) {
        assert_eq!((&reported["type"], &reported["data"]), (&json!(message.kind), &message.data));
    }
    assert_complete_report(&report);
    let expected = json!({
        "id": id, "player_a_id": a, "player_b_id": b, "winner_id": b,
        "battle_result": "player_b_wins", "end_reason": "surrender",
    });
    for (key, value) in expected.as_object().expect("an object") {
        assert_eq!(&report[key], value, "{key}");
    }
    assert!(report["duration_seconds"].as_u64().is_some_and(|seconds| seconds >= 1));
    assert!(report["ended_at"].as_str() >= report["started_at"].as_str());

    wait_for_counts(&server, a, [1, 0, 1, 0]).await;
    wait_for_counts(&server, b, [1, 1, 0, 0]).await;
    let list = get(&server, "/battles").await;
    assert_eq!((&list["total"], &list["has_more"]), (&json!(1), &json!(false)));
    assert_eq!(list["data"], json!([report]), "the list has full records");
    let seen = reports_of(&server, a).await.remove(0);
    assert_eq!(
        (&seen["is_winner"], &seen["battle_result"]),
        (&json!(false), &report["battle_result"])
    );
    let name = report["player_b_name"].as_str().expect("a name");
    let term = name.trim_start_matches("游客-");
    let found = get(&server, &format!("/players?search={term}")).await;
    assert_eq!(found["data"][0]["id"], json!(b));
    assert_eq!(
        (&found["data"][0]["wins"], &found["data"][0]["win_rate"]),
        (&json!(1), &json!(100.0))
    );
}

async fn battle_without_messages_is_reported(store: AccountStorage) {
    let server = store.configure(Server::with("DISCONNECT_GRACE_PERIOD_TTL", "0")).start().await;
    // Neither player is ready, and one disconnects.
    let battle = TestBattle::paired(&server).await;
    let (a, b) = (battle.a.id.clone(), battle.b.id.clone());
    drop(battle.a);
    battle.b.client.event("roomClosed").await;
    let ended = || async { only_report(&server, &b).await };
    let seen = eventually("a closed report", ended, |seen| !seen["ended_at"].is_null()).await;
    assert_eq!(seen["opponent_id"], json!(a));
    wait_for_counts(&server, &a, [1, 0, 1, 0]).await;
    wait_for_counts(&server, &b, [1, 1, 0, 0]).await;
}

async fn reports_can_be_disabled(store: AccountStorage) {
    let options = Options::default().arg("--enable-battle-reports=false");
    let server = store.configure(options).start().await;
    let battle = TestBattle::started(&server).await;
    surrender(&battle.a, &battle.b).await;
    for path in ["/api/v1/battles", "/api/v1/statistics"] {
        let response = Http::get(&server, path).send().await;
        assert_eq!(response.status, 404);
        assert_eq!(response.body, format!("Cannot GET {path}"));
    }
    if let AccountStorage::Postgres(database) = &store {
        let rows = "select count(*) from battle_records";
        assert_eq!(database.sql(rows), "0");
    }
}
