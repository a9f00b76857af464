//! `config check` gives the same verdict as `run`, for the same reason.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use crate::harness::Server;
use crate::harness::process::run_to_exit;

/// Settings under which a node starts.
const BASE: [(&str, &str); 4] = [
    ("BIND_HOST", "127.0.0.1"),
    ("PORT", "0"),
    ("JWT_SECRET", "tell nobody at all"),
    ("CLUSTER_SECRET", "a shared secret of nodes"),
];
const MANIFEST: &str = r#"{"id": "short", "version": "1", "rules": "rules.js"}"#;

#[tokio::test]
async fn check_rejects_what_run_cannot_start_with() {
    let dir = tempfile::tempdir().expect("create a directory");
    for (name, text) in [
        ("rule-set/pack.json", MANIFEST),
        ("rule-set/rules.js", "export default {}"),
        ("rule-set/rulesets/slow.toml", "[clocks]\nturn = \"soon\""),
        ("rules/pack.json", MANIFEST),
        ("rules/rules.js", "export default {"),
        ("letters/diary.txt", "dear diary"),
        ("secret/jwt-secret", "cut short"),
    ] {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().expect("it has a parent")).expect("create a directory");
        fs::write(path, text).expect("write the file");
    }
    std::os::unix::fs::symlink("nowhere", dir.path().join("unmounted")).expect("create a link");
    let database = "postgres://ann@127.0.0.1/game?sslmode=verify-full&sslrootcert=~/missing";
    let smtp =
        [("EMAIL_PROVIDER", "smtp"), ("SMTP_HOST", "127.0.0.1"), ("SMTP_CA_FILE", "~/missing")];
    let standalone = [("CLUSTER_ENABLED", "false"), ("JWT_SECRET", ""), ("DATA_DIR", "~/secret")];
    let cases: [(&[(&str, &str)], &str); 14] = [
        (&[("TLS_CERTS", "~/missing")], "TLS_CERTS: "),
        (&[("PEER_CERTS", "~/missing")], "PEER_CERTS: "),
        (&[("PACKS_DIR", "~/missing")], "PACKS_DIR: cannot read"),
        (&[("PACKS_DIR", "~/rule-set")], "slow.toml"),
        (&[("PACKS_DIR", "~/rules")], "rules.js"),
        (&smtp, "SMTP_CA_FILE "),
        (&[("DATABASE_URL", database)], "sslrootcert"),
        (&[("DATA_DIR", "~/letters")], "contains diary.txt"),
        (&[("DATA_DIR", "~/letters/diary.txt")], "DATA_DIR: "),
        (&[("DATA_DIR", "~/unmounted")], "DATA_DIR: cannot write"),
        (&[("BIND_HOST", "fe80::1")], "correct BIND_HOST"),
        (&standalone, "token secret file"),
        // This address is reserved for documentation, so no host has it.
        (&[("BIND_HOST", "192.0.2.1")], "correct BIND_HOST"),
        (&[("PORT", "8102"), ("CONSOLE_BIND", "127.0.0.1:8102")], "PORT and CONSOLE_BIND"),
    ];
    for (settings, expected) in cases {
        let root = dir.path().to_str().expect("the path is valid UTF-8");
        let values: Vec<_> =
            settings.iter().map(|(name, it)| (*name, it.replace('~', root))).collect();
        let env: Vec<_> =
            BASE.into_iter().chain(values.iter().map(|(name, it)| (*name, &**it))).collect();
        let both =
            tokio::join!(run_to_exit(&["config", "check"], &env), run_to_exit(&["run"], &env));
        for (output, code) in [(both.0, 2), (both.1, 1)] {
            let text = String::from_utf8_lossy(&output.stderr);
            assert!(
                output.status.code() == Some(code) && text.contains(expected),
                "{env:?}: {text}"
            );
        }
    }
}

#[tokio::test]
async fn check_works_beside_the_running_node_and_shows_its_warnings() {
    let server = Server::start().await;
    let (dir, port) = (server.dir().to_str().expect("plain"), server.address().port().to_string());
    let check = ["config", "check", "--data-dir", dir, "--port", &port, "--redis-session-tokens"];
    let output = run_to_exit(&check, &BASE).await;
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        text.starts_with("the settings are valid\n  warning: REDIS_SESSION_TOKENS is true"),
        "{text}"
    );

    let other = ["--node-id", "2", "--tls-certs", "missing", "--json"];
    let output = run_to_exit(&[&check[..], &other].concat(), &BASE).await;
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("TLS_CERTS: ") && text.contains("DATA_DIR: "), "{text}");
    assert!(text.contains("warning: REDIS_SESSION_TOKENS is true"), "{text}");
}

#[tokio::test]
async fn check_names_what_is_unsafe_or_changes_at_the_next_start() {
    let server = Server::start().await;
    for path in [server.dir(), &server.dir().join("wal")] {
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("the test owns it");
    }
    for (flag, code, expected) in [
        ("--jwt-secret=x", 2, "set JWT_SECRET_PREVIOUS to the old secret"),
        ("--port=0", 0, "there is no email provider"),
        ("--email-provider=console", 0, "anyone who reads the logs"),
        ("--smtp-host=localhost", 0, "EMAIL_FROM is not set"),
        (&format!("--data-dir={}", server.dir().display()), 0, "other users have access"),
    ] {
        let output = run_to_exit(&["config", "check", flag], &BASE).await;
        let text = String::from_utf8_lossy(if code == 0 { &output.stdout } else { &output.stderr });
        assert!(output.status.code() == Some(code) && text.contains(expected), "{flag}: {text}");
    }
}

#[tokio::test]
async fn check_creates_no_data_directory() {
    let dir = tempfile::tempdir().expect("create a directory");
    let data = dir.path().join("new/data");
    let check = ["config", "check", "--dev", "--data-dir", data.to_str().expect("plain")];
    assert!(run_to_exit(&check, &[]).await.status.success());
    assert!(!dir.path().join("new").exists());
}
