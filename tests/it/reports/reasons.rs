//! A report has the actual end reason, even if the database column has no value for it.

use serde_json::json;

use super::{assert_whole_story, last_report};
use crate::harness::Duel;
use crate::harness::process::Options;
use crate::kept::{Kept, wherever_players_are_kept};

wherever_players_are_kept! {
    the_word_of_the_rules_is_reported
    a_disconnect_is_reported_as_one
}

const RULES: &str = "export default {
  start: () => ({ isOver: false }),
  choices: () => ['go'],
  choose(state) { state.isOver = true },
  end: ({ isOver }) => isOver && { winner: 1, reason: `l'égalité \\u0000` },
}";

async fn the_word_of_the_rules_is_reported(kept: Kept) {
    let pack = tempfile::tempdir().expect("create a directory");
    let manifest = r#"{"id": "short", "version": "1", "rules": "rules.js"}"#;
    for (name, text) in [("pack.json", manifest), ("rules.js", RULES)] {
        std::fs::write(pack.path().join(name), text).expect("write the pack file");
    }
    let options = Options::default().env("PACKS_DIR", pack.path().to_str().expect("the path is valid UTF-8"));
    let server = kept.by(options).start().await;
    let duel = Duel::started(&server).await;
    duel.a.submit(&json!("go")).await;
    let report = last_report(&server, &duel.a.id).await;
    let word = "l'égalité \u{fffd}";
    assert_eq!([&report["end_reason"], &report["metadata"]["endReason"]], [word, word]);
    if let Kept::InPostgres(database) = &kept {
        assert_eq!(database.sql("select end_reason from battle_records"), "all_pet_fainted");
    }
}

async fn a_disconnect_is_reported_as_one(kept: Kept) {
    let server = kept.by(Options::default().env("DISCONNECT_GRACE_PERIOD_TTL", "0")).start().await;
    let Duel { a, b, .. } = Duel::started(&server).await;
    b.client.leave().await;
    let report = last_report(&server, &a.id).await;
    assert_eq!([&report["end_reason"], &report["battle_result"]], ["disconnect", "player_a_wins"]);
    assert_whole_story(&report);
    let end = report["battle_messages"].as_array().and_then(|all| all.last()).expect("the end");
    assert_eq!([&end["data"]["reason"], &end["endReason"]], ["surrender", "disconnect"]);
}
