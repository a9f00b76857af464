//! A fault-injecting TCP proxy in front of a server.
//!
//! Data sent while the proxy is partitioned is held, as on a network that drops packets: there is no error, and the
//! connection stays open. The proxy can also add latency, stall each connection after a number of bytes, redirect new
//! connections, silently drop the traffic of existing ones like a firewall, and reject clients like a full pooler.

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rand::RngExt as _;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

/// Maximum number of bytes per read.
const CHUNK_BYTES: usize = 64 * 1024;

/// The direction in which data flows.
#[derive(Clone, Copy)]
pub(super) enum Direction {
    ToServer,
    ToClient,
}

/// The proxy's current behaviour, and its counters.
#[derive(Default)]
pub(super) struct ProxyState {
    to: u16,
    /// Range of the one-way latency in milliseconds, sampled for each chunk.
    pub(super) latency_ms: Range<u64>,
    pub(super) is_partitioned: bool,
    /// Number of bytes after which a connection stalls, indexed by [`Direction`].
    pub(super) limits: [Option<usize>; 2],
    /// Number of times that a connection has reached its limit.
    pub(super) held: usize,
    /// Incremented to break the connections that are stalled at their limit.
    pub(super) break_epoch: usize,
    /// Incremented to blackhole all existing connections.
    blackhole_epoch: usize,
    /// Incremented to close all existing connections.
    close_epoch: usize,
    /// Response that new connections get instead of being forwarded.
    rejection: Option<Vec<u8>>,
    /// The next request that contains these bytes is forwarded, and its response is dropped.
    drop_response_to: Option<&'static [u8]>,
    open: usize,
}

impl ProxyState {
    fn latency(&self) -> Duration {
        let Range { start, end } = self.latency_ms;
        let ms = if start < end { rand::rng().random_range(start..end) } else { start };
        Duration::from_millis(ms)
    }
}

/// A fault-injecting TCP proxy. It stops when it is dropped.
pub(crate) struct FaultProxy {
    /// The port that the proxy listens on.
    pub(crate) port: u16,
    pub(super) address: String,
    pub(super) state: watch::Sender<ProxyState>,
    _listening: JoinSet<()>,
}

impl FaultProxy {
    /// Starts a proxy that forwards to the given port.
    pub(crate) async fn to(port: u16) -> Self {
        let state = watch::Sender::new(ProxyState { to: port, ..ProxyState::default() });
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let port = listener.local_addr().expect("the listener is bound").port();
        let (mut listening, shared) = (JoinSet::new(), state.clone());
        listening.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                let connection = Connection { state: shared.clone(), drops_response: false.into() };
                connections.spawn(async move {
                    connection.state.send_modify(|state| state.open += 1);
                    // Ignore errors: the connection would break in the same way without the proxy.
                    let _ = connection.forward(client).await;
                    connection.state.send_modify(|state| state.open -= 1);
                });
            }
        });
        Self { port, address: format!("127.0.0.1:{port}"), state, _listening: listening }
    }

    /// Forwards new connections to the given port.
    pub(crate) fn redirect_to(&self, port: u16) {
        self.state.send_modify(|state| state.to = port);
    }

    /// Delays all data, so that a round trip takes this long.
    pub(crate) fn set_round_trip_ms(&self, ms: u64) {
        self.state.send_modify(|state| state.latency_ms = ms / 2..ms / 2);
    }

    /// Makes new connections get this response to their first data, after which they are closed.
    pub(crate) fn reject_with(&self, rejection: Option<Vec<u8>>) {
        self.state.send_modify(|state| state.rejection = rejection);
    }

    /// Silently drops all traffic on the existing connections, as a firewall does when it loses their state. New
    /// connections work normally.
    pub(crate) fn blackhole_all(&self) {
        self.state.send_modify(|state| state.blackhole_epoch += 1);
    }

    /// Closes the existing connections.
    pub(crate) fn close_all(&self) {
        self.state.send_modify(|state| state.close_epoch += 1);
    }

    /// Forwards the next request that contains `pattern`, then closes its connection instead of returning the response.
    pub(crate) fn drop_next_response_to(&self, pattern: &'static [u8]) {
        self.state.send_modify(|state| state.drop_response_to = Some(pattern));
    }

    /// Returns whether the response selected by `drop_next_response_to` has been dropped.
    pub(crate) fn has_dropped_response(&self) -> bool {
        self.state.borrow().drop_response_to.is_none()
    }

    /// Returns the number of open connections.
    pub(crate) fn open(&self) -> usize {
        self.state.borrow().open
    }
}

/// A chunk of bytes and its delivery time. An empty chunk is the end of the stream.
type DelayedChunk = (Instant, Vec<u8>);

/// One connection through the proxy.
struct Connection {
    state: watch::Sender<ProxyState>,
    /// Whether the client has sent the request whose response must be dropped.
    drops_response: AtomicBool,
}

impl Connection {
    async fn forward(&self, mut client: TcpStream) -> io::Result<()> {
        let (rejection, close_epoch) = {
            let state = self.state.borrow();
            (state.rejection.clone(), state.close_epoch)
        };
        if let Some(rejection) = rejection {
            if client.read(&mut vec![0; CHUNK_BYTES]).await? > 0 {
                client.write_all(&rejection).await?;
            }
            return client.shutdown().await;
        }
        self.until(|state| !state.is_partitioned).await;
        // Connecting takes one round trip.
        let round_trip = 2 * self.state.borrow().latency();
        sleep(round_trip).await;
        let port = self.state.borrow().to;
        let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let blackhole_epoch = self.state.borrow().blackhole_epoch;
        let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
        tokio::select! {
            biased;
            () = self.until(|state| state.close_epoch > close_epoch) => return Ok(()),
            () = self.until(|state| state.blackhole_epoch > blackhole_epoch) => {}
            copied = self.copy(from_client, to_server, Direction::ToServer) => return copied,
            copied = self.copy(from_server, to_client, Direction::ToClient) => return copied,
        }
        // Nothing is copied any more, but both ends stay open.
        self.until(|state| state.close_epoch > close_epoch).await;
        Ok(())
    }

    async fn copy(&self, from: ReadHalf<'_>, to: WriteHalf<'_>, way: Direction) -> io::Result<()> {
        let (in_flight, arriving) = mpsc::channel(64);
        tokio::select! {
            read = self.read(from, in_flight, way) => read,
            written = write(arriving, to) => written,
        }
    }

    async fn read(
        &self,
        mut from: ReadHalf<'_>,
        in_flight: mpsc::Sender<DelayedChunk>,
        way: Direction,
    ) -> io::Result<()> {
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut total_bytes = 0;
        loop {
            let read = from.read(&mut buffer).await?;
            let chunk = buffer[..read].to_vec();
            if self.is_dropped_response(&chunk, way) {
                return Ok(());
            }
            total_bytes += read;
            self.wait_until_unblocked(way, total_bytes).await?;
            let arrives = Instant::now() + self.state.borrow().latency();
            if in_flight.send((arrives, chunk)).await.is_err() || read == 0 {
                // Leave it to the writer to finish, so that EOF is delivered after all data.
                return std::future::pending().await;
            }
        }
    }

    /// Watches for the request that `drop_response_to` selects, and returns whether this chunk is its response.
    fn is_dropped_response(&self, chunk: &[u8], way: Direction) -> bool {
        let Some(pattern) = self.state.borrow().drop_response_to else { return false };
        match way {
            Direction::ToServer if chunk.windows(pattern.len()).any(|it| it == pattern) => {
                self.drops_response.store(true, Ordering::Relaxed);
                false
            }
            Direction::ToClient if self.drops_response.load(Ordering::Relaxed) => {
                self.state.send_modify(|state| state.drop_response_to = None);
                true
            }
            _ => false,
        }
    }

    /// Waits until no partition or limit blocks a direction that has carried `total_bytes` bytes.
    async fn wait_until_unblocked(&self, way: Direction, total_bytes: usize) -> io::Result<()> {
        self.until(|state| !state.is_partitioned).await;
        let is_allowed =
            |state: &ProxyState| state.limits[way as usize].is_none_or(|max| total_bytes <= max);
        if is_allowed(&self.state.borrow()) {
            return Ok(());
        }
        let break_epoch = self.state.borrow().break_epoch;
        self.state.send_modify(|state| state.held += 1);
        self.until(|state| is_allowed(state) || state.break_epoch > break_epoch).await;
        let is_broken = self.state.borrow().break_epoch > break_epoch;
        if is_broken { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    async fn until(&self, condition: impl FnMut(&ProxyState) -> bool) {
        // Cannot fail: this connection owns a sender.
        let _ = self.state.subscribe().wait_for(condition).await;
    }
}

async fn write(
    mut arriving: mpsc::Receiver<DelayedChunk>,
    mut to: WriteHalf<'_>,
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
