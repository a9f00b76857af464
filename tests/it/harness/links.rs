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
const PATIENCE: Duration = Duration::from_secs(60);

/// A directed link, as the indexes of the source and destination nodes.
type Way = (usize, usize);

/// The faults that are currently injected.
#[derive(Default)]
struct Barriers {
    /// Range of the one-way latency in milliseconds, sampled for each chunk.
    length_ms: Range<u64>,
    cut: BTreeSet<Way>,
    /// Number of bytes after which a connection stalls, per link.
    limits: BTreeMap<Way, usize>,
    /// Number of times that a connection has reached its limit.
    held: usize,
    /// Incremented to break the connections that are stalled at their limit.
    breaks: usize,
    /// Incremented to blackhole all existing connections.
    losses: usize,
}

impl Barriers {
    fn length(&self) -> Duration {
        let Range { start, end } = self.length_ms;
        let ms = if start < end { rand::rng().random_range(start..end) } else { start };
        Duration::from_millis(ms)
    }

    fn limit(&self, way: Way) -> usize {
        self.limits.get(&way).copied().unwrap_or(usize::MAX)
    }
}

/// The links between a set of nodes. The proxies stop on drop.
pub(crate) struct Links {
    barriers: watch::Sender<Barriers>,
    addresses: Vec<Vec<String>>,
    _proxies: JoinSet<()>,
}

impl Links {
    /// Creates links to nodes that will listen on the given ports.
    pub(crate) async fn to(ports: &[u16]) -> Self {
        let barriers = watch::Sender::<Barriers>::default();
        let (mut addresses, mut proxies) = (Vec::new(), JoinSet::new());
        for from in 0..ports.len() {
            let mut seen_from_it = Vec::new();
            for (to, port) in ports.iter().enumerate() {
                let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
                let address = listener.local_addr().expect("the listener is bound");
                seen_from_it.push(address.to_string());
                proxies.spawn(proxy(listener, *port, (from, to), barriers.clone()));
            }
            addresses.push(seen_from_it);
        }
        Self { barriers, addresses, _proxies: proxies }
    }

    /// Returns the address at which node `from` reaches node `to`.
    pub(crate) fn address(&self, from: usize, to: usize) -> &str {
        &self.addresses[from][to]
    }

    /// Sets the range of the one-way latency between nodes, in milliseconds.
    pub(crate) fn stretch(&self, length_ms: Range<u64>) {
        self.barriers.send_modify(|barriers| barriers.length_ms = length_ms);
    }

    /// Partitions a node from all others.
    pub(crate) fn isolate(&self, node: usize) {
        self.barriers.send_modify(|barriers| {
            let others = 0..self.addresses.len();
            barriers.cut.extend(others.flat_map(|other| [(node, other), (other, node)]));
        });
    }

    /// Removes all partitions and byte limits.
    pub(crate) fn heal(&self) {
        self.barriers.send_modify(|barriers| {
            barriers.cut.clear();
            barriers.limits.clear();
        });
    }

    /// Stalls each connection to `node` once it has sent `bytes` bytes.
    pub(crate) fn hold_after(&self, bytes: usize, node: usize) {
        self.barriers.send_modify(|barriers| {
            let ways = (0..self.addresses.len()).map(|from| ((from, node), bytes));
            barriers.limits.extend(ways);
        });
    }

    /// Waits until connections have reached their limit `times` times in total.
    pub(crate) async fn held(&self, times: usize) {
        let mut barriers = self.barriers.subscribe();
        let held = barriers.wait_for(|barriers| barriers.held >= times);
        let held = tokio::time::timeout(PATIENCE, held).await.map(drop);
        let seen = self.barriers.borrow().held;
        assert!(held.is_ok(), "{seen} of {times} connections have reached their limit");
    }

    /// Silently drops all traffic on the existing connections, as a firewall does when it loses their state. New
    /// connections work normally.
    pub(crate) fn lose_connections(&self) {
        self.barriers.send_modify(|barriers| barriers.losses += 1);
    }

    /// Breaks the connections that are stalled at their limit. Both ends see them close.
    pub(crate) fn break_held(&self) {
        self.barriers.send_modify(|barriers| barriers.breaks += 1);
    }
}

async fn proxy(listener: TcpListener, port: u16, way: Way, barriers: watch::Sender<Barriers>) {
    let mut connections = JoinSet::new();
    while let Ok((caller, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        let barriers = barriers.clone();
        // Ignore errors: the connection would break in the same way without the proxy.
        connections.spawn(async move { drop(carry(caller, port, way, barriers).await) });
    }
}

async fn carry(
    caller: TcpStream,
    port: u16,
    way: Way,
    barriers: watch::Sender<Barriers>,
) -> io::Result<()> {
    pass(&barriers, way, 0).await?;
    // Connecting takes one round trip.
    let (there, back) = (barriers.borrow().length(), barriers.borrow().length());
    sleep(there + back).await;
    let callee = TcpStream::connect(("127.0.0.1", port)).await?;
    caller.set_nodelay(true)?;
    callee.set_nodelay(true)?;
    let (from_caller, to_caller) = caller.into_split();
    let (from_callee, to_callee) = callee.into_split();
    let carrying = async {
        tokio::select! {
            there = copy(from_caller, to_callee, way, &barriers) => there,
            back = copy(from_callee, to_caller, (way.1, way.0), &barriers) => back,
        }
    };
    tokio::pin!(carrying);
    let mut seen = barriers.subscribe();
    let losses = seen.borrow().losses;
    let lost = async {
        drop(seen.wait_for(|barriers| barriers.losses > losses).await);
        // Both ends stay open.
        std::future::pending::<()>().await;
    };
    tokio::select! {
        carried = &mut carrying => carried,
        () = lost => Ok(()),
    }
}

async fn copy(
    from: OwnedReadHalf,
    to: OwnedWriteHalf,
    way: Way,
    barriers: &watch::Sender<Barriers>,
) -> io::Result<()> {
    let (on_the_way, arriving) = mpsc::channel(64);
    tokio::select! {
        read = read(from, on_the_way, way, barriers) => read,
        written = write(arriving, to) => written,
    }
}

/// A chunk of bytes and its delivery time.
type Piece = (Instant, Vec<u8>);

async fn write(mut arriving: mpsc::Receiver<Piece>, mut to: OwnedWriteHalf) -> io::Result<()> {
    while let Some((at, piece)) = arriving.recv().await {
        sleep_until(at).await;
        if piece.is_empty() {
            return Ok(());
        }
        to.write_all(&piece).await?;
    }
    std::future::pending().await
}

async fn read(
    mut from: OwnedReadHalf,
    on_the_way: mpsc::Sender<Piece>,
    way: Way,
    barriers: &watch::Sender<Barriers>,
) -> io::Result<()> {
    let mut piece = vec![0; 64 * 1024];
    let mut carried = 0;
    loop {
        let read = from.read(&mut piece).await?;
        carried += read;
        pass(barriers, way, carried).await?;
        let arrives = Instant::now() + barriers.borrow().length();
        if on_the_way.send((arrives, piece[..read].to_vec())).await.is_err() || read == 0 {
            // Leave it to the writer to finish, so that EOF is delivered after all data.
            return std::future::pending().await;
        }
    }
}

/// Waits until no partition or limit blocks a connection that has carried `carried` bytes.
async fn pass(barriers: &watch::Sender<Barriers>, way: Way, carried: usize) -> io::Result<()> {
    let mut seen = barriers.subscribe();
    // Cannot fail: the sender outlives the proxies.
    let _ = seen.wait_for(|barriers| !barriers.cut.contains(&way)).await;
    let breaks = seen.borrow().breaks;
    if carried <= seen.borrow().limit(way) {
        return Ok(());
    }
    barriers.send_modify(|barriers| barriers.held += 1);
    let freed = seen.wait_for(|now| carried <= now.limit(way) || now.breaks > breaks).await;
    let is_broken = freed.is_ok_and(|now| now.breaks > breaks);
    if is_broken { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
}
