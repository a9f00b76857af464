//! Database failovers and lost connections, from which nodes recover without a restart.

use hyper::StatusCode;

use super::{BIND, check, code, post, with_code};
use crate::harness::door::Door;
use crate::harness::postgres::{Database, Postgres};
use crate::harness::process::Options;
use crate::harness::{Answer, Http, Server, eventually, guest};

/// More than a node's connection pool size.
const MANY: usize = 12;

async fn create(server: &Server) -> Answer {
    Http::post(server, "/api/v1/auth/create-guest").send().await
}

/// Creates guests concurrently, so that the node opens several connections.
async fn crowd(server: &Server) -> Vec<Answer> {
    futures::future::join_all((0..2 * MANY).map(|_| create(server))).await
}

async fn is_written(server: &Server) -> bool {
    for _ in 0..MANY {
        if create(server).await.status != StatusCode::OK {
            return false;
        }
    }
    true
}

#[tokio::test]
async fn after_a_failover_the_new_primary_is_written_to() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let door = Door::to(old.port()).await;
    let server = database.through(door.port).used_by(Options::default()).start().await;
    let player = guest(&server).await;
    crowd(&server).await;

    old.stop();
    let new = old.copy().await;
    old.start_as_standby().await;
    let read = || async { check(&server, &player).await.status };
    eventually("the player from the standby", read, |status| *status == StatusCode::OK).await;
    create(&server).await.assert_error(503, "DATABASE_UNAVAILABLE", None);

    door.turn_to(new.port());
    eventually("all writes", || is_written(&server), |written| *written).await;
}

#[tokio::test]
async fn the_one_of_several_servers_is_used_that_takes_writes() {
    let mut standby = Postgres::start().await;
    let database = standby.database();
    standby.stop();
    let primary = standby.copy().await;
    standby.start_as_standby().await;
    let nobody = crate::harness::ports::Port::take();
    let (one, two) = (nobody.number, standby.port());
    let servers = format!("127.0.0.1:{one},127.0.0.1:{two},127.0.0.1:{}/", primary.port());
    let url = database.url.replace(&format!("127.0.0.1:{two}/"), &servers);
    let server = Server::with("DATABASE_URL", &url).start().await;
    assert!(is_written(&server).await);
}

#[tokio::test]
async fn connections_that_a_firewall_has_forgotten_cost_no_answer() {
    let database = Database::fresh().await;
    let door = Door::to(database.port).await;
    let server = database.through(door.port).used_by(Options::default()).start().await;
    let several = || async {
        crowd(&server).await;
        door.open()
    };
    eventually("several connections", several, |open| *open >= 4).await;
    door.forget_all();
    assert!(is_written(&server).await);
}

#[tokio::test]
async fn a_write_whose_answer_was_lost_happens_once() {
    let database = Database::fresh().await;
    let door = Door::to(database.port).await;
    let server = database.through(door.port).used_by(Options::default()).start().await;
    let id = guest(&server).await;
    assert_eq!(database.sql("select count(*) from players"), "1");

    door.lose_answer_to(b"commit");
    guest(&server).await;
    assert!(door.has_lost_answer());
    assert_eq!(database.sql("select count(*) from players"), "2");

    door.lose_answer_to(b"commit");
    let code = code(&server, &database, "ann@game.example", &id).await;
    assert!(door.has_lost_answer());
    door.lose_answer_to(b"commit");
    let bound = post(&server, BIND, &with_code("ann@game.example", &code, &id)).await;
    assert_eq!(bound.status, StatusCode::OK, "{bound:?}");
    assert!(door.has_lost_answer());
    let bound = "select count(*) from players where email = 'ann@game.example'";
    assert_eq!(database.sql(bound), "1");
}

#[tokio::test]
async fn connections_that_an_administrator_ends_cost_no_answer() {
    let database = Database::fresh().await;
    let server = database.used_by(Options::default()).start().await;
    crowd(&server).await;
    let end = "select count(pg_terminate_backend(pid)) from pg_stat_activity \
        where application_name = 'serverv2' and datname = current_database()";
    assert_ne!(database.sql(end), "0");
    assert!(is_written(&server).await);
}
