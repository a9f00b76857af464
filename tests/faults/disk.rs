//! A disk that fails on demand, implemented by preloading `disk.c` into the process that uses it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

const SOURCE: &str = include_str!("disk.c");

/// Behaviour of the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskCondition {
    /// Works normally.
    Healthy,
    /// Every sync fails.
    Broken,
    /// Each sync takes this many milliseconds.
    Slow(u32),
    /// Each read takes this many milliseconds.
    SlowRead(u32),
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
        disk.set_condition(DiskCondition::Healthy);
        disk
    }

    /// Atomically sets the behaviour for subsequent calls.
    pub(crate) fn set_condition(&self, disk: DiskCondition) {
        let text = match disk {
            DiskCondition::Healthy => "ok".to_owned(),
            DiskCondition::Broken => "eio".to_owned(),
            DiskCondition::Slow(ms) => format!("slow {ms}"),
            DiskCondition::SlowRead(ms) => format!("read {ms}"),
            DiskCondition::Full => "enospc".to_owned(),
        };
        let new = self.control.path().join("new");
        fs::write(&new, text).expect("write the control file");
        fs::rename(new, self.file()).expect("rename the control file");
    }

    /// Returns whether a read was delayed since the last call.
    pub(crate) fn take_delayed_read(&self) -> bool {
        fs::remove_file(self.file().with_extension("read")).is_ok()
    }

    /// Returns the environment variables that the process needs.
    pub(crate) fn env(&self, dir: &Path) -> [(&'static str, PathBuf); 3] {
        static LIBRARY: OnceLock<PathBuf> = OnceLock::new();
        let library = LIBRARY.get_or_init(|| super::library::compiled("disk", SOURCE));
        // The library compares against the canonical path.
        let dir = dir.canonicalize().expect("the directory exists");
        [("LD_PRELOAD", library.clone()), ("DISK_DIR", dir), ("DISK_CONTROL", self.file())]
    }

    fn file(&self) -> PathBuf {
        self.control.path().join("control")
    }
}
