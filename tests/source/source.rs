//! Checks of the repository's files. They need no build of the server, so `make check-source` runs them first.

mod bugs;
mod image;
mod internal_bounds;
mod layers;
mod limits;
mod manifests;
mod manual;
mod messages;
mod pages;
mod platform;
mod tidy;

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the repository's root directory.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("this package is in tests/source")
}

/// Reads a file, given its path relative to the root.
fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("read {}: {error}", path.display()))
}

/// A temporary directory that is removed on drop.
struct TempDir(PathBuf);

impl TempDir {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("serverv2-{name}-{}", std::process::id()));
        fs::create_dir(&path).expect("create a temporary directory");
        Self(path)
    }

    fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
