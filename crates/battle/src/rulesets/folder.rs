//! Where a pack has its rule sets: `rulesets/*.toml` in its folder.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serverv2_base::text;

use crate::pack::PackError;

/// The folder's name.
pub(super) const FOLDER: &str = "rulesets";
/// Rule sets that a pack may bring; with more it is refused.
pub const RULE_SETS_MAX: usize = 16;
/// Bytes of one file; a larger one is refused.
pub const FILE_BYTES_MAX: u64 = 16 * 1024;

/// The texts of rule sets by the names of their files.
pub type Files = BTreeMap<String, Arc<str>>;

/// The files in this pack's folder, by name.
pub fn paths(pack: &Path) -> std::io::Result<Vec<PathBuf>> {
    let entries = match std::fs::read_dir(pack.join(FOLDER)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_ascii_lowercase();
        // Editors of Windows like to add the second ending; what begins with a dot is of no author.
        if name.trim_end_matches(".txt").ends_with(".toml") && !name.starts_with('.') {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

/// Reads them.
pub fn read(pack: &Path) -> Result<Files, PackError> {
    let refuse = |file: String, reason| PackError { file, line: None, reason };
    let paths = paths(pack).map_err(|error| refuse(FOLDER.to_owned(), error.to_string()))?;
    if paths.len() > RULE_SETS_MAX {
        return Err(refuse(FOLDER.to_owned(), format!("more than {RULE_SETS_MAX} rule sets")));
    }
    let read = |path: PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        match text::file::read(&path, FILE_BYTES_MAX) {
            Ok(text) => Ok((name, text.into())),
            Err(reason) => Err(refuse(format!("{FOLDER}/{name}"), reason)),
        }
    };
    paths.into_iter().map(read).collect()
}
