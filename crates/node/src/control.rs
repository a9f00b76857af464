//! The control socket: how an operator's commands reach a running node.
//!
//! Each node listens on [`SOCKET`] in its data folder as soon as that is its own, and answers HTTP with JSON there
//! (`control/routes.rs`, and `control/starting.rs` until it serves); `serverv2 drain`, `cluster …` and the like are its clients (`control/client.rs`). It
//! needs no secret: who may use the node's folder may operate the node, and nobody else can. The socket
//! belongs to the process's user alone (mode 0600), callers of other users but root are turned away, and
//! nothing of it is to be had over TCP.
//!
//! The folder's lock has one owner, so whatever stands at the path when a node starts is left over from a dead
//! process and is replaced. A node whose socket can't be made serves without it and says so.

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

/// Name of the socket in the data folder.
pub(crate) const SOCKET: &str = "control.sock";
/// What it is called until its permissions are set.
const UNFINISHED: &str = "control.new";
/// Bytes of a path that fit into a Unix address.
const ADDRESS_BYTES_MAX: usize = 107;
/// Callers at once; further ones wait.
pub const CALLERS_MAX: usize = 16;
/// Time for a caller to begin.
const FIRST_PATIENCE: Duration = Duration::from_secs(10);
/// Time for which he may do nothing afterwards: more than a node needs to end, since who drains it waits for that.
const IDLE_MAX: Duration = Duration::from_secs(300);
/// Time in which he must take something of an answer: a backup is written to a disk that may be slow.
const STALL_MAX: Duration = Duration::from_secs(60);
/// A Unix socket has none.
const NO_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
/// Time for the last answers when the process ends.
const LAST_ANSWERS: Duration = Duration::from_secs(2);
/// Pause after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Those who are connected, so that each has his answer before the process ends.
#[derive(Clone)]
pub struct Callers {
    places: Arc<Semaphore>,
    leaving: CancellationToken,
}

impl Callers {
    pub fn new() -> Self {
        Self { places: Arc::new(Semaphore::new(CALLERS_MAX)), leaving: CancellationToken::new() }
    }

    /// Ends each connection after the answer that is due on it, when no more are accepted.
    pub async fn dismiss(&self) {
        self.leaving.cancel();
        let all = u32::try_from(CALLERS_MAX).unwrap_or(u32::MAX);
        if timeout(LAST_ANSWERS, self.places.acquire_many(all)).await.is_err() {
            debug!("a command is cut off by the end of this process");
        }
    }
}

/// The listening socket. Its file goes with it.
pub struct ControlSocket {
    listener: UnixListener,
    path: PathBuf,
    /// Device and inode of that file: in its place may soon be the next process's.
    file: (u64, u64),
}

impl ControlSocket {
    /// Listens in the folder of this node, which must be locked by this process.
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
        // Takes the place of what a dead process left there.
        std::fs::rename(&unfinished, &path)?;
        Ok(Self { listener, path, file })
    }

    /// Answers for as long as the future is polled, each caller by the newest routes. Connections outlive it, until
    /// [`Callers::dismiss`]: who waits for the end of this process sees it by the end of his own.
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
                    seldom!(warn, error; %error, "a command could not be accepted");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        if identity(&self.path).is_ok_and(|file| file == self.file) {
            // If it is gone already, so much the better.
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

fn identity(path: &Path) -> io::Result<(u64, u64)> {
    let about = std::fs::symlink_metadata(path)?;
    Ok((about.dev(), about.ino()))
}

/// One caller's connection, until it ends.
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
            seldom!(warn, uid; uid, "a command of another user is not heard");
            return;
        }
        Err(error) => return debug!(%error, "a caller left before it was heard"),
    }
    // Who is stopped at his terminal keeps nobody else from operating the node.
    let heard = timeout(FIRST_PATIENCE, stream.readable());
    if !matches!(leaving.run_until_cancelled(heard).await, Some(Ok(_))) {
        return debug!("a caller who said nothing is not waited for");
    }
    if let Some(stream) = callers.admit(stream, NO_ADDRESS) {
        let handle = stream.connection().clone();
        run::answer(stream, handle, routes, leaving).await;
    }
}

/// A path to a socket that fits into an address. A folder's path may be too long for that; then the
/// folder is opened, and the way goes through its descriptor for as long as this lives.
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
