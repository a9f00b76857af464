//! TLS to a database whose certificate comes from a private CA.

use std::process::{Command, Stdio};

use super::failed_start;
use crate::harness::guest;
use crate::harness::postgres::{Postgres, chown_to_postgres};
use crate::harness::process::Options;

const SETTINGS: [&str; 3] = ["ssl = on", "ssl_cert_file = 'cert.pem'", "ssl_key_file = 'key.pem'"];

/// Starts a server with TLS. In its directory, `ca.pem` is its CA, and `other.pem` is an unrelated one.
async fn with_certificate() -> Postgres {
    let mut postgres = Postgres::start().await;
    postgres.kill();
    let data = postgres.data();
    let openssl = |args: &[&str]| {
        let output = Command::new("openssl")
            .args(args)
            .current_dir(&data)
            .stderr(Stdio::piped())
            .output()
            .expect("openssl is installed by `make setup`");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    let ec = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"];
    let authority = ["-x509", "-keyout", "ca-key.pem", "-out", "ca.pem", "-subj", "/CN=studio"];
    openssl(&[&["req"][..], &ec, &authority].concat());
    let other = ["-x509", "-keyout", "other-key.pem", "-out", "other.pem", "-subj", "/CN=other"];
    openssl(&[&["req"][..], &ec, &other].concat());
    let csr_args = ["-keyout", "key.pem", "-out", "asked.pem", "-subj", "/CN=localhost"];
    openssl(&[&["req"][..], &ec[..5], &csr_args].concat());
    std::fs::write(data.join("names"), "subjectAltName = DNS:localhost\n").expect("write the file");
    openssl(&[
        "x509",
        "-req",
        "-in",
        "asked.pem",
        "-CA",
        "ca.pem",
        "-CAkey",
        "ca-key.pem",
        "-CAcreateserial",
        "-days",
        "2",
        "-extfile",
        "names",
        "-out",
        "cert.pem",
    ]);
    for name in ["cert.pem", "key.pem"] {
        chown_to_postgres(&data.join(name));
    }
    let conf = data.join("postgresql.conf");
    let text = std::fs::read_to_string(&conf).expect("initdb created the file");
    std::fs::write(&conf, format!("{text}\n{}\n", SETTINGS.join("\n"))).expect("write the file");
    // Reject connections without TLS.
    let access = "hostnossl all all all reject\nhostssl all all all scram-sha-256\n";
    std::fs::write(data.join("pg_hba.conf"), access).expect("write the file");
    postgres.start_again().await;
    postgres
}

#[tokio::test]
async fn sslmode_is_enforced_for_private_ca_certificate() {
    let postgres = with_certificate().await;
    let database = postgres.database();
    let by_name = database.url.replace("127.0.0.1", "localhost");
    let url = |mode: &str| format!("{by_name}?sslmode={mode}");
    let options = |url: &str| Options::default().env("DATABASE_URL", url);

    let readable = tempfile::tempdir().expect("create a directory");
    let url_with_ca = |mode: &str, authority: &str| {
        let file = readable.path().join(authority);
        let text =
            std::fs::read_to_string(postgres.data().join(authority)).expect("the CA file exists");
        // Add a byte order mark and CRLF, as a Windows editor would.
        std::fs::write(&file, format!("\u{feff}{}", text.replace('\n', "\r\n")))
            .expect("copy the file");
        format!("{}&sslrootcert={}", url(mode), file.display())
    };
    // Accepted: encryption without verification, or verification against the CA or the server's own certificate.
    let verified = url_with_ca("verify-full", "ca.pem");
    let bound = format!("{}&channel_binding=require", url("require"));
    for url in [
        url("require"),
        url("prefer"),
        url("allow"),
        bound,
        url_with_ca("require", "ca.pem"),
        url_with_ca("verify-ca", "cert.pem"),
        verified.clone(),
    ] {
        let server = options(&url).start().await;
        guest(&server).await;
        let ssl = "select bool_and(ssl) from pg_stat_ssl join pg_stat_activity using (pid) \
            where application_name = 'serverv2'";
        assert_eq!(database.sql(ssl), "t", "{url}");
    }

    // Rejected: an unknown CA, a wrong host name, or TLS disabled when the server requires it.
    let wrong_host = verified.replace("localhost", "127.0.0.1");
    let wrong_ca = url_with_ca("require", "other.pem");
    for url in [url("verify-full"), url("verify-ca"), wrong_host, url("disable"), wrong_ca] {
        let (code, text) = failed_start(options(&url)).await;
        assert_eq!(code, Some(1), "{url}: {text}");
        assert!(text.contains("cannot connect to the database"), "{url}: {text}");
    }

    // A server without TLS is rejected if TLS is required.
    let plain = Postgres::start().await;
    let (code, text) =
        failed_start(options(&format!("{}?sslmode=require", plain.database().url))).await;
    assert_eq!(code, Some(1), "{text}");
}
