//! Database users with minimal privileges.

use super::failed_start;
use crate::harness::postgres::Database;
use crate::harness::process::Options;
use crate::harness::{Server, guest};

/// SQL that creates a role which can read and write, but not create objects.
const CREATE_LIMITED_ROLE: &str = "create role {} login password 'nobody-may-read-this'; \
    revoke create on schema public from public; \
    grant usage on schema public, serverv2 to {}; \
    grant select, insert, update, delete on all tables in schema public, serverv2 to {}";

/// Creates such a role for this database, and returns its connection string.
pub(super) fn limited_user_url(database: &Database) -> String {
    let user = format!("player_of_{}", database.sql("select current_database()"));
    database.sql(&CREATE_LIMITED_ROLE.replace("{}", &user));
    database.url.replace("//owner:", &format!("//{user}:"))
}

#[tokio::test]
async fn user_without_create_privilege_suffices_once_tables_exist() {
    let database = Database::fresh().await;
    drop(database.configure(Options::default()).start().await);
    let url = limited_user_url(&database);
    let server = Server::with("DATABASE_URL", &url).start().await;
    let id = guest(&server).await;
    assert_eq!(database.sql("select id from players"), id);

    // With an empty database, the error says that a privileged user must do the first start.
    let empty = Database::fresh().await;
    let (server, _) = url.rsplit_once('/').expect("the URL has a path");
    let (_, name) = empty.url.rsplit_once('/').expect("the URL has a path");
    let url = format!("{server}/{name}");
    let (code, text) = failed_start(Server::with("DATABASE_URL", &url)).await;
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("first start") && text.contains("42501"), "{text}");
}
