//! Connection strings that list several servers, and servers that are slow to connect to.

use hyper::StatusCode;

use super::{check, create};
use crate::harness::fault_proxy::FaultProxy;
use crate::harness::ports::Port;
use crate::harness::postgres::{Database, Postgres};
use crate::harness::process::Options;
use crate::harness::{Server, eventually, guest};

/// Returns the options of a node whose connection string lists these ports.
fn listing(database: &Database, ports: &[u16], query: &str) -> Options {
    let hosts: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let url = database.url.replace(&format!("127.0.0.1:{}", database.port), &hosts.join(","));
    Server::with("DATABASE_URL", &format!("{url}?{query}")).env("RATE_LIMIT_AUTH", "0")
}

/// Starts a standby and a primary with the same data.
async fn standby_and_primary() -> (Database, Postgres, Postgres) {
    let mut standby = Postgres::start().await;
    let database = standby.database();
    standby.stop();
    let primary = standby.copy().await;
    standby.start_as_standby().await;
    (database, standby, primary)
}

#[tokio::test]
async fn writable_server_is_chosen_from_host_list() {
    let (database, standby, primary) = standby_and_primary().await;
    let unused = Port::reserve();
    guest(&listing(&database, &[unused.number, standby.port(), primary.port()], "").start().await)
        .await;
}

#[tokio::test]
async fn distant_primary_is_reached_beside_a_near_standby() {
    let (database, standby, primary) = standby_and_primary().await;
    let (near, far) = (FaultProxy::to(primary.port()).await, FaultProxy::to(primary.port()).await);
    // Connecting takes seven round trips, and so longer than a request waits for a connection.
    far.set_round_trip_ms(400);
    let ports = [near.port, standby.port(), far.port];
    let server = listing(&database, &ports, "connect_timeout=20").start().await;
    near.reject_with(Some(Vec::new()));
    near.close_all();
    let created = async || create(&server).await.status;
    eventually("a guest on the distant server", created, |it| *it == StatusCode::OK).await;
}

#[tokio::test]
async fn standby_serves_reads_while_the_primary_is_silent() {
    let (database, standby, primary) = standby_and_primary().await;
    let proxy = FaultProxy::to(primary.port()).await;
    let server = listing(&database, &[standby.port(), proxy.port], "").start().await;
    let player = guest(&server).await;
    proxy.set_round_trip_ms(3_600_000);
    // This standby does not follow the primary.
    let found = async || check(&server, &player).await.status;
    eventually("an answer of the standby", found, |it| *it == StatusCode::NOT_FOUND).await;
}

#[tokio::test]
async fn each_server_gets_connect_timeout_and_has_its_error_logged() {
    let database = Database::fresh().await;
    let (unused, slow) = (Port::reserve(), FaultProxy::to(database.port).await);
    slow.set_round_trip_ms(300);
    let server = listing(&database, &[unused.number, slow.port], "connect_timeout=1").launch();
    let line = server.wait_for_log("waiting for the database").await;
    let refused = format!("127.0.0.1:{}: error connecting to server", unused.number);
    let timed_out = format!("127.0.0.1:{}: timed out", slow.port);
    assert!(line.contains(&refused) && line.contains(&timed_out), "{line}");
}
