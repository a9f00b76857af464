//! Released battles of four seats continue, in both replication modes and both engines.

use std::process::Command;

use serde_json::{Value, json};

use super::{
    assert_includes, backend_get, fixtures, node_with, open, read_json, rendered_report, restored,
    text, unpacked, upgrade,
};
use crate::harness::process::Options;
use crate::harness::{Client, ClientBuilder, Http, Server, eventually};

const LOGIN_SECRET: &str = "login-secret-0123456789abcdef0123456789";

#[tokio::test]
async fn tables_that_replicate_their_choices_continue() {
    assert_tables_continue("choices", Options::default).await;
}

#[tokio::test]
async fn tables_that_replicate_their_state_continue() {
    assert_tables_continue("state", Options::default).await;
}

#[tokio::test]
#[ignore = "requires Node.js 20: make mixed"]
async fn tables_in_nodejs_continue() {
    let node = std::env::var("NODEJS_20").expect("NODEJS_20 names an executable");
    let own = Command::new("node").args(["-p", "process.execPath"]).output().expect("run node");
    let both = format!("{node},{}", String::from_utf8_lossy(&own.stdout).trim());
    assert_tables_continue("node", || Server::with("NODEJS_PATHS", &both)).await;
}

async fn assert_tables_continue(rules: &str, options: impl Fn() -> Options) {
    for stored in fixtures("tables.json") {
        let expected = &read_json(&stored.join("tables.json"))[rules];
        let [archive, backup] = ["tar.gz", "bin"].map(|it| stored.join(format!("{rules}.{it}")));
        for (dir, is_killed) in [(unpacked(&archive), true), (restored(&backup).await, false)] {
            let options = options().env("EXTERNAL_LOGIN_SECRET", LOGIN_SECRET);
            let mut server = node_with(options, dir);
            open(&mut server, &stored, is_killed).await;
            upgrade(&server).await;
            assert_places(&server, &expected["ended"]).await;
            for name in ["live", "idle"] {
                finish(&server, name, &expected[name]).await;
            }
        }
    }
}

/// Checks the views of the three players who have stayed, and plays the last move.
async fn finish(server: &Server, name: &str, table: &Value) {
    let mut clients = Vec::new();
    for seat in 0..3 {
        let client = connect(server, &format!("{name}-{seat}")).await;
        if name == "idle" {
            client.ok("openBattle", &[json!({"roomId": table["roomId"]})]).await;
        }
        assert_includes(&client.resume().await, &table["views"][seat]);
        clients.push(client);
    }
    clients[1].ok("submitPlayerSelection", &[json!({"roll": true})]).await;
    assert_places(server, table).await;
}

async fn connect(server: &Server, external_id: &str) -> Client {
    let login = Http::post(server, "/api/v1/external-login");
    let login = login.header("authorization", &format!("Bearer {LOGIN_SECRET}"));
    let player = &login.json(&json!({"externalId": external_id})).send().await.json()["data"];
    let query = format!("playerId={}&seats=8&", text(&player["playerId"]));
    ClientBuilder::query(server, &query).token(text(&player["auth"]["accessToken"])).open().await
}

async fn assert_places(server: &Server, table: &Value) {
    let path = format!("/battles/{}", text(&table["roomId"]));
    let fetch = || backend_get(server, &path);
    let battle = eventually("the result", fetch, |it| it["data"]["result"].is_object()).await;
    let places = [2, 1, 3, 4].map(|place| json!({"place": place}));
    assert_includes(&battle["data"]["result"]["places"], &json!(places));
    rendered_report(server, &table["roomId"]).await;
}
