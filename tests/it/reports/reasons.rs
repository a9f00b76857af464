//! A report has the actual end reason, even if the database column has no value for it.

use serde_json::{Value, json};

use super::{assert_complete_report, get, last_report, reports_of};
use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::harness::process::Options;
use crate::harness::{TestBattle, eventually};

for_each_account_storage! {
    custom_end_reason_from_the_rules_is_reported
    disconnect_is_reported_as_the_end_reason
    failure_of_the_rules_reaches_players_and_the_report
}

const RULES: &str = "export default {
  start: () => ({ isOver: false }),
  choices: () => ['go'],
  choose(state) { state.isOver = true },
  end: ({ isOver }) => isOver && { winner: 1, reason: `l'égalité \\u0000` },
}";

async fn custom_end_reason_from_the_rules_is_reported(store: AccountStorage) {
    let (options, _pack) = Options::default().with_rules(RULES);
    let server = store.configure(options).start().await;
    let battle = TestBattle::started(&server).await;
    battle.a.submit(&json!("go")).await;
    let report = last_report(&server, &battle.a.id).await;
    let reason = "l'égalité \u{fffd}";
    assert_eq!([&report["end_reason"], &report["metadata"]["endReason"]], [reason, reason]);
    if let AccountStorage::Postgres(database) = &store {
        assert_eq!(database.sql("select end_reason from battle_records"), "all_pet_fainted");
    }
}

async fn disconnect_is_reported_as_the_end_reason(store: AccountStorage) {
    let server =
        store.configure(Options::default().env("DISCONNECT_GRACE_PERIOD_TTL", "0")).start().await;
    let TestBattle { a, b, .. } = TestBattle::started(&server).await;
    b.client.leave().await;
    let report = last_report(&server, &a.id).await;
    assert_eq!([&report["end_reason"], &report["battle_result"]], ["disconnect", "player_a_wins"]);
    assert_complete_report(&report);
    let end = report["battle_messages"].as_array().and_then(|all| all.last()).expect("the end");
    assert_eq!([&end["data"]["reason"], &end["endReason"]], ["surrender", "disconnect"]);
}

async fn failure_of_the_rules_reaches_players_and_the_report(store: AccountStorage) {
    let (options, _pack) = Options::default()
        .with_rules(&RULES.replace("state.isOver = true", "throw new Error('bug')"));
    let server = store.configure(options).start().await;
    let TestBattle { a, b, .. } = TestBattle::started(&server).await;
    a.submit(&json!("go")).await;
    for player in [&a, &b] {
        assert_eq!(player.client.event("roomClosed").await.args[0]["reason"], "rules_failed");
    }
    let has_ended = |all: &Vec<Value>| all.first().is_some_and(|it| it["ended_at"].is_string());
    let listed =
        eventually("the report's end", || reports_of(&server, &a.id), has_ended).await.remove(0);
    let report = get(&server, &format!("/battles/{}", listed["id"].as_str().expect("an id"))).await;
    assert_eq!([&report["end_reason"], &report["battle_result"]], ["rules_failed", "abandoned"]);
}
