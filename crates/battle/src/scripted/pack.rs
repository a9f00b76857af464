//! Loads scripted rules from a pack directory.

pub mod stored;

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use serde::Deserialize;
use serverv2_base::text;
use serverv2_machine::{GameId, SeatRange};
use serverv2_rules::{BUNDLE_BYTES_MAX, Bundle, SeatCounts, nodejs};
use unicode_normalization::UnicodeNormalization as _;

use super::assets::{self, AssetFiles};
use crate::manifest::{self, ManifestText, PackError};
use crate::rulesets::{self, RuleSets};

/// Maximum size of one file, in bytes.
const FILE_BYTES_MAX: u64 = BUNDLE_BYTES_MAX;
/// Maximum size of a look, in bytes. Every player downloads it.
pub const LOOK_BYTES_MAX: u64 = 4 * 1024 * 1024;

const SEATS_FORM: &str =
    r#""seats" must be like {"min": 2, "max": 5}, with whole numbers from 1 to 8"#;
/// Maximum number of assets that [`left_out`] names.
const NAMED_MAX: usize = 50;

/// A scripted pack in a directory of this node.
#[derive(Clone, Debug)]
pub struct LocalPack {
    /// The directory.
    pub dir: PathBuf,
    /// Its rules and look.
    pub bundle: Arc<Bundle>,
    /// The assets of its look.
    pub assets: Arc<AssetFiles>,
    /// Whether they are a boardgame.io game's site instead.
    pub has_site: bool,
}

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
    /// The numbers of seats. Older manifests may use this key for anything but an object with `min` or `max`.
    #[serde(default)]
    seats: serde_json::Value,
    /// `quickjs` or `node-NUMBER`. Older manifests may use this key for anything else.
    #[serde(default)]
    engine: serde_json::Value,
    /// An object if the game serves boardgame.io's protocol. Older manifests may use this key for anything else.
    #[serde(default)]
    boardgame: serde_json::Value,
    #[serde(flatten)]
    others: BTreeMap<String, serde_json::Value>,
}

impl RulesManifest {
    /// Whether the assets are a boardgame.io game's site.
    fn has_site(&self) -> bool {
        self.boardgame["site"] == true
    }

    /// Returns the directory of the assets, if a look or a site uses them.
    fn used_assets(&self) -> Option<&str> {
        self.assets.as_str().filter(|_| self.look.is_some() || self.has_site())
    }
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
    Ok(read_files(dir, None)?.map(|pack| Arc::unwrap_or_clone(pack.bundle)))
}

/// Like [`read`], but also returns where the assets are, and logs what is [left out](left_out).
pub fn read_local(dir: &Path) -> Result<Option<LocalPack>, PackError> {
    let Some(pack) = read_files(dir, None)? else { return Ok(None) };
    for warning in left_out(dir) {
        tracing::warn!(pack = pack.bundle.id, warning, "a part of a pack is not used");
    }
    Ok(Some(pack))
}

/// Reads a pack as a node does that runs it in this engine, which this host need not have.
pub fn read_for_engine(dir: &Path, engine: &str) -> Result<Option<LocalPack>, PackError> {
    read_files(dir, Some(engine))
}

fn read_files(dir: &Path, engine: Option<&str>) -> Result<Option<LocalPack>, PackError> {
    let Some(manifest) = manifest(dir)? else { return Ok(None) };
    let Some(file) = manifest.rules.clone() else { return Ok(None) };
    let source = read_named(dir, "rules", &file, FILE_BYTES_MAX)?;
    // The source map is optional. Without it, exceptions refer to lines of the bundle.
    let map = read_text(&locate(dir, &format!("{file}.map")), FILE_BYTES_MAX).ok().map(Into::into);
    let (id, version) = (manifest.id.trim().to_owned(), manifest.version.clone());
    let name = Path::new(&file).file_name().unwrap_or_default().to_string_lossy().into_owned();
    let rule_sets = rulesets::read(dir)?;

    let source = source.into();
    let mut bundle =
        Bundle { id, version, file: name, source, map, rule_sets, ..Bundle::default() };
    if let Some(seats) = seats(&manifest.seats)? {
        bundle = bundle.with_seats(seats);
    }
    if let Some(major) = nodejs_major(&manifest.engine) {
        let named = manifest.engine.as_str().unwrap_or_default().trim().to_lowercase();
        let own = || {
            let installed = nodejs::installed();
            let found = installed.find(&named).or_else(|_| installed.of_major(major));
            found.map(|it| it.engine.as_str()).map_err(|reason| reject(manifest::FILE, reason))
        };
        let engine = engine.map_or_else(own, Ok)?;
        if named.contains('/') && named != engine {
            let reason = format!(
                "asks for the engine {named}, but the installed Node.js provides {engine}: write \"node-{major}\" to accept that"
            );
            return Err(reject(manifest::FILE, reason));
        }
        bundle = bundle.with_engine(engine);
    }
    RuleSets::from_bundle(&bundle)?;
    // The list of games takes such a game's name from its bundle.
    if GameId::of_pack(&bundle.id).as_str() != bundle.id {
        bundle = bundle.with_own_id();
    }
    let mut files = AssetFiles::new();
    if manifest.boardgame.is_object() {
        bundle = bundle.with_boardgame(manifest.boardgame.to_string());
    }
    if let Some(look) = &manifest.look {
        bundle = bundle.with_look(&read_named(dir, "look", look, LOOK_BYTES_MAX)?);
    }
    if let Some(name) = manifest.used_assets() {
        let assets = assets::list(&inside(dir, "assets", name)?, manifest.has_site());
        let assets = assets.and_then(|listing| assets::read(listing.without_lfs_pointers().assets));
        let (found, hash) = assets.map_err(|reason| reject(name, reason))?;
        (files, bundle) = (found, bundle.with_assets(hash));
    }
    let bundle = bundle.checked().map_err(|error| reject(&file, error.to_string()))?;
    Ok(Some(LocalPack {
        dir: dir.to_owned(),
        bundle: bundle.into(),
        assets: files.into(),
        has_site: manifest.has_site(),
    }))
}

fn nodejs_major(engine: &serde_json::Value) -> Option<u32> {
    nodejs::major_of(&engine.as_str()?.trim().to_lowercase())
}

fn seats(value: &serde_json::Value) -> Result<Option<SeatCounts>, PackError> {
    if value.get("min").or_else(|| value.get("max")).is_none() {
        return Ok(None);
    }
    let seats =
        SeatCounts::deserialize(value).ok().filter(|it| SeatRange::new(it.min, it.max).is_some());
    seats.map(Some).ok_or_else(|| reject(manifest::FILE, format!("{SEATS_FORM}, not {value}")))
}

/// Describes what the pack in a directory seems to declare in vain, one line for each thing.
pub fn left_out(dir: &Path) -> Vec<String> {
    let Ok(Some(manifest)) = manifest(dir) else { return Vec::new() };
    let mut lines = Vec::new();
    if manifest.rules.is_none() {
        return lines;
    }
    for (known, is_set) in [
        ("look", manifest.look.is_some()),
        ("assets", !manifest.assets.is_null()),
        ("seats", !manifest.seats.is_null()),
        ("engine", !manifest.engine.is_null()),
    ] {
        let is_near =
            |key: &&String| strsim::osa_distance(&key.to_lowercase(), known) <= known.len() / 3;
        if let Some(key) = manifest.others.keys().find(is_near).filter(|_| !is_set) {
            lines.push(format!(
                "{}: the key {key:?} is ignored: did you mean {known:?}?",
                manifest::FILE
            ));
        }
    }
    if !manifest.seats.is_null() && matches!(seats(&manifest.seats), Ok(None)) {
        lines.push(format!("{}: battles have two players, because {SEATS_FORM}", manifest::FILE));
    }
    let is_quickjs = manifest.engine.as_str().is_some_and(|it| it.eq_ignore_ascii_case("quickjs"));
    if !manifest.engine.is_null() && !is_quickjs && nodejs_major(&manifest.engine).is_none() {
        let form = r#""engine" must be "quickjs", or a major version of Node.js like "node-26""#;
        lines.push(format!("{}: the rules run in QuickJS, because {form}", manifest::FILE));
    }
    lines.extend(rulesets::dir::left_out(dir));
    let Some(files) = assets_left_out(dir, &manifest) else {
        let is_unused = !manifest.assets.is_null();
        let reason = "\"assets\" is ignored: it must name a directory, and needs a \"look\"";
        lines.extend(is_unused.then(|| format!("{}: {reason}", manifest::FILE)));
        return lines;
    };
    let named = files.iter().take(NAMED_MAX);
    lines.extend(named.map(|(file, reason)| format!("the asset {file:?} is left out: {reason}")));
    if files.len() > NAMED_MAX {
        lines.push(format!("{} more assets are left out", files.len() - NAMED_MAX));
    }
    lines
}

/// Returns the reason for each asset that is left out, if the pack has assets.
fn assets_left_out(dir: &Path, manifest: &RulesManifest) -> Option<BTreeMap<String, &'static str>> {
    let assets = inside(dir, "assets", manifest.used_assets()?);
    let listing = assets.ok().and_then(|dir| assets::list(&dir, manifest.has_site()).ok());
    Some(listing.unwrap_or_default().without_lfs_pointers().left_out)
}

/// Fails if anything is [left out](left_out). A node whose cluster has the pack only warns of that, so that it can start.
pub fn check_complete(dir: &Path) -> Result<(), PackError> {
    let lines = left_out(dir);
    if lines.is_empty() {
        return Ok(());
    }
    let reason = format!("a part of the pack would be missing:\n  {}", lines.join("\n  "));
    Err(reject(manifest::FILE, reason))
}

/// Reads the file that the manifest names under `key`.
fn read_named(dir: &Path, key: &str, file: &str, bytes_max: u64) -> Result<String, PackError> {
    let text = read_text(&inside(dir, key, file)?, bytes_max).map_err(|it| reject(file, it))?;
    if text.starts_with(assets::LFS_POINTER) {
        return Err(reject(file, assets::IS_LFS_POINTER.into()));
    }
    Ok(text)
}

fn inside(dir: &Path, key: &str, file: &str) -> Result<PathBuf, PackError> {
    let is_inside = Path::new(&file.replace('\\', "/"))
        .components()
        .all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
    if !is_inside {
        let reason = format!("\"{key}\" must name a file inside the pack directory, not {file:?}");
        return Err(reject(manifest::FILE, reason));
    }
    Ok(locate(dir, file))
}

/// Finds a file that the manifest names, as any system writes its path and its letters.
fn locate(dir: &Path, file: &str) -> PathBuf {
    let file = file.replace('\\', "/");
    let spellings = [file.clone(), file.nfc().collect(), file.nfd().collect()];
    spellings.iter().map(|it| dir.join(it)).find(|it| it.exists()).unwrap_or_else(|| dir.join(file))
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
    let named =
        manifest(dir).ok().flatten().map(|it| (it.has_site(), it.rules, it.look, it.assets));
    let (is_site, rules, look, assets) = named.unwrap_or_default();
    let assets = assets.as_str().and_then(|name| assets::list(&locate(dir, name), is_site).ok());
    let rules =
        rules.into_iter().flat_map(|file| [locate(dir, &file), locate(dir, &(file + ".map"))]);
    let look = look
        .map(|file| locate(dir, &file))
        .into_iter()
        .chain(assets.unwrap_or_default().assets.into_values());
    let rule_sets = rulesets::paths(dir).unwrap_or_default();
    std::iter::once(dir.join(manifest::FILE)).chain(rules).chain(look).chain(rule_sets).collect()
}
