//! Players stored in the operator's PostgreSQL database: existing tables are adopted, their constraints are enforced,
//! and an outage is tolerated.

use hyper::StatusCode;
use serde_json::{Value, json};

use crate::harness::cluster::TestCluster;
use crate::harness::postgres::{Database, PASSWORD};
use crate::harness::process::Options;
use crate::harness::relay::code_in;
use crate::harness::team::player_schema;
use crate::harness::{ClientBuilder, Http, HttpResponse, Server, TestPlayer, eventually, guest};

mod adoption;
mod conflicts;
mod defaults;
mod expiry;
mod failover;
mod hosts;
mod losses;
mod outage;
mod poolers;
mod privileges;
mod ratings;
mod tls;

const SEND: &str = "/api/v1/email/send-verification-code";
const BIND: &str = "/api/v1/email/bind";

async fn check(server: &Server, player: &str) -> HttpResponse {
    Http::get(server, &format!("/api/v1/auth/check-player/{player}")).send().await
}

async fn create(server: &Server) -> HttpResponse {
    Http::post(server, "/api/v1/auth/create-guest").send().await
}

async fn post(server: &Server, path: &str, body: &Value) -> HttpResponse {
    Http::post(server, path).json(body).send().await
}

/// Requests a code to bind this email address, and reads it from the email that the server logs. The table only stores
/// a hash.
async fn code(server: &Server, database: &Database, email: &str, player: &str) -> String {
    let body = json!({"email": email, "playerId": player, "purpose": "bind"});
    let sent = post(server, SEND, &body).await;
    assert_eq!(sent.status, StatusCode::OK, "{sent:?}");
    let mail = || async { server.log().find(|line| line.contains(email)) };
    let mail = eventually("the email in the logs", mail, Option::is_some).await;
    let mail = mail.expect("the line was found");
    let code = code_in(&mail);
    let stored =
        database.sql(&format!("select code from email_verification_codes where email = '{email}'"));
    assert!(stored.len() == 6 && stored.starts_with('h'), "{stored}");
    code
}

fn with_code(email: &str, code: &str, player: &str) -> Value {
    json!({"email": email, "code": code, "playerId": player})
}

/// Runs a server that is expected to fail at startup, and returns its exit code and output.
async fn failed_start(options: Options) -> (Option<i32>, String) {
    let output = options.run_to_exit().await;
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&text).into_owned())
}

#[tokio::test]
async fn supabase_api_url_alone_is_rejected_with_advice() {
    let api = ("SUPABASE_URL", "https://project.supabase.co");
    let (code, text) = failed_start(Server::with(api.0, api.1)).await;
    assert_eq!(code, Some(2), "{text}");
    for part in ["DATABASE_URL", "connection", "Session pooler", "[YOUR-PASSWORD]"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    // With a connection string, under either name, the API URL is ignored.
    let database = Database::fresh().await;
    let options = Server::with(api.0, api.1).env("SUPABASE_DB_URL", &database.url);
    let server = options.start().await;
    let id = guest(&server).await;
    assert_eq!(database.sql("select id from players"), id);
}

#[tokio::test]
async fn bad_connection_string_is_rejected_and_redacted() {
    for url in [
        format!("postgres://owner:{PASSWORD}@127.0.0.1:port/game"),
        format!("mysql://owner:{PASSWORD}@127.0.0.1/game"),
        format!("postgres://owner:{PASSWORD}@127.0.0.1/game?sslmode=sometimes"),
    ] {
        let (code, text) = failed_start(Server::with("DATABASE_URL", &url)).await;
        assert_eq!(code, Some(2), "{text}");
        assert!(text.contains("DATABASE_URL is (hidden)"), "{text}");
        assert!(!text.contains(PASSWORD), "{text}");
    }
    // Correct address, wrong password.
    let database = Database::fresh().await;
    let url = database.url.replace(PASSWORD, "another-password");
    let (code, text) = failed_start(Server::with("DATABASE_URL", &url)).await;
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("cannot connect to the database") && text.contains("28P01"), "{text}");
    assert!(!text.contains("another-password"), "{text}");
}

#[tokio::test]
async fn password_never_appears_in_logs_responses_or_help() {
    let database = Database::fresh().await;
    let server = database.configure(Server::with("LOG_LEVEL", "trace")).start().await;
    let id = guest(&server).await;
    code(&server, &database, "ann@game.example", &id).await;
    for path in ["/health", "/cluster/status", "/metrics", "/ready"] {
        let response = Http::get(&server, path).send().await;
        let text = String::from_utf8_lossy(&response.body).into_owned();
        assert!(!text.contains(PASSWORD), "{path}: {text}");
    }
    assert_eq!(server.log().find(|line| line.contains(PASSWORD)), None);
    let help = database.configure(Options::default()).arg("--help").run_to_exit().await;
    let text = String::from_utf8_lossy(&help.stdout).into_owned();
    assert!(text.contains("DATABASE_URL") && !text.contains(PASSWORD), "{text}");
}

#[tokio::test]
async fn players_in_the_database_outlive_their_cluster() {
    let database = Database::fresh().await;
    let id = {
        let server = database.configure(Options::default()).start().await;
        guest(&server).await
    };
    let server = database.take_over(database.configure(Options::default())).start().await;
    assert_eq!(check(&server, &id).await.status, StatusCode::OK);
    ClientBuilder::player(&server, &id).open().await.settle().await;
}

#[tokio::test]
async fn cluster_cannot_change_its_player_store() {
    let (one, other) = (Database::fresh().await, Database::empty().await);
    let mut server = one.configure(Options::default()).start().await;
    let id = guest(&server).await;

    // Try another database, and no database by leaving the setting empty.
    for (url, text) in [(&*other.url, "points to a different database"), ("", "set DATABASE_URL")] {
        server.terminate().await;
        server.set_env("DATABASE_URL", url);
        server.start_again();
        let log = server.log();
        assert_eq!(server.wait_for_exit().await.code(), Some(1));
        assert!(log.find(|line| line.contains(text)).is_some(), "{}", log.tail());
        server.set_env("DATABASE_URL", &one.url);
        server.restart().await;
        assert_eq!(check(&server, &id).await.status, StatusCode::OK);
    }

    assert_eq!(
        other.sql("select to_regclass('players') is null"),
        "t",
        "no tables were created there"
    );

    // Nor can a cluster without a database switch to one.
    let mut server = Server::start().await;
    guest(&server).await;
    server.terminate().await;
    server.set_env("DATABASE_URL", &one.url);
    server.start_again();
    let log = server.log();
    assert_eq!(server.wait_for_exit().await.code(), Some(1));
    assert!(log.find(|line| line.contains("in its embedded records")).is_some(), "{}", log.tail());
    assert_eq!(one.sql("select count(*) from players"), "1");
}

#[tokio::test]
async fn node_with_different_database_settings_is_rejected() {
    let database = Database::fresh().await;
    let mut cluster = TestCluster::start_with(|_, options| database.configure(options)).await;
    cluster.nodes[2].terminate().await;
    cluster.nodes[2].set_env("DATABASE_URL", "");
    cluster.nodes[2].start_again();
    let log = cluster.nodes[2].log();
    assert_eq!(cluster.nodes[2].wait_for_exit().await.code(), Some(1));
    assert!(log.find(|line| line.contains("set DATABASE_URL")).is_some(), "{}", log.tail());
    guest(&cluster.nodes[0]).await;
}

#[tokio::test]
async fn retried_request_is_applied_once_across_nodes() {
    let database = Database::fresh().await;
    let cluster = TestCluster::start_with(|_, options| database.configure(options)).await;
    let create = |index: usize| {
        let request = Http::post(&cluster.nodes[index], "/api/v1/auth/create-guest");
        request.header("idempotency-key", "8e03978e-40d5-43e8-bc93-6894a57f9324").send()
    };
    let (one, two, three) = tokio::join!(create(0), create(1), create(2));
    let id = one.json()["data"]["playerId"].clone();
    for response in [two, three, create(1).await] {
        assert_eq!(response.json()["data"]["playerId"], id);
    }
    assert_eq!(database.sql("select count(*) from players"), "1");

    let rename = |index: usize, key: &'static str, name: &str| {
        let request = Http::put(&cluster.nodes[index], "/api/v1/auth/update-player-name");
        let body = json!({"playerId": id, "name": name});
        request.header("idempotency-key", key).json(&body).send()
    };
    assert_eq!(rename(0, "first", "Ann").await.status, StatusCode::OK);
    assert_eq!(rename(1, "second", "Bea").await.status, StatusCode::OK);
    let again = rename(2, "first", "Ann").await.json();
    assert_eq!(again["data"]["playerName"], "Ann", "the original reply");
    assert_eq!(database.sql("select name from players"), "Bea", "the retry changed nothing");
}

#[tokio::test]
async fn matches_show_player_names_from_the_database() {
    let database = Database::fresh().await;
    let cluster = TestCluster::start_with(|_, options| database.configure(options)).await;
    let mut players = Vec::new();
    for (index, name) in [(0, "Ännchen"), (1, "Bob")] {
        let id = guest(&cluster.nodes[index]).await;
        database.sql(&format!("update players set name = '{name}' where id = '{id}'"));
        let client = ClientBuilder::player(&cluster.nodes[index], &id).session("tab").open().await;
        players.push(TestPlayer {
            team: player_schema(2, &id),
            session: "tab".to_owned(),
            id,
            client,
        });
    }
    for player in &players {
        player.join().await;
    }
    for (player, opponent) in players.iter().zip(["Bob", "Ännchen"]) {
        let found = player.client.event("matchSuccess").await;
        assert_eq!(found.arg()["data"]["opponent"]["name"], opponent);
    }
}
