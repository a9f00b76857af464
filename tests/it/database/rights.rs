//! Database users with minimal privileges.

use super::refusal;
use crate::harness::postgres::Database;
use crate::harness::process::Options;
use crate::harness::{Server, guest};

/// SQL that creates a role which can read and write, but not create objects.
const PLAYER: &str = "create role {} login password 'nobody-may-read-this'; \
    revoke create on schema public from public; \
    grant usage on schema public, serverv2 to {}; \
    grant select, insert, update, delete on all tables in schema public, serverv2 to {}";

/// Creates such a role for this database, and returns its connection string.
pub(super) fn url_of_a_player(database: &Database) -> String {
    let user = format!("player_of_{}", database.sql("select current_database()"));
    database.sql(&PLAYER.replace("{}", &user));
    database.url.replace("//owner:", &format!("//{user}:"))
}

#[tokio::test]
async fn who_may_make_nothing_is_enough_once_the_tables_are_there() {
    let database = Database::fresh().await;
    drop(database.used_by(Options::default()).start().await);
    let url = url_of_a_player(&database);
    let server = Server::with("DATABASE_URL", &url).start().await;
    let id = guest(&server).await;
    assert_eq!(database.sql("select id from players"), id);

    // With an empty database, the error says that a privileged user must do the first start.
    let empty = Database::fresh().await;
    let (server, _) = url.rsplit_once('/').expect("the URL has a path");
    let (_, name) = empty.url.rsplit_once('/').expect("the URL has a path");
    let url = format!("{server}/{name}");
    let (code, text) = refusal(Server::with("DATABASE_URL", &url)).await;
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("first start") && text.contains("42501"), "{text}");
}
