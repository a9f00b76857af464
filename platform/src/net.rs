//! Socket options and the addresses of Unix sockets.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::os::fd::{AsFd, AsRawFd as _};
use std::os::unix::fs::symlink;
use std::os::unix::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};

use crate::proc_path;

/// Enables TCP keep-alive. With unacknowledged data, the kernel sends no probes and by default gives up only after
/// about 15 minutes. On Linux, such a connection is closed as soon as an idle one.
pub fn enable_keepalive(
    stream: &impl AsFd,
    idle: Duration,
    interval: Duration,
    probes: u32,
) -> io::Result<()> {
    let socket = SockRef::from(stream);
    let keepalive = TcpKeepalive::new().with_time(idle).with_interval(interval);
    socket.set_tcp_keepalive(&keepalive.with_retries(probes))?;
    #[cfg(target_os = "linux")]
    if crate::is_linux() {
        socket.set_tcp_user_timeout(Some(idle + interval * probes))?;
    }
    Ok(())
}

/// Limits what the kernel holds for a connection beyond the data in flight. Otherwise it takes megabytes for a peer that
/// reads slowly, which count towards a container's memory. Does nothing on other systems.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "socket2 lacks the option"))]
pub fn limit_unsent(stream: &impl AsFd, bytes: u32) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if crate::is_linux() {
        SockRef::from(stream).set_tcp_notsent_lowat(bytes)?;
    }
    Ok(())
}

/// Parses a socket's path or, after `@`, its name in Linux's abstract namespace.
pub fn unix_address(socket: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}

/// A socket path that fits in a Unix socket address, and is valid until it is dropped. If the directory's path is too
/// long, it goes through the directory's file descriptor on Linux, and through a symbolic link elsewhere.
pub struct SocketPath {
    path: PathBuf,
    _dir: Option<File>,
    link: Option<PathBuf>,
}

impl SocketPath {
    /// Creates the path of the socket `name` in `dir`.
    pub fn in_dir(dir: &Path, name: &str) -> io::Result<Self> {
        let path = dir.join(name);
        if SocketAddr::from_pathname(&path).is_ok() {
            return Ok(Self { path, _dir: None, link: None });
        }
        let open = File::open(dir)?;
        if let Some(path) = proc_path(&format!("self/fd/{}/{name}", open.as_raw_fd())) {
            return Ok(Self { path, _dir: Some(open), link: None });
        }
        // Not in `TMPDIR`, whose path may be too long as well.
        let link = PathBuf::from(format!("/tmp/serverv2-{:x}", RandomState::new().hash_one(dir)));
        symlink(dir.canonicalize()?, &link)?;
        Ok(Self { path: link.join(name), _dir: None, link: Some(link) })
    }

    /// Returns the path to bind or connect to.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for SocketPath {
    fn drop(&mut self) {
        // The link may already be gone.
        let _ = self.link.as_ref().map(fs::remove_file);
    }
}
