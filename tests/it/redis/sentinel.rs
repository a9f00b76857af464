//! Redis with Sentinel: a node discovers the primary through the Sentinels, and follows failovers.

use redis::cmd;

use super::connection::wait_for_status;
use super::failover::{replicate_from, wait_for_complete_mirror, wait_for_subscriber};
use super::snapshot::wait_for_mirror;
use crate::harness::process::Options;
use crate::harness::redis::{PASSWORD, Redis};
use crate::harness::sentinels::{NAME, Sentinels};
use crate::harness::{TestBattle, TestPlayer, eventually};

const SENTINELS_PASSWORD: &str = "another-one-that-nobody-reads";

fn sentinel_options(sentinels: &Sentinels) -> Options {
    let url = format!("redis://{}", sentinels.hosts());
    Options::default().env("REDIS_URL", &url).env("REDIS_SENTINEL_MASTER", NAME)
}

#[tokio::test]
async fn writes_and_subscription_follow_sentinel_failover() {
    let (mut one, other) = (Redis::start().await, Redis::start().await);
    replicate_from(&other, &one).await;
    let mut sentinels = Sentinels::watch(&one, 3, 1, "", "").await;
    let server = sentinel_options(&sentinels).start().await;
    let battle = TestBattle::started(&server).await;
    let waiting = TestPlayer::new(&server, 2).await;
    waiting.join().await;
    wait_for_mirror(&one, &[&waiting], &[(&battle, "active")]).await;
    wait_for_subscriber(&one).await;

    // Two of three Sentinels are enough for a failover and for discovery.
    sentinels.kill(0);
    one.kill();
    waiting.client.ok("cancelMatchmaking", &[]).await;
    battle.play(3, -1, false).await;
    let role = || async { other.query::<String>(cmd("INFO").arg("replication")) };
    eventually("another primary", role, |role| role.contains("role:master")).await;
    wait_for_mirror(&other, &[], &[(&battle, "ended")]).await;
    wait_for_subscriber(&other).await;
    wait_for_status(&server, "healthy").await;
}

#[tokio::test]
async fn stale_primary_is_abandoned_when_sentinels_name_another() {
    let (one, other) = (Redis::start().await, Redis::start().await);
    let sentinels = Sentinels::watch(&one, 1, 0, "", "").await;
    let server = sentinel_options(&sentinels).start().await;
    wait_for_complete_mirror(&one).await;
    let mut command = cmd("SENTINEL");
    let () = sentinels
        .query(0, command.arg("REMOVE").arg(NAME))
        .expect("the Sentinel monitors the primary");
    let mut command = cmd("SENTINEL");
    command.arg("MONITOR").arg(NAME).arg("127.0.0.1").arg(other.port()).arg(1);
    let () = sentinels.query(0, &command).expect("the Sentinel accepts the new primary");
    wait_for_complete_mirror(&other).await;
    wait_for_subscriber(&other).await;
    wait_for_status(&server, "healthy").await;
}

#[tokio::test]
async fn sentinels_can_have_their_own_password() {
    let redis = Redis::start_with_password().await;
    let lines = format!("sentinel auth-pass {NAME} {PASSWORD}\nrequirepass {SENTINELS_PASSWORD}");
    let credentials = format!(":{SENTINELS_PASSWORD}@");
    let sentinels = Sentinels::watch(&redis, 1, 0, &lines, &credentials).await;
    let url = format!("redis://:{PASSWORD}@{}", sentinels.hosts());
    let options = || Options::default().env("REDIS_URL", &url);
    let named = || options().env("REDIS_SENTINEL_PASSWORD", SENTINELS_PASSWORD);
    let server = named().env("REDIS_SENTINEL_MASTER", NAME).start().await;
    wait_for_complete_mirror(&redis).await;
    wait_for_status(&server, "healthy").await;
    assert!(!server.has_logged(PASSWORD) && !server.has_logged(SENTINELS_PASSWORD));

    let server = named().env("REDIS_SENTINEL_MASTER", "nobody").start().await;
    server.wait_for_log("REDIS_SENTINEL_MASTER").await;
    wait_for_status(&server, "degraded").await;
}

#[tokio::test]
async fn connecting_to_sentinel_as_redis_logs_advice() {
    let redis = Redis::start().await;
    let sentinels = Sentinels::watch(&redis, 1, 0, "", "").await;
    let url = format!("redis://{}", sentinels.hosts());
    let server = Options::default().env("REDIS_URL", &url).start().await;
    server.wait_for_log("set REDIS_SENTINEL_MASTER").await;
    wait_for_status(&server, "degraded").await;
}
