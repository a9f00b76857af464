//! Ways of connecting to Redis, and what a node reports while Redis is unreachable.

use std::process::Command;

use serde_json::Value;

use crate::harness::process::{Options, run_to_exit};
use crate::harness::programs::program;
use crate::harness::redis::{PASSWORD, Redis};
use crate::harness::{Http, Server, TestBattle, eventually};
use crate::metrics::scrape;

async fn health(server: &Server) -> Value {
    let response = Http::get(server, "/health").send().await;
    assert_eq!(response.status, 200, "{response:?}");
    response.json()["cluster"].clone()
}

/// Waits until the node's `/health` reports this status.
pub(super) async fn wait_for_status(server: &Server, status: &str) -> Value {
    let now = || async { health(server).await };
    eventually(status, now, |health| health["status"] == status).await
}

async fn started_with(url: &str) -> Server {
    Options::default().env("REDIS_URL", url).start().await
}

#[tokio::test]
async fn node_is_degraded_but_serves_while_redis_hangs_or_is_down() {
    let mut redis = Redis::start().await;
    let server = started_with(redis.url()).await;
    let healthy = wait_for_status(&server, "healthy").await;
    let details = &healthy["details"]["redis"];
    assert_eq!(details["reachable"], true);
    assert!(details["uptime"].is_u64() && details["usedMemory"].is_string(), "{details}");
    assert!(details["connectedClients"].as_u64() >= Some(1), "{details}");

    redis.pause();
    let degraded = wait_for_status(&server, "degraded").await;
    // The details may also include the mirror's progress.
    let details = &degraded["details"]["redis"];
    assert!(details["reachable"] == false && details["uptime"].is_null(), "{details}");
    assert_eq!(Http::get(&server, "/ready").send().await.status, 200, "the node stays ready");
    TestBattle::started(&server).await.play(1, -1, false).await;
    redis.unpause();
    wait_for_status(&server, "healthy").await;

    redis.kill();
    wait_for_status(&server, "degraded").await;
    let instance = ("instance_id", "node-1");
    assert_eq!(scrape(&server).await.sum("serverv2_redis_away", &[instance]), 1.0);
    redis.start_again().await;
    wait_for_status(&server, "healthy").await;
    let heartbeats = [instance, ("operation", "heartbeat")];
    assert!(scrape(&server).await.sum("redis_operation_duration_seconds_count", &heartbeats) > 0.0);
}

#[tokio::test]
async fn node_starts_without_redis_and_connects_later() {
    let mut redis = Redis::start().await;
    redis.kill();
    let server = started_with(redis.url()).await;
    wait_for_status(&server, "degraded").await;
    redis.start_again().await;
    wait_for_status(&server, "healthy").await;
}

#[tokio::test]
async fn node_server_settings_are_accepted_or_ignored_with_warning() {
    let mut redis = Redis::start().await;
    let all = [
        ("REDIS_MAX_RETRIES", "3"),
        ("REDIS_RETRY_DELAY", "250"),
        ("REDIS_ENABLE_READY_CHECK", "false"),
        ("REDIS_LAZY_CONNECT", "1"),
    ];
    let with = |settings: &[(&str, &str)]| {
        let options = Options::default().env("REDIS_URL", redis.url());
        settings.iter().fold(options, |options, (name, value)| options.env(name, value))
    };
    let server = with(&all).start().await;
    wait_for_status(&server, "healthy").await;
    for name in ["REDIS_MAX_RETRIES", "REDIS_ENABLE_READY_CHECK=false", "REDIS_LAZY_CONNECT=true"] {
        server.wait_for_log(&format!("{name} is ignored: ")).await;
    }
    let own_prefix = ("REDIS_KEY_PREFIX", "apart:");
    let usual = [("REDIS_ENABLE_READY_CHECK", "true"), ("REDIS_LAZY_CONNECT", "false"), own_prefix];
    let other = with(&usual).start().await;
    wait_for_status(&other, "healthy").await;
    assert!(
        !other.has_logged("is ignored: "),
        "settings that match the actual behaviour cause no warning"
    );
    redis.kill();
    wait_for_status(&server, "degraded").await;
    redis.start_again().await;
    wait_for_status(&server, "healthy").await;
}

/// Whether Redis reports that it is loading its data.
fn is_loading(redis: &Redis) -> bool {
    let reply = redis.try_query::<String>(&redis::cmd("PING"));
    reply.is_err_and(|error| error.to_string().to_uppercase().contains("LOADING"))
}

#[tokio::test]
async fn loading_redis_counts_as_unreachable() {
    // Loading the keys below takes three seconds, during which Redis still replies.
    let slow_loading =
        ["--key-load-delay", "1000", "--loading-process-events-interval-bytes", "1024"];
    let mut redis = Redis::start_with(&slow_loading).await;
    let fill = "for i = 1, 3000 do redis.call('SET', 'key' .. i, i) end";
    let () = redis.query(redis::cmd("EVAL").arg(fill).arg(0));
    let () = redis.query(&redis::cmd("SAVE"));
    let server = started_with(redis.url()).await;
    wait_for_status(&server, "healthy").await;
    redis.kill();
    wait_for_status(&server, "degraded").await;
    redis.launch();
    eventually("Redis to start loading", || async { is_loading(&redis) }, |loads| *loads).await;
    let mut checks = 0;
    loop {
        let health = health(&server).await;
        if !is_loading(&redis) {
            break;
        }
        assert_eq!(health["status"], "degraded", "check {checks}");
        checks += 1;
    }
    assert!(checks > 0, "Redis finished loading before the first check");
    wait_for_status(&server, "healthy").await;
}

#[tokio::test]
async fn password_is_used_and_never_logged() {
    let redis = Redis::start_with_password().await;
    let wrong =
        started_with(&format!("redis://:wrong-{PASSWORD}@127.0.0.1:{}", redis.port())).await;
    wait_for_status(&wrong, "degraded").await;
    let parts = [("REDIS_HOST", "127.0.0.1"), ("REDIS_PASSWORD", PASSWORD)];
    let options =
        parts.iter().fold(Options::default(), |options, (name, value)| options.env(name, value));
    let server = options.env("REDIS_PORT", &redis.port().to_string()).start().await;
    wait_for_status(&server, "healthy").await;
    let () = redis.query(redis::cmd("ACL").arg(&[
        "SETUSER",
        "game",
        "on",
        ">game-password",
        "~arcadia:*",
        "+@all",
    ]));
    let url = format!("redis://game:game-password@127.0.0.1:{}", redis.port());
    let prefixed = Options::default().env("REDIS_KEY_PREFIX", "arcadia:b:");
    let named = prefixed.env("REDIS_URL", &url).start().await;
    wait_for_status(&named, "healthy").await;
    for node in [&wrong, &server, &named] {
        assert!(
            !node.has_logged(PASSWORD) && !node.has_logged("game-password"),
            "a password appears in the logs"
        );
    }
}

#[tokio::test]
async fn invalid_url_fails_startup_without_showing_password() {
    let url = format!("http://:{PASSWORD}@127.0.0.1:1");
    let output =
        run_to_exit(&["dev", "--port", "0", "--data-dir", "."], &[("REDIS_URL", &url)]).await;
    assert_eq!(output.status.code(), Some(2));
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("REDIS_URL") && !text.contains(PASSWORD), "{text}");
    let both = [("REDIS_URL", "redis://a"), ("REDIS_HOST", "b")];
    let output = run_to_exit(&["dev", "--port", "0", "--data-dir", "."], &both).await;
    assert_eq!(output.status.code(), Some(2));
}

#[tokio::test]
async fn tls_requires_a_trusted_certificate() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let script = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -keyout key.pem \
        -out cert.pem -subj /CN=localhost -addext subjectAltName=DNS:localhost -addext basicConstraints=critical,CA:FALSE";
    program("openssl");
    let output = Command::new("/bin/sh").args(["-c", script]).current_dir(&dir).output();
    assert!(output.expect("run openssl").status.success());
    let path = |name: &str| dir.path().join(name).display().to_string();
    let tls = crate::harness::ports::Port::reserve();
    let args =
        ["--tls-port", &tls.number.to_string(), "--tls-auth-clients", "no"].map(str::to_owned);
    let files = ["--tls-cert-file", &path("cert.pem"), "--tls-key-file", &path("key.pem")]
        .map(str::to_owned);
    let args: Vec<&str> = args.iter().chain(&files).map(String::as_str).collect();
    let _redis = Redis::start_with(&args).await;
    let url = format!("rediss://localhost:{}", tls.number);
    let trusting = Options::default().env("SSL_CERT_FILE", &path("cert.pem"));
    let server = trusting.env("REDIS_URL", &url).start().await;
    wait_for_status(&server, "healthy").await;
    let untrusting = started_with(&url).await;
    wait_for_status(&untrusting, "degraded").await;
}
