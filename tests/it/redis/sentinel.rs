//! Redis with Sentinel: a node discovers the primary through the Sentinels, and follows failovers.

use redis::cmd;

use super::connection::until as until_it_is;
use super::failover::{follow, mirrored, subscribers};
use super::seen::until;
use crate::harness::process::Options;
use crate::harness::redis::{PASSWORD, Redis};
use crate::harness::sentinels::{NAME, Sentinels};
use crate::harness::{Duel, Fighter, eventually};

const SENTINELS_PASSWORD: &str = "another-one-that-nobody-reads";

fn watched_by(sentinels: &Sentinels) -> Options {
    let url = format!("redis://{}", sentinels.hosts());
    Options::default().env("REDIS_URL", &url).env("REDIS_SENTINEL_MASTER", NAME)
}

#[tokio::test]
async fn when_the_primary_dies_the_one_that_sentinels_choose_is_written_to_and_heard() {
    let (mut one, other) = (Redis::start().await, Redis::start().await);
    follow(&other, &one).await;
    let mut sentinels = Sentinels::watch(&one, 3, 1, "", "").await;
    let server = watched_by(&sentinels).start().await;
    let duel = Duel::started(&server).await;
    let waiting = Fighter::new(&server, 2).await;
    waiting.join().await;
    until(&one, &[&waiting], &[(&duel, "active")]).await;
    subscribers(&one).await;

    // Two of three Sentinels are enough for a failover and for discovery.
    sentinels.kill(0);
    one.kill();
    waiting.client.ok("cancelMatchmaking", &[]).await;
    duel.play(3, -1, false).await;
    let role = || async { other.ask::<String>(cmd("INFO").arg("replication")) };
    eventually("another primary", role, |role| role.contains("role:master")).await;
    until(&other, &[], &[(&duel, "ended")]).await;
    subscribers(&other).await;
    until_it_is(&server, "healthy").await;
}

#[tokio::test]
async fn a_primary_that_does_not_know_that_it_is_none_any_more_is_left() {
    let (one, other) = (Redis::start().await, Redis::start().await);
    let sentinels = Sentinels::watch(&one, 1, 0, "", "").await;
    let server = watched_by(&sentinels).start().await;
    mirrored(&one).await;
    let mut command = cmd("SENTINEL");
    let () = sentinels.ask(0, command.arg("REMOVE").arg(NAME)).expect("the Sentinel monitors the primary");
    let mut command = cmd("SENTINEL");
    command.arg("MONITOR").arg(NAME).arg("127.0.0.1").arg(other.port()).arg(1);
    let () = sentinels.ask(0, &command).expect("the Sentinel accepts the new primary");
    mirrored(&other).await;
    subscribers(&other).await;
    until_it_is(&server, "healthy").await;
}

#[tokio::test]
async fn sentinels_may_have_a_password_of_their_own() {
    let redis = Redis::start_with_password().await;
    let lines = format!("sentinel auth-pass {NAME} {PASSWORD}\nrequirepass {SENTINELS_PASSWORD}");
    let who = format!(":{SENTINELS_PASSWORD}@");
    let sentinels = Sentinels::watch(&redis, 1, 0, &lines, &who).await;
    let url = format!("redis://:{PASSWORD}@{}", sentinels.hosts());
    let options = || Options::default().env("REDIS_URL", &url);
    let named = || options().env("REDIS_SENTINEL_PASSWORD", SENTINELS_PASSWORD);
    let server = named().env("REDIS_SENTINEL_MASTER", NAME).start().await;
    mirrored(&redis).await;
    until_it_is(&server, "healthy").await;
    assert!(!server.says(PASSWORD) && !server.says(SENTINELS_PASSWORD));

    let server = named().env("REDIS_SENTINEL_MASTER", "nobody").start().await;
    server.tells("REDIS_SENTINEL_MASTER").await;
    until_it_is(&server, "degraded").await;
}

#[tokio::test]
async fn a_sentinel_that_is_taken_for_a_redis_says_what_to_set() {
    let redis = Redis::start().await;
    let sentinels = Sentinels::watch(&redis, 1, 0, "", "").await;
    let url = format!("redis://{}", sentinels.hosts());
    let server = Options::default().env("REDIS_URL", &url).start().await;
    server.tells("set REDIS_SENTINEL_MASTER").await;
    until_it_is(&server, "degraded").await;
}
