//! A report has the actual end reason, even if the database column has no value for it.

use serde_json::json;

use super::{assert_complete_report, last_report};
use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::harness::TestBattle;
use crate::harness::process::Options;

for_each_account_storage! {
    custom_end_reason_from_the_rules_is_reported
    disconnect_is_reported_as_the_end_reason
}

const RULES: &str = "export default {
  start: () => ({ isOver: false }),
  choices: () => ['go'],
  choose(state) { state.isOver = true },
  end: ({ isOver }) => isOver && { winner: 1, reason: `l'égalité \\u0000` },
}";

async fn custom_end_reason_from_the_rules_is_reported(store: AccountStorage) {
    let pack = tempfile::tempdir().expect("create a directory");
    let manifest = r#"{"id": "short", "version": "1", "rules": "rules.js"}"#;
    for (name, text) in [("pack.json", manifest), ("rules.js", RULES)] {
        std::fs::write(pack.path().join(name), text).expect("write the pack file");
    }
    let options =
        Options::default().env("PACKS_DIR", pack.path().to_str().expect("the path is valid UTF-8"));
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
