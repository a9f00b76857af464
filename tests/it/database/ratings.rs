//! The ratings table: existing rows are adopted, and updates may be delayed but are not lost.

use serde_json::json;

use crate::harness::postgres::{Database, Postgres};
use crate::harness::process::Options;
use crate::harness::{TestBattle, eventually};
use crate::ratings::{CASUAL, elo};
use crate::reports::surrender;

/// The Node server's table, with an extra column.
const TABLE: &str = "create table player_elo_ratings ( \
    player_id text not null references players (id) on delete cascade, rule_set_id text not null, \
    elo_rating integer not null default 1200, games_played integer default 0, wins integer default 0, \
    losses integer default 0, draws integer default 0, highest_elo integer default 1200, season integer default 3, \
    created_at timestamptz default now(), updated_at timestamptz default now(), \
    constraint one_rating primary key (player_id, rule_set_id))";
const ANN: &str = "V1StGXR8_Z5jdHi6B-myT";

/// Returns a player's rating and battle counts from the table.
fn row(database: &Database, player: &str) -> String {
    let sql = "select elo_rating, games_played, wins, highest_elo from player_elo_ratings where player_id = ";
    database.sql(&format!("{sql}'{player}'"))
}

/// Waits until a player's row has the expected values.
async fn wait_for_row(database: &Database, player: &str, expected: &str) {
    let read_row = || async { row(database, player) };
    eventually("the rating in the table", read_row, |row| row == expected).await;
}

#[tokio::test]
async fn existing_ratings_are_adopted_and_ranked_with_new_ones() {
    let database = Database::empty().await;
    database.sql(include_str!("existing.sql"));
    database.sql(TABLE);
    database.sql(&format!(
        "insert into player_elo_ratings (player_id, rule_set_id, elo_rating, games_played, wins, losses, highest_elo) \
         values ('{ANN}', '{CASUAL}', 1500, 40, 30, 10, 1550)"
    ));
    let server = database.configure(Options::default()).start().await;
    let ann = elo(&server, &format!("player/{ANN}/{CASUAL}")).await;
    assert_eq!(
        [&ann["elo_rating"], &ann["games_played"], &ann["highest_elo"], &ann["rank"]],
        [&json!(1500), &json!(40), &json!(1550), &json!(1)]
    );

    let battle = TestBattle::started(&server).await;
    surrender(&battle.a, &battle.b).await;
    // Check both before and after the table is updated.
    for _ in 0..2 {
        let winner = elo(&server, &format!("player/{}/{CASUAL}", battle.b.id)).await;
        assert_eq!([&winner["elo_rating"], &winner["rank"]], [&json!(1216), &json!(2)]);
        let board = elo(&server, &format!("leaderboard/{CASUAL}")).await;
        let entries = board["data"].as_array().expect("a list").iter();
        let entries: Vec<_> =
            entries.map(|entry| entry["player_id"].as_str().expect("an id")).collect();
        assert_eq!(entries, [ANN, &battle.b.id, &battle.a.id], "{board}");
        assert_eq!(board["total"], 3);
        let statistics = elo(&server, &format!("statistics/{CASUAL}")).await;
        assert_eq!(
            [&statistics["total_players"], &statistics["highest_elo"]],
            [&json!(3), &json!(1500)]
        );
        assert_eq!(
            [&statistics["average_elo"], &statistics["total_games"]],
            [&json!(1300.0), &json!(42)]
        );
        wait_for_row(&database, &battle.b.id, "1216|1|1|1216").await;
        wait_for_row(&database, &battle.a.id, "1184|1|0|1200").await;
    }
    assert_eq!(row(&database, ANN), "1500|40|30|1550", "the existing row is unchanged");
    let function = "select count(*) from get_elo_leaderboard('casual_standard_ruleset')";
    assert_eq!(database.sql(function), "3", "the missing function was created");
}

#[tokio::test]
async fn rating_is_written_after_database_outage() {
    let mut postgres = Postgres::start().await;
    let database = postgres.database();
    let mut server = database.configure(Options::default()).start().await;
    let battle = TestBattle::started(&server).await;
    postgres.kill();
    surrender(&battle.a, &battle.b).await;
    let winner = format!("player/{}/{CASUAL}", battle.b.id);
    assert_eq!(elo(&server, &winner).await["elo_rating"], 1216);
    server.kill9();
    server.restart().await;
    assert_eq!(elo(&server, &winner).await["elo_rating"], 1216);
    postgres.start_again().await;
    wait_for_row(&database, &battle.b.id, "1216|1|1|1216").await;
    wait_for_row(&database, &battle.a.id, "1184|1|0|1200").await;
}

#[tokio::test]
async fn rating_write_is_repeated_after_crash_before_commit() {
    let database = Database::fresh().await;
    let mut server = database
        .configure(Options::default())
        .env("FAILPOINTS", "ratings-written=1*pause")
        .start()
        .await;
    let battle = TestBattle::started(&server).await;
    surrender(&battle.a, &battle.b).await;
    wait_for_row(&database, &battle.b.id, "1216|1|1|1216").await;
    server.kill9();
    // The write is repeated after the restart, and must not overwrite a newer row.
    let newer = "update player_elo_ratings set elo_rating = 1300, highest_elo = 1300, games_played = 9, wins = 9, \
                 updated_at = now() + interval '1 hour' where player_id = ";
    database.sql(&format!("{newer}'{}'", battle.b.id));
    database.sql(&format!("delete from player_elo_ratings where player_id = '{}'", battle.a.id));
    server.set_env("FAILPOINTS", "");
    server.restart().await;
    wait_for_row(&database, &battle.a.id, "1184|1|0|1200").await;
    assert_eq!(row(&database, &battle.b.id), "1300|9|9|1300");
}

#[tokio::test]
async fn first_battle_during_outage_keeps_existing_rating() {
    let mut postgres = Postgres::start().await;
    let database = postgres.database();
    let server = database.configure(Options::default()).start().await;
    let battle = TestBattle::started(&server).await;
    // As if the database had been unreachable when the player queued.
    database.sql(&format!(
        "insert into player_elo_ratings (player_id, rule_set_id, elo_rating, games_played, wins, losses, highest_elo, \
         created_at, updated_at) \
         values ('{}', '{CASUAL}', 1500, 40, 30, 10, 1550, now() - interval '1 year', now() - interval '1 day')",
        battle.b.id
    ));
    postgres.kill();
    surrender(&battle.a, &battle.b).await;
    postgres.start_again().await;
    wait_for_row(&database, &battle.a.id, "1184|1|0|1200").await;
    wait_for_row(&database, &battle.b.id, "1516|41|31|1550").await;
    let rating = elo(&server, &format!("player/{}/{CASUAL}", battle.b.id)).await;
    assert_eq!([&rating["elo_rating"], &rating["games_played"]], [&json!(1516), &json!(41)]);
    let games = elo(&server, &format!("player/{}/{CASUAL}/history", battle.b.id)).await;
    assert_eq!([&games[0]["elo_before"], &games[0]["elo_after"]], [&json!(1500), &json!(1516)]);
}
