//! Keeps the other users of a host out of a data directory.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

/// The permission bits of the group and of all other users.
const OTHERS: u32 = 0o077;
/// Mode of a new directory.
pub(crate) const PRIVATE_DIR: u32 = 0o700;

/// Returns whether anybody but the owner has access to this path.
pub(crate) fn is_shared(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|it| it.permissions().mode() & OTHERS != 0)
}

/// Removes the access of all but the owner from a directory, and from those of its entries that `is_ours` selects.
///
/// The directory may be a volume that belongs to another user, and then only its entries can be protected. A failure is
/// not fatal, because some file systems have no permissions.
pub(crate) fn restrict(dir: &Path, is_ours: impl Fn(&str) -> bool) {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    // Links are left alone, because whoever can write to the directory could point one anywhere.
    let entries = entries.filter(|entry| entry.file_type().is_ok_and(|it| !it.is_symlink()));
    let entries = entries.filter(|entry| entry.file_name().to_str().is_some_and(&is_ours));
    let failures = entries.filter_map(|entry| restrict_one(&entry.path()).err());
    if let (Some(error), Err(_)) = (failures.reduce(|first, _| first), restrict_one(dir)) {
        tracing::warn!(
            path = %dir.display(), %error,
            "other users may be able to read the data directory: give it to the server's user, with mode 700"
        );
    }
}

fn restrict_one(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & OTHERS == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS))
}
