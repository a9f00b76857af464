//! Requirements of SMTP relays: a valid EHLO name, TLS with a private certificate, and authentication.

use std::path::{Path, PathBuf};
use std::process::Command;

use hyper::StatusCode;
use serde_json::{Value, json};

use crate::harness::process::Options;
use crate::harness::relay::Relay;
use crate::harness::{Answer, Http, Server, guest};

const ANN: &str = "ann@game.example";

/// Requests a verification code for Ann.
async fn ask(server: &Server) -> Answer {
    let body = json!({"email": ANN, "playerId": guest(server).await, "purpose": "bind"});
    Http::post(server, "/api/v1/email/send-verification-code").json(&body).send().await
}

/// Starts a server, requests a code, and returns the email that arrives.
async fn sent(relay: &Relay, options: Options) -> Value {
    let server = relay.used_by(options).start().await;
    let answer = ask(&server).await;
    assert_eq!(answer.status, StatusCode::OK, "{answer:?}");
    relay.mail_to(ANN).await
}

/// Runs an `openssl` shell script in a temporary directory, and returns the directory.
fn certificates(script: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("create a temporary directory");
    let new = "new='-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'";
    let script = format!("set -e; {new}; {script}");
    let made = Command::new("/bin/sh").args(["-c", &script]).current_dir(&folder).output();
    let made = made.expect("openssl is installed by `make setup`");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    folder
}

fn file(folder: &tempfile::TempDir, name: &str) -> String {
    let path: PathBuf = folder.path().join(name);
    path.display().to_string()
}

async fn with_tls(folder: &Path) -> Relay {
    Relay::launch(&["strict", &format!("tls={}", folder.display())]).await
}

#[tokio::test]
async fn a_strict_relay_is_greeted_with_this_machines_name_or_another_one() {
    let relay = Relay::launch(&["strict"]).await;
    let greeting = sent(&relay, Options::default()).await["greeting"].clone();
    assert!(greeting.as_str().is_some_and(|name| !name.starts_with('[')), "{greeting}");
    let named = Options::default().env("SMTP_HELO_NAME", "mx1.game.example");
    let other = Relay::launch(&["strict"]).await;
    assert_eq!(sent(&other, named).await["greeting"], "mx1.game.example");
}

#[tokio::test]
async fn a_relay_on_this_machine_may_have_a_certificate_of_its_own() {
    let signed = certificates(
        "openssl req -x509 $new -days 2 -keyout ca.key -out ca.pem -subj /CN=authority; \
         openssl req $new -keyout key.pem -out asked.pem -subj /CN=relay; \
         echo subjectAltName=IP:127.0.0.1 > names; \
         openssl x509 -req -in asked.pem -CA ca.pem -CAkey ca.key -CAcreateserial -days 2 -extfile names -out cert.pem",
    );
    let itself = certificates(
        "openssl req -x509 $new -days 2 -keyout key.pem -out cert.pem -subj /CN=relay",
    );
    for (folder, authority) in [(&signed, "ca.pem"), (&itself, "cert.pem")] {
        let relay = with_tls(folder.path()).await;
        assert_eq!(sent(&relay, Options::default()).await["tls"], true, "without a setting");
        let relay = with_tls(folder.path()).await;
        let text = std::fs::read_to_string(folder.path().join(authority)).expect("the CA file exists");
        // Add a byte order mark and CRLF, as a Windows editor would.
        let saved = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        std::fs::write(folder.path().join("saved.pem"), saved).expect("write the file");
        let checked = Options::default().env("SMTP_CA_FILE", &file(folder, "saved.pem"));
        assert_eq!(sent(&relay, checked).await["tls"], true, "{authority}");
    }
    // If a CA file is configured, it is enforced even on localhost.
    let relay = with_tls(signed.path()).await;
    let other = Options::default().env("SMTP_CA_FILE", &file(&itself, "cert.pem"));
    let server = relay.used_by(other).start().await;
    assert_eq!(ask(&server).await.status, StatusCode::INTERNAL_SERVER_ERROR);
    server.tells("SMTP_CA_FILE").await;
    let none = Options::default().env("SMTP_CA_FILE", &file(&itself, "key.pem"));
    let output = relay.used_by(none).run_to_end().await;
    assert!(!output.status.success(), "a key is not a certificate");
    assert!(String::from_utf8_lossy(&output.stderr).contains("SMTP_CA_FILE"));
}

#[tokio::test]
async fn a_relay_may_ask_for_name_and_password_in_its_own_words() {
    let folder = certificates(
        "openssl req -x509 $new -days 2 -keyout key.pem -out cert.pem -subj /CN=relay",
    );
    let relay = Relay::launch(&["login", &format!("tls={}", folder.path().display())]).await;
    let with = |password| Options::default().env("SMTP_USER", "ann").env("SMTP_PASS", password);
    assert_eq!(sent(&relay, with("tell nobody")).await["to"], ANN);
    let server = relay.used_by(with("a wrong one")).start().await;
    assert_eq!(ask(&server).await.status, StatusCode::INTERNAL_SERVER_ERROR);
    server.tells("the login of SMTP_USER").await;
}
