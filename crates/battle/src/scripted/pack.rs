//! Loads scripted rules from a pack directory, and encodes them for the Raft log.

use std::io::{Read, Write};
use std::path::{Component, Path, PathBuf};

use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serde::Deserialize;
use serverv2_base::text;
use serverv2_rules::{BUNDLE_BYTES_MAX, Bundle};

use super::assets;
use crate::pack::PackError;
use crate::pack::manifest::{self, ManifestText};
use crate::rulesets::{self, RuleSets};

/// Maximum size of one file, in bytes.
const FILE_BYTES_MAX: u64 = BUNDLE_BYTES_MAX;
/// Maximum size of a look, in bytes. Every player downloads it.
pub const LOOK_BYTES_MAX: u64 = 4 * 1024 * 1024;

#[derive(Deserialize)]
struct RulesManifest {
    id: String,
    #[serde(default)]
    version: String,
    rules: Option<String>,
    look: Option<String>,
    /// The directory of the look's assets. Older manifests may use this key for anything.
    #[serde(default)]
    assets: serde_json::Value,
}

/// Parses the manifest. Returns `None` for an invalid manifest of a data pack, whose own loader reports the error.
fn manifest(dir: &Path) -> Result<Option<RulesManifest>, PackError> {
    let text = ManifestText::in_dir(dir)?;
    match text.parse() {
        Err(error) if text.mentions("rules") => Err(error),
        parsed => Ok(parsed.ok()),
    }
}

/// Loads the rules in a pack directory. Returns `None` if the pack has no scripted rules.
pub fn read(dir: &Path) -> Result<Option<Bundle>, PackError> {
    let Some(manifest) = manifest(dir)? else { return Ok(None) };
    let Some(file) = manifest.rules else { return Ok(None) };
    let source = read_named(dir, "rules", &file, FILE_BYTES_MAX)?;
    // The source map is optional. Without it, exceptions refer to lines of the bundle.
    let map = read_text(&dir.join(format!("{file}.map")), FILE_BYTES_MAX).ok().map(Into::into);
    let (id, version) = (manifest.id, manifest.version);
    let name = Path::new(&file).file_name().unwrap_or_default().to_string_lossy().into_owned();
    let rule_sets = rulesets::read(dir)?;
    RuleSets::from_files(&rule_sets)?;
    let source = source.into();
    let mut bundle =
        Bundle { id, version, file: name, source, map, rule_sets, ..Bundle::default() };
    if let Some(look) = manifest.look {
        bundle = bundle.with_look(&read_named(dir, "look", &look, LOOK_BYTES_MAX)?);
        if let Some(name) = manifest.assets.as_str() {
            let assets = assets::read(&inside(dir, "assets", name)?);
            bundle = bundle.with_assets(assets.map_err(|reason| reject(name, reason))?);
        }
    }
    bundle.checked().map(Some).map_err(|error| reject(&file, error.to_string()))
}

/// Reads the file that the manifest names under `key`.
fn read_named(dir: &Path, key: &str, file: &str, bytes_max: u64) -> Result<String, PackError> {
    read_text(&inside(dir, key, file)?, bytes_max).map_err(|reason| reject(file, reason))
}

fn inside(dir: &Path, key: &str, file: &str) -> Result<PathBuf, PackError> {
    let is_inside = Path::new(file)
        .components()
        .all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
    if !is_inside {
        let reason = format!("\"{key}\" must name a file inside the pack directory, not {file:?}");
        return Err(reject(manifest::FILE, reason));
    }
    Ok(dir.join(file))
}

fn read_text(path: &Path, bytes_max: u64) -> Result<String, String> {
    let bytes = text::file::read_bytes(path, bytes_max)?;
    Ok(text::file::normalise(&text::file::decode_verbatim(&bytes)?))
}

fn reject(file: &str, reason: String) -> PackError {
    PackError { file: file.into(), line: None, reason }
}

/// Returns the files to watch for changes to the rules in this directory.
pub fn files(dir: &Path) -> Vec<PathBuf> {
    let named = manifest(dir).ok().flatten().map(|it| (it.rules, it.look, it.assets));
    let (rules, look, assets) = named.unwrap_or_default();
    let assets = assets.as_str().and_then(|name| assets::list(&dir.join(name)).ok());
    let rules = rules.into_iter().flat_map(|file| [dir.join(&file), dir.join(file + ".map")]);
    let look =
        look.map(|file| dir.join(file)).into_iter().chain(assets.unwrap_or_default().into_values());
    let rule_sets = rulesets::paths(dir).unwrap_or_default();
    std::iter::once(dir.join(manifest::FILE)).chain(rules).chain(look).chain(rule_sets).collect()
}

/// Encodes a bundle for the Raft log.
pub fn deflate(bundle: &Bundle) -> std::io::Result<Vec<u8>> {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(&serde_json::to_vec(bundle)?)?;
    encoder.finish()
}

/// Decodes the output of [`deflate`]. Returns `None` for any other input.
pub fn inflate(packed: &[u8]) -> Option<Bundle> {
    // JSON escaping makes a string at most six times longer.
    let mut text = Vec::new();
    DeflateDecoder::new(packed)
        .take(6 * BUNDLE_BYTES_MAX + 2 * assets::ASSETS_BYTES_MAX)
        .read_to_end(&mut text)
        .ok()?;
    serde_json::from_slice(&text).ok()
}
