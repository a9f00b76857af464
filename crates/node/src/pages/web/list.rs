//! Lists the files in `web/`. The build script compiles this file too.

use std::path::Path;
use std::{fs, io};

/// Returns the sorted paths of the files under `dir`, relative to it, without hidden files and installed npm packages.
pub(crate) fn list(dir: &Path) -> io::Result<Vec<String>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') || name == "node_modules" {
            continue;
        }
        if entry.path().is_file() {
            paths.push(name);
        } else if entry.path().is_dir() {
            paths.extend(list(&entry.path())?.iter().map(|path| format!("{name}/{path}")));
        }
    }
    paths.sort();
    Ok(paths)
}
