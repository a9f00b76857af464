//! Accepted connections: limits their number, and lets other tasks close them.
//!
//! A WebSocket lives on inside a library long after its request has completed, so it can only be ended through its
//! stream. [`ClosableStream`] is that stream. [`Connection`] is its handle, which is stored in the extensions of each
//! request received on it. [`LocalConnections`] counts the connections, refuses those above the limit, and closes all
//! of them at shutdown. A stream closes itself if a write makes no progress for [`WRITE_TIMEOUT`], or if its client is
//! idle for too long ([`idle`]).

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use axum::http::HeaderMap;
use axum::http::request::Parts;
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::watch;

pub mod accept;
mod bodies;
pub mod buffers;
pub mod client;
pub mod idle;
mod stream;

pub use accept::{AcceptConfig, AcceptedStream};
use idle::IdleTimer;
pub use idle::enable_keepalive;
pub use stream::ClosableStream;

/// Timeout for a write that makes no progress.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(15);
/// What the kernel holds for one connection beyond the data in flight. The rest waits in [`buffers`] that are counted.
const KERNEL_UNSENT_BYTES: u32 = 64 * 1024;

/// Sets the socket options of an accepted connection.
pub fn set_options(stream: &TcpStream) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    enable_keepalive(stream)?;
    serverv2_platform::net::limit_unsent(stream, KERNEL_UNSENT_BYTES)
}

/// Handle to an accepted connection. Clones refer to the same connection.
#[derive(Clone)]
pub struct Connection(Arc<ConnectionState>);

struct ConnectionState {
    peer: SocketAddr,
    /// The client's socket address, as reported by a proxy.
    client: OnceLock<SocketAddr>,
    /// Whether the connection counts towards its IP address's limit.
    is_counted: AtomicBool,
    registry: Weak<LocalConnections>,
    number: u64,
    /// The Socket.IO session that was upgraded onto this connection from another.
    upgraded_session: OnceLock<String>,
    idle_timer: IdleTimer,
    closed: AtomicBool,
    // Different tasks read and write a stream, and both must be woken when it is closed.
    reader: AtomicWaker,
    writer: AtomicWaker,
}

impl Connection {
    fn new(peer: SocketAddr, registry: &Arc<LocalConnections>, number: u64) -> Self {
        Self(Arc::new(ConnectionState {
            peer,
            client: OnceLock::new(),
            is_counted: AtomicBool::new(false),
            registry: Arc::downgrade(registry),
            number,
            upgraded_session: OnceLock::new(),
            idle_timer: IdleTimer::new(registry.idle),
            closed: AtomicBool::new(false),
            reader: AtomicWaker::new(),
            writer: AtomicWaker::new(),
        }))
    }

    /// Returns the connection on which a request arrived, or `None` if there is none (in tests).
    pub fn from_request(request: &Parts) -> Option<Self> {
        request.extensions.get().cloned()
    }

    /// Returns the client's IP address as seen by this process. Behind an HTTP proxy, it is the proxy's.
    pub fn address(&self) -> IpAddr {
        // A dual-stack socket may report an IPv4 client as ::ffff:a.b.c.d.
        self.peer().ip().to_canonical()
    }

    /// Returns the client's socket address.
    pub fn peer(&self) -> SocketAddr {
        self.0.client.get().copied().unwrap_or(self.0.peer)
    }

    /// Records the client on whose behalf a proxy has connected. Call it once, before anything else.
    fn set_client(&self, client: SocketAddr) {
        let _ = self.0.client.set(client);
    }

    /// Closes the transport: reads and writes fail, and their owner drops the stream. Has no effect if it is already
    /// closed.
    pub fn close(&self) {
        self.0.closed.store(true, Ordering::Release);
        self.0.reader.wake();
        self.0.writer.wake();
    }

    /// Records that a session started on another connection now uses this one. Only the first call has an effect,
    /// because a WebSocket carries a single session.
    pub(crate) fn adopt_session(&self, session: &str) {
        if let Some(registry) = self.0.registry.upgrade()
            && self.0.upgraded_session.set(session.to_owned()).is_ok()
        {
            registry.open.lock().upgraded.insert((session.to_owned(), self.0.number), self.clone());
        }
    }

    /// Closes the connections to which this session was upgraded.
    pub(crate) fn close_upgraded(&self, session: &str) {
        let Some(registry) = self.0.registry.upgrade() else { return };
        let first = (session.to_owned(), 0);
        let open = registry.open.lock();
        let all = open.upgraded.range(first..).take_while(|((id, _), _)| id == session);
        all.for_each(|(_, connection)| connection.close());
    }

    /// Marks the start of a request. Its handler decides how long it may take.
    pub fn start_request(&self, headers: &HeaderMap) {
        self.0.idle_timer.on_request(headers);
    }

    /// Marks the end of a request, after which the connection is idle. Not called for an upgrade.
    pub fn finish_request(&self) {
        self.0.idle_timer.on_response();
        // Wake the reader so that it recomputes its deadline.
        self.0.reader.wake();
    }

    fn is_closed(&self) -> bool {
        self.0.closed.load(Ordering::Acquire)
    }
}

/// All open connections of this process.
pub struct LocalConnections {
    // A lock instead of a channel, because opening and closing are short and rare, and must take effect immediately.
    open: Mutex<OpenConnections>,
    count: watch::Sender<usize>,
    max: usize,
    /// Idle timeout, if configured.
    idle: Option<Duration>,
    write_timeout: Duration,
    refused: AtomicU64,
    stalled: AtomicU64,
    accept_config: OnceLock<AcceptConfig>,
}

#[derive(Default)]
struct OpenConnections {
    next: u64,
    connections: BTreeMap<u64, Connection>,
    /// Number of counted connections per IP address.
    by_address: HashMap<IpAddr, usize>,
    /// Connections that carry a session started on another connection.
    upgraded: BTreeMap<(String, u64), Connection>,
}

impl LocalConnections {
    /// Creates an empty set that allows `max` connections. Without an `idle` timeout, a default suited to each client
    /// applies.
    pub fn new(max: usize, idle: Option<Duration>) -> Arc<Self> {
        Self::with_write_timeout(max, idle, WRITE_TIMEOUT)
    }

    /// Like `new`, with a custom write timeout.
    pub fn with_write_timeout(
        max: usize,
        idle: Option<Duration>,
        write_timeout: Duration,
    ) -> Arc<Self> {
        let count = watch::Sender::new(0);
        Arc::new(Self {
            open: Mutex::default(),
            count,
            max,
            idle,
            write_timeout,
            refused: AtomicU64::new(0),
            stalled: AtomicU64::new(0),
            accept_config: OnceLock::new(),
        })
    }

    /// Sets how connections are accepted. Call it once, before the first connection.
    pub fn set_accept_config(&self, accept_config: AcceptConfig) {
        let _ = self.accept_config.set(accept_config);
    }

    /// Returns the TLS and proxy configuration, or `None` for plain HTTP.
    pub fn accept_config(&self) -> Option<&AcceptConfig> {
        self.accept_config.get().filter(|it| it.tls.is_some() || !it.proxies.networks.is_empty())
    }

    /// Wraps an accepted stream, or drops and thereby closes it if the limit is reached.
    pub fn admit<S>(self: &Arc<Self>, stream: S, peer: SocketAddr) -> Option<ClosableStream<S>> {
        let mut open = self.open.lock();
        if open.connections.len() >= self.max {
            self.refused.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        let number = open.next;
        open.next += 1;
        let connection = Connection::new(peer, self, number);
        open.connections.insert(number, connection.clone());
        self.count.send_replace(open.connections.len());
        let permit = ConnectionPermit { connections: self.clone(), number };
        Some(ClosableStream::new(stream, connection, permit))
    }

    /// Counts a connection towards its IP address's limit. Returns `false` if the limit is reached. Call it once, when
    /// the client's address is known.
    pub fn try_count_address(&self, connection: &Connection) -> bool {
        let max = self.accept_config.get().map_or(0, |accept_config| accept_config.per_address);
        if max == 0
            || self.accept_config().is_some_and(|accept_config| accept_config.is_proxy(connection))
        {
            return true;
        }
        let address = client::limit_key(connection.address());
        let mut open = self.open.lock();
        let count = open.by_address.entry(address).or_default();
        if *count >= max {
            self.refused.fetch_add(1, Ordering::Relaxed);
            return false;
        }
        *count += 1;
        connection.0.is_counted.store(true, Ordering::Relaxed);
        true
    }

    /// Returns the maximum number of connections.
    pub fn max(&self) -> usize {
        self.max
    }

    /// Returns the number of open connections.
    pub fn count(&self) -> usize {
        *self.count.borrow()
    }

    /// Returns the number of connections refused because a limit was reached.
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// Returns the number of connections closed because their client stopped reading.
    pub fn stalled(&self) -> u64 {
        self.stalled.load(Ordering::Relaxed)
    }

    /// Closes every open connection.
    pub fn close_all(&self) {
        let open: Vec<Connection> = self.open.lock().connections.values().cloned().collect();
        for connection in open {
            connection.close();
        }
    }

    /// Waits until no connection is open.
    pub async fn all_closed(&self) {
        let mut count = self.count.subscribe();
        // The sender is owned by `self`, so this cannot fail.
        let _ = count.wait_for(|count| *count == 0).await;
    }
}

/// Permit for one open connection, released when its stream is dropped.
struct ConnectionPermit {
    connections: Arc<LocalConnections>,
    number: u64,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut open = self.connections.open.lock();
        if let Some(connection) = open.connections.remove(&self.number) {
            if let Some(session) = connection.0.upgraded_session.get() {
                open.upgraded.remove(&(session.clone(), self.number));
            }
            if connection.0.is_counted.load(Ordering::Relaxed)
                && let Entry::Occupied(mut count) =
                    open.by_address.entry(client::limit_key(connection.address()))
            {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
        self.connections.count.send_replace(open.connections.len());
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    fn peer() -> SocketAddr {
        "[::ffff:10.1.2.3]:4000".parse().unwrap()
    }

    #[tokio::test]
    async fn close_wakes_a_blocked_reader_and_fails_the_next_write() {
        let connections = LocalConnections::new(1, None);
        let (server_end, mut client_end) = duplex(64);
        let mut stream = connections.admit(server_end, peer()).unwrap();
        let handle = stream.connection().clone();
        client_end.write_all(b"x").await.unwrap();
        assert_eq!(stream.read_u8().await.unwrap(), b'x');

        let reader = tokio::spawn(async move {
            let read = stream.read_u8().await;
            (read, stream.write_all(b"y").await)
        });
        handle.close();
        let (read, written) = reader.await.unwrap();
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        assert_eq!(written.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        connections.all_closed().await;
    }

    #[test]
    fn connection_above_limit_is_refused_until_another_closes() {
        let connections = LocalConnections::new(1, None);
        let first = connections.admit((), peer());
        assert!(first.is_some());
        assert!(connections.admit((), peer()).is_none());
        drop(first);
        assert_eq!(connections.count(), 0);
        assert!(connections.admit((), peer()).is_some());
    }

    #[tokio::test]
    async fn client_that_stops_reading_is_disconnected() {
        let connections = LocalConnections::with_write_timeout(1, None, Duration::from_millis(20));
        let (server_end, _never_read) = duplex(64);
        let mut stream = connections.admit(server_end, peer()).unwrap();
        let handle = stream.connection().clone();
        stream.write_all(&[0; 64]).await.unwrap();
        let error = stream.write_u8(0).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(handle.is_closed(), "the reader is notified");
    }

    #[test]
    fn upgraded_session_is_closed_on_its_new_connection() {
        let connections = LocalConnections::new(3, None);
        let [first, second, other] = [(); 3].map(|()| connections.admit((), peer()).unwrap());
        second.connection().adopt_session("session");
        other.connection().adopt_session("session of another");
        first.connection().close_upgraded("session");
        let closed_flags = [&first, &second, &other].map(|stream| stream.connection().is_closed());
        assert_eq!(closed_flags, [false, true, false]);
        drop((first, second, other));
        assert!(connections.open.lock().upgraded.is_empty());
    }

    #[test]
    fn ipv4_mapped_address_is_canonicalised() {
        let connection = Connection::new(peer(), &LocalConnections::new(1, None), 0);
        assert_eq!(connection.address().to_string(), "10.1.2.3");
    }
}
