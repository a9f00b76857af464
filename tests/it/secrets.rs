//! No secret setting reaches a log, an error, a metric, a trace or a file, whichever service fails. One that can be
//! guessed opens nothing.

use hyper::StatusCode;
use serde_json::{Value, json};

use crate::control::{failure_output, run_cli, success_output};
use crate::harness::cluster::TestCluster;
use crate::harness::postgres::Database;
use crate::harness::process::{Options, run_to_exit};
use crate::harness::redis::Redis;
use crate::harness::{Http, Server, TestBattle, eventually, guest, jwt};
use crate::operator::{console_get, console_token};
use crate::personal::erasure::files_with;
use crate::receiver::Receiver;
use crate::tokens::{GuestTokens, refresh, require_tokens, verify};

/// Part of every planted value. It is valid in Base64, in a URL and in a header.
const PLANTED: &str = "Planted0";

/// Returns the names of all secret settings, from the manual.
fn secret_settings() -> Vec<&'static str> {
    let page = include_str!("../../docs/settings.md");
    let rows = page.lines().filter(|row| row.contains("| **Secret.**"));
    let names: Vec<_> = rows.filter_map(|row| row.split('`').nth(1)).collect();
    assert!(names.len() >= 16, "too few secrets found: {names:?}");
    names
}

#[track_caller]
fn assert_clean(what: &str, text: &str) {
    let found = text.lines().find(|line| line.to_lowercase().contains(&PLANTED.to_lowercase()));
    assert_eq!(found, None, "a secret is in {what}");
}

fn text_of(output: std::process::Output) -> String {
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// Plants a value in every secret setting that names no service, and logs everything.
fn planted(receiver: &Receiver) -> Options {
    let long = PLANTED.repeat(4);
    secret_settings().into_iter().fold(Server::with("LOG_LEVEL", "trace"), |options, name| {
        let value = match name {
            "DATABASE_URL" | "SUPABASE_DB_URL" | "REDIS_URL" => return options,
            "WEBHOOK_URL" => format!("{}/hooks/{PLANTED}?key={PLANTED}", receiver.url),
            "SMTP_PASS" => return options.env("SMTP_USER", "ann").env(name, PLANTED),
            _ if name.ends_with("HEADERS") => format!("authorization=Bearer%20{}", long.repeat(9)),
            _ => long.clone(),
        };
        options.env(name, &value)
    })
}

/// Searches everything that a running node shows, then stops it and searches its logs and files.
async fn assert_nothing_shown(mut server: Server) {
    for path in ["/health", "/ready", "/metrics", "/api/v1/cluster/status"] {
        assert_clean(path, &String::from_utf8_lossy(&Http::get(&server, path).send().await.body));
    }
    let (_, token) = console_token(&server, &[]).await;
    for page in ["overview", "history"] {
        assert_clean(page, &console_get(&server, &token, page).await.json().to_string());
    }
    assert_clean("the status", &text_of(run_cli(&server, &["cluster", "status"]).await));
    let log = server.log();
    server.terminate().await;
    assert_clean("the logs", &log.find(|line| line.contains(PLANTED)).unwrap_or_default());
    assert_eq!(files_with(server.dir(), PLANTED), Vec::<std::path::PathBuf>::new());
}

#[tokio::test]
async fn failing_services_reveal_no_secret() {
    let receiver = Receiver::start(StatusCode::UNAUTHORIZED).await;
    let collector = Receiver::start(StatusCode::UNAUTHORIZED).await;
    let (relay, _certificate) = crate::relays::with_login().await;
    // This Redis quotes the arguments of the command that it does not know.
    let redis = Redis::start_with(&["--rename-command", "AUTH", ""]).await;
    let url = format!("redis://:{}@127.0.0.1:{}", PLANTED.repeat(20), redis.port());
    let options = relay.configure(planted(&receiver)).env("REDIS_URL", &url);
    let options = options.env("OTEL_EXPORTER_OTLP_ENDPOINT", &collector.url);
    let server = options.env("OTEL_BSP_SCHEDULE_DELAY", "20").start().await;

    TestBattle::started(&server).await.attack_once(-1).await;
    let email =
        json!({"email": "a@game.example", "playerId": guest(&server).await, "purpose": "bind"});
    let sent =
        Http::post(&server, "/api/v1/email/send-verification-code").json(&email).send().await;
    assert_eq!(sent.status, 500);
    for (secret, status) in [(PLANTED.repeat(4), 200), (PLANTED.repeat(5), 401)] {
        let login = Http::post(&server, "/api/v1/external-login").json(&json!({"externalId": "a"}));
        let response = login.header("authorization", &format!("Bearer {secret}")).send().await;
        assert_eq!(response.status, status);
        assert_clean("a response", &response.json().to_string());
    }
    for failure in
        ["failed to deliver a webhook", "responded with 401", "unknown command", "code 535"]
    {
        server.wait_for_log(failure).await;
    }
    let (_, token) = console_token(&server, &[]).await;
    let history = async || console_get(&server, &token, "history").await.json().to_string();
    let has_both =
        |it: &String| it.contains("deliver a webhook") && it.contains("deliver an email");
    eventually("the failed deliveries in the history", history, has_both).await;
    assert_nothing_shown(server).await;
    assert_clean(
        "a trace or a webhook",
        &[collector.bodies(), receiver.bodies()].concat().concat(),
    );
}

#[tokio::test]
async fn refused_redis_and_sentinel_passwords_are_not_shown() {
    let receiver = Receiver::start(StatusCode::OK).await;
    let strict = Redis::start_with_password().await;
    let quoting = Redis::start_with(&["--rename-command", "AUTH", ""]).await;
    for (redis, master) in [(&strict, ""), (&quoting, "game")] {
        let options = planted(&receiver).env("REDIS_SENTINEL_MASTER", master);
        let options = options.env("REDIS_HOST", "127.0.0.1").env("REDIS_TIMEOUT_MS", "10000");
        let server = options.env("REDIS_PORT", &redis.port().to_string()).start().await;
        server.wait_for_log("Redis is not reachable yet").await;
        assert_nothing_shown(server).await;
    }
}

#[tokio::test]
async fn refused_database_password_is_not_shown() {
    let database = Database::fresh().await;
    for name in ["DATABASE_URL", "SUPABASE_DB_URL"] {
        let url = database.url.replacen('@', &format!("{PLANTED}@"), 1);
        let text = text_of(Server::with(name, &url).env("LOG_LEVEL", "trace").run_to_exit().await);
        assert!(text.contains("password authentication failed"), "{text}");
        assert_clean("the error", &text);
    }
}

#[tokio::test]
async fn invalid_and_misplaced_secrets_are_not_shown() {
    let names = secret_settings();
    let files: Vec<String> = names.iter().map(|name| format!("{name}_FILE")).collect();
    let (invalid, url) = (format!("\"{PLANTED} :"), format!("redis://ann:{PLANTED}@127.0.0.1"));
    let misplaced = ["REDIS_HOST", "CORS_ORIGIN", "SUPABASE_URL", "OTEL_EXPORTER_OTLP_ENDPOINT"];
    let swallowed = format!("10.0.0.1\rJWT_SECRET={PLANTED}");
    let environments: [Vec<(&str, &str)>; 4] = [
        names.iter().map(|name| (*name, &*invalid)).collect(),
        files.iter().map(|name| (&**name, PLANTED)).collect(),
        misplaced.iter().map(|name| (*name, &*url)).collect(),
        vec![("PORT", &swallowed), ("TRUST_PROXY", &swallowed)],
    ];
    for env in environments {
        for command in [&["config", "check"][..], &["config", "print"]] {
            let output = run_to_exit(command, &env).await;
            assert_eq!(output.status.code(), Some(2));
            assert_clean("the output", &text_of(output));
        }
    }
    let dir = tempfile::tempdir().expect("create a directory");
    let file = dir.path().join("serverv2.toml");
    for value in
        [PLANTED.to_owned(), format!("\"{PLANTED}"), Value::from([PLANTED; 1]).to_string() + "]"]
    {
        std::fs::write(&file, format!("jwt_secret = {value}")).expect("write the file");
        let file = file.to_str().expect("the path is valid UTF-8");
        let text = text_of(run_to_exit(&["config", "check", "--config", file], &[]).await);
        assert!(text.contains("invalid TOML"), "{text}");
        assert_clean("the error", &text);
    }
}

const PLACEHOLDER: &str = "please-change-me-in-production-before-launch";

#[tokio::test]
async fn guessable_cluster_secret_is_replaced_before_the_raise() {
    const PRETEND: &str = "SERVERV2_PRETEND_LEVEL";
    const ERROR: &str = "CLUSTER_SECRET can be guessed";
    let new =
        TestCluster::planned().options(0).env("CLUSTER_SECRET", PLACEHOLDER).run_to_exit().await;
    assert!(!new.status.success() && text_of(new).contains(ERROR));

    let mut cluster = TestCluster::start_with(|_, options| options.env(PRETEND, "15")).await;
    let stop_and_set = |cluster: &mut TestCluster, secret| {
        for node in &mut cluster.nodes {
            node.kill9();
            node.set_env(PRETEND, "");
            node.set_env("CLUSTER_SECRET", secret);
        }
    };
    stop_and_set(&mut cluster, PLACEHOLDER);
    cluster.restart_dead().await;
    let refused = failure_output(&run_cli(&cluster.nodes[0], &["cluster", "upgrade"]).await);
    assert!(refused.contains(ERROR), "{refused}");

    stop_and_set(&mut cluster, "5d1c9f0e7b3a48c2a6e4f19b8d07c35e");
    cluster.restart_dead().await;
    let upgrade = async || run_cli(&cluster.nodes[0], &["cluster", "upgrade"]).await;
    success_output(&eventually("the raise", upgrade, |it| it.status.success()).await);

    stop_and_set(&mut cluster, PLACEHOLDER);
    cluster.nodes.iter_mut().for_each(Server::start_again);
    let has_refused = async || cluster.nodes.iter().any(|it| it.has_logged(ERROR));
    eventually("a node to refuse the secret", has_refused, |it| *it).await;
}

#[tokio::test]
async fn guessable_previous_secret_keeps_only_the_logins_that_the_cluster_knows() {
    let mut server =
        require_tokens(Options::default()).env("JWT_SECRET", PLACEHOLDER).start().await;
    let ann = GuestTokens::create(&server).await;
    server.kill9();
    server.set_env("JWT_SECRET", jwt::SECRET);
    server.set_env("JWT_SECRET_PREVIOUS", PLACEHOLDER);
    server.restart().await;

    let mut claims = json!({"playerId": ann.id, "exp": jwt::now() + 600});
    assert_eq!(verify(&jwt::signed(PLACEHOLDER, &claims), &server).await, 401);
    claims["type"] = "refresh".into();
    assert_eq!(refresh(&jwt::signed(PLACEHOLDER, &claims), &server).await.0, 401);
    assert_eq!(verify(&ann.access, &server).await, 200);
    assert_eq!(refresh(&ann.refresh, &server).await.0, 200);
}
