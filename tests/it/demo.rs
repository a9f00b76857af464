//! The demo is a new user's first impression. It must work and leave no files behind.

use crate::harness::process::run_to_exit;

#[tokio::test]
async fn demo_kills_leader_and_ends_with_one_winner_and_equal_logs() {
    let temporary = tempfile::tempdir().expect("create a temporary directory");
    let dir = temporary.path().to_str().expect("the path is UTF-8");
    // The user's own settings must not affect the demo's nodes.
    let env = [("TMPDIR", dir), ("PORT", "no port"), ("NODE_ID", "9")];
    let output = run_to_exit(&["demo"], &env).await;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{stdout}\n{errors}");
    let summary = stdout.split_once("== summary").expect("the output ends with a summary").1;
    for line in ["winner ", "killed with -9 ", "new leader ", "gap ", "restarted ", "same log "] {
        assert!(summary.contains(line), "{line} in the summary:\n{summary}");
    }
    for once in ["room-opened", "battle-ended", "BATTLE_END"] {
        assert_eq!(stdout.matches(once).count(), 1, "{once} is printed once:\n{stdout}");
    }
    let left: Vec<_> = temporary.path().read_dir().expect("the directory exists").collect();
    assert!(left.is_empty(), "{left:?}");
}
