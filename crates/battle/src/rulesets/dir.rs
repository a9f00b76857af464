//! Reads a pack's rule set files, `rulesets/*.toml` in its directory.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serverv2_base::text;

use crate::manifest::PackError;

/// Name of the subdirectory.
pub(super) const DIR: &str = "rulesets";
/// Maximum number of rule sets in a pack.
pub const RULE_SETS_MAX: usize = 16;
/// Maximum size of a rule set file, in bytes.
pub const FILE_BYTES_MAX: u64 = 16 * 1024;

/// Contents of rule set files, by file name.
pub type RuleSetFiles = BTreeMap<String, Arc<str>>;

/// Returns the paths of a pack's rule set files, sorted by name.
pub fn paths(pack: &Path) -> std::io::Result<Vec<PathBuf>> {
    paths_in(&pack.join(DIR))
}

/// Describes the rule set files that are not read, because they are in a subdirectory.
pub(crate) fn left_out(pack: &Path) -> Vec<String> {
    let dirs = std::fs::read_dir(pack.join(DIR)).into_iter().flatten().flatten();
    let dirs = dirs.filter(|it| !it.file_name().as_encoded_bytes().starts_with(b"."));
    let files = dirs.filter_map(|it| paths_in(&it.path()).ok()).flatten().take(RULE_SETS_MAX);
    files
        .map(|it| format!("the rule set {} is left out: move it to {DIR}/", it.display()))
        .collect()
}

fn paths_in(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    let entries = match std::fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_ascii_lowercase();
        // Windows editors often append `.txt`. Hidden files are created by tools, not by authors.
        if name.trim_end_matches(".txt").ends_with(".toml") && !name.starts_with('.') {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

/// Reads a pack's rule set files.
pub fn read(pack: &Path) -> Result<RuleSetFiles, PackError> {
    let reject = |file: String, reason| PackError { file, line: None, reason };
    let paths = paths(pack).map_err(|error| reject(DIR.to_owned(), error.to_string()))?;
    if paths.len() > RULE_SETS_MAX {
        return Err(reject(DIR.to_owned(), format!("more than {RULE_SETS_MAX} rule sets")));
    }
    let read = |path: PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        match text::file::read(&path, FILE_BYTES_MAX) {
            Ok(text) => Ok((name, text.into())),
            Err(reason) => Err(reject(format!("{DIR}/{name}"), reason)),
        }
    };
    paths.into_iter().map(read).collect()
}
