//! Connection poolers between a node and its database, and databases with a low connection limit.

use hyper::StatusCode;

use super::rights::url_of_a_player;
use super::{BIND, check, code, post, with_code};
use crate::harness::cluster::Trio;
use crate::harness::door::Door;
use crate::harness::pgbouncer::PgBouncer;
use crate::harness::postgres::Database;
use crate::harness::process::Options;
use crate::harness::{Answer, Http, Server, eventually, guest};

const CROWD: usize = 30;

/// Creates guests concurrently, retrying on 503, which can happen on a busy host.
async fn crowd(server: &Server) -> Vec<Answer> {
    let create = || Http::post(server, "/api/v1/auth/create-guest").send();
    let created = || eventually("a guest", create, |answer| answer.status != 503);
    futures::future::join_all((0..CROWD).map(|_| created())).await
}

/// The error that Supabase's pooler returns when it is full. From any other server, this code means an internal error.
fn full() -> Vec<u8> {
    let fields =
        "SFATAL\0VFATAL\0CXX000\0M(EMAXCONNSESSION) max clients reached in session mode\0\0";
    let length = u32::try_from(fields.len() + 4).expect("the message is short");
    [b"E", &length.to_be_bytes()[..], fields.as_bytes()].concat()
}

#[tokio::test]
async fn a_cluster_plays_through_pgbouncer_in_both_modes() {
    for settings in ["", "pool_mode = transaction\ndefault_pool_size = 3"] {
        let database = Database::fresh().await;
        let pooler = PgBouncer::before(&database, settings).await;
        let seen = pooler.database(&database);
        // Three nodes create the tables concurrently, and together have more connections than the pooler.
        let max = |options: Options| options.env("DATABASE_CONNECTIONS_MAX", "5");
        let trio = Trio::start_with(|_, options| max(seen.used_by(options))).await;
        let crowds = trio.nodes.iter().map(crowd);
        for answer in futures::future::join_all(crowds).await.into_iter().flatten() {
            assert_eq!(answer.status, StatusCode::OK, "{settings}: {answer:?}");
        }
        // A request that got a 503 may still have created its guest.
        let created: usize = database.sql("select count(*) from players").parse().expect("a count");
        assert!(created >= CROWD * trio.nodes.len(), "{settings}: {created}");

        let id = guest(&trio.nodes[0]).await;
        let code = code(&trio.nodes[1], &database, "ann@game.example", &id).await;
        let bound = post(&trio.nodes[2], BIND, &with_code("ann@game.example", &code, &id)).await;
        assert_eq!(bound.status, StatusCode::OK, "{settings}: {bound:?}");
        // No session state is left on pooled connections.
        assert_eq!(seen.sql("show statement_timeout"), "0", "{settings}");
        assert_eq!(seen.sql("select count(*) from pg_prepared_statements"), "0", "{settings}");
    }
}

#[tokio::test]
async fn a_node_makes_do_with_the_connections_that_it_is_given() {
    let database = Database::fresh().await;
    drop(database.used_by(Options::default()).start().await);
    let url = url_of_a_player(&database);
    let name = database.sql("select current_database()");
    database.sql(&format!("alter database {name} connection limit 2"));
    let server = Server::with("DATABASE_URL", &url).start().await;
    for answer in crowd(&server).await {
        assert_eq!(answer.status, StatusCode::OK, "{answer:?}");
    }
}

#[tokio::test]
async fn a_full_pooler_is_told_as_not_now_and_ends_no_start() {
    let database = Database::fresh().await;
    let door = Door::to(database.port).await;
    let url = format!("{}?sslmode=disable", database.through(door.port).url);
    let mut server = Server::with("DATABASE_URL", &url).start().await;
    let id = guest(&server).await;
    door.refuse_with(Some(full()));
    door.close_all();
    eventually("no connection", || async { door.open() }, |open| *open == 0).await;
    let refused = check(&server, &id).await;
    refused.assert_error(503, "DATABASE_UNAVAILABLE", None);
    assert_eq!(refused.header("retry-after"), "1");

    server.kill9();
    server.restart().await;
    check(&server, &id).await.assert_error(503, "DATABASE_UNAVAILABLE", None);
    door.refuse_with(None);
    let found = || async { check(&server, &id).await.status };
    eventually("the player", found, |status| *status == StatusCode::OK).await;
}
