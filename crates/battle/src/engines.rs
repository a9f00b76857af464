//! Registry of this node's battle engines, one for each loaded pack.
//!
//! The starter pack is always available. `PACKS_DIR` adds an engine for each subdirectory that has a `pack.json`, in
//! name order. A new cluster offers them as its games. Scripted rules are also stored in the Raft log
//! ([`Engines::fetch_from`]), and a node that lacks them loads them from there when a battle first needs them.

mod games;
mod scripted;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use serverv2_machine::limits::PACKS_PER_NODE_MAX;
use serverv2_machine::{GameId, PackRef};
use serverv2_rules::{Bundle, QUICKJS, RulesError, nodejs};
use tracing::{info, warn};

pub use self::games::STARTER;
use self::scripted::LoadedRules;
use super::arcadia::pack::Pack;
use super::builtin::BuiltinEngine;
use super::engine::BattleEngine;
use super::manifest;
use super::manifest::PackError;
use super::scripted::describe_error;
use super::scripted::pack::{LocalPack, read_local};

/// Minimum length of a digest prefix that identifies a pack. A shorter one could later match another pack.
const DIGEST_DIGITS_MIN: usize = 6;

/// Returns one part of the scripted rules that are stored in the Raft log under a pack reference.
type FetchRules = Box<dyn Fn(&PackRef, u16) -> Option<Vec<u8>> + Send + Sync>;

/// Battle engines, keyed by the pack reference to which battles are pinned.
#[derive(Clone)]
pub struct Engines {
    by_pack: Arc<BTreeMap<PackRef, Arc<dyn BattleEngine>>>,
    /// Engines for the scripted rules that are currently loaded.
    scripted: Arc<Mutex<BTreeMap<PackRef, LoadedRules>>>,
    /// The scripted packs that this node can upload.
    local: Arc<Mutex<BTreeMap<PackRef, LocalPack>>>,
    /// The locks that are held while scripted rules load, one for each pack.
    loading: Arc<Mutex<BTreeMap<PackRef, Weak<Mutex<()>>>>>,
    fetch: Arc<OnceLock<FetchRules>>,
    /// Directory for recordings of battles whose rules failed on this node.
    failures_dir: Arc<OnceLock<PathBuf>>,
    /// Pack references that this node announces, the preferred one first.
    packs: Vec<PackRef>,
    /// Id and reference of each local pack.
    ids: NamedPacks,
    /// Whether the author is editing the packs.
    is_editing: bool,
}

/// Pairs of pack id and pack reference.
type NamedPacks = Vec<(String, PackRef)>;

/// Priority of a pack reference, by the clusters that may use it. If there are too many references to announce, the
/// last variants are dropped first. A node cannot join its cluster without the active reference, whereas the others
/// only matter once they are activated.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AnnouncePriority {
    /// The reference with which new clusters start.
    NewClusters,
    /// Used by clusters of any version.
    AllClusters,
    /// Used by clusters that activated the pack after servers switched to a different element chart for it.
    NewerClusters,
    /// Used by clusters created from a copy of the pack with different line endings.
    OtherLineEndings,
}

/// Contents of a pack directory.
enum LoadedPack {
    Data(Box<Pack>),
    Scripted(LocalPack),
}

/// Error loading the packs. It prevents the server from starting.
#[derive(Debug, thiserror::Error)]
pub enum EnginesError {
    /// A pack is invalid. The error has the file, line and reason.
    #[error("invalid pack: {0}")]
    Pack(#[from] PackError),
    /// The packs directory cannot be read.
    #[error("cannot read the packs directory {}: {error}", .dir.display())]
    Dir {
        /// Path of the directory.
        dir: PathBuf,
        /// The underlying error.
        error: std::io::Error,
    },
    /// There are more packs than a node may announce.
    #[error("{} has more than {} packs", .0.display(), PACKS_PER_NODE_MAX - 1)]
    TooMany(PathBuf),
}

impl Engines {
    /// Loads the starter pack and all packs in `packs_dir`.
    pub fn load(packs_dir: Option<&Path>) -> Result<Self, EnginesError> {
        Self::load_with(packs_dir, false)
    }

    /// Like `load`. While their author `is_editing` them, scripted rules that fail to load are skipped.
    pub fn load_with(packs_dir: Option<&Path>, is_editing: bool) -> Result<Self, EnginesError> {
        let mut packs = Vec::new();
        if let Some(dir) = packs_dir {
            for pack in pack_dirs(dir)? {
                // Every pack has a manifest, so its name alone does not identify the pack.
                let with_directory = |mut error: PackError| {
                    if error.file == manifest::FILE && pack != dir {
                        error.file = pack.join(manifest::FILE).display().to_string();
                    }
                    error
                };
                packs.push(match read_local(&pack).map_err(with_directory)? {
                    Some(local) => LoadedPack::Scripted(local),
                    None => LoadedPack::Data(Pack::from_dir(&pack)?.into()),
                });
            }
            if packs.len() >= PACKS_PER_NODE_MAX {
                return Err(EnginesError::TooMany(dir.to_owned()));
            }
        }
        packs.push(LoadedPack::Data(Pack::starter().into()));
        let mut engines = Self {
            by_pack: Arc::default(),
            scripted: Arc::default(),
            local: Arc::default(),
            loading: Arc::default(),
            fetch: Arc::default(),
            failures_dir: Arc::default(),
            packs: Vec::new(),
            ids: Vec::new(),
            is_editing,
        };
        let mut by_pack: BTreeMap<PackRef, Arc<dyn BattleEngine>> = BTreeMap::new();
        let mut known = Vec::new();
        for pack in packs {
            let pack = match pack {
                LoadedPack::Data(pack) => *pack,
                LoadedPack::Scripted(local) => {
                    let (id, bundle) = (local.bundle.id.clone(), local.bundle.clone());
                    let loaded =
                        engines.load_rules(&bundle).map_err(|error| to_pack_error(&error, &bundle));
                    let reference = match loaded {
                        Ok(reference) => reference,
                        Err(error) if is_editing => {
                            warn!(%error, "skipping rules until they are fixed");
                            continue;
                        }
                        Err(error) => return Err(error.into()),
                    };
                    if !engines.ids.iter().any(|(_, existing)| *existing == reference) {
                        engines.local.lock().insert(reference.clone(), local);
                        known.push((AnnouncePriority::AllClusters, reference.clone()));
                    }
                    // Two games may have the same rules.
                    if !engines.ids.contains(&(id.clone(), reference.clone())) {
                        engines.ids.push((id, reference));
                    }
                    continue;
                }
            };
            let reference = pack.reference();
            let (ignored, legacy) = (pack.ignored(), pack.legacy());
            let before = legacy.as_ref().map(|legacy| legacy.reference().to_string());
            info!(
                pack = pack.id,
                version = pack.version,
                %reference,
                former = before,
                ignored_effects = ignored.effects,
                ignored_marks = ignored.marks,
                "loaded pack"
            );
            for file in pack.empty_files() {
                warn!(pack = pack.id, file, "pack has an empty data file");
            }
            if !engines.ids.iter().any(|(_, existing)| *existing == reference) {
                engines.ids.push((pack.id.clone(), reference));
            }
            let priority = if legacy.is_some() {
                AnnouncePriority::NewerClusters
            } else {
                AnnouncePriority::AllClusters
            };
            for (priority, pack) in
                [(priority, Some(pack)), (AnnouncePriority::AllClusters, legacy)]
            {
                let Some(pack) = pack.map(Arc::new) else { continue };
                let engine: Arc<dyn BattleEngine> = Arc::new(BuiltinEngine::new(pack.clone()));
                let others = pack
                    .other_references()
                    .map(|other| (AnnouncePriority::OtherLineEndings, other));
                for (priority, reference) in
                    std::iter::once((priority, pack.reference())).chain(others)
                {
                    if let Entry::Vacant(free) = by_pack.entry(reference.clone()) {
                        free.insert(engine.clone());
                        known.push((priority, reference));
                    }
                }
            }
        }
        if let Some((priority, _)) = known.first_mut() {
            *priority = AnnouncePriority::NewClusters;
        }
        known.sort_by_key(|(priority, _)| *priority);
        known.truncate(PACKS_PER_NODE_MAX);
        engines.packs = known.into_iter().map(|(_, reference)| reference).collect();
        engines.by_pack = Arc::new(by_pack);
        Ok(engines)
    }

    /// Returns the engine for battles pinned to this pack. May block for a second or two if scripted rules must be
    /// loaded first.
    pub fn get(&self, pack: &PackRef) -> Option<Arc<dyn BattleEngine>> {
        if let Some(engine) = self.by_pack.get(pack) {
            return Some(engine.clone());
        }
        let engine = match self.scripted(pack) {
            Some(engine) => engine,
            None if *pack.engine == *QUICKJS || pack.needs_nodejs() => self.load_stored(pack)?,
            None => return None,
        };
        Some(engine)
    }

    /// Whether a battle pinned to this pack can start without loading anything.
    pub fn is_loaded(&self, pack: &PackRef) -> bool {
        self.by_pack.contains_key(pack) || self.scripted.lock().contains_key(pack)
    }

    /// Sets the source of scripted rules that this node lacks. Only the first call has an effect.
    pub fn fetch_from(&self, fetch: FetchRules) {
        let _ = self.fetch.set(fetch);
    }

    /// Sets the directory for recordings of battles whose rules failed. Only the first call has an effect.
    pub fn set_failures_dir(&self, dir: PathBuf) {
        let _ = self.failures_dir.set(dir);
    }

    /// Returns the directory set by [`Self::set_failures_dir`].
    pub fn failures_dir(&self) -> Option<&Path> {
        self.failures_dir.get().map(PathBuf::as_path)
    }

    /// Finds a pack by id or digest prefix. The error lists the available packs.
    pub fn find(&self, name: &str) -> Result<&PackRef, String> {
        let matches_prefix = |pack: &&PackRef| {
            name.len() >= DIGEST_DIGITS_MIN && pack.digest.to_string().starts_with(name)
        };
        let named = self
            .ids
            .iter()
            .filter(|(id, _)| GameId::of_pack(id) == GameId::of_pack(name))
            .map(|(_, pack)| pack);
        let all = self.ids.iter().map(|(_, pack)| pack).chain(self.by_pack.keys());
        let found: BTreeSet<&PackRef> = named.chain(all.filter(matches_prefix)).collect();
        let mut found = found.into_iter();
        match (found.next(), found.next()) {
            (Some(pack), None) => Ok(pack),
            (first, _) => {
                let what = if first.is_some() { "more than one pack" } else { "no pack" };
                let known = self.ids.iter().map(|(id, pack)| format!("{id} ({pack})"));
                let known: Vec<String> = known.collect();
                Err(format!(
                    "this node has loaded {what} matching {name:?}. Specify one of these by id or digest: {}",
                    known.join(", ")
                ))
            }
        }
    }

    /// Returns the pack references that this node announces, the preferred one first.
    pub fn packs(&self) -> &[PackRef] {
        &self.packs
    }
}

/// Whether a pack needs a Node.js that this node does not have, or has lost.
pub fn lacks_engine(pack: &PackRef) -> bool {
    pack.needs_nodejs() && !nodejs::is_available(&pack.engine)
}

fn to_pack_error(error: &RulesError, bundle: &Bundle) -> PackError {
    let (file, reason) = (format!("{}/{}", bundle.id, bundle.file), describe_error(error, bundle));
    PackError { file, line: None, reason }
}

/// Returns the subdirectories that contain a pack, sorted by name. If the directory is itself a pack, returns only
/// that.
pub fn pack_dirs(dir: &Path) -> Result<Vec<PathBuf>, EnginesError> {
    let failed = |error| EnginesError::Dir { dir: dir.to_owned(), error };
    let holds_pack = |path: &Path| path.join(manifest::FILE).is_file();
    if holds_pack(dir) {
        return Ok(vec![dir.to_owned()]);
    }
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if holds_pack(&path) {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use serverv2_machine::BattleSetup;

    use super::*;
    use crate::builtin::testing::sample_setup;

    #[test]
    fn starter_pack_is_loaded_without_packs_dir() {
        let engines = Engines::load(None).unwrap();
        let [starter, legacy] = engines.packs() else { panic!("{:?}", engines.packs()) };
        assert_eq!(engines.find("starter"), Ok(starter));
        for pack in [starter, legacy] {
            assert!(engines.get(pack).is_some());
            let digest = pack.digest.to_string();
            assert_eq!(engines.find(&digest[..DIGEST_DIGITS_MIN]), Ok(pack));
            assert!(engines.find(&digest[..2]).unwrap_err().contains("no pack"));
        }
    }

    #[test]
    fn every_reference_to_a_pack_resolves_to_its_engine() {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("pack.json", include_str!("arcadia/packs/starter/pack.json")),
            ("species.yaml", include_str!("arcadia/packs/starter/species.yaml")),
            ("skills.yaml", include_str!("arcadia/packs/starter/skills.yaml")),
            ("elements.yaml", include_str!("arcadia/packs/starter/elements.yaml")),
        ] {
            std::fs::write(dir.path().join(name), text.replace('\n', "\r\n")).unwrap();
        }
        let engines = Engines::load(Some(dir.path())).unwrap();
        // A copy of the starter pack with other line endings is still the same pack.
        assert_eq!(engines.packs()[0], Pack::starter().reference());
        assert_eq!((engines.packs().len(), engines.ids.len()), (3, 1));
        for pack in engines.packs() {
            let setup = BattleSetup { pack: pack.clone(), ..sample_setup() };
            assert!(engines.get(pack).unwrap().init(&setup).is_ok());
            assert_eq!(engines.find(&pack.digest.to_string()), Ok(pack));
        }
        assert_eq!(engines.find("starter"), Ok(&engines.packs()[0]));
    }

    #[test]
    fn references_known_to_clusters_are_announced_first() {
        let dir = tempfile::tempdir().unwrap();
        let write = |path: PathBuf, text: &str| {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        for number in 0..PACKS_PER_NODE_MAX - 1 {
            let pack = dir.path().join(format!("{number:02}"));
            let skills = include_str!("arcadia/packs/starter/skills.yaml");
            write(pack.join("pack.json"), include_str!("arcadia/packs/starter/pack.json"));
            write(pack.join("species.yaml"), include_str!("arcadia/packs/starter/species.yaml"));
            write(pack.join("skills.yaml"), &format!("{skills}# {number}\n"));
            write(pack.join("elements.yaml"), include_str!("arcadia/packs/starter/elements.yaml"));
        }
        let engines = Engines::load(Some(dir.path())).unwrap();
        let packs = pack_dirs(dir.path()).unwrap();
        let packs: Vec<Pack> = packs.iter().map(|pack| Pack::from_dir(pack).unwrap()).collect();
        let legacy = packs.iter().map(|pack| pack.legacy().unwrap().reference());
        let expected: Vec<_> = std::iter::once(packs[0].reference()).chain(legacy).collect();
        assert_eq!(engines.packs(), expected);
        // Battles pinned to the references that are not announced can still be played.
        assert!(packs.iter().all(|pack| engines.is_loaded(&pack.reference())));
    }

    #[test]
    fn missing_packs_dir_is_named_in_error() {
        let error = Engines::load(Some(Path::new("/nowhere/packs"))).err().unwrap();
        assert!(error.to_string().contains("/nowhere/packs"), "{error}");
    }
}
