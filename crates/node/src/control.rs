//! The control socket, through which operator commands reach a running node.
//!
//! As soon as a node has locked its data directory, it listens on [`SOCKET`] there and serves JSON over HTTP
//! (`control/starting.rs` during startup, then `control/routes.rs`). Commands such as `serverv2 drain` and `serverv2
//! cluster …` are its clients (`control/client.rs`).
//!
//! No secret is needed, because access is controlled by file permissions. The socket has mode 0600, connections from
//! users other than the process's own and root are rejected, and it is not exposed over TCP.
//!
//! Only one process can hold the directory's lock, so any file at the socket's path at startup was left by a dead
//! process and is replaced. If the socket cannot be created, the node logs a warning and serves without it.

use std::fs::Permissions;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures::future::BoxFuture;
use rustix::process::geteuid;
use serverv2_gateway::net::LocalConnections;
use serverv2_platform::net::SocketPath;
use serverv2_raft::log_limited;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::server::run;

pub mod client;
mod engines;
mod find;
mod lifecycle;
pub mod open_guests;
mod removal;
mod routes;
pub mod space;
mod starting;

pub use engines::{EngineUse, EnginesPage, EnginesRequest};
pub use find::running_below;
pub use lifecycle::{FindPackRequest, FoundPack, LevelsState};
pub use routes::{
    ClusterState, ConsoleLogin, ConsoleTokenRequest, MembershipChangeRequest, NodeState,
    issue_console_login, router,
};
pub use starting::starting_router;

/// File name of the socket in the data directory.
pub(crate) const SOCKET: &str = "control.sock";
/// Temporary name of the socket until its permissions are set.
const TEMP_SOCKET: &str = "control.new";
/// Maximum number of concurrent clients. Further clients wait.
pub const CLIENTS_MAX: usize = 16;
/// Timeout for a client to start sending its first request.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Idle timeout for a client. It is longer than a node's shutdown, because `drain` keeps its connection open to wait
/// for that.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// Timeout for a client that stops reading a response. It is generous because a backup may be written to a slow disk.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Placeholder, because clients of a Unix socket have no IP address.
const NO_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
/// Timeout for sending in-flight responses at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay after a failed accept.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Tracks the connected clients, so that each receives its response before the process exits.
#[derive(Clone)]
pub struct ControlConnections {
    permits: Arc<Semaphore>,
    shutdown: CancellationToken,
}

impl Default for ControlConnections {
    fn default() -> Self {
        Self { permits: Arc::new(Semaphore::new(CLIENTS_MAX)), shutdown: CancellationToken::new() }
    }
}

impl ControlConnections {
    /// Closes each connection after its in-flight response. Call this once no more connections are accepted.
    pub async fn close_all(&self) {
        self.shutdown.cancel();
        let all = u32::try_from(CLIENTS_MAX).unwrap_or(u32::MAX);
        if timeout(SHUTDOWN_TIMEOUT, self.permits.acquire_many(all)).await.is_err() {
            debug!("a control command was interrupted by process exit");
        }
    }
}

/// The listening control socket. Its file is removed on drop.
pub struct ControlSocket {
    listener: UnixListener,
    path: PathBuf,
    /// Device and inode of the socket file, to avoid removing a file that the next process has put in its place.
    file: (u64, u64),
}

impl ControlSocket {
    /// Binds the socket in the node's data directory, which this process must have locked.
    pub fn bind(dir: &Path) -> io::Result<Self> {
        let (temp_path, path) = (dir.join(TEMP_SOCKET), dir.join(SOCKET));
        match std::fs::remove_file(&temp_path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let address = SocketPath::in_dir(dir, TEMP_SOCKET)?;
        let listener = UnixListener::bind(address.path())?;
        std::fs::set_permissions(&temp_path, Permissions::from_mode(0o600))?;
        let file = file_identity(&temp_path)?;
        // Replaces any socket left by a dead process.
        std::fs::rename(&temp_path, &path)?;
        Ok(Self { listener, path, file })
    }

    /// Accepts connections for as long as the future is polled, and serves each with the latest routes. Connections
    /// outlive the future, until [`ControlConnections::close_all`]: a client detects the exit of this process by its
    /// connection closing.
    pub fn serve(
        self,
        routes: watch::Receiver<Router>,
        ControlConnections { permits, shutdown }: ControlConnections,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let connections = LocalConnections::with_write_timeout(
                CLIENTS_MAX,
                Some(IDLE_TIMEOUT),
                STALL_TIMEOUT,
            );
            loop {
                let Ok(permit) = permits.clone().acquire_owned().await else { return };
                match self.listener.accept().await {
                    Ok((stream, _)) => {
                        let (routes, connections) = (routes.borrow().clone(), connections.clone());
                        let shutdown = shutdown.clone();
                        tokio::spawn(async move {
                            serve_connection(stream, routes, connections, shutdown).await;
                            drop(permit);
                        });
                    }
                    Err(error) => {
                        log_limited!(warn, error; %error, "failed to accept a control connection");
                        sleep(ACCEPT_RETRY_DELAY).await;
                    }
                }
            }
        })
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        if file_identity(&self.path).is_ok_and(|file| file == self.file) {
            // The file may already be gone.
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

fn file_identity(path: &Path) -> io::Result<(u64, u64)> {
    let metadata = std::fs::symlink_metadata(path)?;
    Ok((metadata.dev(), metadata.ino()))
}

/// Serves one client connection until it closes.
async fn serve_connection(
    stream: UnixStream,
    routes: Router,
    connections: Arc<LocalConnections>,
    shutdown: CancellationToken,
) {
    match stream.peer_cred().map(|client| client.uid()) {
        Ok(0) => {}
        Ok(uid) if uid == geteuid().as_raw() => {}
        Ok(uid) => {
            log_limited!(warn, uid; uid, "rejected a control connection from another user");
            return;
        }
        Err(error) => {
            return debug!(%error, "a control client disconnected before its credentials were read");
        }
    }
    // A client that is suspended in its terminal must not block other clients.
    let received = timeout(FIRST_REQUEST_TIMEOUT, stream.readable());
    if !matches!(shutdown.run_until_cancelled(received).await, Some(Ok(_))) {
        return debug!("closed a control connection that sent no request");
    }
    if let Some(stream) = connections.admit(stream, NO_ADDRESS) {
        let handle = stream.connection().clone();
        run::serve_http(stream, handle, routes, shutdown).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn stale_socket_is_replaced_and_file_is_removed_on_drop() {
        let dir = tempfile::tempdir().unwrap();
        let dead = std::os::unix::net::UnixListener::bind(dir.path().join(SOCKET)).unwrap();
        drop(dead);
        std::fs::write(
            dir.path().join(TEMP_SOCKET),
            "left by a process that died before the rename",
        )
        .unwrap();
        let socket = ControlSocket::bind(dir.path()).unwrap();
        let mode = std::fs::metadata(dir.path().join(SOCKET)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        UnixStream::connect(dir.path().join(SOCKET)).await.unwrap();
        drop(socket);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[tokio::test]
    async fn client_over_the_limit_waits_until_another_disconnects() {
        async fn send_request(client: &mut UnixStream) {
            client.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
        }
        async fn read_response(client: &mut UnixStream) {
            let mut received = Vec::new();
            while !received.ends_with(b"heard") {
                assert_ne!(client.read_buf(&mut received).await.unwrap(), 0);
            }
        }
        let dir = tempfile::tempdir().unwrap();
        let socket = ControlSocket::bind(dir.path()).unwrap();
        let (_routes, routes) = watch::channel(Router::new().fallback(async || "heard"));
        let connections = ControlConnections::default();
        let serving = tokio::spawn(socket.serve(routes, connections.clone()));
        let connect = || UnixStream::connect(dir.path().join(SOCKET));
        let mut served = Vec::new();
        for _ in 0..CLIENTS_MAX {
            let mut client = connect().await.unwrap();
            send_request(&mut client).await;
            read_response(&mut client).await;
            served.push(client);
        }
        assert_eq!(connections.permits.available_permits(), 0);
        let mut next = connect().await.unwrap();
        send_request(&mut next).await;
        served.pop();
        read_response(&mut next).await;
        serving.abort();
    }

    #[tokio::test]
    async fn socket_works_in_a_dir_with_a_very_long_path() {
        let dir = tempfile::tempdir().unwrap();
        let long = dir.path().join("x".repeat(200));
        std::fs::create_dir(&long).unwrap();
        let _socket = ControlSocket::bind(&long).unwrap();
        let address = SocketPath::in_dir(&long, SOCKET).unwrap();
        UnixStream::connect(address.path()).await.unwrap();
    }
}
