//! Simulated disks that can fail, be slow, fill up and lose unsynced writes, using the libraries in `tests/faults`
//! preloaded into the server. Requires a C compiler; without one, disk faults are skipped.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rand_chacha::ChaCha8Rng;

use self::faulty::FaultyDisk;
use self::powercut::PowerCut;
use crate::error::{ErrorContext as _, HarnessError};

pub(crate) use self::faulty::DiskCondition;

mod torn;

#[path = "../../../tests/faults/disk.rs"]
mod faulty;
#[path = "../../../tests/faults/powercut.rs"]
mod powercut;

/// Compiles the preloaded libraries.
pub(super) mod library {
    use std::fs;
    use std::path::PathBuf;
    use std::process::Command;

    const HEADER: &str = include_str!("../../../tests/faults/watched.h");

    pub(in crate::cluster) fn compiled(name: &str, code: &str) -> PathBuf {
        let dir = dir();
        fs::create_dir_all(&dir).expect("create a directory for the library");
        let source = dir.join(format!("{name}.c"));
        let library = source.with_extension("so");
        fs::write(dir.join("watched.h"), HEADER).expect("write the header");
        fs::write(&source, code).expect("write the source");
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-O1", "-o"]).arg(&library).arg(&source);
        let status = compiler.args(["-ldl", "-lpthread"]).status();
        assert!(status.expect("cc is installed").success(), "{name}.c compiles");
        library
    }

    /// Removes the compiled libraries.
    pub(super) fn remove_all() {
        let _ = fs::remove_dir_all(dir());
    }

    /// Returns the directory of the compiled libraries.
    pub(super) fn dir() -> PathBuf {
        std::env::temp_dir().join(format!("serverv2-chaos-{}", std::process::id()))
    }
}

/// Whether a C compiler is available for simulated disks.
pub(crate) fn is_supported() -> bool {
    let status = Command::new("cc").arg("--version").stdout(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
}

/// Removes the compiled libraries. Call it only after all servers have exited.
pub(crate) fn remove_libraries() {
    library::remove_all();
}

/// Removes the contents of a directory.
pub(super) fn clear_dir(dir: &Path) -> std::io::Result<()> {
    for item in std::fs::read_dir(dir)? {
        let path = item?.path();
        if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) }?;
    }
    Ok(())
}

/// Returns the directory of the compiled libraries.
pub(crate) fn libraries_dir() -> PathBuf {
    library::dir()
}

/// The disk of one node.
pub(crate) struct NodeDisk {
    faulty: FaultyDisk,
    power_cut: PowerCut,
}

impl NodeDisk {
    pub(crate) fn new() -> Self {
        Self { faulty: FaultyDisk::new(), power_cut: PowerCut::new() }
    }

    /// Returns the environment variables that the server needs. A name may appear twice.
    pub(crate) fn env(&self, dir: &Path) -> Vec<(&'static str, PathBuf)> {
        // Load the fault library first, so that a failed write does not reach the disk.
        self.faulty.env(dir).into_iter().chain(self.power_cut.env(dir)).collect()
    }

    /// Sets the disk's condition for subsequent calls.
    pub(crate) fn set_condition(&self, condition: DiskCondition) {
        self.faulty.set_condition(condition);
    }

    /// Returns whether a read was delayed since the last call.
    pub(crate) fn take_delayed_read(&self) -> bool {
        self.faulty.take_delayed_read()
    }

    /// Simulates a power cut after the process has died, by discarding unsynced writes. Returns the number of directory
    /// entries and files that changed.
    pub(crate) fn roll_back(&self, dir: &Path) -> usize {
        self.power_cut.roll_back(dir)
    }

    /// Discards the synced image after the directory was wiped.
    pub(crate) fn clear_image(&self, dir: &Path) -> Result<(), HarnessError> {
        clear_dir(&self.image(dir)).context("clear a disk's synced image")
    }

    fn image(&self, dir: &Path) -> PathBuf {
        let env = self.power_cut.env(dir);
        env.into_iter()
            .find(|(name, _)| *name == "POWERCUT_IMAGE")
            .map_or_else(PathBuf::new, |it| it.1)
    }

    /// Whether the process has writes that a power cut would discard.
    pub(crate) fn has_unsynced(&self, dir: &Path) -> bool {
        torn::unsynced(&self.image(dir), dir).is_ok_and(|writes| !writes.is_empty())
    }

    /// Simulates a power cut that tears one unsynced write, leaving only its prefix on disk. Returns a description of
    /// the torn write, or `None` if there was no suitable write.
    pub(crate) fn tear(
        &self,
        dir: &Path,
        rng: &mut ChaCha8Rng,
    ) -> Result<Option<String>, HarnessError> {
        let written = torn::unsynced(&self.image(dir), dir).context("read the unsynced writes")?;
        self.roll_back(dir);
        torn::tear(dir, &written, rng).context("tear a write")
    }
}
