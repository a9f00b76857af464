//! Reports in a database: an outage when a battle ends, a crash between the database write and the Raft log entry, and
//! pre-existing rows.

use serde_json::{Value, json};

use super::crashes::assert_reported_once;
use super::{
    assert_complete_report, get, last_report, only_report, stats, surrender, wait_for_counts,
};
use crate::harness::cluster::TestCluster;
use crate::harness::postgres::{Database, Postgres};
use crate::harness::process::Options;
use crate::harness::{Http, Server, TestBattle, TestPlayer, eventually};
use crate::metrics::wait_for_metric;

/// Failpoint that pauses after a report is written to the database, before that is recorded in the Raft log.
const PAUSE_AFTER_WRITE: (&str, &str) = ("FAILPOINTS", "report-written=1*pause");
const ANN: &str = "V1StGXR8_Z5jdHi6B-myT";
const BOB: &str = "0aB1cD2eF3gH4iJ5kL6mN";
const REPORT_ID: &str = "2f1c9d3e-0000-4000-8000-000000000002";

/// Waits until a node counts this many ended battles whose reports are not written yet.
async fn until_pending(server: &Server, reports: u64) {
    wait_for_metric(server, "serverv2_cluster_battle_reports_pending", &[], reports).await;
}

async fn until_written(server: &Server) {
    until_pending(server, 0).await;
}

/// Asserts that every report exists once, is closed, and is counted once for each of its players.
fn assert_rows(database: &Database, battles: usize) {
    let closed = "select count(*) from battle_records where ended_at is not null";
    assert_eq!(database.sql(closed), battles.to_string());
    assert_eq!(database.sql("select count(*) from battle_records"), battles.to_string());
    let counted = "select sum(total_battles) from player_stats";
    assert_eq!(database.sql(counted), (2 * battles).to_string());
}

#[tokio::test]
async fn battles_ended_during_an_outage_are_written_afterwards() {
    let mut postgres = Postgres::start().await;
    let database = postgres.database();
    let server = database.configure(Options::default()).start().await;
    let running = TestBattle::started(&server).await;
    let id = only_report(&server, &running.a.id).await["id"].as_str().expect("an id").to_owned();
    // This pair's battle starts and ends during the outage.
    let (a, b) = (TestPlayer::new(&server, 0).await, TestPlayer::new(&server, 1).await);

    postgres.kill();
    surrender(&running.a, &running.b).await;
    let during_outage = TestBattle::pair(a, b).await;
    during_outage.ready().await;
    surrender(&during_outage.a, &during_outage.b).await;
    for path in [
        "/battles".to_owned(),
        format!("/players/{}", running.a.id),
        format!("/players/{}/battles", running.a.id),
        format!("/players/{}/stats", running.a.id),
        "/players?search=a".to_owned(),
        "/statistics".to_owned(),
    ] {
        let response = Http::get(&server, &format!("/api/v1{path}")).send().await;
        assert_eq!(response.status, 503, "{path}: {response:?}");
        assert_eq!(response.header("retry-after"), "1");
        let body = response.json();
        assert_eq!(body["code"], "DATABASE_UNAVAILABLE", "{path}: {body}");
        assert!(body["error"].is_string() && body["message"].is_string(), "{body}");
    }
    until_pending(&server, 2).await;
    let report = Http::get(&server, &format!("/api/v1/battles/{id}")).send().await.json();
    assert_eq!(report["end_reason"], "surrender", "{report}");
    let reachable = || async {
        let health = Http::get(&server, "/health").send().await.json();
        health["cluster"]["details"]["database"]["reachable"].clone()
    };
    wait_for_metric(&server, "serverv2_database_away", &[], 1).await;
    assert_eq!(reachable().await, json!(false));

    postgres.start_again().await;
    eventually("the database", reachable, |reachable| *reachable == json!(true)).await;
    until_written(&server).await;
    wait_for_metric(&server, "serverv2_database_away", &[], 0).await;
    for battle in [&running, &during_outage] {
        assert_reported(&server, battle).await;
    }
    assert_rows(&database, 2);
}

async fn assert_reported(server: &Server, battle: &TestBattle) {
    let report = last_report(server, &battle.a.id).await;
    assert_complete_report(&report);
    assert_eq!(report["winner_id"], json!(battle.b.id));
    assert_eq!(report["metadata"], json!({"battleId": battle.room}));
    only_report(server, &battle.a.id).await;
    wait_for_counts(server, &battle.a.id, [1, 0, 1, 0]).await;
    wait_for_counts(server, &battle.b.id, [1, 1, 0, 0]).await;
}

#[tokio::test]
async fn pending_reports_survive_a_restart() {
    let mut postgres = Postgres::start().await;
    let database = postgres.database();
    let mut server = database.configure(Options::default()).start().await;
    let battle = TestBattle::started(&server).await;
    postgres.kill();
    surrender(&battle.a, &battle.b).await;
    server.kill9();
    server.restart().await;
    until_pending(&server, 1).await;
    postgres.start_again().await;
    until_written(&server).await;
    assert_reported(&server, &battle).await;
    assert_rows(&database, 1);
}

/// Waits until the database has this many ended battles. The node that wrote the last one is then paused at the
/// failpoint.
async fn until_in_database(database: &Database, battles: &str) {
    let ended = "select count(*) from battle_records where ended_at is not null";
    let ended = || async { database.sql(ended) };
    eventually("the report in the database", ended, |ended| ended == battles).await;
}

#[tokio::test]
async fn crash_after_database_write_does_not_duplicate_the_report() {
    let database = Database::fresh().await;
    let mut server = database
        .configure(Options::default())
        .env(PAUSE_AFTER_WRITE.0, PAUSE_AFTER_WRITE.1)
        .start()
        .await;
    let battle = TestBattle::started(&server).await;
    surrender(&battle.a, &battle.b).await;
    until_in_database(&database, "1").await;
    let row = database.sql("select * from battle_records");
    until_pending(&server, 1).await;
    server.kill9();
    server.set_env(PAUSE_AFTER_WRITE.0, "");
    server.restart().await;
    until_written(&server).await;
    assert_eq!(database.sql("select * from battle_records"), row, "the row is not written again");
    assert_rows(&database, 1);
    assert_reported_once(&[server], &battle.a.id, &battle.b.id).await;
}

#[tokio::test]
async fn another_node_finishes_a_report_after_the_coordinator_dies() {
    let database = Database::fresh().await;
    let start = TestCluster::start_with(|index, options: Options| {
        let options = database.configure(options).env("NODE_GONE_AFTER_MS", "1500");
        if index == 0 { options.env(PAUSE_AFTER_WRITE.0, PAUSE_AFTER_WRITE.1) } else { options }
    });
    let mut cluster = start.await;
    let battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    surrender(&battle.a, &battle.b).await;
    until_in_database(&database, "1").await;
    cluster.nodes[0].kill9();
    for node in &cluster.nodes[1..] {
        until_written(node).await;
    }
    assert_rows(&database, 1);
    assert_reported_once(&cluster.nodes, &battle.a.id, &battle.b.id).await;
    cluster.nodes[0].set_env(PAUSE_AFTER_WRITE.0, "");
    cluster.nodes[0].restart().await;
    until_written(&cluster.nodes[0]).await;
    assert_rows(&database, 1);
}

#[tokio::test]
async fn rejected_report_blocks_no_others_and_is_retried() {
    let database = Database::fresh().await;
    let mut server = database.configure(Options::default()).start().await;
    let rejected = TestBattle::started(&server).await;
    database.sql(&format!(
        "alter table battle_records add constraint test_check check (winner_id <> '{}')",
        rejected.b.id
    ));
    surrender(&rejected.a, &rejected.b).await;
    let other = TestBattle::started(&server).await;
    surrender(&other.a, &other.b).await;
    assert_reported(&server, &other).await;
    server.wait_for_log("constraint test_check").await;
    until_pending(&server, 1).await;
    database.sql("alter table battle_records drop constraint test_check");
    // A restarted node retries immediately.
    server.kill9();
    server.restart().await;
    until_written(&server).await;
    assert_reported(&server, &rejected).await;
    assert_rows(&database, 2);
}

#[tokio::test]
async fn rows_of_an_adopted_database_are_served_unchanged() {
    let database = Database::empty().await;
    database.sql(include_str!("../database/existing.sql"));
    database.sql(&format!(
        "insert into battle_records (id, player_a_id, player_a_name, player_b_id, player_b_name, started_at, \
         ended_at, duration_seconds, winner_id, battle_result, end_reason, battle_messages, metadata, created_at) \
         values ('{REPORT_ID}', '{BOB}', 'Bob', '{ANN}', 'Ann', date_trunc('second', now()) - interval '200 s', \
         date_trunc('second', now()), 200, '{ANN}', 'player_b_wins', 'all_pet_fainted', \
         '[{{\"type\": \"BATTLE_END\"}}]', '{{\"battleId\": \"r\", \"ladder\": 3}}', '2025-06-20 08:00Z')"
    ));
    let server = database.configure(Options::default()).start().await;
    let report = get(&server, &format!("/battles/{REPORT_ID}")).await;
    let expected = json!({
        "id": REPORT_ID, "player_a_id": BOB, "player_a_name": "Bob", "player_b_id": ANN,
        "player_b_name": "Ann", "duration_seconds": 200, "winner_id": ANN,
        "battle_result": "player_b_wins", "end_reason": "all_pet_fainted",
        "battle_messages": [{"type": "BATTLE_END"}], "final_state": {},
        "metadata": {"battleId": "r", "ladder": 3}, "created_at": "2025-06-20T08:00:00+00:00",
        "started_at": report["started_at"], "ended_at": report["ended_at"],
    });
    assert_eq!(report, expected);
    let of_ann = get(&server, &format!("/players/{ANN}/battles")).await;
    assert_eq!((&of_ann["total"], &of_ann["has_more"]), (&json!(2), &json!(false)));
    let row = of_ann["data"].as_array().expect("a list").iter().find(|row| row["id"] == REPORT_ID);
    let row = row.expect("the report is in the list");
    assert_eq!((&row["opponent_id"], &row["is_winner"]), (&json!(BOB), &json!(true)));
    wait_for_counts(&server, ANN, [1, 1, 0, 0]).await;
    assert_eq!(stats(&server, BOB).await, Value::Null);
    let found = get(&server, "/players?search=AN").await;
    let ann = json!({"id": ANN, "name": "Ann", "total_battles": 1, "wins": 1, "win_rate": 100.0});
    assert_eq!(found, json!({"data": [ann]}));
    let numbers = get(&server, "/statistics").await;
    assert_eq!((&numbers["total_battles"], &numbers["total_players"]), (&json!(1), &json!(2)));
    assert_eq!(numbers["avg_battle_duration"], json!(200.0));
    for path in ["/battles".into(), "/players?search=n".into(), format!("/players/{ANN}")] {
        let text = get(&server, &path).await.to_string();
        assert!(!text.contains("ann@game.example"), "{path}: {text}");
    }
    for unusual_id in ["%00", "%27", "a%5Cb"] {
        assert_eq!(get(&server, &format!("/players?search={unusual_id}")).await["data"], json!([]));
        assert_eq!(get(&server, &format!("/players/{unusual_id}/battles")).await["total"], 0);
        let response = Http::get(&server, &format!("/api/v1/battles/{unusual_id}")).send().await;
        assert_eq!(response.status, 404, "{unusual_id}");
    }
}

#[tokio::test]
async fn stale_open_rows_are_abandoned_but_running_battles_are_not() {
    let database = Database::empty().await;
    database.sql(include_str!("../database/existing.sql"));
    database.sql("update battle_records set started_at = now() - interval '1 hour'");
    let options = Server::with("BATTLE_ABANDONED_AFTER", "2s");
    let server = database.configure(options).start().await;
    let battle = TestBattle::started(&server).await;
    let older = "select count(*) from battle_records \
        where ended_at is null and started_at < now() - interval '3 s'";
    let count_old_open_rows = || async { database.sql(older) };
    let left = "select battle_result, end_reason, duration_seconds between 3600 and 3660 \
        from battle_records where ended_at is not null";
    let closed = || async { database.sql(left) };
    eventually("a closed row", closed, |row| row == "abandoned|timeout|t").await;
    eventually("the running battle to exceed the age limit", count_old_open_rows, |rows| {
        rows == "1"
    })
    .await;
    // The next sweep closes another stale row, but not the running battle's row.
    database.sql(&format!(
        "insert into battle_records (player_a_id, player_a_name, player_b_id, player_b_name, battle_result, \
         end_reason, started_at) values ('{ANN}', 'Ann', '{BOB}', 'Bob', 'abandoned', 'disconnect', \
         now() - interval '1 hour')"
    ));
    let closed =
        || async { database.sql("select count(*) from battle_records where ended_at is not null") };
    eventually("another closed row", closed, |rows| rows == "2").await;
    assert_eq!(database.sql(older), "1");
    surrender(&battle.a, &battle.b).await;
    assert_reported(&server, &battle).await;
    assert_eq!(
        stats(&server, BOB).await,
        Value::Null,
        "an abandoned battle has no winner or loser"
    );
}
