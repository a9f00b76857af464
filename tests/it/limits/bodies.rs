//! Tests of HTTP request limits: headers, bodies, list sizes and rates.

use std::io::Write;
use std::sync::Mutex;

use flate2::Compression;
use flate2::write::GzEncoder;
use futures::FutureExt;
use futures::future::join_all;
use hyper::StatusCode;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{Trials, most, poor, try_each};
use crate::harness::process::Options;
use crate::harness::{Answer, Http, Server, eventually};

const RENAME: &str = "/api/v1/auth/update-player-name";

pub(super) const TRIALS: Trials = &[
    ("Request line and headers", |server, most| heads(server, most).boxed()),
    ("Headers of a request", |server, most| headers(server, most).boxed()),
    ("Body of a request, compressed and decompressed", |server, most| bodies(server, most).boxed()),
    ("Total size of the bodies being read", |server, most| together(server, most).boxed()),
    ("`limit` of battle reports", |server, most| {
        lists(server, "/api/v1/battles?", most, r#""error":"Invalid limit""#).boxed()
    }),
    ("`limit` of a player search", |server, most| {
        lists(server, "/api/v1/players?search=x&", most, r#""error":"Invalid limit""#).boxed()
    }),
    ("`limit` of leaderboards and rated battles", |server, most| {
        let board = "/api/v1/elo/leaderboard/casual_standard_ruleset?";
        lists(server, board, most, r#""error":"Limit cannot exceed 100""#).boxed()
    }),
    ("`search`", |server, most| searches(server, most).boxed()),
];

pub(super) const RATES: Trials = &[
    ("Requests to `/auth` in 60 s", |server, most| {
        rates(server, "/api/v1/auth/check-player/x", most).boxed()
    }),
    ("Requests to `/email` in 60 s", |server, most| {
        rates(server, "/api/v1/email/check-binding/x", most).boxed()
    }),
    ("Requests to `/cluster/assign` in 60 s", |server, most| {
        rates(server, "/api/v1/cluster/assign", most).boxed()
    }),
];

#[tokio::test]
async fn requests_are_taken_up_to_their_limits_and_refused_beyond() {
    try_each(&poor(Options::default()).start().await, TRIALS).await;
}

#[tokio::test]
async fn one_address_may_ask_as_often_as_the_page_says() {
    let alone = Options::default().production().env("CLUSTER_ENABLED", "false");
    let server = poor(alone.env("BIND_HOST", "127.0.0.1")).start().await;
    for (what, trial) in RATES {
        trial(&server, most(what)).await;
    }
}

/// Sends raw request bytes and returns the response status, or `None` if the connection closed first.
async fn status(server: &Server, request: &[u8]) -> Option<u16> {
    let mut stream = TcpStream::connect(server.address()).await.expect("connect to the server");
    // The server may respond and close before it has read everything.
    let _ = stream.write_all(request).await;
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer).await;
    let status = answer.strip_prefix(b"HTTP/1.1 ")?.get(..3)?;
    std::str::from_utf8(status).ok()?.parse().ok()
}

async fn heads(server: &Server, most: usize) {
    let of = |bytes: usize| {
        let begin = "GET /health HTTP/1.1\r\nhost: x\r\nconnection: close\r\nx-long: ";
        format!("{begin}{}\r\n\r\n", "x".repeat(bytes - begin.len() - 4)).into_bytes()
    };
    assert_eq!(status(server, &of(most)).await, Some(200));
    assert!(matches!(status(server, &of(2 * most + 1)).await, Some(431) | None));
}

async fn headers(server: &Server, most: usize) {
    let of = |count: usize| {
        let others: String = (1..count).map(|number| format!("x-{number}: x\r\n")).collect();
        format!("GET /health HTTP/1.1\r\nconnection: close\r\n{others}\r\n").into_bytes()
    };
    assert_eq!(status(server, &of(most)).await, Some(200));
    assert_eq!(status(server, &of(most + 1)).await, Some(431));
}

fn of_length(bytes: usize) -> String {
    let (begin, end) = (r#"{"playerId":""#, r#""}"#);
    format!("{begin}{}{end}", "x".repeat(bytes - begin.len() - end.len()))
}

/// Asserts that the body was read, which results in a player-not-found error.
fn assert_read(answer: &Answer) {
    answer.assert_error(404, "PLAYER_NOT_FOUND", None);
}

async fn bodies(server: &Server, most: usize) {
    assert_read(&Http::put(server, RENAME).text(of_length(most)).send().await);
    // The headers alone are enough for a rejection.
    assert_eq!(status(server, head(most + 1).as_bytes()).await, Some(413));
    assert_read(&packed(server, most).await);
    packed(server, most + 1).await.assert_error(413, "PAYLOAD_TOO_LARGE", None);
}

/// Sends a gzip body that decompresses to this size and arrives in one piece.
async fn packed(server: &Server, bytes: usize) -> Answer {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(of_length(bytes).as_bytes()).expect("writing to memory cannot fail");
    let packed = encoder.finish().expect("writing to memory cannot fail");
    Http::put(server, RENAME).header("content-encoding", "gzip").text(packed).send().await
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

async fn together(server: &Server, most: usize) {
    const EACH: usize = 8 << 20;
    let ask = || packed(server, EACH);
    let others = join_all((1..most / EACH).map(|_| unfinished(server, EACH))).await;
    assert_read(&ask().await);
    // Of two concurrent requests, either may be the one that exceeds the budget.
    let waiting = Mutex::new(others);
    let beside_one_more = || async {
        let one_more = unfinished(server, EACH).await;
        waiting.lock().expect("the lock is not poisoned").push(one_more);
        ask().await.status
    };
    let is_refused = |status: &StatusCode| *status == StatusCode::SERVICE_UNAVAILABLE;
    eventually("refusal", beside_one_more, is_refused).await;
    assert_read(&Http::put(server, RENAME).text(of_length(4 << 10)).send().await);
    drop(waiting);
    let again = || async { ask().await.status };
    eventually("room", again, |status| *status == StatusCode::NOT_FOUND).await;
}

async fn lists(server: &Server, path: &str, most: usize, refusal: &str) {
    let ask = |limit| Http::get(server, &format!("{path}limit={limit}")).send();
    assert_eq!(ask(most).await.status, 200);
    let refused = ask(most + 1).await;
    assert_eq!(refused.status, 400);
    assert!(String::from_utf8_lossy(&refused.body).contains(refusal), "{refused:?}");
}

async fn searches(server: &Server, most: usize) {
    for bytes in [most, most + 1] {
        let path = format!("/api/v1/players?search={}", "x".repeat(bytes));
        let answer = Http::get(server, &path).send().await;
        assert_eq!((answer.status.as_u16(), &answer.json()["data"]), (200, &json!([])));
    }
}

async fn rates(server: &Server, path: &str, most: usize) {
    let asked = join_all((0..=most).map(|_| Http::get(server, path).send())).await;
    let refused: Vec<_> = asked.iter().filter(|answer| answer.status == 429).collect();
    assert_eq!(refused.len(), 1, "exactly one request must be rejected");
    refused[0].assert_error(429, "RATE_LIMIT_EXCEEDED", None);
    assert!(refused[0].json()["retryAfter"].is_u64());
}
