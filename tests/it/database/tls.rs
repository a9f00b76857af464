//! TLS to a database whose certificate comes from a private CA.

use std::path::Path;
use std::process::{Command, Stdio};

use super::{create, failed_start};
use crate::harness::guest;
use crate::harness::postgres::{Postgres, chown_to_postgres};
use crate::harness::process::Options;
use crate::harness::programs::program;

const SETTINGS: [&str; 3] = ["ssl = on", "ssl_cert_file = 'cert.pem'", "ssl_key_file = 'key.pem'"];

/// Starts a server with TLS. In its directory, `ca.pem` is its CA, and `other.pem` is an unrelated one.
async fn with_certificate() -> Postgres {
    let mut postgres = Postgres::start().await;
    postgres.kill();
    let data = postgres.data();
    let openssl = |args: &[&str]| {
        let output = Command::new(program("openssl"))
            .args(args)
            .current_dir(&data)
            .stderr(Stdio::piped())
            .output()
            .expect("run openssl");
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
    // Each node is a new cluster, which would refuse the database of the previous one.
    let by_name = || postgres.database().url.replace("127.0.0.1", "localhost");
    let url = |mode: &str| format!("{}?sslmode={mode}", by_name());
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

#[tokio::test]
async fn database_that_has_had_tls_is_not_used_without() {
    let mut postgres = with_certificate().await;
    let database = postgres.database();
    let mut server = database.configure(Options::default()).start().await;
    guest(&server).await;

    postgres.stop();
    for (file, text) in [
        ("pg_hba.conf", "host all all all scram-sha-256\n"),
        ("postgresql.auto.conf", "ssl = off\n"),
    ] {
        std::fs::write(postgres.data().join(file), text).expect("write the file");
    }
    postgres.start_again().await;
    assert_ne!(create(&server).await.status, 200);
    server.kill9();
    server.start_again();
    server.wait_for_log("has had TLS, and now offers none").await;
    assert!(!server.wait_for_exit().await.success());

    server.set_env("DATABASE_URL", &format!("{}?sslmode=disable", database.url));
    server.restart().await;
    guest(&server).await;
}

/// Runs `openssl` in a directory. The arguments contain no spaces.
fn openssl(dir: &Path, args: &str) {
    let output = Command::new(program("openssl")).args(args.split(' ')).current_dir(dir).output();
    let output = output.expect("run openssl");
    assert!(output.status.success(), "{args}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Creates certificates as PostgreSQL's manual does. Before OpenSSL 3.2, those without extensions are of version 1.
fn create_manual_certificates(dir: &Path) {
    std::fs::write(dir.join("ca.ext"), "basicConstraints = critical,CA:true\n")
        .expect("access the file");
    std::fs::write(dir.join("leaf.ext"), "basicConstraints = CA:false\n").expect("access the file");
    let ec = "ec -pkeyopt ec_paramgen_curve:P-256";
    for (name, subject, key, issuer) in [
        ("root", "root", ec, "-signkey root.key -extfile ca.ext"),
        // It has the same name as the real root.
        ("other", "root", ec, "-signkey other.key -extfile ca.ext"),
        ("middle", "middle", ec, "-CA root.crt -CAkey root.key -extfile ca.ext"),
        ("leaf", "leaf", ec, "-CA root.crt -CAkey root.key -extfile leaf.ext"),
        ("direct", "localhost", "rsa:2048", "-CA root.crt -CAkey root.key"),
        ("chained", "localhost", ec, "-CA middle.crt -CAkey middle.key"),
        ("illicit", "localhost", ec, "-CA leaf.crt -CAkey leaf.key"),
        ("own", "localhost", ec, "-signkey own.key"),
        ("client", "client", ec, "-CA root.crt -CAkey root.key"),
    ] {
        let files = format!("-keyout {name}.key -out {name}.csr");
        openssl(dir, &format!("req -new -nodes -newkey {key} {files} -subj /CN={subject}"));
        let files = format!("-in {name}.csr -out {name}.crt");
        openssl(dir, &format!("x509 -req {files} -days 2 -set_serial 1 {issuer}"));
    }
}

/// Restarts the server with a chain of certificates, its own first, and a maximum TLS version.
async fn restart_with_chain(postgres: &mut Postgres, dir: &Path, chain: &[&str], version: &str) {
    postgres.stop();
    let data = postgres.data();
    let read = |name: &&str| {
        std::fs::read_to_string(dir.join(format!("{name}.crt"))).expect("access the file")
    };
    std::fs::write(data.join("server.crt"), chain.iter().map(read).collect::<String>())
        .expect("access the file");
    std::fs::copy(dir.join(format!("{}.key", chain[0])), data.join("server.key"))
        .expect("access the file");
    std::fs::copy(dir.join("root.crt"), data.join("root.crt")).expect("access the file");
    for name in ["server.crt", "server.key", "root.crt"] {
        chown_to_postgres(&data.join(name));
    }
    let conf = data.join("postgresql.conf");
    let text = std::fs::read_to_string(&conf).expect("access the file");
    let tls = format!("ssl = on\nssl_ca_file = 'root.crt'\nssl_max_protocol_version = '{version}'");
    std::fs::write(&conf, format!("{text}\n{tls}\n")).expect("access the file");
    postgres.start_again().await;
}

#[tokio::test]
async fn certificates_from_the_manual_work_and_no_fallback_is_silent() {
    const FALLBACK: &str = "connected to the database without TLS";
    let certificates = tempfile::tempdir().unwrap();
    let dir = certificates.path();
    create_manual_certificates(dir);
    let mut postgres = Postgres::start().await;
    let database = postgres.database();
    let options = |host: &str, query: &str| {
        let query = query.replace("DIR", &dir.display().to_string());
        let url = format!("{}?sslmode={query}", database.url.replace("127.0.0.1", host));
        database.take_over(Options::default()).env("DATABASE_URL", &url)
    };
    let accepts = async |query: &str| {
        let server = options("localhost", query).start().await;
        guest(&server).await;
        let ssl = "select bool_and(ssl) from pg_stat_ssl join pg_stat_activity using (pid) \
            where application_name = 'serverv2'";
        assert_eq!(database.sql(ssl), "t", "{query}");
        assert!(!server.has_logged(FALLBACK), "{query}");
    };
    let rejects = async |host: &str, query: &str, cause: &str| {
        let (code, text) = failed_start(options(host, query)).await;
        assert!(code == Some(1) && text.contains(cause), "{query}: {text}");
    };
    let falls_back = async |query: &str, cause: &str| {
        let server = options("localhost", query).start().await;
        server.wait_for_log(FALLBACK).await;
        server.wait_for_log(cause).await;
    };
    let verified = "verify-full&sslrootcert=DIR/root.crt";

    falls_back("prefer", "does not offer TLS").await;

    restart_with_chain(&mut postgres, dir, &["direct"], "TLSv1.3").await;
    accepts("prefer").await;
    accepts("require&channel_binding=require").await;
    accepts(&format!("{verified}&sslcert=DIR/client.crt&sslkey=DIR/client.key")).await;
    rejects("localhost", "require&sslcert=DIR/client.crt&sslkey=DIR/own.key", "not the key").await;
    rejects("127.0.0.1", verified, "CN=localhost").await;
    rejects("localhost", "verify-ca&sslrootcert=DIR/other.crt", "invalid peer certificate").await;
    falls_back("prefer&sslrootcert=DIR/other.crt", "invalid peer certificate").await;

    restart_with_chain(&mut postgres, dir, &["chained", "middle"], "TLSv1.2").await;
    accepts(verified).await;

    restart_with_chain(&mut postgres, dir, &["own"], "TLSv1.2").await;
    accepts("verify-full&sslrootcert=DIR/own.crt").await;
    rejects("localhost", verified, "no trusted CA").await;

    restart_with_chain(&mut postgres, dir, &["illicit", "leaf"], "TLSv1.3").await;
    rejects("localhost", verified, "invalid peer certificate").await;
}
