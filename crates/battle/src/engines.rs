//! The engines of this node: the built-in rules with each pack it has loaded.
//!
//! The starter pack is always there. `PACKS_DIR` adds one engine for each of its folders with a
//! `pack.json`, in the order of their names; the first of them is what a new cluster starts with.
//! Rules of a studio's own are also in the log ([`Engines::fetch_from`]): a node that lacks them takes them from there when
//! the first battle names them.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use serverv2_machine::PackRef;
use serverv2_machine::limits::PACKS_PER_NODE_MAX;
use serverv2_rules::{Bundle, ENGINE, Fault};
use tracing::{info, warn};

use super::builtin::BuiltinEngine;
use super::engine::BattleEngine;
use super::pack::{Pack, PackError, manifest};
use super::studio::{self, StudioEngine};

/// Digits of a digest by which a pack may be named: fewer may mean another one tomorrow.
const DIGEST_DIGITS_MIN: usize = 6;

/// Gives the rules that the log keeps under this name.
type Fetch = Box<dyn Fn(&PackRef) -> Option<Vec<u8>> + Send + Sync>;

/// The engines by what battles are pinned to.
#[derive(Clone)]
pub struct Engines {
    by_pack: Arc<BTreeMap<PackRef, Arc<dyn BattleEngine>>>,
    /// A studio's own rules, as far as they are loaded.
    studio: Arc<Mutex<BTreeMap<PackRef, Arc<StudioEngine>>>>,
    /// Held while some are loaded.
    loading: Arc<Mutex<()>>,
    fetch: Arc<OnceLock<Fetch>>,
    /// Where battles are kept whose rules have failed here.
    failures: Arc<OnceLock<PathBuf>>,
    /// What is announced, the preferred one first.
    packs: Vec<PackRef>,
    /// Each pack by what people call it.
    ids: Brought,
}

/// Packs by their ids.
type Brought = Vec<(String, PackRef)>;

/// Who knows a pack by a reference. If there are too many to announce, the last ones here are left out: without the active
/// one a node isn't let into its cluster, and others are missed only when they are activated.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum KnownTo {
    /// New clusters: they begin with it.
    Founders,
    /// Clusters of any version.
    All,
    /// Clusters that have activated it since servers have another chart for it.
    Newer,
    /// Clusters that were made with copies of other line ends.
    Copies,
}

/// What a folder holds.
enum Loaded {
    Data(Box<Pack>),
    Studio(Bundle),
}

/// Why the packs can't be loaded; the server does not start.
#[derive(Debug, thiserror::Error)]
pub enum EnginesError {
    /// A pack is broken: file, line and reason.
    #[error("a pack can't be used: {0}")]
    Pack(#[from] PackError),
    /// The folder can't be read.
    #[error("read the packs folder {}: {error}", .folder.display())]
    Folder {
        /// Which.
        folder: PathBuf,
        /// What went wrong.
        error: std::io::Error,
    },
    /// More packs than a node may announce.
    #[error("{} has more than {} packs", .0.display(), PACKS_PER_NODE_MAX - 1)]
    TooMany(PathBuf),
}

impl Engines {
    /// Loads everything there is.
    pub fn load(packs_dir: Option<&Path>) -> Result<Self, EnginesError> {
        Self::load_as(packs_dir, false)
    }

    /// The same; `while_written`: rules that can't be loaded are left out, since their author is at work.
    pub fn load_as(packs_dir: Option<&Path>, while_written: bool) -> Result<Self, EnginesError> {
        let mut packs = Vec::new();
        if let Some(folder) = packs_dir {
            for pack in pack_folders(folder)? {
                packs.push(match studio::pack::read(&pack)? {
                    Some(bundle) => Loaded::Studio(bundle),
                    None => Loaded::Data(Pack::from_folder(&pack)?.into()),
                });
            }
            if packs.len() >= PACKS_PER_NODE_MAX {
                return Err(EnginesError::TooMany(folder.to_owned()));
            }
        }
        packs.push(Loaded::Data(Pack::starter().into()));
        let mut engines = Self {
            by_pack: Arc::default(),
            studio: Arc::default(),
            loading: Arc::default(),
            fetch: Arc::default(),
            failures: Arc::default(),
            packs: Vec::new(),
            ids: Vec::new(),
        };
        let mut by_pack: BTreeMap<PackRef, Arc<dyn BattleEngine>> = BTreeMap::new();
        let mut known = Vec::new();
        for pack in packs {
            let pack = match pack {
                Loaded::Data(pack) => *pack,
                Loaded::Studio(bundle) => {
                    let id = bundle.id.clone();
                    let bundle = Arc::new(bundle);
                    let brought = engines.bring(&bundle).map_err(|fault| unusable(&fault, &bundle));
                    let reference = match brought {
                        Ok(reference) => reference,
                        Err(error) if while_written => {
                            warn!(%error, "rules are left out until they are mended");
                            continue;
                        }
                        Err(error) => return Err(error.into()),
                    };
                    if !engines.ids.iter().any(|(_, there)| *there == reference) {
                        engines.ids.push((id, reference.clone()));
                        known.push((KnownTo::All, reference));
                    }
                    continue;
                }
            };
            let reference = pack.reference();
            let (ignored, former) = (pack.ignored(), pack.former());
            let before = former.as_ref().map(|former| former.reference().to_string());
            info!(
                pack = pack.id,
                version = pack.version,
                %reference,
                former = before,
                ?ignored,
                "a pack is loaded"
            );
            for file in pack.empty_files() {
                warn!(pack = pack.id, file, "a data file of a pack is empty");
            }
            if !engines.ids.iter().any(|(_, there)| *there == reference) {
                engines.ids.push((pack.id.clone(), reference));
            }
            let to = if former.is_some() { KnownTo::Newer } else { KnownTo::All };
            for (to, pack) in [(to, Some(pack)), (KnownTo::All, former)] {
                let Some(pack) = pack.map(Arc::new) else { continue };
                let engine: Arc<dyn BattleEngine> = Arc::new(BuiltinEngine::new(pack.clone()));
                let others = pack.other_references().map(|other| (KnownTo::Copies, other));
                for (to, reference) in std::iter::once((to, pack.reference())).chain(others) {
                    if let Entry::Vacant(free) = by_pack.entry(reference.clone()) {
                        free.insert(engine.clone());
                        known.push((to, reference));
                    }
                }
            }
        }
        if let Some((to, _)) = known.first_mut() {
            *to = KnownTo::Founders;
        }
        known.sort_by_key(|(to, _)| *to);
        known.truncate(PACKS_PER_NODE_MAX);
        engines.packs = known.into_iter().map(|(_, reference)| reference).collect();
        engines.by_pack = Arc::new(by_pack);
        Ok(engines)
    }

    /// The engine of battles pinned to this pack. It may take a second or two if a studio's rules have to be loaded first.
    pub fn get(&self, pack: &PackRef) -> Option<Arc<dyn BattleEngine>> {
        if let Some(engine) = self.by_pack.get(pack) {
            return Some(engine.clone());
        }
        let known = self.studio.lock().get(pack).cloned();
        let engine = match known {
            Some(engine) => engine,
            None if *pack.engine == *ENGINE => self.load_stored(pack)?,
            None => return None,
        };
        Some(engine)
    }

    fn load_stored(&self, pack: &PackRef) -> Option<Arc<StudioEngine>> {
        let bundle = Arc::new(studio::pack::inflate(&self.fetch.get()?(pack)?)?);
        if studio::reference(&bundle) != *pack {
            warn!(%pack, "the log keeps other rules under this name");
            return None;
        }
        match self.bring(&bundle) {
            Ok(_) => self.studio.lock().get(pack).cloned(),
            Err(fault) => {
                warn!(%pack, fault = studio::described(&fault, &bundle), "rules can't be loaded");
                None
            }
        }
    }

    /// Loads a studio's rules, unless they are. Those that nobody plays by make room, and can be fetched again.
    pub fn bring(&self, bundle: &Arc<Bundle>) -> Result<PackRef, Fault> {
        let reference = studio::reference(bundle);
        let is_known = || self.studio.lock().contains_key(&reference);
        if is_known() {
            return Ok(reference);
        }
        // Nobody loads them twice, and battles by other rules don't wait.
        let _loading = self.loading.lock();
        if !is_known() {
            let engine = StudioEngine::new(bundle.clone())?;
            let mut studio = self.studio.lock();
            if studio.len() >= PACKS_PER_NODE_MAX {
                let is_here = |pack: &PackRef| self.ids.iter().any(|(_, there)| there == pack);
                studio.retain(|pack, engine| is_here(pack) || !engine.is_idle());
            }
            info!(pack = bundle.id, version = bundle.version, %reference, "rules are loaded");
            studio.insert(reference.clone(), Arc::new(engine));
        }
        Ok(reference)
    }

    /// The rules themselves, if they are a studio's own and loaded here.
    pub fn bundle(&self, pack: &PackRef) -> Option<Arc<Bundle>> {
        self.studio.lock().get(pack).map(|engine| engine.bundle().clone())
    }

    /// Whether a battle pinned to this pack can begin at once.
    pub fn is_loaded(&self, pack: &PackRef) -> bool {
        self.by_pack.contains_key(pack) || self.studio.lock().contains_key(pack)
    }

    /// From where rules come that this node lacks. Said once.
    pub fn fetch_from(&self, fetch: Fetch) {
        let _ = self.fetch.set(fetch);
    }

    /// In this folder battles are kept whose rules have failed. Said once.
    pub fn keep_failures_in(&self, folder: PathBuf) {
        let _ = self.failures.set(folder);
    }

    /// See [`Self::keep_failures_in`].
    pub(super) fn failures(&self) -> Option<&Path> {
        self.failures.get().map(PathBuf::as_path)
    }

    /// Reads a studio's rules in this folder again: those that have changed are loaded beside the ones before. Gives them
    /// by their ids, and what is wrong with the others.
    pub fn look_again(&self, packs_dir: &Path) -> Result<(Brought, Vec<PackError>), EnginesError> {
        let (mut found, mut broken) = (Vec::new(), Vec::new());
        for folder in pack_folders(packs_dir)? {
            let bundle = match studio::pack::read(&folder) {
                Ok(Some(bundle)) => Arc::new(bundle),
                Ok(None) => continue,
                Err(error) => {
                    broken.push(error);
                    continue;
                }
            };
            match self.bring(&bundle) {
                Ok(reference) => found.push((bundle.id.clone(), reference)),
                Err(fault) => broken.push(unusable(&fault, &bundle)),
            }
        }
        Ok((found, broken))
    }

    /// The pack with this id, or whose digest begins so as far as it is shown; else what there is.
    pub fn find(&self, name: &str) -> Result<&PackRef, String> {
        let begins = |pack: &&PackRef| {
            name.len() >= DIGEST_DIGITS_MIN && pack.digest.to_string().starts_with(name)
        };
        let named = self.ids.iter().filter(|(id, _)| id == name).map(|(_, pack)| pack);
        let all = self.ids.iter().map(|(_, pack)| pack).chain(self.by_pack.keys());
        let found: BTreeSet<&PackRef> = named.chain(all.filter(begins)).collect();
        let mut found = found.into_iter();
        match (found.next(), found.next()) {
            (Some(pack), None) => Ok(pack),
            (first, _) => {
                let what = if first.is_some() { "more than one pack" } else { "no pack" };
                let known = self.ids.iter().map(|(id, pack)| format!("{id} ({pack})"));
                let known: Vec<String> = known.collect();
                Err(format!(
                    "this node has loaded {what} called {name:?}. Name one of these, by its id or digest: {}",
                    known.join(", ")
                ))
            }
        }
    }

    /// What this node announces, the preferred one first.
    pub fn packs(&self) -> &[PackRef] {
        &self.packs
    }
}

fn unusable(fault: &Fault, bundle: &Bundle) -> PackError {
    let (file, reason) =
        (format!("{}/{}", bundle.id, bundle.file), studio::described(fault, bundle));
    PackError { file, line: None, reason }
}

/// The folders of a packs folder that hold a pack, by name. A folder that is a pack itself counts as one.
pub fn pack_folders(folder: &Path) -> Result<Vec<PathBuf>, EnginesError> {
    let failed = |error| EnginesError::Folder { folder: folder.to_owned(), error };
    let holds_pack = |path: &Path| path.join(manifest::FILE).is_file();
    if holds_pack(folder) {
        return Ok(vec![folder.to_owned()]);
    }
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(failed)? {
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
    fn without_a_folder_there_is_the_starter_pack() {
        let engines = Engines::load(None).unwrap();
        let [starter, former] = engines.packs() else { panic!("{:?}", engines.packs()) };
        assert_eq!(engines.find("starter"), Ok(starter));
        for pack in [starter, former] {
            assert!(engines.get(pack).is_some());
            let digest = pack.digest.to_string();
            assert_eq!(engines.find(&digest[..DIGEST_DIGITS_MIN]), Ok(pack));
            assert!(engines.find(&digest[..2]).unwrap_err().contains("no pack"));
        }
    }

    #[test]
    fn each_way_in_which_a_cluster_may_know_a_pack_leads_to_its_engine() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("pack.json", include_str!("packs/starter/pack.json")),
            ("species.yaml", include_str!("packs/starter/species.yaml")),
            ("skills.yaml", include_str!("packs/starter/skills.yaml")),
            ("elements.yaml", include_str!("packs/starter/elements.yaml")),
        ] {
            std::fs::write(folder.path().join(name), text.replace('\n', "\r\n")).unwrap();
        }
        let engines = Engines::load(Some(folder.path())).unwrap();
        // A copy of the starter pack is the starter pack.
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
    fn of_more_packs_than_a_node_may_announce_those_that_clusters_know_come_first() {
        let folder = tempfile::tempdir().unwrap();
        let write = |path: PathBuf, text: &str| {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        for number in 0..PACKS_PER_NODE_MAX - 1 {
            let pack = folder.path().join(format!("{number:02}"));
            let skills = include_str!("packs/starter/skills.yaml");
            write(pack.join("pack.json"), include_str!("packs/starter/pack.json"));
            write(pack.join("species.yaml"), include_str!("packs/starter/species.yaml"));
            write(pack.join("skills.yaml"), &format!("{skills}# {number}\n"));
            write(pack.join("elements.yaml"), include_str!("packs/starter/elements.yaml"));
        }
        let engines = Engines::load(Some(folder.path())).unwrap();
        let packs = pack_folders(folder.path()).unwrap();
        let packs: Vec<Pack> = packs.iter().map(|pack| Pack::from_folder(pack).unwrap()).collect();
        let former = packs.iter().map(|pack| pack.former().unwrap().reference());
        let expected: Vec<_> = std::iter::once(packs[0].reference()).chain(former).collect();
        assert_eq!(engines.packs(), expected);
        // Battles that are pinned to the others are played all the same.
        assert!(packs.iter().all(|pack| engines.is_loaded(&pack.reference())));
    }

    #[test]
    fn a_folder_that_is_missing_is_refused_by_name() {
        let error = Engines::load(Some(Path::new("/nowhere/packs"))).err().unwrap();
        assert!(error.to_string().contains("/nowhere/packs"), "{error}");
    }
}
