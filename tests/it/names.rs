//! Tests of host names that resolve to several addresses, one of which is dead, as happens when a service's hosts
//! change. Every outgoing client must fall back to the next address.

use hyper::StatusCode;
use serde_json::json;

use crate::control::{failure_output, run_cli};
use crate::harness::names::{SHARED_NAME, UnresponsiveHost, with_resolver};
use crate::harness::postgres::Database;
use crate::harness::process::Options;
use crate::harness::redis::Redis;
use crate::harness::relay::SmtpRelay;
use crate::harness::{Http, Server, eventually, guest};

#[tokio::test]
async fn database_client_skips_dead_address() {
    let database = Database::fresh().await;
    let _unresponsive = UnresponsiveHost::at_port(database.port);
    let url = database.url.replace("127.0.0.1", SHARED_NAME);
    let server = with_resolver(Options::default()).env("DATABASE_URL", &url).start().await;
    let id = guest(&server).await;
    assert_eq!(database.sql("select id from players"), id);
}

#[tokio::test]
async fn http_client_skips_dead_address() {
    let receiver = Server::start().await;
    let port = receiver.address().port();
    let _unresponsive = UnresponsiveHost::at_port(port);
    let options = Server::with("WEBHOOK_URL", &format!("http://{SHARED_NAME}:{port}/hooks"));
    let options = options.env("WEBHOOK_SECRET", &format!("whsec_{}", "a".repeat(32)));
    let server = with_resolver(options).start().await;
    let output = failure_output(&run_cli(&server, &["webhook", "test"]).await);
    assert!(output.contains("the response was 404"), "{output}");
}

#[tokio::test]
async fn smtp_client_skips_dead_address() {
    let relay = SmtpRelay::start().await;
    let _unresponsive = UnresponsiveHost::at_port(relay.port());
    let options = with_resolver(relay.configure(Options::default())).env("SMTP_HOST", SHARED_NAME);
    let server = options.start().await;
    let body =
        json!({"email": "ann@game.example", "playerId": guest(&server).await, "purpose": "bind"});
    let sent = Http::post(&server, "/api/v1/email/send-verification-code").json(&body).send().await;
    assert_eq!(sent.status, StatusCode::OK, "{sent:?}");
    relay.mail_to("ann@game.example").await;
}

#[tokio::test]
async fn redis_client_skips_dead_address() {
    let redis = Redis::start().await;
    let _unresponsive = UnresponsiveHost::at_port(redis.port());
    let url = format!("redis://{SHARED_NAME}:{}", redis.port());
    let server = with_resolver(Options::default()).env("REDIS_URL", &url).start().await;
    let health = || async { Http::get(&server, "/health").send().await.json()["cluster"].clone() };
    eventually("healthy Redis connection", health, |health| health["status"] == "healthy").await;
}
