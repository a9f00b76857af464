//! The engines for scripted rules, which are loaded when they are needed and unloaded afterwards.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serverv2_machine::PackRef;
use serverv2_machine::limits::PACKS_PER_NODE_MAX;
use serverv2_rules::{Bundle, RulesError};
use tracing::{info, warn};

use super::{Engines, EnginesError, NamedPacks, pack_dirs, to_pack_error};
use crate::manifest::PackError;
use crate::scripted::pack::{self, LocalPack, stored};
use crate::scripted::{self, ScriptedEngine};

/// The engine for one version of scripted rules.
pub(super) struct LoadedRules {
    engine: Arc<ScriptedEngine>,
    used_at: Instant,
}

impl Engines {
    /// Returns the pack's engine, if it has scripted rules that are loaded on this node.
    pub fn scripted(&self, pack: &PackRef) -> Option<Arc<ScriptedEngine>> {
        self.scripted.lock().get_mut(pack).map(|loaded| {
            loaded.used_at = Instant::now();
            loaded.engine.clone()
        })
    }

    /// Returns the pack's bundle, if it has scripted rules that are loaded on this node.
    pub fn bundle(&self, pack: &PackRef) -> Option<Arc<Bundle>> {
        self.scripted(pack).map(|engine| engine.bundle().clone())
    }

    pub(super) fn load_stored(&self, pack: &PackRef) -> Option<Arc<ScriptedEngine>> {
        let fetch = self.fetch.get()?;
        let bundle = Arc::new(stored::decode(|part| fetch(pack, part))?);
        if scripted::reference(&bundle) != *pack {
            warn!(%pack, "the rules stored in the Raft log do not match their pack reference");
            return None;
        }
        match self.load_engine(&bundle) {
            Ok(engine) => Some(engine),
            Err(error) => {
                warn!(%pack, fault = scripted::describe_error(&error, &bundle), "failed to load rules");
                None
            }
        }
    }

    /// Loads scripted rules unless they are already loaded. At the limit, evicts idle rules that can be fetched again.
    pub fn load_rules(&self, bundle: &Arc<Bundle>) -> Result<PackRef, RulesError> {
        self.load_engine(bundle).map(|engine| engine.reference().clone())
    }

    fn load_engine(&self, bundle: &Arc<Bundle>) -> Result<Arc<ScriptedEngine>, RulesError> {
        let reference = scripted::reference(bundle);
        if let Some(engine) = self.scripted(&reference) {
            return Ok(engine);
        }
        // A separate lock prevents loading twice without blocking battles that use other rules.
        let _loading = self.loading.lock();
        if let Some(engine) = self.scripted(&reference) {
            return Ok(engine);
        }
        let engine = Arc::new(ScriptedEngine::new(bundle.clone())?);
        if self.scripted.lock().len() >= PACKS_PER_NODE_MAX {
            self.unload(&[], Duration::ZERO);
        }
        info!(pack = bundle.id, version = bundle.version, %reference, "loaded rules");
        let loaded = LoadedRules { engine: engine.clone(), used_at: Instant::now() };
        self.scripted.lock().insert(reference, loaded);
        Ok(engine)
    }

    /// Unloads the rules that have no battle, except for `kept`, the packs that the node started with, and the version
    /// that was used last, if that was within `linger`. Ends the idle interpreters of the others. May block while they stop.
    pub fn unload(&self, kept: &[PackRef], linger: Duration) {
        let is_unused = |pack: &PackRef, loaded: &LoadedRules| {
            let is_idle = Arc::strong_count(&loaded.engine) == 1 && loaded.engine.is_idle();
            is_idle && !kept.contains(pack) && !self.is_initial(pack)
        };
        let mut all = self.scripted.lock();
        let unused = all.iter().filter(|(pack, loaded)| is_unused(pack, loaded));
        let last = unused.map(|(_, loaded)| loaded.used_at).max();
        let last = last.filter(|at| at.elapsed() < linger);
        let unloaded: Vec<_> = all
            .extract_if(.., |pack, loaded| is_unused(pack, loaded) && Some(loaded.used_at) != last)
            .collect();
        let remaining: Vec<_> = all.values().map(|loaded| loaded.engine.clone()).collect();
        // The interpreters stop without the lock.
        drop(all);
        drop(unloaded);
        for engine in remaining {
            engine.end_idle_runners();
        }
    }

    /// Checks a local pack that no cluster has stored yet. With `plays`, that includes a few random battles. Blocks.
    pub fn check_new(&self, pack: &PackRef, plays: bool) -> Result<(), PackError> {
        self.check_local(pack, |engine| if plays { engine.trial() } else { Ok(()) })
    }

    /// Checks the pack with which a new cluster starts. Only a mistake that no battle can avoid stops that. Blocks.
    pub fn check_first(&self, pack: &PackRef) -> Result<(), PackError> {
        self.check_local(pack, ScriptedEngine::trial_of_start)
    }

    /// Plays a few random battles of a pack that the cluster has stored. Blocks.
    pub fn check_stored(&self, pack: &PackRef) -> Result<(), PackError> {
        let Some(engine) = self.get(pack).and_then(|_| self.scripted(pack)) else { return Ok(()) };
        engine.trial().map_err(|error| to_pack_error(&error, engine.bundle()))
    }

    fn check_local(
        &self,
        pack: &PackRef,
        trial: impl FnOnce(&ScriptedEngine) -> Result<(), RulesError>,
    ) -> Result<(), PackError> {
        let Some(LocalPack { bundle, .. }) = self.local(pack) else { return Ok(()) };
        let checked = self.load_engine(&bundle).and_then(|engine| {
            engine.check_exports()?;
            trial(&engine)
        });
        checked.map_err(|error| to_pack_error(&error, &bundle))
    }

    fn is_initial(&self, pack: &PackRef) -> bool {
        self.ids.iter().any(|(_, initial)| initial == pack)
    }

    /// Returns a scripted pack that the node started with, or that was in its packs directory at the last scan.
    pub fn local(&self, pack: &PackRef) -> Option<LocalPack> {
        self.local.lock().get(pack).cloned()
    }

    /// Replaces the packs of the last scan.
    pub fn set_local(&self, found: impl IntoIterator<Item = (PackRef, LocalPack)>) {
        let mut local = self.local.lock();
        local.retain(|pack, _| self.is_initial(pack));
        local.extend(found);
    }

    /// Finds loaded or local scripted rules by their digest, as it is displayed.
    pub fn find_rules(&self, digest: &str) -> Option<PackRef> {
        let has_digest = |pack: &&PackRef| pack.digest.to_string() == digest;
        let loaded = self.scripted.lock().keys().find(has_digest).cloned();
        loaded.or_else(|| self.local.lock().keys().find(has_digest).cloned())
    }

    /// Rescans `packs_dir` for scripted rules, and loads changed ones alongside their previous versions. Returns the
    /// ids and references of the valid packs, and the errors of the others.
    pub fn rescan(&self, packs_dir: &Path) -> Result<(NamedPacks, Vec<PackError>), EnginesError> {
        let (mut found, mut broken) = (Vec::new(), Vec::new());
        for dir in pack_dirs(packs_dir)? {
            match pack::read_local(&dir) {
                Ok(Some(local)) => match self.load_rules(&local.bundle) {
                    Ok(reference) => found.push((reference, local)),
                    Err(error) => broken.push(to_pack_error(&error, &local.bundle)),
                },
                Ok(None) => {}
                Err(error) => broken.push(error),
            }
        }
        let named = found.iter().map(|(pack, local)| (local.bundle.id.clone(), pack.clone()));
        let named = named.collect();
        self.set_local(found);
        Ok((named, broken))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_versions_are_unloaded_unless_they_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let write = |version: u8| {
            let rules = format!(
                "export default {{ start: () => ({{}}), choices: () => [{version}], choose() {{}}, end: () => null, \
                 view: () => ({{}}) }}"
            );
            std::fs::write(dir.path().join("rules.js"), rules).unwrap();
        };
        std::fs::write(dir.path().join("pack.json"), r#"{"id": "a", "rules": "rules.js"}"#)
            .unwrap();
        write(0);
        let engines = Engines::load(Some(dir.path())).unwrap();
        let versions = [0, 1, 2, 3].map(|version| {
            write(version);
            engines.rescan(dir.path()).unwrap().0.remove(0).1
        });
        let loaded = || versions.each_ref().map(|pack| engines.is_loaded(pack));
        engines.unload(&versions[2..3], Duration::MAX);
        assert_eq!(loaded(), [true, false, true, true]);
        engines.unload(&[], Duration::ZERO);
        assert_eq!(loaded(), [true, false, false, false]);
        let local = versions.each_ref().map(|pack| engines.local(pack).is_some());
        assert_eq!(local, [true, false, false, true]);
    }
}
