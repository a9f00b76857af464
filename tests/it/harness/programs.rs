//! Finds the programs that tests start.

use std::path::PathBuf;
use std::{env, fs};

/// Returns a program from `PATH`, or from the directories that Debian keeps out of it. The test runner recognises the
/// panic for a missing one (`tests/js/runner/missing.mjs`).
pub(crate) fn program(name: &str) -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let newest = versions.max_by_key(|it| it.file_name().to_string_lossy().parse::<u32>().ok());
    let debian = newest.map(|it| it.path().join("bin")).into_iter().chain(["/usr/sbin".into()]);
    let path = env::var_os("PATH").unwrap_or_default();
    let mut paths = env::split_paths(&path).chain(debian).map(|dir| dir.join(name));
    paths.find(|it| it.is_file()).unwrap_or_else(|| panic!("missing program: {name}"))
}
