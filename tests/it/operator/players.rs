//! Operator commands must act only on the intended player, report what they did, and escape text that players supply.

use std::process::Stdio;

use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::time::timeout;

use super::run_json;
use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::control::{failure_output, run_cli, success_output};
use crate::harness::process::binary;
use crate::harness::programs::program;
use crate::harness::{DEADLINE, Http, Server, TestBattle, TestPlayer, guest};

/// A name that has the form of an id.
const LIKE_AN_ID: &str = "xX_DarkLord_Slayer_Xx";
/// Text that would start new lines, clear the screen and reverse the text direction.
const CONTROL_CHARACTERS: &str = "A\nforged\r\u{1b}[2J\u{85}\u{202e}\u{2028}.";

for_each_account_storage! {
    name_finds_its_only_owner_among_similar_ones
    ambiguous_reference_is_refused_with_the_candidates
    command_without_effect_fails
}

async fn run_ok(server: &Server, command: &[&str]) -> String {
    success_output(&run_cli(server, command).await)
}

/// Asserts that the command fails with this code, and returns its message.
async fn run_failing(server: &Server, command: &[&str], code: &str) -> String {
    let message = failure_output(&run_cli(server, command).await);
    assert!(message.contains(code), "{command:?}: {message}");
    message
}

async fn rename(server: &Server, id: &str, name: &str) {
    let body = json!({"playerId": id, "name": name});
    let renamed = Http::put(server, "/api/v1/auth/update-player-name").json(&body).send().await;
    assert_eq!(renamed.status, 200, "{renamed:?}");
}

async fn guest_named(server: &Server, name: &str) -> String {
    let id = guest(server).await;
    rename(server, &id, name).await;
    id
}

async fn name_finds_its_only_owner_among_similar_ones(storage: AccountStorage) {
    let server = storage.start().await;
    // A search by substring lists all of these before the player that is meant.
    for _ in 0..12 {
        guest_named(&server, "A Zoe").await;
        guest_named(&server, "ZOE").await;
    }
    let looks_exact = format!("id:{}", guest(&server).await);
    for name in ["Zoe", "zoe", "-Zoe", "Z/o?e%", &looks_exact, LIKE_AN_ID] {
        let id = guest_named(&server, name).await;
        assert_eq!(run_json(&server, &["player", "show", name]).await["playerId"], id, "{name}");
        let banned = run_ok(&server, &["ban", "player", name]).await;
        assert!(banned.contains(&id), "{banned}");
    }
    run_failing(&server, &["ban", "player", "zOE"], "PLAYER_UNKNOWN").await;
    let candidates = run_failing(&server, &["ban", "player", "ZOE"], "PLAYER_AMBIGUOUS").await;
    assert!(
        candidates.matches("ZOE (").count() == 10 && candidates.contains("and more"),
        "{candidates}"
    );

    let erased_id = run_json(&server, &["player", "show", LIKE_AN_ID]).await["playerId"].clone();
    assert_eq!(
        run_json(&server, &["player", "erase", LIKE_AN_ID, "--yes"]).await["playerId"],
        erased_id
    );
    let erased_id = erased_id.as_str().expect("a player has an id");
    run_failing(&server, &["player", "show", erased_id], "PLAYER_UNKNOWN").await;
    // The ban outlasts the account.
    run_ok(&server, &["ban", "lift-player", erased_id]).await;
}

async fn ambiguous_reference_is_refused_with_the_candidates(storage: AccountStorage) {
    let server = storage.start().await;
    let (ann, bob) = (guest_named(&server, "Ann").await, guest(&server).await);
    let impostor = guest_named(&server, &ann).await;
    let commands: [&[&str]; 9] = [
        &["player", "show", &ann],
        &["player", "kick", &ann],
        &["player", "export", &ann],
        &["player", "erase", &ann, "--yes"],
        &["player", "block", &ann, &bob],
        &["player", "unblock", &bob, &ann],
        &["queue", "explain", &ann],
        &["ban", "player", &ann],
        &["ban", "lift-player", &ann],
    ];
    for command in commands {
        let message = run_failing(&server, command, "PLAYER_AMBIGUOUS").await;
        assert!(message.contains("Ann (") && message.contains(&impostor), "{message}");
    }
    run_ok(&server, &["player", "export", &ann, "--id"]).await;
    run_ok(&server, &["ban", "player", &ann, "--id"]).await;
    let bans = run_json(&server, &["ban", "list"]).await["bans"].clone();
    assert_eq!((bans.as_array().map(Vec::len), &bans[0]["playerId"]), (Some(1), &json!(ann)));
    run_failing(&server, &["player", "show", "Ann", "--id"], "PLAYER_UNKNOWN").await;

    rename(&server, &bob, &bob).await;
    assert_eq!(run_json(&server, &["player", "show", &bob]).await["playerId"], bob);
}

async fn command_without_effect_fails(storage: AccountStorage) {
    let server = storage.start().await;
    let (ann, bob) = (guest(&server).await, guest(&server).await);
    let cases: [(&[&str], &str); 9] = [
        (&["ban", "player", LIKE_AN_ID], "PLAYER_UNKNOWN"),
        (&["ban", "lift-player", LIKE_AN_ID], "PLAYER_UNKNOWN"),
        (&["player", "erase", LIKE_AN_ID, "--yes"], "PLAYER_UNKNOWN"),
        (&["player", "erase", LIKE_AN_ID, "--yes", "--id"], "PLAYER_UNKNOWN"),
        (&["player", "erase", "deleted_player______A", "--yes"], "PLAYER_UNKNOWN"),
        (&["player", "kick", &ann], "PLAYER_OFFLINE"),
        (&["player", "unblock", &ann, &bob], "NOT_BLOCKED"),
        (&["ban", "lift-player", &ann], "NOT_BANNED"),
        (&["ban", "lift-network", "192.0.2.0/24"], "NOT_BANNED"),
    ];
    for (command, code) in cases {
        run_failing(&server, command, code).await;
    }
    assert_eq!(run_ok(&server, &["ban", "list"]).await.trim(), "no active bans");

    run_ok(&server, &["ban", "network", "192.0.2.0/24"]).await;
    run_ok(&server, &["ban", "network", "192.0.2.7"]).await;
    let lifted = run_ok(&server, &["ban", "lift-network", "192.0.2.7"]).await;
    assert!(lifted.contains("the ban on 192.0.2.0/24 still covers it"), "{lifted}");
}

/// Runs a command on a pseudo-terminal and types an answer. Returns whether it succeeded, and its output.
async fn on_a_terminal(server: &Server, command: &str, answer: &str) -> (bool, String) {
    let mut script = Command::new(program("script"));
    let line = format!(r#""$BINARY" {command}"#);
    script.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
    script.env("SHELL", "/bin/sh").env("BINARY", binary()).env("DATA_DIR", server.dir());
    script.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut child = script.spawn().expect("`script` from util-linux is installed");
    let mut keyboard = child.stdin.take().expect("standard input is a pipe");
    keyboard.write_all(answer.as_bytes()).await.expect("type the answer");
    let output = timeout(DEADLINE, child.wait_with_output()).await.expect("the command exits");
    let output = output.expect("read its output");
    (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[tokio::test]
async fn shortening_a_ban_is_reported_and_confirmed_on_a_terminal() {
    let server = Server::start().await;
    guest_named(&server, "Ann").await;
    for (kind, subject) in [("player", "Ann"), ("network", "192.0.2.0/24")] {
        let is_permanent = async || run_ok(&server, &["ban", "list"]).await.contains("permanent");
        run_ok(&server, &["ban", kind, subject, "--reason", "cheating"]).await;
        let shorter = format!("ban {kind} {subject} --for 2d");
        let (succeeded, shown) = on_a_terminal(&server, &shorter, "\n").await;
        assert!(!succeeded && shown.contains("cheating") && shown.contains("[y/N]"), "{shown}");
        assert!(is_permanent().await);
        let (succeeded, shown) = on_a_terminal(&server, &shorter, "y\n").await;
        assert!(succeeded && shown.contains("shortens"), "{shown}");
        assert!(!is_permanent().await);

        let scripted = run_ok(&server, &["ban", kind, subject, "--for", "1d"]).await;
        assert!(scripted.contains("shortens and replaces an earlier ban: until"), "{scripted}");
        let longer = run_ok(&server, &["ban", kind, subject, "--for", "3d"]).await;
        assert!(!longer.contains("shortens"), "{longer}");
    }
}

#[tokio::test]
async fn control_characters_in_player_text_are_escaped() {
    let server = Server::start().await;
    let (mut ann, bob) = (TestPlayer::new(&server, 0).await, TestPlayer::new(&server, 1).await);
    let name = "A\u{200f}forged";
    rename(&server, &ann.id, name).await;
    ann.team["name"] = json!(CONTROL_CHARACTERS);
    ann.team["team"][0]["name"] = json!(CONTROL_CHARACTERS);
    let battle = TestBattle::pair(ann, bob).await;
    battle.ready().await;
    let (ann, bob) = (battle.a.id.as_str(), battle.b.id.as_str());
    let commands: [&[&str]; 12] = [
        &["room", "list"],
        &["room", "show", &battle.room],
        &["player", "list"],
        &["player", "block", bob, ann],
        &["player", "show", bob],
        &["player", "erase", ann],
        &["queue", "explain", ann],
        &["queue", "show", ann],
        &["ban", "player", ann, "--reason", CONTROL_CHARACTERS],
        &["ban", "player", ann, "--reason", CONTROL_CHARACTERS, "--for", "1d"],
        &["ban", "list"],
        &["player", "show", CONTROL_CHARACTERS],
    ];
    for command in commands {
        let output = run_cli(&server, command).await;
        let shown = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
        let is_escaped = shown.contains(r"A\nforged") || shown.contains(r"A\u{200f}forged");
        assert!(command[0] == "room" || is_escaped, "{command:?}: {shown}");
        assert!(!shown.contains("\nforged"), "{command:?}: {shown}");
        assert!(
            !shown.contains(['\r', '\u{1b}', '\u{85}', '\u{200f}', '\u{202e}', '\u{2028}']),
            "{shown:?}"
        );
    }
    assert_eq!(run_json(&server, &["player", "show", ann]).await["playerName"], name);
}
