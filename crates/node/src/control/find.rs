//! Discovers the nodes running on this host by the control sockets in their data directories.

use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use super::{Address, SOCKET};

/// Maximum search depth. `dev` uses `data/single`, and `dev --nodes 3` uses `data/node-1` and so on.
const DEPTH_MAX: usize = 2;
/// Maximum number of directory entries to examine. With more than that, the user must specify the directory.
const FOLDERS_MAX: usize = 1_000;
/// The file that a running node keeps locked (see `storage`).
const LOCK: &str = "lock";

/// Returns the subdirectories of `folder` in which a node is running.
pub fn running_below(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let (mut level, mut seen) = (vec![folder.to_owned()], 0);
    for _ in 0..DEPTH_MAX {
        let mut next = Vec::new();
        for entry in level.iter().filter_map(|folder| fs::read_dir(folder).ok()).flatten().flatten()
        {
            seen += 1;
            if seen > FOLDERS_MAX {
                break;
            }
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                next.push(entry.path());
            }
        }
        found.extend(next.iter().filter(|folder| is_heard(folder)).cloned());
        level = next;
    }
    found.sort();
    found
}

/// Returns whether a node listens on the directory's control socket, even if this user may not connect to it.
fn is_heard(folder: &Path) -> bool {
    let Ok(address) = Address::in_folder(folder, SOCKET) else { return false };
    match UnixStream::connect(address.path()) {
        Ok(_) => true,
        Err(error) => error.kind() == ErrorKind::PermissionDenied,
    }
}

/// Returns whether a process holds the directory's lock.
pub(crate) fn is_taken(folder: &Path) -> bool {
    let lock = File::open(folder.join(LOCK));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn nodes_that_run_are_found_and_what_dead_ones_left_is_not() {
        let root = tempfile::tempdir().unwrap();
        let folder = |name: &str| {
            let folder = root.path().join(name);
            fs::create_dir_all(&folder).unwrap();
            folder
        };
        let [one, two, dead] = ["node-1", "far/node-2", "dead"].map(folder);
        let listen = |folder: &Path| UnixListener::bind(folder.join(SOCKET)).unwrap();
        let _listening = [listen(&one), listen(&two)];
        drop(listen(&dead));
        assert_eq!(running_below(root.path()), [two, one]);
        assert!(running_below(&root.path().join("nowhere")).is_empty());
    }
}
