//! A node's environment: its connections to peers, and its clocks.
//!
//! The Raft code only accesses the network and the time through this module. A simulation can therefore replace both,
//! and still run the same logic as production.

#[cfg(feature = "simulation")]
use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures::future::BoxFuture;
use serverv2_machine::WallTime;
use serverv2_platform::net;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

pub use self::polling::next_poll;

mod polling;

/// An ordered, bidirectional byte stream to a peer.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Duplex for T {}

/// A connection to a peer.
pub type Stream = Box<dyn Duplex>;

/// Opens connections to peers.
pub trait Net: Send + Sync {
    /// Connects to an address. A *connection refused* error means that no process is listening there.
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Stream>>;
}

/// Accepts connections from peers.
pub trait Listener: Send {
    /// Accepts the next connection. The future is cancel-safe.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<Stream>>;
}

/// TCP implementation of the network.
pub(crate) struct Tcp;

impl Tcp {
    /// Binds a listener, or uses one that is already bound.
    pub(crate) fn listen(
        bind: SocketAddr,
        bound: Option<&std::net::TcpListener>,
    ) -> io::Result<Box<dyn Listener>> {
        let listener = match bound {
            Some(listener) => listener.try_clone()?,
            None => std::net::TcpListener::bind(bind)?,
        };
        listener.set_nonblocking(true)?;
        Ok(Box::new(TcpListener::from_std(listener)?))
    }
}

impl Net for Tcp {
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            enable_keepalive(&stream);
            Ok(Box::new(stream) as Stream)
        })
    }
}

impl Listener for TcpListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<Stream>> {
        Box::pin(async move {
            let (stream, _) = TcpListener::accept(self).await?;
            // This fails if the peer has already disconnected, which the handshake will detect.
            let _ = stream.set_nodelay(true);
            enable_keepalive(&stream);
            Ok(Box::new(stream) as Stream)
        })
    }
}

/// Idle time before the first TCP keep-alive probe.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(10);
/// Interval between keep-alive probes, and their number.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_PROBES: u32 = 3;

/// Makes the kernel close a connection whose peer has disappeared without closing it, for example after a power loss or
/// when a firewall drops its state.
fn enable_keepalive(stream: &TcpStream) {
    let set = net::enable_keepalive(stream, KEEPALIVE_IDLE, KEEPALIVE_INTERVAL, KEEPALIVE_PROBES);
    if let Err(error) = set {
        tracing::debug!(%error, "failed to enable TCP keep-alive; a dead peer will be detected late");
    }
}

/// Returns the time of the monotonic clock that the runtime's timers use.
pub(crate) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

#[cfg(feature = "simulation")]
thread_local! {
    static WALL: Cell<Option<fn() -> WallTime>> = const { Cell::new(None) };
    pub(crate) static SKIPPED_MS: Cell<u64> = const { Cell::new(0) };
}

/// Advances the log time of the next leader on this thread that has a majority.
#[cfg(feature = "simulation")]
pub fn skip_log_time(ms: u64) {
    SKIPPED_MS.set(SKIPPED_MS.get() + ms);
}

/// Sets the wall clock for the nodes on this thread.
#[cfg(feature = "simulation")]
pub fn set_wall(wall: fn() -> WallTime) {
    WALL.set(Some(wall));
}

/// Returns the wall-clock time, which is never used for decisions.
pub(crate) fn wall() -> WallTime {
    #[cfg(feature = "simulation")]
    if let Some(simulated) = WALL.get() {
        return simulated();
    }
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    WallTime(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}
