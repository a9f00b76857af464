//! Helpers for erasing data from this node's files: deletes the failed battles and the history of erased players, and
//! checks that there is enough disk space for a scrub.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};

use serverv2_machine::{ErasuresView, PlayerId};

use super::LocalNode;
use crate::Service;

/// Removes erased players from the files that are not replicated.
pub(super) async fn remove_from_local_files(
    node: &dyn LocalNode,
    is_scrub: bool,
) -> Result<(), String> {
    remove_failed_battles(node.service()).await.map_err(|error| error.to_string())?;
    node.forget_erased(is_scrub).await
}

/// Deletes the files in `failed-battles` that mention an erased player. The list of erasures has only hashes, so each
/// word in a file that could be a player id is looked up in it.
async fn remove_failed_battles(service: &Service) -> io::Result<()> {
    let Some(dir) = service.engines.failures_dir().map(ToOwned::to_owned) else { return Ok(()) };
    let cluster = service.cluster.clone();
    let removing = tokio::task::spawn_blocking(move || -> io::Result<()> {
        let is_erased =
            |id: PlayerId| cluster.read(|_, records| ErasuresView::new(records).contains(id)).value;
        let Some(entries) = ignore_not_found(fs::read_dir(&dir))? else { return Ok(()) };
        for entry in entries {
            let path = entry?.path();
            // A newer failure may displace the file at any time.
            if path.is_file()
                && let Some(bytes) = ignore_not_found(fs::read(&path))?
                && BTreeSet::from_iter(possible_ids(&String::from_utf8_lossy(&bytes)))
                    .into_iter()
                    .any(is_erased)
            {
                ignore_not_found(fs::remove_file(&path))?;
            }
        }
        fs::File::open(&dir)?.sync_all()
    });
    removing.await.map_err(io::Error::other)?
}

fn ignore_not_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// Fails unless the disk has room for a scrub. All nodes scrub at about the same time, and a node stops if its disk is
/// full.
pub(super) fn check_free_space(dir: &std::path::Path) -> Result<(), String> {
    /// Space for the Raft log, the snapshots and the tables that a merge is writing, in MiB.
    const NEEDED_MIB: u64 = 256;
    let disk = rustix::fs::statvfs(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize) >> 20;
    if free < NEEDED_MIB {
        return Err(format!(
            "the disk has {free} MiB free, and a scrub needs {NEEDED_MIB} MiB: make room"
        ));
    }
    Ok(())
}

/// Returns the words of a text that could be player ids.
pub fn possible_ids(text: &str) -> impl Iterator<Item = PlayerId> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '-'));
    words.filter_map(|word| word.parse().ok())
}
