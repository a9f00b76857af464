//! Accepted connections: limits their number, and lets other tasks close them.
//!
//! A WebSocket lives on inside a library long after its request has completed, so it can only be ended through its
//! stream. [`CutStream`] is that stream. [`Connection`] is its handle, which is stored in the extensions of each
//! request received on it. [`LocalConnections`] counts the connections, refuses those above the limit, and closes all
//! of them at shutdown. A stream closes itself if a write makes no progress for [`WRITE_PATIENCE`], or if its client is
//! idle for too long ([`silence`]).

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
use tokio::sync::watch;

pub mod client;
pub mod entrance;
pub mod silence;
mod stream;

pub use entrance::{Entered, Entrance};
use silence::Silence;
pub use silence::watch;
pub use stream::CutStream;

/// Timeout for a write that makes no progress.
pub const WRITE_PATIENCE: Duration = Duration::from_secs(15);

/// Handle to an accepted connection. Clones refer to the same connection.
#[derive(Clone)]
pub struct Connection(Arc<Shared>);

struct Shared {
    peer: SocketAddr,
    /// The client's socket address, as reported by a proxy.
    client: OnceLock<SocketAddr>,
    /// Whether the connection counts towards its IP address's limit.
    is_counted: AtomicBool,
    among: Weak<LocalConnections>,
    number: u64,
    /// The Socket.IO session that was upgraded onto this connection from another.
    carries: OnceLock<String>,
    silence: Silence,
    cut: AtomicBool,
    // Different tasks read and write a stream, and both must be woken when it is closed.
    reader: AtomicWaker,
    writer: AtomicWaker,
}

impl Connection {
    fn new(peer: SocketAddr, among: &Arc<LocalConnections>, number: u64) -> Self {
        Self(Arc::new(Shared {
            peer,
            client: OnceLock::new(),
            is_counted: AtomicBool::new(false),
            among: Arc::downgrade(among),
            number,
            carries: OnceLock::new(),
            silence: Silence::new(among.idle),
            cut: AtomicBool::new(false),
            reader: AtomicWaker::new(),
            writer: AtomicWaker::new(),
        }))
    }

    /// Returns the connection on which a request arrived, or `None` if there is none (in tests).
    pub fn of(request: &Parts) -> Option<Self> {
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
    fn comes_from(&self, client: SocketAddr) {
        let _ = self.0.client.set(client);
    }

    /// Closes the transport: reads and writes fail, and their owner drops the stream. Has no effect if it is already
    /// closed.
    pub fn close(&self) {
        self.0.cut.store(true, Ordering::Release);
        self.0.reader.wake();
        self.0.writer.wake();
    }

    /// Records that a session started on another connection now uses this one. Only the first call has an effect,
    /// because a WebSocket carries a single session.
    pub(crate) fn carry(&self, session: &str) {
        if let Some(among) = self.0.among.upgrade()
            && self.0.carries.set(session.to_owned()).is_ok()
        {
            among.open.lock().carriers.insert((session.to_owned(), self.0.number), self.clone());
        }
    }

    /// Closes the connections to which this session was upgraded.
    pub(crate) fn close_carriers(&self, session: &str) {
        let Some(among) = self.0.among.upgrade() else { return };
        let first = (session.to_owned(), 0);
        let open = among.open.lock();
        let all = open.carriers.range(first..).take_while(|((of, _), _)| of == session);
        all.for_each(|(_, connection)| connection.close());
    }

    /// Marks the start of a request. Its handler decides how long it may take.
    pub fn ask(&self, headers: &HeaderMap) {
        self.0.silence.ask(headers);
    }

    /// Marks the end of a request, after which the connection is idle. Not called for an upgrade.
    pub fn answered(&self) {
        self.0.silence.answered();
        // Wake the reader so that it recomputes its deadline.
        self.0.reader.wake();
    }

    fn is_cut(&self) -> bool {
        self.0.cut.load(Ordering::Acquire)
    }
}

/// All open connections of this process.
pub struct LocalConnections {
    // A lock instead of a channel, because opening and closing are short and rare, and must take effect immediately.
    open: Mutex<Open>,
    count: watch::Sender<usize>,
    max: usize,
    /// Idle timeout, if configured.
    idle: Option<Duration>,
    write_patience: Duration,
    refused: AtomicU64,
    stalled: AtomicU64,
    entrance: OnceLock<Entrance>,
}

#[derive(Default)]
struct Open {
    next: u64,
    connections: BTreeMap<u64, Connection>,
    /// Number of counted connections per IP address.
    by_address: HashMap<IpAddr, usize>,
    /// Connections that carry a session started on another connection.
    carriers: BTreeMap<(String, u64), Connection>,
}

impl LocalConnections {
    /// Creates an empty set that allows `max` connections. Without an `idle` timeout, a default suited to each client
    /// applies.
    pub fn new(max: usize, idle: Option<Duration>) -> Arc<Self> {
        Self::with_patience(max, idle, WRITE_PATIENCE)
    }

    /// Like `new`, with a custom write timeout.
    pub fn with_patience(
        max: usize,
        idle: Option<Duration>,
        write_patience: Duration,
    ) -> Arc<Self> {
        let count = watch::Sender::new(0);
        Arc::new(Self {
            open: Mutex::default(),
            count,
            max,
            idle,
            write_patience,
            refused: AtomicU64::new(0),
            stalled: AtomicU64::new(0),
            entrance: OnceLock::new(),
        })
    }

    /// Sets how connections are accepted. Call it once, before the first connection.
    pub fn enter_by(&self, entrance: Entrance) {
        let _ = self.entrance.set(entrance);
    }

    /// Returns the TLS and proxy configuration, or `None` for plain HTTP.
    pub fn entrance(&self) -> Option<&Entrance> {
        self.entrance.get().filter(|it| it.tls.is_some() || !it.proxies.is_empty())
    }

    /// Wraps an accepted stream, or drops and thereby closes it if the limit is reached.
    pub fn admit<S>(self: &Arc<Self>, stream: S, peer: SocketAddr) -> Option<CutStream<S>> {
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
        let place = Place { connections: self.clone(), number };
        Some(CutStream::new(stream, connection, place))
    }

    /// Counts a connection towards its IP address's limit. Returns `false` if the limit is reached. Call it once, when
    /// the client's address is known.
    pub fn has_room_for(&self, connection: &Connection) -> bool {
        let max = self.entrance.get().map_or(0, |entrance| entrance.per_address);
        if max == 0 || self.entrance().is_some_and(|entrance| entrance.is_proxy(connection)) {
            return true;
        }
        let address = client::place(connection.address());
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
    pub fn cut_all(&self) {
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
struct Place {
    connections: Arc<LocalConnections>,
    number: u64,
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut open = self.connections.open.lock();
        if let Some(connection) = open.connections.remove(&self.number) {
            if let Some(session) = connection.0.carries.get() {
                open.carriers.remove(&(session.clone(), self.number));
            }
            if connection.0.is_counted.load(Ordering::Relaxed)
                && let Entry::Occupied(mut count) =
                    open.by_address.entry(client::place(connection.address()))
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
    async fn a_cut_wakes_a_reader_that_waits_and_fails_the_next_write() {
        let connections = LocalConnections::new(1, None);
        let (near, mut far) = duplex(64);
        let mut stream = connections.admit(near, peer()).unwrap();
        let handle = stream.connection().clone();
        far.write_all(b"x").await.unwrap();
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
    fn a_connection_above_the_bound_is_refused_until_another_closes() {
        let connections = LocalConnections::new(1, None);
        let first = connections.admit((), peer());
        assert!(first.is_some());
        assert!(connections.admit((), peer()).is_none());
        drop(first);
        assert_eq!(connections.count(), 0);
        assert!(connections.admit((), peer()).is_some());
    }

    #[tokio::test]
    async fn a_client_that_takes_nothing_is_cut() {
        let connections = LocalConnections::with_patience(1, None, Duration::from_millis(20));
        let (near, _deaf) = duplex(64);
        let mut stream = connections.admit(near, peer()).unwrap();
        let handle = stream.connection().clone();
        stream.write_all(&[0; 64]).await.unwrap();
        let error = stream.write_u8(0).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(handle.is_cut(), "the reader is notified");
    }

    #[test]
    fn a_session_that_moved_is_cut_where_it_is_now() {
        let connections = LocalConnections::new(3, None);
        let [first, second, other] = [(); 3].map(|()| connections.admit((), peer()).unwrap());
        second.connection().carry("session");
        other.connection().carry("session of another");
        first.connection().close_carriers("session");
        let cut = [&first, &second, &other].map(|stream| stream.connection().is_cut());
        assert_eq!(cut, [false, true, false]);
        drop((first, second, other));
        assert!(connections.open.lock().carriers.is_empty());
    }

    #[test]
    fn an_ipv4_client_has_one_address_whatever_the_listener() {
        let connection = Connection::new(peer(), &LocalConnections::new(1, None), 0);
        assert_eq!(connection.address().to_string(), "10.1.2.3");
    }
}
