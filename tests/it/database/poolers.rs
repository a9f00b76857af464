//! Connection poolers between a node and its database, and databases with a low connection limit.

use hyper::StatusCode;

use super::{BIND, check, code, post, with_code};
use crate::harness::cluster::TestCluster;
use crate::harness::fault_proxy::FaultProxy;
use crate::harness::pgbouncer::PgBouncer;
use crate::harness::postgres::Database;
use crate::harness::process::Options;
use crate::harness::{Http, HttpResponse, Server, eventually, guest};

const CONCURRENT_GUESTS: usize = 30;

/// Creates guests concurrently, retrying on 503, which can happen on a busy host.
async fn create_concurrently(server: &Server) -> Vec<HttpResponse> {
    let create = || Http::post(server, "/api/v1/auth/create-guest").send();
    let created = || eventually("a guest", create, |response| response.status != 503);
    futures::future::join_all((0..CONCURRENT_GUESTS).map(|_| created())).await
}

/// The error that Supabase's pooler returns when it is full. From any other server, this code means an internal error.
fn pooler_full_error() -> Vec<u8> {
    let fields =
        "SFATAL\0VFATAL\0CXX000\0M(EMAXCONNSESSION) max clients reached in session mode\0\0";
    let length = u32::try_from(fields.len() + 4).expect("the message is short");
    [b"E", &length.to_be_bytes()[..], fields.as_bytes()].concat()
}

#[tokio::test]
async fn cluster_works_through_pgbouncer_in_both_modes() {
    for settings in ["", "pool_mode = transaction\ndefault_pool_size = 3"] {
        let database = Database::empty().await;
        let pooler = PgBouncer::in_front_of(&database, settings).await;
        let pooled = pooler.database(&database);
        // Three nodes create the tables concurrently, and together have more connections than the pooler.
        let max = |options: Options| options.env("DATABASE_CONNECTIONS_MAX", "5");
        let cluster = TestCluster::start_with(|_, options| max(pooled.configure(options))).await;
        let batches = cluster.nodes.iter().map(create_concurrently);
        for response in futures::future::join_all(batches).await.into_iter().flatten() {
            assert_eq!(response.status, StatusCode::OK, "{settings}: {response:?}");
        }
        // A request that got a 503 may still have created its guest.
        let created: usize = database.sql("select count(*) from players").parse().expect("a count");
        assert!(created >= CONCURRENT_GUESTS * cluster.nodes.len(), "{settings}: {created}");

        let id = guest(&cluster.nodes[0]).await;
        let code = code(&cluster.nodes[1], &database, "ann@game.example", &id).await;
        let bound = post(&cluster.nodes[2], BIND, &with_code("ann@game.example", &code, &id)).await;
        assert_eq!(bound.status, StatusCode::OK, "{settings}: {bound:?}");
        // No session state is left on pooled connections.
        assert_eq!(pooled.sql("show statement_timeout"), "0", "{settings}");
        assert_eq!(pooled.sql("select count(*) from pg_prepared_statements"), "0", "{settings}");
    }
}

#[tokio::test]
async fn one_session_for_each_node_is_enough() {
    let database = Database::empty().await;
    let pooler = PgBouncer::in_front_of(&database, "default_pool_size = 3").await;
    let max = |options: Options| options.env("DATABASE_CONNECTIONS_MAX", "1");
    let pooled = pooler.database(&database);
    let cluster = TestCluster::start_with(|_, options| max(pooled.configure(options))).await;
    let batches = cluster.nodes.iter().map(create_concurrently);
    for response in futures::future::join_all(batches).await.into_iter().flatten() {
        assert_eq!(response.status, StatusCode::OK, "{response:?}");
    }
}

#[tokio::test]
async fn node_works_under_a_low_connection_limit() {
    let database = Database::fresh().await;
    let name = database.sql("select current_database()");
    database.sql(&format!("alter database {name} connection limit 2"));
    let server = database.configure(Options::default()).start().await;
    for response in create_concurrently(&server).await {
        assert_eq!(response.status, StatusCode::OK, "{response:?}");
    }
}

#[tokio::test]
async fn full_pooler_returns_503_and_does_not_prevent_startup() {
    let database = Database::fresh().await;
    let proxy = FaultProxy::to(database.port).await;
    let url = format!("{}?sslmode=disable", database.through(proxy.port).url);
    let mut server = Server::with("DATABASE_URL", &url).start().await;
    let id = guest(&server).await;
    proxy.reject_with(Some(pooler_full_error()));
    proxy.close_all();
    eventually("no connection", || async { proxy.open() }, |open| *open == 0).await;
    let response = check(&server, &id).await;
    response.assert_error(503, "DATABASE_UNAVAILABLE", None);
    assert_eq!(response.header("retry-after"), "1");

    server.kill9();
    server.restart().await;
    check(&server, &id).await.assert_error(503, "DATABASE_UNAVAILABLE", None);
    proxy.reject_with(None);
    let found = || async { check(&server, &id).await.status };
    eventually("the player", found, |status| *status == StatusCode::OK).await;
}
