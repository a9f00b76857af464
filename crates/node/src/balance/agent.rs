//! HAProxy agent check: answers each connection with one line that reports this node's capacity.
//!
//! | Node state | Line | Effect in HAProxy |
//! |---|---|---|
//! | serving | `ready up 75%` | uses 75 % of the node's `weight` |
//! | full | `ready up 0%` | sends no new clients |
//! | starting, or without a quorum for longer than an election | `down #unhealthy` | sends no traffic |
//! | stopping or removed | `drain` | sends no new clients, and keeps existing connections |
//!
//! HAProxy keeps each state until it is overridden, so the line always has all keywords: `ready` cancels `drain`, and
//! `up` cancels `down`. Input from the client is discarded. At most [`CHECKS_MAX`] checks are served concurrently, each
//! for at most [`TIMEOUT`]. Further connections are closed.

use std::sync::Arc;
use std::time::Duration;

use serverv2_gateway::health::{Health, NodeCondition};
use serverv2_raft::log_limited;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tracing::{debug, info};

/// Maximum number of concurrent checks.
pub const CHECKS_MAX: usize = 64;
/// Timeout for one check.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of bytes read and discarded from a client. HAProxy's `agent-send` is at most one line.
pub const DISCARD_BYTES_MAX: u64 = 1_024;
/// Delay after a failed accept, which usually means that file descriptors have run out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Returns the agent check line for a condition. `None` means that the node is still starting.
pub fn line(condition: Option<NodeCondition>) -> String {
    match condition {
        Some(it) if it.health == Health::Healthy => format!("ready up {}%\n", it.spare_percent()),
        Some(it) if it.health == Health::Stopping => "drain\n".to_owned(),
        // HAProxy ends a word only at a blank or a comma.
        Some(_) | None => format!("down #{}\n", Health::Unhealthy.name()),
    }
}

/// Serves agent checks until the future is dropped.
pub async fn serve(listener: TcpListener, line: impl Fn() -> String) {
    let permits = Arc::new(Semaphore::new(CHECKS_MAX));
    match listener.local_addr() {
        Ok(address) => info!(%address, "listening for HAProxy agent checks"),
        Err(error) => debug!(%error, "cannot get the address of the agent check listener"),
    }
    loop {
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                log_limited!(warn, error; %error, "failed to accept an agent check");
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        let Ok(permit) = permits.clone().try_acquire_owned() else {
            debug!(%from, "too many concurrent agent checks; closing the connection");
            continue;
        };
        let line = line();
        tokio::spawn(async move {
            let _permit = permit;
            if !matches!(timeout(TIMEOUT, respond(stream, &line)).await, Ok(Ok(()))) {
                debug!(%from, "failed to respond to an agent check");
            }
        });
    }
}

async fn respond(mut stream: TcpStream, line: &str) -> std::io::Result<()> {
    stream.write_all(line.as_bytes()).await?;
    stream.shutdown().await?;
    // Closing a connection with unread data resets it, and the client could lose the line.
    let mut rest = stream.take(DISCARD_BYTES_MAX);
    tokio::io::copy(&mut rest, &mut tokio::io::sink()).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;
    use crate::balance::testing::healthy_node;

    #[test]
    fn line_matches_node_condition() {
        let with_health = |health| NodeCondition { health, ..healthy_node(25, 0.0) };
        for (condition, response) in [
            (Some(healthy_node(25, 0.0)), "ready up 75%\n"),
            (Some(healthy_node(25, 90.0)), "ready up 10%\n"),
            (Some(healthy_node(100, 0.0)), "ready up 0%\n"),
            (Some(with_health(Health::Unhealthy)), "down #unhealthy\n"),
            (Some(with_health(Health::Stopping)), "drain\n"),
            (None, "down #unhealthy\n"),
        ] {
            assert_eq!(line(condition), response, "{condition:?}");
        }
    }

    async fn response(stream: &mut TcpStream) -> String {
        let mut text = String::new();
        stream.read_to_string(&mut text).await.unwrap();
        text
    }

    #[tokio::test]
    async fn idle_connections_release_permits_after_timeout() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = tokio::spawn(serve(listener, || "drain\n".to_owned()));
        let mut held = Vec::new();
        for _ in 0..CHECKS_MAX {
            let mut stream = TcpStream::connect(address).await.unwrap();
            assert_eq!(
                response(&mut stream).await,
                "drain\n",
                "the line is sent regardless of input"
            );
            held.push(stream);
        }
        let mut one_more = TcpStream::connect(address).await.unwrap();
        assert_eq!(response(&mut one_more).await, "", "the connection limit is reached");
        let served = async {
            loop {
                let mut stream = TcpStream::connect(address).await.unwrap();
                if response(&mut stream).await == "drain\n" {
                    return;
                }
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(10 * TIMEOUT, served).await.expect("permits are released after the timeout");
        serving.abort();
    }

    #[tokio::test]
    async fn client_input_is_discarded_and_line_is_sent() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = tokio::spawn(serve(listener, || line(None)));
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"node-1\n").await.unwrap();
        assert_eq!(response(&mut stream).await, "down #unhealthy\n");
        serving.abort();
    }
}
