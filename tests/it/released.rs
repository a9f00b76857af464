//! Data stored by released versions must open without loss. See tests/released/README.md.

mod cluster;
mod tables;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use hyper::StatusCode;
use serde_json::{Value, json};

use crate::control::{run_cli, success_output};
use crate::harness::process::{Options, run_to_exit};
use crate::harness::{Client, ClientBuilder, Http, Server, eventually};
use crate::metrics::scrape;
use crate::receiver::Receiver;
use crate::tokens::verify;

const BACKEND_SECRET: &str = "backend-secret-0123456789abcdef0123456789";

/// The release whose data is at the lowest feature level that is served. That of earlier ones has to be raised.
const PREVIOUS_RELEASE: &str = "117f915";

/// Settings with long lifetimes, so that nothing in the stored data expires.
const SETTINGS: [(&str, &str); 9] = [
    ("DISCONNECT_GRACE_PERIOD_TTL", "600"),
    ("BACKEND_SECRET", BACKEND_SECRET),
    ("SOCKET_EVENTS_PER_SECOND", "10000"),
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

/// Starts a node on released data, which must reach level 15 by itself. If `is_killed`, a first process dies when that
/// raise is committed.
async fn open(server: &mut Server, stored: &Path, is_killed: bool) {
    let name = stored.file_name().expect("a fixture has a name").to_string_lossy();
    if is_killed && !name.starts_with(PREVIOUS_RELEASE) {
        server.set_env("FAILPOINTS", "committed=return(raise-level 15)");
        server.start_again();
        assert_eq!(server.wait_for_exit().await.code(), None, "{name} aborts at the raise");
        server.set_env("FAILPOINTS", "");
    }
    server.restart().await;
    assert_level(server, 15).await;
}

async fn upgrade(server: &Server) {
    let text = success_output(&run_cli(server, &["cluster", "upgrade"]).await);
    assert!(text.contains("from 15 to 16"), "{text}");
}

/// Like [`upgrade`], but the node dies when the raise is committed, and is started again.
async fn upgrade_and_die(server: &mut Server) {
    server.kill9();
    server.set_env("FAILPOINTS", "committed=return(raise-level 16)");
    server.restart().await;
    run_cli(server, &["cluster", "upgrade"]).await;
    server.wait_for_exit().await;
    server.set_env("FAILPOINTS", "");
    server.restart().await;
    assert_level(server, 16).await;
}

async fn assert_level(server: &Server, level: u32) {
    let status = success_output(&run_cli(server, &["cluster", "status"]).await);
    assert!(status.contains(&format!("; feature level {level};")), "{status}");
}

async fn backend_get(server: &Server, path: &str) -> Value {
    let request = Http::get(server, &format!("/api/v1/backend{path}"));
    request.header("authorization", &format!("Bearer {BACKEND_SECRET}")).send().await.json()
}

/// Waits until a battle's report has its messages up to the end, and returns it.
async fn rendered_report(server: &Server, room: &Value) -> Value {
    let path = format!("/battles/{}/report", text(room));
    let is_whole = |report: &Value| {
        let mut messages = report["battle_messages"].as_array().into_iter().flatten();
        messages.any(|message| message["type"] == "BATTLE_END")
    };
    eventually("the report's messages", || backend_get(server, &path), is_whole).await
}

/// Makes the first available choice that is not a surrender, and returns whether there was one.
async fn choose_first(player: &Client) -> bool {
    let available = player.request("getAvailableSelection", &[]).await;
    let mut choices = available["data"].as_array().into_iter().flatten();
    let Some(choice) = choices.find(|choice| choice["type"] != "surrender") else { return false };
    player.ok("submitPlayerSelection", std::slice::from_ref(choice)).await;
    true
}

/// Makes each player's first available choice until the battle ends, and checks that it has a winner or a draw.
async fn play_to_end(server: &Server, players: &[Client]) {
    let choose = async || {
        // `|` gives both players their turn.
        while choose_first(&players[0]).await | choose_first(&players[1]).await {}
        players[0].events("roomClosed").first().map(|closed| closed.arg()["roomId"].clone())
    };
    let room = eventually("the battle's end", choose, Option::is_some).await;
    let report = rendered_report(server, &room.expect("the battle has ended")).await;
    assert_ne!(text(&report["battle_result"]), "abandoned", "{}", report["end_reason"]);
}

/// Asserts that all stored data is present and that its battles can continue. Returns their players, in pairs.
async fn assert_intact(server: &Server, expected: &Value) -> Vec<Client> {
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
    let mut clients = Vec::new();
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
        clients.push(client);
    }
    clients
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
            open(&mut server, &stored, false).await;
            assert_intact(&server, &expected).await;
        }
    }
}

/// The node on the data directory dies during each raise, and the restored one does not.
#[tokio::test]
async fn released_battles_finish_at_the_highest_level() {
    for stored in fixtures("state.json") {
        for (dir, is_killed) in directories(&stored).await.into_iter().zip([true, false]) {
            assert_continues(&stored, dir, is_killed).await;
        }
    }
}

/// Checks the stored data at both served levels, and then finishes its battles.
async fn assert_continues(stored: &Path, dir: tempfile::TempDir, is_killed: bool) {
    println!("{}", stored.display());
    let expected = read_json(&stored.join("state.json"));
    let mut server = node_with(Options::default(), dir);
    open(&mut server, stored, is_killed).await;
    let _connected = assert_intact(&server, &expected).await;
    if is_killed {
        upgrade_and_die(&mut server).await;
    } else {
        upgrade(&server).await;
    }
    for players in assert_intact(&server, &expected).await.chunks(2) {
        play_to_end(&server, players).await;
    }
}

#[tokio::test]
async fn what_waited_in_a_released_version_continues() {
    for stored in fixtures("waiting.json") {
        let expected = read_json(&stored.join("waiting.json"));
        for (dir, is_restored) in directories(&stored).await.into_iter().zip([false, true]) {
            let receiver = Receiver::start(StatusCode::OK).await;
            let secret = "5d1c7e0b93a84f26b7c1e9d3a05f4872";
            let options = Server::with("WEBHOOK_URL", &receiver.url).env("WEBHOOK_SECRET", secret);
            let mut server = node_with(options.env("EXTERNAL_LOGIN_SECRET", secret), dir);
            open(&mut server, &stored, !is_restored).await;
            upgrade(&server).await;
            assert_players_and_lists(&server, secret, &expected).await;
            // A restore tells the player on turn again.
            assert_webhooks(&receiver, &expected, usize::from(is_restored)).await;
            let asset = Http::get(&server, text(&expected["asset"])).send().await;
            assert_eq!(
                (asset.status.as_u16(), asset.header("content-type")),
                (200, "image/svg+xml")
            );
            assert!(asset.body.starts_with(b"<svg"), "{asset:?}");
            let part = Http::get(&server, text(&expected["asset"])).header("range", "bytes=1-3");
            assert_eq!(&part.send().await.body[..], b"svg");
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
    for battle in ["ended", "running"] {
        rendered_report(server, &expected[battle]).await;
    }

    let accepted = json!({"invitation": expected["invitation"]});
    let paired_with_ticket = json!({"ruleSetId": "slow"});
    for (client, request) in [(&first, accepted), (&second, paired_with_ticket)] {
        let posted = client.ok("requestCorrespondence", &[request]).await;
        assert!(posted["roomId"].is_string(), "{posted}");
    }
}
