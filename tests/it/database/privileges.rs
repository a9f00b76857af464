//! Databases that lack tables or privileges.

use super::failed_start;
use crate::harness::postgres::Database;
use crate::harness::process::Options;
use crate::harness::{Server, guest};

const LACKS: &str = "the database lacks tables or privileges";

#[tokio::test]
async fn first_start_needs_a_privileged_user() {
    let url = Database::empty().await.url.replace("//owner:", "//game:");
    let (code, text) = failed_start(Server::with("DATABASE_URL", &url)).await;
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("first start") && text.contains("42501"), "{text}");
    assert!(!text.contains(LACKS), "{text}");
}

#[tokio::test]
async fn failed_start_prints_exactly_the_missing_statements() {
    let database = Database::fresh().await;
    database.sql(
        "revoke usage on schema serverv2 from game; revoke insert, delete on players from game; \
         drop policy service_writes on player_stats",
    );
    let sql = "grant usage on schema serverv2 to game; grant insert, delete on public.players to game; \
               create policy serverv2_game on public.player_stats to game using (true);";
    let (code, text) = failed_start(database.configure(Options::default())).await;
    assert!(code == Some(1) && text.contains(sql), "{text}");
    database.sql(sql);
    let server = database.configure(Options::default()).start().await;
    guest(&server).await;
    assert!(!server.has_logged(LACKS));
}

#[tokio::test]
async fn table_that_the_owner_adds_is_open_to_the_role_of_other_nodes() {
    let database = Database::fresh().await;
    database.sql("drop table serverv2.battle_seats");
    drop(Server::with("DATABASE_URL", &database.url.replace("//game:", "//owner:")).start().await);
    assert_eq!(database.sql("set role game; select count(*) from serverv2.battle_seats"), "0");
}
