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

use std::ffi::OsStr;
use std::fs::{File, Permissions};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use rustix::process::geteuid;
use serverv2_gateway::net::LocalConnections;
use serverv2_raft::seldom;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::server::run;

pub mod client;
mod find;
mod lifecycle;
mod routes;
mod starting;

pub use find::running_below;
pub use lifecycle::{ActivePack, LevelsState, WantedPack};
pub use routes::{
    ChangeOrder, ClusterState, ConsolePass, NodeState, WantedPass, console_pass, router,
};
pub use starting::starting_router;

/// File name of the socket in the data directory.
pub(crate) const SOCKET: &str = "control.sock";
/// Temporary name of the socket until its permissions are set.
const UNFINISHED: &str = "control.new";
/// Maximum length of a Unix socket path, in bytes.
const ADDRESS_BYTES_MAX: usize = 107;
/// Maximum number of concurrent clients. Further clients wait.
pub const CALLERS_MAX: usize = 16;
/// Timeout for a client to start sending its first request.
const FIRST_PATIENCE: Duration = Duration::from_secs(10);
/// Idle timeout for a client. It is longer than a node's shutdown, because `drain` keeps its connection open to wait
/// for that.
const IDLE_MAX: Duration = Duration::from_secs(300);
/// Timeout for a client that stops reading a response. It is generous because a backup may be written to a slow disk.
const STALL_MAX: Duration = Duration::from_secs(60);
/// Placeholder, because clients of a Unix socket have no IP address.
const NO_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
/// Timeout for sending in-flight responses at shutdown.
const LAST_ANSWERS: Duration = Duration::from_secs(2);
/// Delay after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Tracks the connected clients, so that each receives its response before the process exits.
#[derive(Clone)]
pub struct Callers {
    places: Arc<Semaphore>,
    leaving: CancellationToken,
}

impl Callers {
    /// Creates a tracker with no clients.
    pub fn new() -> Self {
        Self { places: Arc::new(Semaphore::new(CALLERS_MAX)), leaving: CancellationToken::new() }
    }

    /// Closes each connection after its in-flight response. Call this once no more connections are accepted.
    pub async fn dismiss(&self) {
        self.leaving.cancel();
        let all = u32::try_from(CALLERS_MAX).unwrap_or(u32::MAX);
        if timeout(LAST_ANSWERS, self.places.acquire_many(all)).await.is_err() {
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
    pub fn bind(folder: &Path) -> io::Result<Self> {
        let (unfinished, path) = (folder.join(UNFINISHED), folder.join(SOCKET));
        match std::fs::remove_file(&unfinished) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let address = Address::in_folder(folder, UNFINISHED)?;
        let listener = UnixListener::bind(address.path())?;
        std::fs::set_permissions(&unfinished, Permissions::from_mode(0o600))?;
        let file = identity(&unfinished)?;
        // Replaces any socket left by a dead process.
        std::fs::rename(&unfinished, &path)?;
        Ok(Self { listener, path, file })
    }

    /// Accepts connections for as long as the future is polled, and serves each with the latest routes. Connections
    /// outlive the future, until [`Callers::dismiss`]: a client detects the exit of this process by its connection
    /// closing.
    pub async fn serve(
        self,
        routes: watch::Receiver<Router>,
        Callers { places, leaving }: Callers,
    ) {
        let callers = LocalConnections::with_patience(CALLERS_MAX, Some(IDLE_MAX), STALL_MAX);
        loop {
            let Ok(place) = places.clone().acquire_owned().await else { return };
            match self.listener.accept().await {
                Ok((stream, _)) => {
                    let (routes, callers) = (routes.borrow().clone(), callers.clone());
                    let leaving = leaving.clone();
                    tokio::spawn(async move {
                        answer(stream, routes, callers, leaving).await;
                        drop(place);
                    });
                }
                Err(error) => {
                    seldom!(warn, error; %error, "failed to accept a control connection");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        if identity(&self.path).is_ok_and(|file| file == self.file) {
            // The file may already be gone.
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

fn identity(path: &Path) -> io::Result<(u64, u64)> {
    let about = std::fs::symlink_metadata(path)?;
    Ok((about.dev(), about.ino()))
}

/// Serves one client connection until it closes.
async fn answer(
    stream: UnixStream,
    routes: Router,
    callers: Arc<LocalConnections>,
    leaving: CancellationToken,
) {
    match stream.peer_cred().map(|caller| caller.uid()) {
        Ok(0) => {}
        Ok(uid) if uid == geteuid().as_raw() => {}
        Ok(uid) => {
            seldom!(warn, uid; uid, "rejected a control connection from another user");
            return;
        }
        Err(error) => return debug!(%error, "a control client disconnected before its credentials were read"),
    }
    // A client that is suspended in its terminal must not block other clients.
    let heard = timeout(FIRST_PATIENCE, stream.readable());
    if !matches!(leaving.run_until_cancelled(heard).await, Some(Ok(_))) {
        return debug!("closed a control connection that sent no request");
    }
    if let Some(stream) = callers.admit(stream, NO_ADDRESS) {
        let handle = stream.connection().clone();
        run::answer(stream, handle, routes, leaving).await;
    }
}

/// A socket path that fits in a Unix socket address. If the directory's path is too long, the directory is opened and
/// the path goes through its file descriptor, which stays open for the lifetime of this value.
struct Address {
    path: PathBuf,
    _folder: Option<File>,
}

impl Address {
    fn in_folder(folder: &Path, name: impl AsRef<OsStr>) -> io::Result<Self> {
        let path = folder.join(name.as_ref());
        if path.as_os_str().len() <= ADDRESS_BYTES_MAX {
            return Ok(Self { path, _folder: None });
        }
        let open = File::open(folder)?;
        let path = PathBuf::from(format!("/proc/self/fd/{}", open.as_raw_fd())).join(name.as_ref());
        Ok(Self { path, _folder: Some(open) })
    }

    fn path(&self) -> &Path {
        &self.path
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn what_a_dead_process_left_is_replaced_and_an_end_leaves_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let dead = std::os::unix::net::UnixListener::bind(folder.path().join(SOCKET)).unwrap();
        drop(dead);
        std::fs::write(folder.path().join(UNFINISHED), "of one that died in between").unwrap();
        let socket = ControlSocket::bind(folder.path()).unwrap();
        let mode = std::fs::metadata(folder.path().join(SOCKET)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        UnixStream::connect(folder.path().join(SOCKET)).await.unwrap();
        drop(socket);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    #[tokio::test]
    async fn one_caller_too_many_waits_until_another_has_left() {
        async fn ask(caller: &mut UnixStream) {
            caller.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
        }
        async fn hear(caller: &mut UnixStream) {
            let mut heard = Vec::new();
            while !heard.ends_with(b"heard") {
                assert_ne!(caller.read_buf(&mut heard).await.unwrap(), 0);
            }
        }
        let folder = tempfile::tempdir().unwrap();
        let socket = ControlSocket::bind(folder.path()).unwrap();
        let (_routes, routes) = watch::channel(Router::new().fallback(async || "heard"));
        let callers = Callers::new();
        let serving = tokio::spawn(socket.serve(routes, callers.clone()));
        let call = || UnixStream::connect(folder.path().join(SOCKET));
        let mut served = Vec::new();
        for _ in 0..CALLERS_MAX {
            let mut caller = call().await.unwrap();
            ask(&mut caller).await;
            hear(&mut caller).await;
            served.push(caller);
        }
        assert_eq!(callers.places.available_permits(), 0);
        let mut next = call().await.unwrap();
        ask(&mut next).await;
        served.pop();
        hear(&mut next).await;
        serving.abort();
    }

    #[tokio::test]
    async fn a_folder_may_have_a_longer_path_than_an_address() {
        let folder = tempfile::tempdir().unwrap();
        let long = folder.path().join("x".repeat(200));
        std::fs::create_dir(&long).unwrap();
        let _socket = ControlSocket::bind(&long).unwrap();
        let address = Address::in_folder(&long, SOCKET).unwrap();
        UnixStream::connect(address.path()).await.unwrap();
    }
}
