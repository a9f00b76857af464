//! Behind a proxy, a client can neither choose its IP address nor pass for the proxy. The test itself is the proxy.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::control::{run_cli, success_output};
use crate::harness::process::{Options, run_to_exit};
use crate::harness::{DEADLINE, Server};

const GUEST: &str = "POST /api/v1/auth/create-guest";
const HANDSHAKE: &str = "GET /socket.io/?EIO=4&transport=polling";
const PROXY_HEADER: &str = "PROXY TCP4 203.0.113.9 192.0.2.1 5000 443\r\n";

fn behind_proxy() -> Options {
    Server::with("TRUST_PROXY", "127.0.0.1")
}

/// Sends a request after `prefix`. Returns the response, which is empty if the server just closes the connection.
async fn send(server: &Server, prefix: &str, line: &str, headers: &[&str]) -> String {
    let headers =
        [headers, &["Host: localhost", "Content-Length: 0", "Connection: close"]].concat();
    let request = format!("{prefix}{line} HTTP/1.1\r\n{}\r\n\r\n", headers.join("\r\n"));
    let mut stream = TcpStream::connect(server.address()).await.expect("connect");
    stream.write_all(request.as_bytes()).await.expect("send the request");
    let mut response = Vec::new();
    // A reset also ends the response.
    let _ = timeout(DEADLINE, stream.read_to_end(&mut response)).await.expect("a response");
    String::from_utf8_lossy(&response).into_owned()
}

fn status(response: &str) -> &str {
    response.split(' ').nth(1).unwrap_or("closed")
}

async fn ban_network(server: &Server) {
    success_output(&run_cli(server, &["ban", "network", "203.0.113.0/24"]).await);
}

#[tokio::test]
async fn no_header_lifts_a_network_ban() {
    let server = behind_proxy().start().await;
    ban_network(&server).await;
    let (forwarded_for, real_ip) = ("X-Forwarded-For: 203.0.113.9", "X-Real-IP: 203.0.113.9");
    for (from_client, from_proxy, expected) in [
        ("X-Real-IP: 198.51.100.7", forwarded_for, "unclear"),
        ("x-real-ip: nonsense", forwarded_for, "unclear"),
        ("FORWARDED: for=198.51.100.7", forwarded_for, "unclear"),
        ("Forwarded: \"", forwarded_for, "unclear"),
        ("X-Forwarded-For: 198.51.100.7", real_ip, "unclear"),
        ("X-Forwarded-For: 127.0.0.1", real_ip, "BANNED"),
        ("X-Real-IP: 198.51.100.7", real_ip, "BANNED"),
        ("X-Forwarded-For: 198.51.100.7", forwarded_for, "BANNED"),
        ("Accept: */*", "X-Forwarded-For: é, 203.0.113.9", "BANNED"),
    ] {
        let response = send(&server, "", GUEST, &[from_client, from_proxy]).await;
        assert!(
            status(&response) == "403" && response.contains(expected),
            "{from_client}: {response}"
        );
    }
    let conflict = ["X-Real-IP: 198.51.100.7", forwarded_for];
    assert_eq!(status(&send(&server, "", HANDSHAKE, &conflict).await), "403");
    server.wait_for_log("client address is unclear").await;
    let agreeing = ["X-Real-IP: 198.51.100.7", "X-Forwarded-For: 198.51.100.7"];
    assert_eq!(status(&send(&server, "", GUEST, &agreeing).await), "200");
}

#[tokio::test]
async fn only_the_configured_header_is_used() {
    let options = behind_proxy().env("CLIENT_IP_HEADER", "X-Real-IP").env("PROXY_PROTOCOL", "off");
    let server = options.start().await;
    ban_network(&server).await;
    let banned = ["X-Forwarded-For: 198.51.100.7", "x-real-ip: 203.0.113.9"];
    assert!(send(&server, "", GUEST, &banned).await.contains("BANNED"));
    let allowed = ["X-Forwarded-For: 203.0.113.9", "Forwarded: \"", "X-REAL-IP: 198.51.100.7"];
    assert_eq!(status(&send(&server, "", GUEST, &allowed).await), "200");
    let response = send(&server, PROXY_HEADER, GUEST, &[]).await;
    assert!(["400", "closed"].contains(&status(&response)), "{response}");
}

#[tokio::test]
async fn client_in_a_proxy_header_must_use_tls() {
    let dir = tempfile::tempdir().unwrap();
    let certs = dir.path().join("certs").display().to_string();
    success_output(&run_to_exit(&["certs", "init", "--dir", &certs], &[]).await);
    success_output(&run_to_exit(&["certs", "node", "1", "--dir", &certs], &[]).await);
    let server = behind_proxy().env("TLS_CERTS", &format!("{certs}/node-1")).start().await;
    let claims = ["X-Forwarded-Proto: https", "X-Forwarded-For: 127.0.0.1"];
    for (line, expected) in [("GET /api-docs/", "308"), (GUEST, "403"), ("GET /health", "200")] {
        assert_eq!(status(&send(&server, PROXY_HEADER, line, &claims).await), expected, "{line}");
    }
    for prefix in ["", "PROXY UNKNOWN\r\n"] {
        assert_eq!(status(&send(&server, prefix, GUEST, &[]).await), "200", "{prefix:?}");
    }
}

#[tokio::test]
async fn proxy_header_can_be_required() {
    let server = behind_proxy().env("PROXY_PROTOCOL", "require").start().await;
    assert_eq!(status(&send(&server, PROXY_HEADER, GUEST, &[]).await), "200");
    assert_eq!(status(&send(&server, "", GUEST, &[]).await), "closed");
    server.wait_for_log("a proxy sent no PROXY header").await;

    let output = Server::with("PROXY_PROTOCOL", "require").run_to_exit().await;
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("TRUST_PROXY"));
}
