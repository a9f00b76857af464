//! Database failovers and lost connections, from which nodes recover without a restart.

use hyper::StatusCode;

use super::{BIND, check, code, create, post, with_code};
use crate::harness::fault_proxy::FaultProxy;
use crate::harness::postgres::{Database, Postgres};
use crate::harness::process::Options;
use crate::harness::{HttpResponse, Server, eventually, guest};

/// More than a node's connection pool size.
const MANY: usize = 12;

/// Creates guests concurrently, so that the node opens several connections.
async fn create_concurrently(server: &Server) -> Vec<HttpResponse> {
    futures::future::join_all((0..2 * MANY).map(|_| create(server))).await
}

async fn writes_succeed(server: &Server) -> bool {
    for _ in 0..MANY {
        if create(server).await.status != StatusCode::OK {
            return false;
        }
    }
    true
}

#[tokio::test]
async fn writes_go_to_new_primary_after_failover() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let proxy = FaultProxy::to(old.port()).await;
    let server = database.through(proxy.port).configure(Options::default()).start().await;
    let player = guest(&server).await;
    create_concurrently(&server).await;

    old.stop();
    let new = old.copy().await;
    old.start_as_standby().await;
    let read = || async { check(&server, &player).await.status };
    eventually("the player from the standby", read, |status| *status == StatusCode::OK).await;
    create(&server).await.assert_error(503, "DATABASE_UNAVAILABLE", None);

    proxy.redirect_to(new.port());
    eventually("all writes", || writes_succeed(&server), |written| *written).await;
}

#[tokio::test]
async fn absent_synchronous_standby_costs_no_more_connections_and_no_reads() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let proxy = FaultProxy::to(old.port()).await;
    let options = Server::with("DATABASE_CONNECTIONS_MAX", "4").env("RATE_LIMIT_AUTH", "0");
    let server = database.through(proxy.port).configure(options).start().await;
    let player = guest(&server).await;
    old.stop();
    let new = old.copy().await;
    old.start_again().await;
    let wait_for_standby = |name: &str| {
        database.sql(&format!("alter system set synchronous_standby_names = '{name}'"));
        database.sql("select pg_reload_conf()");
    };
    let waiting = "select count(*) from pg_stat_activity where wait_event = 'SyncRep'";
    let after_writes = async || {
        create_concurrently(&server).await;
        database.sql(waiting)
    };

    wait_for_standby("away");
    eventually("commits that wait", after_writes, |count| count != "0").await;
    // The node has by then looked twice whether they still wait.
    let oldest = format!("{waiting} and xact_start < now() - interval '15 seconds'");
    let ages = async || (after_writes().await, database.sql(&oldest));
    let (count, _) = eventually("long waits", ages, |(_, old)| old != "0").await;
    assert_eq!(count, "3");
    let read = async || check(&server, &player).await.status;
    eventually("a read", read, |status| *status == StatusCode::OK).await;
    wait_for_standby("");
    eventually("writes with a standby", || writes_succeed(&server), |written| *written).await;

    // The former primary keeps its connections open.
    wait_for_standby("away");
    eventually("commits that wait again", after_writes, |count| count == "3").await;
    proxy.redirect_to(new.port());
    eventually("writes to the new primary", || writes_succeed(&server), |written| *written).await;
}

#[tokio::test]
async fn connections_dropped_by_firewall_fail_no_request() {
    let database = Database::fresh().await;
    let proxy = FaultProxy::to(database.port).await;
    let server = database.through(proxy.port).configure(Options::default()).start().await;
    let several = || async {
        create_concurrently(&server).await;
        proxy.open()
    };
    eventually("several connections", several, |open| *open >= 4).await;
    proxy.blackhole_all();
    assert!(writes_succeed(&server).await);
}

#[tokio::test]
async fn write_with_lost_reply_is_applied_once() {
    let database = Database::fresh().await;
    let proxy = FaultProxy::to(database.port).await;
    let server = database.through(proxy.port).configure(Options::default()).start().await;
    let id = guest(&server).await;
    assert_eq!(database.sql("select count(*) from players"), "1");

    proxy.drop_next_response_to(b"commit");
    guest(&server).await;
    assert!(proxy.has_dropped_response());
    assert_eq!(database.sql("select count(*) from players"), "2");

    proxy.drop_next_response_to(b"commit");
    let code = code(&server, &database, "ann@game.example", &id).await;
    assert!(proxy.has_dropped_response());
    proxy.drop_next_response_to(b"commit");
    let bound = post(&server, BIND, &with_code("ann@game.example", &code, &id)).await;
    assert_eq!(bound.status, StatusCode::OK, "{bound:?}");
    assert!(proxy.has_dropped_response());
    let bound = "select count(*) from players where email = 'ann@game.example'";
    assert_eq!(database.sql(bound), "1");
}

#[tokio::test]
async fn terminated_connections_fail_no_request() {
    let database = Database::fresh().await;
    let server = database.configure(Options::default()).start().await;
    create_concurrently(&server).await;
    let terminate = "select count(pg_terminate_backend(pid)) from pg_stat_activity \
        where application_name = 'serverv2' and datname = current_database()";
    assert_ne!(database.sql(terminate), "0");
    assert!(writes_succeed(&server).await);
}
