//! Database outages and recovery.

use hyper::StatusCode;
use serde_json::json;

use super::{BIND, check, code, post, with_code};
use crate::harness::postgres::Postgres;
use crate::harness::process::Options;
use crate::harness::{ClientBuilder, Http, TestBattle, eventually, guest};

const UNAVAILABLE: &str = "DATABASE_UNAVAILABLE";

#[tokio::test]
async fn node_reports_a_database_outage_and_recovers() {
    let mut postgres = Postgres::start().await;
    let database = postgres.database();
    let server = database.configure(Options::default()).start().await;
    let (known, unknown) = (guest(&server).await, guest(&server).await);
    ClientBuilder::player(&server, &known).open().await.settle().await;
    let battle = TestBattle::started(&server).await;

    postgres.kill();
    let response = check(&server, &known).await;
    response.assert_error(503, UNAVAILABLE, Some("数据库暂时不可用，请稍后重试"));
    assert_eq!(response.header("retry-after"), "1");
    Http::post(&server, "/api/v1/auth/create-guest").send().await.assert_error(
        503,
        UNAVAILABLE,
        None,
    );
    let rename = json!({"playerId": known, "name": "Ann"});
    let renamed = Http::put(&server, "/api/v1/auth/update-player-name").json(&rename).send().await;
    renamed.assert_error(503, UNAVAILABLE, None);
    let bound = Http::get(&server, "/api/v1/email/check-binding?email=a@x.co").send().await;
    bound.assert_error(503, UNAVAILABLE, None);
    // A recently seen player can reconnect. Others have to wait.
    ClientBuilder::player(&server, &known).open().await.settle().await;
    let Err(refused) = ClientBuilder::player(&server, &unknown).try_open().await else {
        panic!("the connection was accepted")
    };
    assert_eq!(refused, "AUTHENTICATION_ERROR");
    // Battles in progress continue.
    battle.play(7, -1, false).await;

    postgres.start_again().await;
    let found = || async { check(&server, &known).await.status };
    eventually("the player", found, |status| *status == StatusCode::OK).await;
    ClientBuilder::player(&server, &unknown).open().await.settle().await;
    server.wait_for_log("the database is not responding").await;
    server.wait_for_log("the database is responding again").await;
}

#[tokio::test]
async fn existing_node_starts_while_the_database_is_down() {
    let mut postgres = Postgres::start().await;
    let database = postgres.database();
    let mut server = database.configure(Options::default()).start().await;
    let id = guest(&server).await;
    server.kill9();
    postgres.kill();
    server.restart().await;
    check(&server, &id).await.assert_error(503, UNAVAILABLE, None);
    postgres.start_again().await;
    let found = || async { check(&server, &id).await.status };
    eventually("the player", found, |status| *status == StatusCode::OK).await;
}

#[tokio::test]
async fn new_cluster_waits_for_its_database() {
    let mut postgres = Postgres::start().await;
    let database = postgres.database();
    postgres.kill();
    let mut server = database.configure(Options::default()).launch();
    server.wait_for_log("waiting for the database").await;
    postgres.start_again().await;
    server.until_ready().await;
    guest(&server).await;
}

#[tokio::test]
async fn crash_during_email_binding_rolls_back_code_and_address() {
    let postgres = Postgres::start().await;
    let database = postgres.database();
    let mut server =
        database.configure(Options::default()).env("FAILPOINTS", "code-used=1*pause").start().await;
    let id = guest(&server).await;
    let code = code(&server, &database, "ann@game.example", &id).await;
    let bind = with_code("ann@game.example", &code, &id);
    let binding = tokio::spawn(Http::post(&server, BIND).json(&bind).exchange());
    let open_transactions = "select count(*) from pg_stat_activity \
        where datname = current_database() and state = 'idle in transaction'";
    let count_open = || async { database.sql(open_transactions) };
    eventually("the transaction to reach the failpoint", count_open, |count| count == "1").await;
    server.kill9();
    assert!(
        binding.await.expect("the request task does not panic").is_err(),
        "the request gets no response"
    );
    let used = "select count(*) from email_verification_codes where used_at is not null";
    assert_eq!(database.sql(used), "0");
    assert_eq!(database.sql("select count(*) from players where is_registered"), "0");

    server.set_env("FAILPOINTS", "");
    server.restart().await;
    let bound = post(&server, BIND, &bind).await;
    assert_eq!(bound.status, StatusCode::OK, "{bound:?}");
    assert_eq!(database.sql(used), "1");
}
