//! Advice to append to operating system errors.

use std::io::{Error, ErrorKind};

/// Returns advice for a failure to listen on the address in `setting`.
pub(super) fn for_listen_error(error: &Error, setting: &str) -> String {
    match error.kind() {
        ErrorKind::AddrInUse => format!(
            "another process, possibly another node, is listening there (see `ss -ltnp`): stop it, or set \
             {setting} to a free port"
        ),
        ErrorKind::PermissionDenied => {
            format!(
                "this user is not allowed to bind ports below 1024: set {setting} to a higher port"
            )
        }
        ErrorKind::AddrNotAvailable => {
            format!("no interface on this host has that address: correct {setting}")
        }
        _ => format!("check {setting}"),
    }
}

/// Advice for a failure to create threads or signal handlers.
pub(super) const FOR_RESOURCE_LIMIT: &str = "this user or container has reached a system limit: raise its limits (`ulimit -u`, `ulimit -n`), then try again";
