//! Network links between nodes that tests can partition, implemented as one TCP proxy per direction.
//!
//! Data sent over a partitioned link is held, as on a network that drops packets: there is no error, and the connection
//! stays open. It is delivered once the link is healed. A link can also stall each connection after a number of bytes,
//! to interrupt a large transfer, and can add latency.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::time::Duration;

use rand::Rng as _;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

/// Timeout for waiting until a connection reaches its byte limit.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A directed link, as the indexes of the source and destination nodes.
type Link = (usize, usize);

/// The faults that are currently injected.
#[derive(Default)]
struct LinkFaults {
    /// Range of the one-way latency in milliseconds, sampled for each chunk.
    latency_ms: Range<u64>,
    partitioned: BTreeSet<Link>,
    /// Number of bytes after which a connection stalls, per link.
    limits: BTreeMap<Link, usize>,
    /// Number of times that a connection has reached its limit.
    held: usize,
    /// Incremented to break the connections that are stalled at their limit.
    break_epoch: usize,
    /// Incremented to blackhole all existing connections.
    blackhole_epoch: usize,
}

impl LinkFaults {
    fn latency(&self) -> Duration {
        let Range { start, end } = self.latency_ms;
        let ms = if start < end { rand::rng().random_range(start..end) } else { start };
        Duration::from_millis(ms)
    }

    fn limit(&self, link: Link) -> usize {
        self.limits.get(&link).copied().unwrap_or(usize::MAX)
    }
}

/// The links between a set of nodes. The proxies stop on drop.
pub(crate) struct Links {
    faults: watch::Sender<LinkFaults>,
    addresses: Vec<Vec<String>>,
    _proxies: JoinSet<()>,
}

impl Links {
    /// Creates links to nodes that will listen on the given ports.
    pub(crate) async fn to(ports: &[u16]) -> Self {
        let faults = watch::Sender::<LinkFaults>::default();
        let (mut addresses, mut proxies) = (Vec::new(), JoinSet::new());
        for from in 0..ports.len() {
            let mut addresses_from_node = Vec::new();
            for (to, port) in ports.iter().enumerate() {
                let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
                let address = listener.local_addr().expect("the listener is bound");
                addresses_from_node.push(address.to_string());
                proxies.spawn(proxy(listener, *port, (from, to), faults.clone()));
            }
            addresses.push(addresses_from_node);
        }
        Self { faults, addresses, _proxies: proxies }
    }

    /// Returns the address at which node `from` reaches node `to`.
    pub(crate) fn address(&self, from: usize, to: usize) -> &str {
        &self.addresses[from][to]
    }

    /// Sets the range of the one-way latency between nodes, in milliseconds.
    pub(crate) fn set_latency(&self, latency_ms: Range<u64>) {
        self.faults.send_modify(|faults| faults.latency_ms = latency_ms);
    }

    /// Partitions a node from all others.
    pub(crate) fn isolate(&self, node: usize) {
        self.faults.send_modify(|faults| {
            let others = 0..self.addresses.len();
            faults.partitioned.extend(others.flat_map(|other| [(node, other), (other, node)]));
        });
    }

    /// Removes all partitions and byte limits.
    pub(crate) fn heal(&self) {
        self.faults.send_modify(|faults| {
            faults.partitioned.clear();
            faults.limits.clear();
        });
    }

    /// Stalls each connection to `node` once it has sent `bytes` bytes.
    pub(crate) fn hold_after(&self, bytes: usize, node: usize) {
        self.faults.send_modify(|faults| {
            let limits = (0..self.addresses.len()).map(|from| ((from, node), bytes));
            faults.limits.extend(limits);
        });
    }

    /// Waits until connections have reached their limit `times` times in total.
    pub(crate) async fn held(&self, times: usize) {
        let mut faults = self.faults.subscribe();
        let held = faults.wait_for(|faults| faults.held >= times);
        let held = tokio::time::timeout(TIMEOUT, held).await.map(drop);
        let seen = self.faults.borrow().held;
        assert!(held.is_ok(), "{seen} of {times} connections have reached their limit");
    }

    /// Silently drops all traffic on the existing connections, as a firewall does when it loses their state. New
    /// connections work normally.
    pub(crate) fn blackhole_connections(&self) {
        self.faults.send_modify(|faults| faults.blackhole_epoch += 1);
    }

    /// Breaks the connections that are stalled at their limit. Both ends see them close.
    pub(crate) fn break_held(&self) {
        self.faults.send_modify(|faults| faults.break_epoch += 1);
    }
}

async fn proxy(listener: TcpListener, port: u16, link: Link, faults: watch::Sender<LinkFaults>) {
    let mut connections = JoinSet::new();
    while let Ok((caller, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        let faults = faults.clone();
        // Ignore errors: the connection would break in the same way without the proxy.
        connections.spawn(async move { drop(forward(caller, port, link, faults).await) });
    }
}

async fn forward(
    caller: TcpStream,
    port: u16,
    link: Link,
    faults: watch::Sender<LinkFaults>,
) -> io::Result<()> {
    wait_until_unblocked(&faults, link, 0).await?;
    // Connecting takes one round trip.
    let (outbound, inbound) = (faults.borrow().latency(), faults.borrow().latency());
    sleep(outbound + inbound).await;
    let callee = TcpStream::connect(("127.0.0.1", port)).await?;
    caller.set_nodelay(true)?;
    callee.set_nodelay(true)?;
    let (from_caller, to_caller) = caller.into_split();
    let (from_callee, to_callee) = callee.into_split();
    let forwarding = async {
        tokio::select! {
            outbound = copy(from_caller, to_callee, link, &faults) => outbound,
            inbound = copy(from_callee, to_caller, (link.1, link.0), &faults) => inbound,
        }
    };
    tokio::pin!(forwarding);
    let mut seen = faults.subscribe();
    let blackhole_epoch = seen.borrow().blackhole_epoch;
    let blackholed = async {
        drop(seen.wait_for(|faults| faults.blackhole_epoch > blackhole_epoch).await);
        // Both ends stay open.
        std::future::pending::<()>().await;
    };
    tokio::select! {
        result = &mut forwarding => result,
        () = blackholed => Ok(()),
    }
}

async fn copy(
    from: OwnedReadHalf,
    to: OwnedWriteHalf,
    link: Link,
    faults: &watch::Sender<LinkFaults>,
) -> io::Result<()> {
    let (in_flight, arriving) = mpsc::channel(64);
    tokio::select! {
        read = read(from, in_flight, link, faults) => read,
        written = write(arriving, to) => written,
    }
}

/// A chunk of bytes and its delivery time.
type DelayedChunk = (Instant, Vec<u8>);

async fn write(
    mut arriving: mpsc::Receiver<DelayedChunk>,
    mut to: OwnedWriteHalf,
) -> io::Result<()> {
    while let Some((due, chunk)) = arriving.recv().await {
        sleep_until(due).await;
        if chunk.is_empty() {
            return Ok(());
        }
        to.write_all(&chunk).await?;
    }
    std::future::pending().await
}

async fn read(
    mut from: OwnedReadHalf,
    in_flight: mpsc::Sender<DelayedChunk>,
    link: Link,
    faults: &watch::Sender<LinkFaults>,
) -> io::Result<()> {
    let mut chunk = vec![0; 64 * 1024];
    let mut total_bytes = 0;
    loop {
        let read = from.read(&mut chunk).await?;
        total_bytes += read;
        wait_until_unblocked(faults, link, total_bytes).await?;
        let arrives = Instant::now() + faults.borrow().latency();
        if in_flight.send((arrives, chunk[..read].to_vec())).await.is_err() || read == 0 {
            // Leave it to the writer to finish, so that EOF is delivered after all data.
            return std::future::pending().await;
        }
    }
}

/// Waits until no partition or limit blocks a connection that has carried `total_bytes` bytes.
async fn wait_until_unblocked(
    faults: &watch::Sender<LinkFaults>,
    link: Link,
    total_bytes: usize,
) -> io::Result<()> {
    let mut seen = faults.subscribe();
    // Cannot fail: the sender outlives the proxies.
    let _ = seen.wait_for(|faults| !faults.partitioned.contains(&link)).await;
    let break_epoch = seen.borrow().break_epoch;
    if total_bytes <= seen.borrow().limit(link) {
        return Ok(());
    }
    faults.send_modify(|faults| faults.held += 1);
    let freed =
        seen.wait_for(|now| total_bytes <= now.limit(link) || now.break_epoch > break_epoch).await;
    let is_broken = freed.is_ok_and(|now| now.break_epoch > break_epoch);
    if is_broken { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
}
