//! Data stored by released versions must open without loss. See tests/released/README.md.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::control::success_output;
use crate::harness::process::{Options, run_to_exit};
use crate::harness::{ClientBuilder, Http, Server};
use crate::metrics::scrape;
use crate::tokens::verify;

/// Settings with long lifetimes, so that nothing in the stored data expires.
const SETTINGS: [(&str, &str); 6] = [
    ("JWT_SECRET", "released-secret-0123456789abcdef"),
    ("JWT_EXPIRES_IN", "36500d"),
    ("REFRESH_TOKEN_EXPIRES_IN", "36500d"),
    ("BATTLE_REPORT_RETENTION", "36500d"),
    ("TURN_TIME_LIMIT", "600"),
    ("BIND_HOST", "127.0.0.1"),
];

fn stored() -> impl Iterator<Item = PathBuf> {
    let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let entries = fs::read_dir(all).expect("tests/released exists");
    entries.map(|entry| entry.expect("list the directory").path()).filter(|path| path.is_dir())
}

fn node(dir: tempfile::TempDir) -> Server {
    node_with(Options::default(), dir)
}

fn node_with(options: Options, dir: tempfile::TempDir) -> Server {
    let options = options.production();
    SETTINGS.iter().fold(options, |options, (name, value)| options.env(name, value)).with_dir(dir)
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

/// Normalises numbers, because the expected values were written by JavaScript, where `100.0` equals `100`.
fn as_in_javascript(value: Value) -> Value {
    match value {
        Value::Number(number) => number.as_f64().into(),
        Value::Array(items) => items.into_iter().map(as_in_javascript).collect(),
        Value::Object(fields) => {
            fields.into_iter().map(|(key, value)| (key, as_in_javascript(value))).collect()
        }
        other => other,
    }
}

/// Asserts that all stored data is present and that its battles can continue.
async fn assert_intact(server: &Server, expected: &Value) {
    for (path, response) in expected["answers"].as_object().expect("expected responses by path") {
        let mut request = Http::get(server, path);
        let email = response["body"]["data"]["email"].as_str();
        if path.contains("/check-player/") && email.is_some_and(|email| !email.contains("***")) {
            // Only its owner receives the unmasked email address.
            let token = text(&expected["kept"]["auth"]["accessToken"]);
            request = request.header("authorization", &format!("Bearer {token}"));
        }
        let now = request.send().await;
        assert_eq!(now.status.as_u16(), response["status"], "{path}");
        assert_eq!(
            as_in_javascript(now.json()),
            as_in_javascript(response["body"].clone()),
            "{path}"
        );
    }
    for (player, status) in [("kept", 200), ("left", 401)] {
        assert_eq!(
            verify(text(&expected[player]["auth"]["accessToken"]), server).await,
            status,
            "{player}"
        );
    }
    assert_eq!(scrape(server).await.sum("serverv2_cluster_queue_size", &[]) as u64, 1);
    let scripted = expected["scripted"].as_array().into_iter().flatten();
    for seat in expected["seats"].as_array().expect("two seats").iter().chain(scripted) {
        let (id, session) = (text(&seat["id"]), text(&seat["sessionId"]));
        let client = ClientBuilder::player(server, id).session(session).open().await;
        let state = client.resume().await;
        for (field, value) in seat["state"].as_object().expect("a state") {
            assert_eq!(state[field], *value, "{field} as {id} sees it");
        }
        let choices = client.ok("getAvailableSelection", &[]).await;
        assert!(choices.as_array().is_some_and(|choices| !choices.is_empty()), "{choices}");
    }
}

fn unpacked(stored: &Path) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("create a directory");
    let mut tar = Command::new("tar");
    tar.args(["--strip-components=1", "-xzf"]).arg(stored.join("data.tar.gz"));
    assert!(tar.arg("-C").arg(dir.path()).status().expect("tar is installed").success());
    dir
}

/// The format migration runs within the first few hundred milliseconds.
#[tokio::test]
async fn power_cut_during_first_open_of_a_released_dir_loses_nothing() {
    let stored = stored()
        .find(|path| path.ends_with("5f1cf36"))
        .expect("the fixture with the first format exists");
    let expected = fs::read(stored.join("state.json")).expect("read the expected state");
    let expected: Value = serde_json::from_slice(&expected).expect("valid JSON");
    let mut server = node_with(Options::default().on_power_loss_disk(), unpacked(&stored));
    for ms in [1, 5, 20, 40, 60, 90, 130, 180, 250, 350] {
        server.start_again();
        tokio::time::sleep(Duration::from_millis(ms)).await;
        server.kill9();
        server.roll_back_disk();
    }
    server.restart().await;
    assert_intact(&server, &expected).await;
}

#[tokio::test]
async fn data_dirs_and_backups_of_released_versions_open_intact() {
    for stored in stored() {
        let expected = fs::read(stored.join("state.json")).expect("read the expected state");
        let expected: Value = serde_json::from_slice(&expected).expect("valid JSON");

        let mut server = node(unpacked(&stored));
        server.restart().await;
        assert_intact(&server, &expected).await;

        let backup = stored.join("backup.bin");
        if backup.exists() {
            let dir = tempfile::tempdir().expect("create a directory");
            let [from, to] = [&*backup, dir.path()].map(|path| path.to_str().expect("plain"));
            success_output(&run_to_exit(&["restore", "--from", from, "--data-dir", to], &[]).await);
            let mut server = node(dir);
            server.restart().await;
            assert_intact(&server, &expected).await;
        }
    }
}
