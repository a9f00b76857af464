//! Data stored by released versions must open without loss. See tests/released/README.md.

mod tables;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use hyper::StatusCode;
use serde_json::{Value, json};

use crate::control::success_output;
use crate::harness::process::{Options, run_to_exit};
use crate::harness::{ClientBuilder, Http, Server, eventually};
use crate::metrics::scrape;
use crate::receiver::Receiver;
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

/// Returns the fixtures that have this file of expected values.
fn fixtures(file: &str) -> Vec<PathBuf> {
    let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let entries = fs::read_dir(all).expect("tests/released exists");
    let paths = entries.map(|entry| entry.expect("list the directory").path());
    let found: Vec<_> = paths.filter(|path| path.join(file).exists()).collect();
    assert!(!found.is_empty(), "no fixture has a {file}");
    found
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).expect("read the expected state")).expect("valid JSON")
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
        let is_unmasked = email.is_some_and(|email| !email.contains("***"));
        if (path.contains("/check-player/") && is_unmasked) || path.contains("/check-binding") {
            // Only its owner receives the unmasked email address, and learns whose it is.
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

fn unpacked(archive: &Path) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("create a directory");
    let mut tar = Command::new("tar");
    tar.args(["--strip-components=1", "-xzf"]).arg(archive);
    assert!(tar.arg("-C").arg(dir.path()).status().expect("tar is installed").success());
    dir
}

async fn restored(backup: &Path) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("create a directory");
    let [from, to] = [backup, dir.path()].map(|path| path.to_str().expect("plain"));
    success_output(&run_to_exit(&["restore", "--from", from, "--data-dir", to], &[]).await);
    dir
}

/// Returns the fixture's data directory and, if it has a backup, a directory restored from that.
async fn directories(stored: &Path) -> Vec<tempfile::TempDir> {
    let (mut all, backup) =
        (vec![unpacked(&stored.join("data.tar.gz"))], stored.join("backup.bin"));
    if backup.exists() {
        all.push(restored(&backup).await);
    }
    all
}

/// The format migration runs within the first few hundred milliseconds.
#[tokio::test]
async fn power_cut_during_first_open_of_a_released_dir_loses_nothing() {
    let stored = fixtures("state.json")
        .into_iter()
        .find(|path| path.ends_with("5f1cf36"))
        .expect("the fixture with the first format exists");
    let expected = read_json(&stored.join("state.json"));
    let mut server =
        node_with(Options::default().on_power_loss_disk(), unpacked(&stored.join("data.tar.gz")));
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
    for stored in fixtures("state.json") {
        let expected = read_json(&stored.join("state.json"));
        for dir in directories(&stored).await {
            let mut server = node_with(Options::default(), dir);
            server.restart().await;
            assert_intact(&server, &expected).await;
        }
    }
}

#[tokio::test]
async fn what_waited_in_a_released_version_continues() {
    for stored in fixtures("waiting.json") {
        let expected = read_json(&stored.join("waiting.json"));
        for (dir, is_restored) in directories(&stored).await.into_iter().zip([false, true]) {
            let (receiver, secret) = (Receiver::start(StatusCode::OK).await, "a".repeat(32));
            let options = Server::with("WEBHOOK_URL", &receiver.url).env("WEBHOOK_SECRET", &secret);
            let mut server = node_with(options.env("EXTERNAL_LOGIN_SECRET", &secret), dir);
            server.restart().await;
            assert_players_and_lists(&server, &secret, &expected).await;
            // From feature level 13 on, a restore tells the player on turn again.
            let reminders = usize::from(is_restored && !stored.ends_with("beca73e-waiting"));
            assert_webhooks(&receiver, &expected, reminders).await;
            let asset = Http::get(&server, text(&expected["asset"])).send().await;
            assert_eq!(
                (asset.status.as_u16(), asset.header("content-type")),
                (200, "image/svg+xml")
            );
            assert!(asset.body.starts_with(b"<svg"), "{asset:?}");
            assert_battles_continue(&server, &expected).await;
        }
    }
}

/// Asserts that `actual` has everything that `expected` has. Its objects may have more fields.
#[track_caller]
fn assert_includes(actual: &Value, expected: &Value) {
    match (actual, expected) {
        (_, Value::Object(fields)) => {
            fields.iter().for_each(|(key, value)| assert_includes(&actual[key], value));
        }
        (Value::Array(actual), Value::Array(expected)) if actual.len() == expected.len() => {
            actual.iter().zip(expected).for_each(|(it, expected)| assert_includes(it, expected));
        }
        _ => assert_eq!(actual, expected),
    }
}

async fn assert_players_and_lists(server: &Server, secret: &str, expected: &Value) {
    for (at, external_id) in ["user-1", "Üser 2"].into_iter().enumerate() {
        let player = &expected["players"][at];
        let path = format!("/api/v1/players/{}/correspondence", text(&player["playerId"]));
        let token = format!("Bearer {}", text(&player["auth"]["accessToken"]));
        let list = Http::get(server, &path).header("authorization", &token).send().await;
        assert_includes(&list.json()["data"], &expected["lists"][at]);

        let refresh = json!({"refreshToken": player["auth"]["refreshToken"]});
        let refreshed = Http::post(server, "/api/v1/auth/refresh").json(&refresh).send().await;
        assert_eq!(refreshed.status, 200, "{refreshed:?}");
        let login = Http::post(server, "/api/v1/external-login");
        let login = login.json(&json!({"externalId": external_id}));
        let login = login.header("authorization", &format!("Bearer {secret}")).send().await.json();
        let names = json!({"playerId": player["playerId"], "playerName": player["playerName"]});
        assert_includes(&login["data"], &names);
    }
}

/// Each battle's events arrive in order: its start, a turn for each move, and its end.
async fn assert_webhooks(receiver: &Receiver, expected: &Value, reminders: usize) {
    let types = async |battle: &str| -> Vec<String> {
        let bodies = receiver.bodies().into_iter();
        let events = bodies.map(|body| serde_json::from_str::<Value>(&body).expect("valid JSON"));
        let events = events.filter(|event| event["data"]["roomId"] == expected[battle]);
        events.map(|event| text(&event["type"]).to_owned()).collect()
    };
    let started = [vec!["battle.started"], vec!["turn.started"; 4]].concat();
    let running = [started.clone(), vec!["turn.started"; reminders]].concat();
    eventually("the running battle's webhooks", || types("running"), |it| *it == running).await;
    let ended = [started, vec!["battle.ended"]].concat();
    eventually("the ended battle's webhooks", || types("ended"), |it| *it == ended).await;
}

async fn assert_battles_continue(server: &Server, expected: &Value) {
    let connect = |at: usize| {
        let player = &expected["players"][at];
        let builder = ClientBuilder::player(server, text(&player["playerId"]));
        builder.token(text(&player["auth"]["accessToken"])).open()
    };
    let (first, second) = (connect(0).await, connect(1).await);
    first.ok("openBattle", &[json!({"roomId": expected["ended"]})]).await;
    first.event("roomClosed").await;

    second.ok("openBattle", &[json!({"roomId": expected["running"]})]).await;
    assert_includes(&second.ok("getState", &[]).await, &expected["view"]);
    second.ok("submitPlayerSelection", &[json!({"add": 2})]).await;
    second.event("roomClosed").await;

    let accepted = json!({"invitation": expected["invitation"]});
    let paired_with_ticket = json!({"ruleSetId": "slow"});
    for (client, request) in [(&first, accepted), (&second, paired_with_ticket)] {
        let posted = client.ok("requestCorrespondence", &[request]).await;
        assert!(posted["roomId"].is_string(), "{posted}");
    }
}
