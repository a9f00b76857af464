//! Tests of HTTP request limits: headers, bodies, list sizes and rates.

use std::io::Write;
use std::sync::Mutex;

use flate2::Compression;
use flate2::write::GzEncoder;
use futures::future::join_all;
use futures::{FutureExt, StreamExt};
use hyper::StatusCode;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{LimitChecks, limit, run_checks, with_memory_limit};
use crate::harness::process::Options;
use crate::harness::{Http, HttpResponse, Server, eventually};

const RENAME: &str = "/api/v1/auth/update-player-name";

pub(super) const CHECKS: LimitChecks = &[
    ("Request line and headers", |server, max| heads(server, max).boxed()),
    ("Headers of a request", |server, max| headers(server, max).boxed()),
    ("Body of a request, compressed and decompressed", |server, max| bodies(server, max).boxed()),
    ("Total size of the bodies being read", |server, max| concurrent_bodies(server, max).boxed()),
    ("`limit` of battle reports", |server, max| {
        lists(server, "/api/v1/battles?", max, r#""error":"Invalid limit""#).boxed()
    }),
    ("`limit` of a player search", |server, max| {
        lists(server, "/api/v1/players?search=x&", max, r#""error":"Invalid limit""#).boxed()
    }),
    ("`limit` of leaderboards and rated battles", |server, max| {
        let board = "/api/v1/elo/leaderboard/casual_standard_ruleset?";
        lists(server, board, max, r#""error":"Limit cannot exceed 100""#).boxed()
    }),
    ("`search`", |server, max| searches(server, max).boxed()),
];

pub(super) const RATE_CHECKS: LimitChecks = &[
    ("Requests to `/auth` in 60 s", |server, max| {
        rates(server, "/api/v1/auth/check-player/x", max).boxed()
    }),
    ("Requests to `/email` in 60 s", |server, max| {
        rates(server, "/api/v1/email/check-binding/x", max).boxed()
    }),
    ("Requests to `/cluster/assign` in 60 s", |server, max| {
        rates(server, "/api/v1/cluster/assign", max).boxed()
    }),
];

#[tokio::test]
async fn requests_are_accepted_up_to_limits_and_rejected_above() {
    run_checks(&with_memory_limit(Options::default()).start().await, CHECKS).await;
}

#[tokio::test]
async fn rate_limits_per_ip_address_match_documentation() {
    let alone = Options::default().production().env("CLUSTER_ENABLED", "false");
    let server = with_memory_limit(alone.env("BIND_HOST", "127.0.0.1")).start().await;
    for (title, check) in RATE_CHECKS {
        check(&server, limit(title)).await;
    }
}

/// Sends raw request bytes and returns the response status, or `None` if the connection closed first.
async fn status(server: &Server, request: &[u8]) -> Option<u16> {
    let mut stream = TcpStream::connect(server.address()).await.expect("connect to the server");
    // The server may respond and close before it has read everything.
    let _ = stream.write_all(request).await;
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response).await;
    let status = response.strip_prefix(b"HTTP/1.1 ")?.get(..3)?;
    std::str::from_utf8(status).ok()?.parse().ok()
}

async fn heads(server: &Server, max: usize) {
    let request_with = |bytes: usize| {
        let prefix = "GET /health HTTP/1.1\r\nhost: x\r\nconnection: close\r\nx-long: ";
        format!("{prefix}{}\r\n\r\n", "x".repeat(bytes - prefix.len() - 4)).into_bytes()
    };
    assert_eq!(status(server, &request_with(max)).await, Some(200));
    assert!(matches!(status(server, &request_with(2 * max + 1)).await, Some(431) | None));
}

async fn headers(server: &Server, max: usize) {
    let request_with = |count: usize| {
        let others: String = (1..count).map(|number| format!("x-{number}: x\r\n")).collect();
        format!("GET /health HTTP/1.1\r\nconnection: close\r\n{others}\r\n").into_bytes()
    };
    assert_eq!(status(server, &request_with(max)).await, Some(200));
    assert_eq!(status(server, &request_with(max + 1)).await, Some(431));
}

fn body_of_length(bytes: usize) -> String {
    let (prefix, end) = (r#"{"playerId":""#, r#""}"#);
    format!("{prefix}{}{end}", "x".repeat(bytes - prefix.len() - end.len()))
}

/// Asserts that the body was read, which results in a player-not-found error.
fn assert_read(response: &HttpResponse) {
    response.assert_error(404, "PLAYER_NOT_FOUND", None);
}

async fn bodies(server: &Server, max: usize) {
    assert_read(&Http::put(server, RENAME).text(body_of_length(max)).send().await);
    // The headers alone are enough for a rejection.
    assert_eq!(status(server, head(max + 1).as_bytes()).await, Some(413));
    assert_read(&compressed(server, max).await);
    compressed(server, max + 1).await.assert_error(413, "PAYLOAD_TOO_LARGE", None);
}

/// Sends a gzip body that decompresses to this size and arrives in one piece.
async fn compressed(server: &Server, bytes: usize) -> HttpResponse {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(body_of_length(bytes).as_bytes()).expect("writing to memory cannot fail");
    let compressed = encoder.finish().expect("writing to memory cannot fail");
    Http::put(server, RENAME).header("content-encoding", "gzip").text(compressed).send().await
}

fn head(bytes: usize) -> String {
    format!(
        "PUT {RENAME} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-type: application/json\r\n\
         content-length: {bytes}\r\n\r\n"
    )
}

/// Sends a request with a body of this length, withholding the last byte.
async fn unfinished(server: &Server, bytes: usize) -> TcpStream {
    let mut stream = TcpStream::connect(server.address()).await.expect("connect to the server");
    stream.write_all(head(bytes).as_bytes()).await.expect("send the headers");
    // The server may reject the request before it has read everything.
    let _ = stream.write_all(&vec![b' '; bytes - 1]).await;
    stream
}

async fn concurrent_bodies(server: &Server, max: usize) {
    const EACH: usize = 8 << 20;
    let send = || compressed(server, EACH);
    let others = join_all((1..max / EACH).map(|_| unfinished(server, EACH))).await;
    assert_read(&send().await);
    // Of two concurrent requests, either may be the one that exceeds the budget.
    let waiting = Mutex::new(others);
    let send_with_one_more_pending = || async {
        let one_more = unfinished(server, EACH).await;
        waiting.lock().expect("the lock is not poisoned").push(one_more);
        send().await.status
    };
    let is_rejected = |status: &StatusCode| *status == StatusCode::SERVICE_UNAVAILABLE;
    eventually("refusal", send_with_one_more_pending, is_rejected).await;
    assert_read(&Http::put(server, RENAME).text(body_of_length(4 << 10)).send().await);
    drop(waiting);
    let again = || async { send().await.status };
    eventually("free capacity", again, |status| *status == StatusCode::NOT_FOUND).await;
}

async fn lists(server: &Server, path: &str, max: usize, expected_error: &str) {
    let send = |limit| Http::get(server, &format!("{path}limit={limit}")).send();
    assert_eq!(send(max).await.status, 200);
    let rejected = send(max + 1).await;
    assert_eq!(rejected.status, 400);
    assert!(String::from_utf8_lossy(&rejected.body).contains(expected_error), "{rejected:?}");
}

async fn searches(server: &Server, max: usize) {
    for bytes in [max, max + 1] {
        let path = format!("/api/v1/players?search={}", "x".repeat(bytes));
        let response = Http::get(server, &path).send().await;
        assert_eq!((response.status.as_u16(), &response.json()["data"]), (200, &json!([])));
    }
}

async fn rates(server: &Server, path: &str, max: usize) {
    let requests = futures::stream::iter(0..=max).map(|_| Http::get(server, path).send());
    let responses: Vec<HttpResponse> = requests.buffer_unordered(32).collect().await;
    let rejected: Vec<_> = responses.iter().filter(|response| response.status == 429).collect();
    assert_eq!(rejected.len(), 1, "exactly one request must be rejected");
    rejected[0].assert_error(429, "RATE_LIMIT_EXCEEDED", None);
    assert!(rejected[0].json()["retryAfter"].is_u64());
}
