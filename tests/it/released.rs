//! Data stored by released versions must open without loss. See tests/released/README.md.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::control::said;
use crate::harness::process::{Options, run_to_end};
use crate::harness::{Dial, Http, Server};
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

fn node(folder: tempfile::TempDir) -> Server {
    node_by(Options::default(), folder)
}

fn node_by(options: Options, folder: tempfile::TempDir) -> Server {
    let options = options.production();
    SETTINGS.iter().fold(options, |options, (name, value)| options.env(name, value)).on(folder)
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
async fn is_whole(server: &Server, wanted: &Value) {
    for (path, answer) in wanted["answers"].as_object().expect("expected responses by path") {
        let now = Http::get(server, path).send().await;
        assert_eq!(now.status.as_u16(), answer["status"], "{path}");
        assert_eq!(
            as_in_javascript(now.json()),
            as_in_javascript(answer["body"].clone()),
            "{path}"
        );
    }
    for (who, status) in [("kept", 200), ("left", 401)] {
        assert_eq!(
            verify(text(&wanted[who]["auth"]["accessToken"]), server).await,
            status,
            "{who}"
        );
    }
    assert_eq!(scrape(server).await.sum("serverv2_cluster_queue_size", &[]) as u64, 1);
    let scripted = wanted["scripted"].as_array().into_iter().flatten();
    for seat in wanted["seats"].as_array().expect("two seats").iter().chain(scripted) {
        let (id, session) = (text(&seat["id"]), text(&seat["sessionId"]));
        let client = Dial::player(server, id).session(session).open().await;
        let state = client.resume().await;
        for (field, value) in seat["state"].as_object().expect("a state") {
            assert_eq!(state[field], *value, "{field} as {id} sees it");
        }
        let choices = client.ok("getAvailableSelection", &[]).await;
        assert!(choices.as_array().is_some_and(|choices| !choices.is_empty()), "{choices}");
    }
}

fn unpacked(stored: &Path) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("create a directory");
    let mut tar = Command::new("tar");
    tar.args(["--strip-components=1", "-xzf"]).arg(stored.join("data.tar.gz"));
    assert!(tar.arg("-C").arg(folder.path()).status().expect("tar is installed").success());
    folder
}

/// The format migration runs within the first few hundred milliseconds.
#[tokio::test]
async fn a_power_cut_while_a_released_folder_is_opened_for_the_first_time_costs_nothing() {
    let stored = stored().find(|path| path.ends_with("5f1cf36")).expect("the fixture with the first format exists");
    let wanted = fs::read(stored.join("state.json")).expect("read the expected state");
    let wanted: Value = serde_json::from_slice(&wanted).expect("valid JSON");
    let mut server = node_by(Options::default().on_mortal_disk(), unpacked(&stored));
    for ms in [1, 5, 20, 40, 60, 90, 130, 180, 250, 350] {
        server.start_again();
        tokio::time::sleep(Duration::from_millis(ms)).await;
        server.kill9();
        server.roll_back_disk();
    }
    server.restart().await;
    is_whole(&server, &wanted).await;
}

#[tokio::test]
async fn data_folders_and_backups_of_released_versions_open_whole() {
    for stored in stored() {
        let wanted = fs::read(stored.join("state.json")).expect("read the expected state");
        let wanted: Value = serde_json::from_slice(&wanted).expect("valid JSON");

        let mut server = node(unpacked(&stored));
        server.restart().await;
        is_whole(&server, &wanted).await;

        let backup = stored.join("backup.bin");
        if backup.exists() {
            let folder = tempfile::tempdir().expect("create a directory");
            let [from, to] = [&*backup, folder.path()].map(|path| path.to_str().expect("plain"));
            said(&run_to_end(&["restore", "--from", from, "--data-dir", to], &[]).await);
            let mut server = node(folder);
            server.restart().await;
            is_whole(&server, &wanted).await;
        }
    }
}
