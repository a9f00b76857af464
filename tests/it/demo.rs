//! The demo is a new user's first impression. It must work and leave no files behind.

use crate::harness::process::run_to_end;

#[tokio::test]
async fn the_demo_kills_the_leader_and_ends_with_one_winner_and_one_log() {
    let temporary = tempfile::tempdir().expect("create a temporary directory");
    let folder = temporary.path().to_str().expect("the path is UTF-8");
    // The user's own settings must not affect the demo's nodes.
    let env = [("TMPDIR", folder), ("PORT", "no port"), ("NODE_ID", "9")];
    let output = run_to_end(&["demo"], &env).await;
    let told = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{told}\n{errors}");
    let summary = told.split_once("== summary").expect("the output ends with a summary").1;
    for line in ["winner ", "killed with -9 ", "new leader ", "gap ", "restarted ", "same log "] {
        assert!(summary.contains(line), "{line} in the summary:\n{summary}");
    }
    for once in ["room-opened", "battle-ended", "BATTLE_END"] {
        assert_eq!(told.matches(once).count(), 1, "{once} is printed once:\n{told}");
    }
    let left: Vec<_> = temporary.path().read_dir().expect("the directory exists").collect();
    assert!(left.is_empty(), "{left:?}");
}
