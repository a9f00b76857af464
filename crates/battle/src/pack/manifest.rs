//! Reads `pack.json`, for both data packs and scripted packs.

use std::path::Path;

use serde::de::DeserializeOwned;
use serverv2_base::text;

use super::PackError;
use super::files::{ReadFile, pack_error, read_file, with_hint};

/// File name of the manifest.
pub(crate) const FILE: &str = "pack.json";

/// Text of a `pack.json`, with its encoding, byte order mark and line endings normalised.
pub(crate) struct ManifestText(String);

impl ManifestText {
    /// Reads the manifest in a pack directory.
    pub(crate) fn in_dir(dir: &Path) -> Result<Self, PackError> {
        Self::read(&|path| read_file(&dir.join(path)))
    }

    pub(super) fn read(read: ReadFile<'_>) -> Result<Self, PackError> {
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
