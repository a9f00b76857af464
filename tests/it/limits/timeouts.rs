//! Tests of timeouts for clients that stall.

use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::join_all;
use futures::{FutureExt, StreamExt};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{LimitChecks, limit, with_memory_limit};
use crate::harness::polling::PollingClient;
use crate::harness::process::Options;
use crate::harness::{DEADLINE, RawSocket, Server, guest, raw};

pub(super) const CHECKS: LimitChecks = &[
    ("Time for a body", |server, _| bodies(server).boxed()),
    ("Time from the open packet to `40`", |server, _| sessions(server).boxed()),
    ("Time for the upgrade to a WebSocket", |server, _| upgrades(server).boxed()),
];

/// Runs the checks concurrently, because each waits for its timeout.
#[tokio::test]
async fn stalled_clients_time_out() {
    let server = with_memory_limit(Options::default()).start().await;
    join_all(CHECKS.iter().map(|(title, check)| check(&server, limit(title)))).await;
}

async fn bodies(server: &Server) {
    let mut stream = TcpStream::connect(server.address()).await.expect("connect to the server");
    let head = "PUT /api/v1/auth/update-player-name HTTP/1.1\r\nhost: x\r\n\
        content-type: application/json\r\ncontent-length: 9\r\n\r\n{";
    stream.write_all(head.as_bytes()).await.expect("send the request");
    let mut response = vec![0; 12];
    let read = tokio::time::timeout(DEADLINE, stream.read_exact(&mut response)).await;
    read.expect("the server must time out the body").expect("read the response");
    assert_eq!(response, b"HTTP/1.1 408");
}

async fn sessions(server: &Server) {
    let mut silent = RawSocket::open(server, &guest(server).await).await;
    assert!(
        silent.is_disconnected_within(DEADLINE).await,
        "a socket that never joins must be disconnected"
    );
}

/// Opens a WebSocket that never completes the upgrade. It must be closed, and the polling session must continue.
async fn upgrades(server: &Server) {
    let polling =
        PollingClient::connect(server, &format!("playerId={}&", guest(server).await)).await;
    let query = format!("sid={}&", polling.session);
    let mut idle = raw::dial(server.address(), [127, 0, 0, 1].into(), &query).await;
    let is_closed = AtomicBool::new(false);
    let closing = async {
        while let Some(Ok(_)) = idle.next().await {}
        is_closed.store(true, Ordering::Relaxed);
    };
    // Keep polling, because abandoning a poll would end the session.
    let keep_alive = async {
        while !is_closed.load(Ordering::Relaxed) {
            polling.poll_until(r#"42["ping""#).await;
        }
    };
    let both = tokio::time::timeout(DEADLINE, async { tokio::join!(closing, keep_alive) });
    both.await.expect("the server must time out the upgrade");
    assert!(polling.post(&[r#"420["getServerState"]"#]).await, "the session must still be open");
    tokio::time::timeout(DEADLINE, polling.poll_until("430[")).await.expect("an ack");
}
