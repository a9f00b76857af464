//! Failovers to a server that lacks the latest transactions. `personal/erasure.rs` has the one that loses an erasure.

use crate::harness::fault_proxy::FaultProxy;
use crate::harness::postgres::{Database, Postgres};
use crate::harness::process::Options;
use crate::harness::{TestBattle, eventually};
use crate::reports::surrender;

/// Selects all that the database has about battles, except for their messages.
const BATTLES: &str = "select battle_id, players, result from serverv2.battle_results order by 1; \
    select id, player_a_id, player_a_name, winner_id, battle_result, end_reason from battle_records order by 1; \
    select player_id, total_battles, wins, losses from player_stats order by 1; \
    select player_id, elo_rating, games_played from player_elo_ratings order by 1";

/// Waits until the leader has found everything about this many battles in the database.
async fn wait_until_checked(database: &Database, battles: usize) {
    let sql =
        "select encode(player, 'escape') from serverv2.requests where key = 'checked battles'";
    let expected = format!(r#"{{"next":{battles},"incomplete":[]}}"#);
    eventually("the mark", async || database.sql(sql), |mark| *mark == expected).await;
}

#[tokio::test]
async fn lost_results_reports_and_ratings_are_written_again() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let proxy = FaultProxy::to(old.port()).await;
    let mut server = database.through(proxy.port).configure(Options::default()).start().await;
    let deleted = TestBattle::started(&server).await;
    surrender(&deleted.a, &deleted.b).await;
    wait_until_checked(&database, 1).await;
    // A report that an operator has deleted is not lost.
    database.sql("delete from battle_records");
    let running = TestBattle::started(&server).await;

    old.stop();
    let new = old.copy().await;
    old.start_again().await;
    surrender(&running.a, &running.b).await;
    // The new primary does not even have these players.
    let late = TestBattle::started(&server).await;
    surrender(&late.a, &late.b).await;
    wait_until_checked(&database, 3).await;
    let expected = database.sql(BATTLES);

    // No process sees both servers.
    server.kill9();
    proxy.redirect_to(new.port());
    server.restart().await;
    let database = database.through(new.port());
    wait_until_checked(&database, 3).await;
    assert_eq!(database.sql(BATTLES), expected);
    let why = database.sql("select distinct metadata->>'battleMessages' from battle_records");
    assert_eq!(why, "missing: lost by the database");
}
