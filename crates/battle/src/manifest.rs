//! What data packs and scripted packs share: `pack.json`, and errors that name a file and a line.

use std::path::Path;

use serde::de::DeserializeOwned;
use serverv2_base::text;

/// File name of the manifest.
pub(crate) const FILE: &str = "pack.json";
/// Maximum size of a pack file, in bytes.
pub const FILE_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// Error returned for an invalid pack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackError {
    /// Path of the file, relative to the pack.
    pub file: String,
    /// Line number, if the error is on a specific line.
    pub line: Option<u64>,
    /// Description of the error.
    pub reason: String,
}

impl std::fmt::Display for PackError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.file, self.reason),
            None => write!(f, "{}: {}", self.file, self.reason),
        }
    }
}

impl std::error::Error for PackError {}

/// Text of a `pack.json`, with its encoding, byte order mark and line endings normalised.
pub(crate) struct ManifestText(String);

impl ManifestText {
    /// Reads the manifest in a pack directory.
    pub(crate) fn in_dir(dir: &Path) -> Result<Self, PackError> {
        Self::read(&|path| read_file(&dir.join(path)))
    }

    pub(crate) fn read(read: ReadFile<'_>) -> Result<Self, PackError> {
        let verbatim = read(FILE).map_err(|reason| pack_error(FILE, None, reason))?;
        Ok(Self(text::file::normalise(&verbatim)))
    }

    /// Whether the text contains this key. It does not parse the text, so it also works for invalid JSON.
    pub(crate) fn mentions(&self, key: &str) -> bool {
        self.0.contains(&format!("\"{key}\""))
    }

    /// Deserialises the fields that the caller needs.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T, PackError> {
        serde_json::from_str(&self.0).map_err(|error| {
            let line = Some(error.line() as u64);
            pack_error(FILE, line, with_hint(&self.0, line, error.to_string()))
        })
    }
}

pub(crate) fn pack_error(file: &str, line: Option<u64>, reason: impl Into<String>) -> PackError {
    PackError { file: file.to_owned(), line, reason: reason.into() }
}

/// Returns the text of a pack file without normalising it, or an error message.
pub(crate) type ReadFile<'a> = &'a dyn Fn(&str) -> Result<String, String>;

/// Reads a file from disk.
pub(crate) fn read_file(path: &Path) -> Result<String, String> {
    text::file::decode_verbatim(&text::file::read_bytes(path, FILE_BYTES_MAX)?)
}

/// Appends a hint to `reason` if the line contains a lookalike character that may have caused the error.
pub(crate) fn with_hint(text: &str, line: Option<u64>, reason: String) -> String {
    let line = line.and_then(|line| usize::try_from(line).ok());
    match line.and_then(|line| text::file::lookalike_hint(text, line)) {
        Some(hint) => format!("{reason}; {hint}"),
        None => reason,
    }
}
