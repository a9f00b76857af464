//! Requirements of SMTP relays: a valid EHLO name, TLS with a private certificate, and authentication.

use std::path::{Path, PathBuf};
use std::process::Command;

use hyper::StatusCode;
use serde_json::{Value, json};

use crate::harness::fault_proxy::FaultProxy;
use crate::harness::process::Options;
use crate::harness::programs::program;
use crate::harness::relay::SmtpRelay;
use crate::harness::{Http, HttpResponse, Server, guest};

const ANN: &str = "ann@game.example";

/// Requests a verification code for Ann.
async fn request_code(server: &Server) -> HttpResponse {
    let body = json!({"email": ANN, "playerId": guest(server).await, "purpose": "bind"});
    Http::post(server, "/api/v1/email/send-verification-code").json(&body).send().await
}

/// Starts a server, requests a code, and returns the email that arrives.
async fn delivered_email(relay: &SmtpRelay, options: Options) -> Value {
    let server = relay.configure(options).start().await;
    let response = request_code(&server).await;
    assert_eq!(response.status, StatusCode::OK, "{response:?}");
    relay.mail_to(ANN).await
}

/// Runs an `openssl` shell script in a temporary directory, and returns the directory.
fn certificates(script: &str) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let new = "new='-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'";
    let script = format!("set -e; {new}; {script}");
    program("openssl");
    let result = Command::new("/bin/sh").args(["-c", &script]).current_dir(&dir).output();
    let result = result.expect("run openssl");
    assert!(result.status.success(), "{}", String::from_utf8_lossy(&result.stderr));
    dir
}

fn file(dir: &tempfile::TempDir, name: &str) -> String {
    let path: PathBuf = dir.path().join(name);
    path.display().to_string()
}

async fn with_tls(dir: &Path) -> SmtpRelay {
    SmtpRelay::launch(&["strict", &format!("tls={}", dir.display())]).await
}

#[tokio::test]
async fn ehlo_uses_host_name_or_configured_name() {
    let relay = SmtpRelay::launch(&["strict"]).await;
    let greeting = delivered_email(&relay, Options::default()).await["greeting"].clone();
    assert!(greeting.as_str().is_some_and(|name| !name.starts_with('[')), "{greeting}");
    let named = Options::default().env("SMTP_HELO_NAME", "mx1.game.example");
    let other = SmtpRelay::launch(&["strict"]).await;
    assert_eq!(delivered_email(&other, named).await["greeting"], "mx1.game.example");
}

#[tokio::test]
async fn local_relay_may_use_a_private_certificate() {
    let signed = certificates(
        "openssl req -x509 $new -days 2 -keyout ca.key -out ca.pem -subj /CN=authority; \
         openssl req $new -keyout key.pem -out asked.pem -subj /CN=relay; \
         echo subjectAltName=IP:127.0.0.1 > names; \
         openssl x509 -req -in asked.pem -CA ca.pem -CAkey ca.key -CAcreateserial -days 2 -extfile names -out cert.pem",
    );
    let self_signed = certificates(
        "openssl req -x509 $new -days 2 -keyout key.pem -out cert.pem -subj /CN=relay",
    );
    for (dir, authority) in [(&signed, "ca.pem"), (&self_signed, "cert.pem")] {
        let relay = with_tls(dir.path()).await;
        assert_eq!(
            delivered_email(&relay, Options::default()).await["tls"],
            true,
            "without a setting"
        );
        let relay = with_tls(dir.path()).await;
        let text = std::fs::read_to_string(dir.path().join(authority)).expect("the CA file exists");
        // Add a byte order mark and CRLF, as a Windows editor would.
        let saved = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        std::fs::write(dir.path().join("saved.pem"), saved).expect("write the file");
        let checked = Options::default().env("SMTP_CA_FILE", &file(dir, "saved.pem"));
        assert_eq!(delivered_email(&relay, checked).await["tls"], true, "{authority}");
    }
    // If a CA file is configured, it is enforced even on localhost.
    let relay = with_tls(signed.path()).await;
    let other = Options::default().env("SMTP_CA_FILE", &file(&self_signed, "cert.pem"));
    let server = relay.configure(other).start().await;
    assert_eq!(request_code(&server).await.status, StatusCode::INTERNAL_SERVER_ERROR);
    server.wait_for_log("SMTP_CA_FILE").await;
    let none = Options::default().env("SMTP_CA_FILE", &file(&self_signed, "key.pem"));
    let output = relay.configure(none).run_to_exit().await;
    assert!(!output.status.success(), "a key is not a certificate");
    assert!(String::from_utf8_lossy(&output.stderr).contains("SMTP_CA_FILE"));
}

/// Starts a relay that requires a login. Also returns the directory of its certificate.
pub(crate) async fn with_login() -> (SmtpRelay, tempfile::TempDir) {
    let dir = certificates(
        "openssl req -x509 $new -days 2 -keyout key.pem -out cert.pem -subj /CN=relay",
    );
    (SmtpRelay::launch(&["login", &format!("tls={}", dir.path().display())]).await, dir)
}

#[tokio::test]
async fn auth_login_works_with_nonstandard_prompts() {
    let (relay, _certificate) = with_login().await;
    let with = |password| Options::default().env("SMTP_USER", "ann").env("SMTP_PASS", password);
    assert_eq!(delivered_email(&relay, with("tell nobody")).await["to"], ANN);
    let server = relay.configure(with("a wrong one")).start().await;
    assert_eq!(request_code(&server).await.status, StatusCode::INTERNAL_SERVER_ERROR);
    server.wait_for_log("the login of SMTP_USER").await;
}

#[tokio::test]
async fn relay_that_has_had_tls_gets_nothing_without() {
    let dir = certificates(
        "openssl req -x509 $new -days 2 -keyout key.pem -out cert.pem -subj /CN=relay",
    );
    let (encrypted, plain) = (with_tls(dir.path()).await, SmtpRelay::start().await);
    let proxy = FaultProxy::to(encrypted.port()).await;
    let options = encrypted.configure(Options::default()).env("SMTP_PORT", &proxy.port.to_string());
    let mut server = options.start().await;
    let send = async |server: &Server, email: &str| {
        let body = json!({"email": email, "playerId": guest(server).await, "purpose": "bind"});
        Http::post(server, "/api/v1/email/send-verification-code").json(&body).send().await.status
    };
    assert_eq!(send(&server, ANN).await, 200);

    proxy.redirect_to(plain.port());
    assert_eq!(send(&server, "bob@game.example").await, 500);
    server.kill9();
    server.restart().await;
    assert_eq!(send(&server, "cy@game.example").await, 500);
    assert_eq!(plain.count(), 0);

    server.kill9();
    std::fs::remove_file(server.dir().join("smtp-has-tls")).expect("the file exists");
    server.restart().await;
    assert_eq!(send(&server, "dee@game.example").await, 200);
}
