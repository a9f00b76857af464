//! The command line and settings, from an operator's point of view.

use crate::harness::process::{Options, run_to_exit};
use crate::harness::{DEADLINE, Http, Server, guest};

/// Settings that `--help` must list, by environment variable name.
const SETTINGS: &[&str] = &[
    "PORT",
    "CORS_ORIGIN",
    "NODE_ID",
    "DATA_DIR",
    "CLUSTER_ENABLED",
    "CLUSTER_NAME",
    "CLUSTER_SECRET",
    "CLUSTER_INSTANCE_ID",
    "CLUSTER_INSTANCE_HOST",
    "JWT_SECRET",
    "JWT_SECRET_PREVIOUS",
    "JWT_EXPIRES_IN",
    "REFRESH_TOKEN_EXPIRES_IN",
    "GUEST_AUTH",
    "ADMIN_EMAILS",
    "RATE_LIMIT_AUTH",
    "RATE_LIMIT_EMAIL",
    "TRUST_PROXY",
    "RAFT_HEARTBEAT_MS",
    "RAFT_ELECTION_MIN_MS",
    "RAFT_ELECTION_MAX_MS",
    "RAFT_SNAPSHOT_ENTRIES",
    "RAFT_KEEP_ENTRIES",
    "PACKS_DIR",
    "TURN_TIME_LIMIT",
    "TOTAL_TIME_LIMIT",
    "DISCONNECT_GRACE_PERIOD_TTL",
    "EMAIL_PROVIDER",
    "EMAIL_FROM",
    "EMAIL_FROM_NAME",
    "SMTP_HOST",
    "SMTP_PORT",
    "SMTP_SECURE",
    "SMTP_USER",
    "SMTP_PASS",
    "LOG_FORMAT",
];

#[tokio::test]
async fn help_explains_each_setting_with_its_flag() {
    for command in ["dev", "run"] {
        let output = run_to_exit(&[command, "--help"], &[]).await;
        assert!(output.status.success());
        let help = String::from_utf8_lossy(&output.stdout).into_owned();
        for name in SETTINGS {
            let flag = format!("--{}", name.to_lowercase().replace('_', "-"));
            assert!(
                help.contains(name) && help.contains(&flag),
                "{name} in {command} --help:\n{help}"
            );
        }
        assert!(help.contains("--config"));
    }
    let output = run_to_exit(&["--help"], &[]).await;
    let help = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success());
    for command in ["dev", "run", "demo"] {
        assert!(help.contains(command), "{command} in --help:\n{help}");
    }
}

#[tokio::test]
async fn invalid_setting_error_has_its_name_value_and_allowed_values() {
    let rows = [
        ("PORT", "abc"),
        ("PORT", "65536"),
        ("PORT", "-1"),
        ("TURN_TIME_LIMIT", "soon"),
        ("TURN_TIME_LIMIT", "0"),
        ("TOTAL_TIME_LIMIT", "-5"),
        ("DISCONNECT_GRACE_PERIOD_TTL", "1.5"),
        ("NODE_ID", "0"),
        ("CLUSTER_ENABLED", "perhaps"),
        ("LOG_FORMAT", "xml"),
        ("CORS_ORIGIN", "not an origin"),
        ("RAFT_ELECTION_MIN_MS", "1"),
        ("RAFT_SNAPSHOT_ENTRIES", "many"),
    ];
    for (name, value) in rows {
        let flag = format!("--{}={value}", name.to_lowercase().replace('_', "-"));
        let as_env = run_to_exit(&["dev"], &[(name, value)]).await;
        let as_flag = run_to_exit(&["dev", &flag], &[]).await;
        for output in [as_env, as_flag] {
            let text = String::from_utf8_lossy(&output.stderr).into_owned();
            assert!(!output.status.success(), "{name}={value} was accepted");
            assert!(
                text.contains(name) && text.contains(value) && text.contains(": expected "),
                "{name}={value}: {text}"
            );
        }
    }
}

#[tokio::test]
async fn all_invalid_settings_are_reported_together() {
    let output = run_to_exit(&["dev"], &[("PORT", "x"), ("NODE_ID", "y")]).await;
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(text.contains("PORT") && text.contains("NODE_ID"), "{text}");
}

#[tokio::test]
async fn unknown_flags_and_commands_are_rejected() {
    for args in [&["dev", "--no-such-flag"][..], &["fly"], &[]] {
        assert!(!run_to_exit(args, &[]).await.status.success(), "{args:?} was accepted");
    }
}

#[tokio::test]
async fn cluster_mode_requires_its_secrets() {
    let loopback = ("BIND_HOST", "127.0.0.1");
    let output = run_to_exit(&["run", "--port", "0"], &[loopback]).await;
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success() && text.contains("JWT_SECRET"), "{text}");

    let output =
        run_to_exit(&["run", "--port", "0"], &[("JWT_SECRET", "tell nobody at all")]).await;
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        !output.status.success() && text.contains("CLUSTER_SECRET"),
        "non-loopback address: {text}"
    );
}

#[tokio::test]
async fn secrets_are_never_printed() {
    let secret = "too-short-but-secret";
    let output = run_to_exit(
        &["run"],
        &[("CLUSTER_SECRET", &secret[..9]), ("JWT_SECRET", secret), ("PORT", "x")],
    )
    .await;
    let all = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&all).into_owned();
    assert!(!output.status.success());
    assert!(!text.contains(&secret[..9]), "{text}");
}

#[tokio::test]
async fn flag_overrides_environment_which_overrides_file() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let file = dir.path().join("serverv2.toml");
    std::fs::write(
        &file,
        "turn_time_limit = 7\ntotal_time_limit = 700\ncors_origin = \"https://file.example\"\n",
    )
    .unwrap();
    let options = Options::default().arg("--config").arg(file.to_str().unwrap());
    let server = options.env("TOTAL_TIME_LIMIT", "800").env("CORS_ORIGIN", "https://env.example");
    let server = server.arg("--cors-origin=https://flag.example").start().await;
    let origin =
        |origin: &'static str| Http::get(&server, "/health").header("origin", origin).send();
    assert_eq!(
        origin("https://flag.example").await.header("access-control-allow-origin"),
        "https://flag.example"
    );
    assert_eq!(origin("https://env.example").await.header("access-control-allow-origin"), "");
    let battle = crate::harness::TestBattle::paired(&server).await;
    let config = battle.a.client.ok("getTimerConfig", &[]).await;
    assert_eq!((&config["turnTimeLimit"], &config["totalTimeLimit"]), (&7.into(), &800.into()));
}

#[tokio::test]
async fn invalid_config_file_is_rejected() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let file = dir.path().join("serverv2.toml");
    for text in ["turn_time_limt = 7", "port = \"x\"", "port = ["] {
        std::fs::write(&file, text).unwrap();
        let output = run_to_exit(&["dev", "--config", file.to_str().unwrap()], &[]).await;
        assert!(!output.status.success(), "{text} was accepted");
    }
    assert!(!run_to_exit(&["dev", "--config", "/nowhere.toml"], &[]).await.status.success());
}

#[tokio::test]
async fn two_servers_cannot_share_a_data_dir() {
    let server = Server::start().await;
    let dir = server.dir().to_str().expect("the path is valid UTF-8").to_owned();
    let second = run_to_exit(&["dev", "--port", "0", "--data-dir", &dir], &[]).await;
    assert!(!second.status.success(), "the second server must not start");
    guest(&server).await;
}

#[tokio::test]
async fn port_in_use_is_reported() {
    let server = Server::start().await;
    let port = server.address().port().to_string();
    let output = run_to_exit(&["dev", "--port", &port], &[]).await;
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text).into_owned();
    assert!(!output.status.success() && text.contains(&port), "{text}");
}

#[tokio::test]
async fn platform_style_environment_starts_and_logs_ignored_values() {
    let options = [
        ("REDIS_PORT", "tcp://10.0.0.1:6379"),
        ("SMTP_PORT", "tcp://10.0.0.2:25"),
        ("SERVERV2_PORT", "tcp://10.0.0.3:8102"),
        ("REDIS_URL", "\r"),
        ("DATABASE_URL", "\"\""),
        ("TURN_TIME_LIMIT", "\"45\"\r"),
        ("JWT_SECRET", "tell nobody\r"),
        ("GRPC_BIND_ADDRESS", "0.0.0.0"),
    ]
    .iter()
    .fold(Options::default(), |options, (name, value)| options.env(name, value));
    let server = options.start().await;
    for expected in [
        "REDIS_PORT is ignored",
        "SMTP_PORT is ignored",
        "JWT_SECRET has a trailing carriage return",
        "GRPC_BIND_ADDRESS (Node server): ignored",
    ] {
        server.wait_for_log(expected).await;
    }
    assert!(!server.has_logged("tell nobody"), "a secret is never logged");
    let battle = crate::harness::TestBattle::paired(&server).await;
    assert_eq!(battle.a.client.ok("getTimerConfig", &[]).await["turnTimeLimit"], 45);
}

#[tokio::test]
async fn service_manager_is_notified_of_ready_watchdog_and_stop() {
    let dir = tempfile::tempdir().expect("create a directory");
    let path = dir.path().join("notify");
    let socket = tokio::net::UnixDatagram::bind(&path).expect("listen");
    let options = Server::with("NOTIFY_SOCKET", path.to_str().expect("the path is valid UTF-8"));
    let mut server = options.env("WATCHDOG_USEC", "600000").start().await;
    let mut notifications = String::new();
    let mut wait_for = async |expected: &str| {
        while !notifications.contains(expected) {
            let mut message = [0; 1_024];
            let received = tokio::time::timeout(DEADLINE, socket.recv(&mut message)).await;
            let length = received
                .expect("a notification arrives in time")
                .expect("receive the notification");
            notifications += &String::from_utf8_lossy(&message[..length]);
        }
    };
    wait_for("READY=1").await;
    wait_for("STATUS=node 1 is accepting players").await;
    wait_for("WATCHDOG=1").await;
    server.terminate().await;
    wait_for("STOPPING=1").await;
}

#[tokio::test]
async fn config_check_and_print_work_without_starting() {
    let check =
        |args: &'static [&'static str]| run_to_exit(args, &[("JWT_SECRET", "tell nobody at all")]);
    let valid = check(&[
        "config",
        "check",
        "--bind-host",
        "127.0.0.1",
        "--smtp-host=localhost",
        "--email-from=a@game.example",
    ])
    .await;
    assert_eq!((valid.status.code(), &*valid.stdout), (Some(0), &b"the settings are valid\n"[..]));
    let bad = check(&["config", "check", "--port", "x"]).await;
    assert_eq!(bad.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&bad.stderr).contains("PORT is \"x\""));
    let printed = check(&["config", "print", "--given", "--dev", "--json"]).await;
    let printed: serde_json::Value = serde_json::from_slice(&printed.stdout).expect("valid JSON");
    let secret = serde_json::json!({"name": "JWT_SECRET", "value": "(hidden)", "from": "from the environment"});
    assert!(printed.as_array().expect("a list").contains(&secret), "{printed}");
}

#[tokio::test]
async fn completions_and_man_pages_cover_subcommands() {
    let dir = tempfile::tempdir().expect("create a directory");
    let to = dir.path().join("man");
    let man =
        run_to_exit(&["man", "--to", to.to_str().expect("the path is valid UTF-8")], &[]).await;
    assert!(man.status.success());
    let page =
        std::fs::read_to_string(to.join("serverv2-room-close.1")).expect("the man page exists");
    assert!(page.contains("without a winner"), "{page}");
    for shell in ["bash", "zsh", "fish"] {
        let script = run_to_exit(&["completions", shell], &[]).await;
        assert!(String::from_utf8_lossy(&script.stdout).contains("transfer-leader"), "{shell}");
    }
}
