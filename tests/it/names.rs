//! Tests of host names that resolve to several addresses, one of which is dead, as happens when a service's hosts
//! change. Every outgoing client must fall back to the next address.

use hyper::StatusCode;
use serde_json::json;

use crate::harness::names::{Gone, SHARED, known_to};
use crate::harness::postgres::Database;
use crate::harness::process::Options;
use crate::harness::redis::Redis;
use crate::harness::relay::Relay;
use crate::harness::{Http, eventually, guest};

#[tokio::test]
async fn a_database_is_found_behind_an_address_that_has_gone() {
    let database = Database::fresh().await;
    let _gone = Gone::beside(database.port);
    let url = database.url.replace("127.0.0.1", SHARED);
    let server = known_to(Options::default()).env("DATABASE_URL", &url).start().await;
    let id = guest(&server).await;
    assert_eq!(database.sql("select id from players"), id);
}

#[tokio::test]
async fn a_relay_is_found_behind_an_address_that_has_gone() {
    let relay = Relay::start().await;
    let _gone = Gone::beside(relay.port());
    let options = known_to(relay.used_by(Options::default())).env("SMTP_HOST", SHARED);
    let server = options.start().await;
    let body =
        json!({"email": "ann@game.example", "playerId": guest(&server).await, "purpose": "bind"});
    let sent = Http::post(&server, "/api/v1/email/send-verification-code").json(&body).send().await;
    assert_eq!(sent.status, StatusCode::OK, "{sent:?}");
    relay.mail_to("ann@game.example").await;
}

#[tokio::test]
async fn a_redis_is_found_behind_an_address_that_has_gone() {
    let redis = Redis::start().await;
    let _gone = Gone::beside(redis.port());
    let url = format!("redis://{SHARED}:{}", redis.port());
    let server = known_to(Options::default()).env("REDIS_URL", &url).start().await;
    let told = || async { Http::get(&server, "/health").send().await.json()["cluster"].clone() };
    eventually("healthy Redis connection", told, |told| told["status"] == "healthy").await;
}
