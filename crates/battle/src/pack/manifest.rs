//! Reads `pack.json`, for packs of data and packs of rules alike.

use std::path::Path;

use serde::de::DeserializeOwned;
use serverv2_base::text;

use super::PackError;
use super::files::{ReadFile, read_file, refuse, with_hint};

/// The file's name.
pub(crate) const FILE: &str = "pack.json";

/// The text of a `pack.json`, whatever its encoding, byte order mark and line ends were.
pub(crate) struct ManifestText(String);

impl ManifestText {
    /// Reads the one in a pack's folder.
    pub(crate) fn in_folder(folder: &Path) -> Result<Self, PackError> {
        Self::read(&|path| read_file(&folder.join(path)))
    }

    pub(super) fn read(read: ReadFile<'_>) -> Result<Self, PackError> {
        let saved = read(FILE).map_err(|reason| refuse(FILE, None, reason))?;
        Ok(Self(text::file::plain(&saved)))
    }

    /// Whether it has this key, judged by its text so that it works for broken JSON, too.
    pub(crate) fn mentions(&self, key: &str) -> bool {
        self.0.contains(&format!("\"{key}\""))
    }

    /// The fields that the caller needs.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T, PackError> {
        serde_json::from_str(&self.0).map_err(|error| {
            let line = Some(error.line() as u64);
            refuse(FILE, line, with_hint(&self.0, line, error.to_string()))
        })
    }
}
