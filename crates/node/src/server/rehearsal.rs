//! Keeps rehearsals and real clusters apart. A rehearsal discards webhooks and plays battles that nobody stores, so only a
//! directory that was just restored can have one, and it never serves for real afterwards.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

/// Empty files in the data directory.
const RESTORED: &str = "restored";
const REHEARSED: &str = "rehearsed";

/// Marks a data directory as just restored.
pub fn allow(dir: &Path) -> io::Result<()> {
    File::create(dir.join(RESTORED))?;
    File::open(dir)?.sync_all()
}

/// Returns whether a data directory was restored, and has not served for real.
pub(super) fn is_restored(dir: &Path) -> bool {
    [RESTORED, REHEARSED].iter().any(|it| dir.join(it).exists())
}

/// Checks that the directory suits this kind of start, and marks it if that is a rehearsal.
pub(super) fn begin(dir: &Path, is_rehearsal: bool) -> io::Result<()> {
    match (is_rehearsal, dir.join(REHEARSED).exists()) {
        (false, true) => Err(io::Error::other(
            "this data directory was used for a rehearsal: start with --rehearsal, or restore the backup into a new one",
        )),
        (true, false) if !dir.join(RESTORED).exists() => Err(io::Error::other(
            "a rehearsal needs a data directory that `serverv2 restore` has just created: restore a backup, or unset REHEARSAL",
        )),
        (true, false) => {
            fs::rename(dir.join(RESTORED), dir.join(REHEARSED))?;
            File::open(dir)?.sync_all()
        }
        _ => Ok(()),
    }
}

/// Rules out a first rehearsal, because the node is about to serve.
pub(super) fn forbid(dir: &Path) -> io::Result<()> {
    match fs::remove_file(dir.join(RESTORED)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
