//! The operations that change a data directory while no node runs on it.

use std::fmt;

/// An offline operation on a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OfflineOperation {
    /// Turns the directory into a single-node cluster. Can be repeated after an interruption.
    Recovery,
    /// Fills a new directory from a backup.
    Restore,
}

impl OfflineOperation {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Recovery => "recovery",
            Self::Restore => "restore",
        }
    }
}

impl fmt::Display for OfflineOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
