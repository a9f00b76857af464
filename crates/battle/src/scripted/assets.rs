//! Reads the pictures, fonts and sounds of a pack's look.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serverv2_rules::Bundle;

/// Maximum total size of a pack's assets, in bytes.
pub const ASSETS_BYTES_MAX: u64 = 24 * 1024 * 1024;
/// Maximum number of entries in the asset directory and below it.
pub const ASSET_FILES_MAX: usize = 5_000;

/// Returns the media type of a file that is served as an asset. No such type can run a script in a page.
fn media_type(name: &str) -> Option<&'static str> {
    Some(match &*name.rsplit_once('.')?.1.to_ascii_lowercase() {
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "gif" => "image/gif",
        "webp" => "image/webp",
        "avif" => "image/avif",
        "svg" => "image/svg+xml",
        "woff" => "font/woff",
        "woff2" => "font/woff2",
        "ttf" => "font/ttf",
        "otf" => "font/otf",
        "mp3" => "audio/mpeg",
        "ogg" | "opus" => "audio/ogg",
        "wav" => "audio/wav",
        "m4a" => "audio/mp4",
        "mp4" => "video/mp4",
        "webm" => "video/webm",
        _ => return None,
    })
}

/// Lists the assets in a directory, by their path below it. Hidden files, links and other types are left out.
pub(super) fn list(dir: &Path) -> Result<BTreeMap<String, PathBuf>, String> {
    let (mut found, mut dirs, mut seen) =
        (BTreeMap::new(), vec![(String::new(), dir.to_owned())], 0);
    while let Some((prefix, dir)) = dirs.pop() {
        let unreadable = |error: std::io::Error| format!("cannot read {}: {error}", dir.display());
        for entry in std::fs::read_dir(&dir).map_err(unreadable)? {
            let entry = entry.map_err(unreadable)?;
            let kind = entry.file_type().map_err(unreadable)?;
            let name = entry.file_name().to_string_lossy().into_owned();
            seen += 1;
            if seen > ASSET_FILES_MAX {
                return Err(format!("has more than {ASSET_FILES_MAX} files"));
            } else if name.starts_with('.') {
            } else if kind.is_dir() {
                dirs.push((format!("{prefix}{name}/"), entry.path()));
            } else if kind.is_file() && media_type(&name).is_some() {
                found.insert(format!("{prefix}{name}"), entry.path());
            }
        }
    }
    Ok(found)
}

/// Reads the assets in a directory, each in base64.
pub(super) fn read(dir: &Path) -> Result<BTreeMap<String, Arc<str>>, String> {
    let files = list(dir)?;
    let bytes: u64 = files.values().filter_map(|path| Some(path.metadata().ok()?.len())).sum();
    if bytes > ASSETS_BYTES_MAX {
        let (mib, max) = (bytes.div_ceil(1 << 20), ASSETS_BYTES_MAX >> 20);
        return Err(format!("has {mib} MiB of assets, but the limit is {max} MiB"));
    }
    let read = |(name, path): (String, PathBuf)| match std::fs::read(path) {
        Ok(bytes) => Ok((name, BASE64_STANDARD.encode(bytes).into())),
        Err(error) => Err(format!("cannot read {name}: {error}")),
    };
    files.into_iter().map(read).collect()
}

/// Returns an asset's media type and contents.
pub fn get(bundle: &Bundle, name: &str) -> Option<(&'static str, Vec<u8>)> {
    Some((media_type(name)?, BASE64_STANDARD.decode(&**bundle.assets.get(name)?).ok()?))
}
