//! Forwards the bytes of one connection, applying the conditions of the link in each direction.

use std::io;
use std::time::Duration;

use rand::RngExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::super::Link;
use super::ProxyState;

const CHUNK_BYTES: usize = 64 * 1024;
/// Maximum number of chunks in flight per direction. Beyond that the sender blocks, as with a full TCP window.
const CHUNKS_IN_FLIGHT_MAX: usize = 64;

/// A chunk's delivery time and bytes. An empty chunk marks the end of the stream.
type DelayedChunk = (Instant, Vec<u8>);

/// Forwards in both directions until either one ends.
pub(super) async fn forward(
    caller: TcpStream,
    callee: TcpStream,
    link: Link,
    net: &ProxyState,
) -> io::Result<()> {
    caller.set_nodelay(true)?;
    callee.set_nodelay(true)?;
    let (from_caller, to_caller) = caller.into_split();
    let (from_callee, to_callee) = callee.into_split();
    let reverse = Link { from: link.to, to: link.from };
    tokio::select! {
        outbound = copy(from_caller, to_callee, link, link, net) => outbound,
        inbound = copy(from_callee, to_caller, reverse, link, net) => inbound,
    }
}

async fn copy(
    from: OwnedReadHalf,
    to: OwnedWriteHalf,
    link: Link,
    call: Link,
    net: &ProxyState,
) -> io::Result<()> {
    let (sender, receiver) = mpsc::channel(CHUNKS_IN_FLIGHT_MAX);
    tokio::try_join!(read(from, sender, link, net), write(receiver, to, link, call, net))
        .map(|_| ())
}

async fn read(
    mut from: OwnedReadHalf,
    chunks: mpsc::Sender<DelayedChunk>,
    link: Link,
    net: &ProxyState,
) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK_BYTES];
    let mut due = Instant::now();
    loop {
        // Treat an error as the end of the stream, which is delayed like the data.
        let read = from.read(&mut buffer).await.unwrap_or_default();
        due = due.max(Instant::now() + sample_delay(link, net, read));
        if chunks.send((due, buffer[..read].to_vec())).await.is_err() || read == 0 {
            return Ok(());
        }
    }
}

fn sample_delay(link: Link, net: &ProxyState, bytes: usize) -> Duration {
    let condition = net.condition(link);
    if condition.delay.is_zero() && condition.jitter.is_zero() {
        return Duration::ZERO;
    }
    net.count_affected(link, bytes);
    condition.delay + condition.jitter.mul_f64(rand::rng().random())
}

async fn write(
    mut chunks: mpsc::Receiver<DelayedChunk>,
    mut to: OwnedWriteHalf,
    link: Link,
    call: Link,
    net: &ProxyState,
) -> io::Result<()> {
    while let Some((due, bytes)) = chunks.recv().await {
        tokio::time::sleep_until(due).await;
        net.wait_until_unblocked(link, call, bytes.len()).await;
        if bytes.is_empty() {
            break;
        }
        to.write_all(&bytes).await?;
        if let Some(rate) = net.condition(link).bytes_per_second {
            net.count_affected(link, bytes.len());
            tokio::time::sleep(Duration::from_secs_f64(bytes.len() as f64 / rate as f64)).await;
        }
    }
    Ok(())
}
