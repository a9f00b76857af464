//! Discovers the nodes running on this host by the control sockets in their data directories.

use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use super::{SOCKET, SocketPath};

/// Maximum search depth. `dev` uses `data/single`, and `dev --nodes 3` uses `data/node-1` and so on.
const DEPTH_MAX: usize = 2;
/// Maximum number of directory entries to examine. With more than that, the user must specify the directory.
const DIRS_MAX: usize = 1_000;
/// The file that a running node keeps locked (see `storage`).
const LOCK: &str = "lock";

/// Returns the subdirectories of `dir` in which a node is running.
pub fn running_below(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let (mut level, mut entries_seen) = (vec![dir.to_owned()], 0);
    for _ in 0..DEPTH_MAX {
        let mut next = Vec::new();
        for entry in level.iter().filter_map(|dir| fs::read_dir(dir).ok()).flatten().flatten() {
            entries_seen += 1;
            if entries_seen > DIRS_MAX {
                break;
            }
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                next.push(entry.path());
            }
        }
        found.extend(next.iter().filter(|dir| has_listener(dir)).cloned());
        level = next;
    }
    found.sort();
    found
}

/// Returns whether a node listens on the directory's control socket, even if this user may not connect to it.
fn has_listener(dir: &Path) -> bool {
    let Ok(address) = SocketPath::in_dir(dir, SOCKET) else { return false };
    match UnixStream::connect(address.path()) {
        Ok(_) => true,
        Err(error) => error.kind() == ErrorKind::PermissionDenied,
    }
}

/// Returns whether a process holds the directory's lock.
pub(crate) fn is_locked(dir: &Path) -> bool {
    let lock = File::open(dir.join(LOCK));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn running_nodes_are_found_and_stale_sockets_are_ignored() {
        let root = tempfile::tempdir().unwrap();
        let dir = |name: &str| {
            let dir = root.path().join(name);
            fs::create_dir_all(&dir).unwrap();
            dir
        };
        let [one, two, dead] = ["node-1", "far/node-2", "dead"].map(dir);
        let listen = |dir: &Path| UnixListener::bind(dir.join(SOCKET)).unwrap();
        let _listening = [listen(&one), listen(&two)];
        drop(listen(&dead));
        assert_eq!(running_below(root.path()), [two, one]);
        assert!(running_below(&root.path().join("nowhere")).is_empty());
    }
}
