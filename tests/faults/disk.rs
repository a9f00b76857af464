//! A disk that fails on demand, implemented by preloading `disk.c` into the process that uses it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

const SOURCE: &str = include_str!("disk.c");

/// Behaviour of the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disk {
    /// Works normally.
    Healthy,
    /// Every sync fails.
    Broken,
    /// Each sync takes this many milliseconds.
    Slow(u32),
    /// No space is left for new data.
    Full,
}

/// Controls the disk behaviour for one directory.
pub(crate) struct FaultyDisk {
    control: tempfile::TempDir,
}

impl FaultyDisk {
    pub(crate) fn new() -> Self {
        let disk = Self { control: tempfile::tempdir().expect("create the control directory") };
        disk.becomes(Disk::Healthy);
        disk
    }

    /// Atomically sets the behaviour for subsequent calls.
    pub(crate) fn becomes(&self, disk: Disk) {
        let text = match disk {
            Disk::Healthy => "ok".to_owned(),
            Disk::Broken => "eio".to_owned(),
            Disk::Slow(ms) => format!("slow {ms}"),
            Disk::Full => "enospc".to_owned(),
        };
        let new = self.control.path().join("new");
        fs::write(&new, text).expect("write the control file");
        fs::rename(new, self.file()).expect("rename the control file");
    }

    /// Returns the environment variables that the process needs.
    pub(crate) fn env(&self, folder: &Path) -> [(&'static str, PathBuf); 3] {
        static LIBRARY: OnceLock<PathBuf> = OnceLock::new();
        let library = LIBRARY.get_or_init(|| super::library::compiled("disk", SOURCE));
        // The library compares against the canonical path.
        let folder = folder.canonicalize().expect("the directory exists");
        [("LD_PRELOAD", library.clone()), ("DISK_DIR", folder), ("DISK_CONTROL", self.file())]
    }

    fn file(&self) -> PathBuf {
        self.control.path().join("control")
    }
}
