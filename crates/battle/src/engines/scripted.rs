//! The engines for scripted rules, which are loaded when they are needed and unloaded afterwards.

use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_machine::PackRef;
use serverv2_rules::{Bundle, RulesError};
use tracing::{info, warn};

use super::{Engines, EnginesError, NamedPacks, pack_dirs, to_pack_error};
use crate::manifest::PackError;
use crate::scripted::pack::{self, LocalPack, stored};
use crate::scripted::{self, ScriptedEngine};

/// Number of loaded packs from which a new one replaces the one that has been idle longest.
const LOADED_MAX: usize = 64;

/// The engine for one version of scripted rules.
pub(super) struct LoadedRules {
    engine: Arc<ScriptedEngine>,
    used_at: Instant,
}

impl LoadedRules {
    fn is_idle(&self) -> bool {
        Arc::strong_count(&self.engine) == 1 && self.engine.is_idle()
    }
}

impl Engines {
    /// Returns the pack's engine, if it has scripted rules that are loaded on this node.
    pub fn scripted(&self, pack: &PackRef) -> Option<Arc<ScriptedEngine>> {
        self.scripted.lock().get_mut(pack).map(|loaded| {
            loaded.used_at = Instant::now();
            loaded.engine.clone()
        })
    }

    /// Whether these rules are loaded, and were used within this time.
    pub fn was_used_within(&self, pack: &PackRef, time: Duration) -> bool {
        self.scripted.lock().get(pack).is_some_and(|loaded| loaded.used_at.elapsed() < time)
    }

    /// Returns the pack's bundle, if it has scripted rules that are loaded or local.
    pub fn bundle(&self, pack: &PackRef) -> Option<Arc<Bundle>> {
        let loaded = self.scripted(pack).map(|engine| engine.bundle().clone());
        loaded.or_else(|| Some(self.local(pack)?.bundle))
    }

    /// Like [`Self::bundle`], but also reads one from the Raft log, without loading its rules. Blocks.
    pub fn read_bundle(&self, pack: &PackRef) -> Option<Arc<Bundle>> {
        let stored = || stored::decode(|part| self.fetch.get()?(pack, part)).map(Arc::new);
        self.bundle(pack).or_else(stored)
    }

    pub(super) fn load_stored(&self, pack: &PackRef) -> Option<Arc<ScriptedEngine>> {
        let bundle = self.read_bundle(pack)?;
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
        let lock = self.loading_lock(&reference);
        let _loading = lock.lock();
        if let Some(engine) = self.scripted(&reference) {
            return Ok(engine);
        }
        let engine = Arc::new(ScriptedEngine::new(bundle.clone())?);
        drop(self.take_surplus());
        info!(pack = bundle.id, version = bundle.version, %reference, "loaded rules");
        let loaded = LoadedRules { engine: engine.clone(), used_at: Instant::now() };
        self.scripted.lock().insert(reference, loaded);
        Ok(engine)
    }

    fn take_surplus(&self) -> Option<LoadedRules> {
        let mut all = self.scripted.lock();
        let idle = all.iter().filter(|(_, loaded)| all.len() >= LOADED_MAX && loaded.is_idle());
        let oldest = idle.min_by_key(|(_, loaded)| loaded.used_at)?.0.clone();
        all.remove(&oldest)
    }

    /// Returns the lock that keeps a pack from being loaded twice. Rules that are slow to load delay no others.
    fn loading_lock(&self, pack: &PackRef) -> Arc<Mutex<()>> {
        let mut locks = self.loading.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(pack).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(pack.clone(), Arc::downgrade(&lock));
        lock
    }

    /// Unloads the rules that have no battle and were not used within `linger`, except for `kept`. Ends the idle interpreters
    /// of the others. May block while they stop.
    pub fn unload(&self, kept: &[PackRef], linger: Duration) {
        let mut all = self.scripted.lock();
        let is_unused = |pack: &PackRef, loaded: &mut LoadedRules| {
            loaded.is_idle() && loaded.used_at.elapsed() >= linger && !kept.contains(pack)
        };
        let unloaded: Vec<_> = all.extract_if(.., is_unused).collect();
        let remaining: Vec<_> = all.values().map(|loaded| loaded.engine.clone()).collect();
        // The interpreters stop without the lock.
        drop(all);
        drop(unloaded);
        for engine in remaining {
            engine.end_idle_runners();
        }
    }

    /// Decides whether a local pack that the cluster has not stored may go live, and returns the warnings. Blocks.
    pub fn check_new(&self, pack: &PackRef) -> Result<Vec<String>, PackError> {
        let Some(LocalPack { bundle, dir, .. }) = self.local(pack) else { return Ok(Vec::new()) };
        let engine = self.load_checked(&bundle)?;
        pack::check_complete(&dir)?;
        engine.trial(Some(&dir)).map_err(|it| to_pack_error(&RulesError::thrown(it.text), &bundle))
    }

    fn load_checked(&self, bundle: &Arc<Bundle>) -> Result<Arc<ScriptedEngine>, PackError> {
        let engine = self.load_engine(bundle).and_then(|it| it.check_exports().map(|()| it));
        engine.map_err(|error| to_pack_error(&error, bundle))
    }

    /// Fails if the trial of a stored pack shows a mistake for which a cluster leaves battles unrated. Blocks.
    pub fn check_stored(&self, pack: &PackRef) -> Result<(), PackError> {
        let Some(engine) = self.get(pack).and_then(|_| self.scripted(pack)) else { return Ok(()) };
        match engine.trial(None) {
            Err(it) if it.is_unrated => {
                Err(to_pack_error(&RulesError::thrown(it.text), engine.bundle()))
            }
            _ => Ok(()),
        }
    }

    /// Like [`Self::check_new`], for a pack that this node offers by itself. It logs the warnings. An author who is
    /// editing the rules may play them despite the problems of their battles.
    pub fn check_first(&self, pack: &PackRef) -> Result<(), PackError> {
        if self.is_editing {
            return self.local(pack).map_or(Ok(()), |it| self.load_checked(&it.bundle).map(drop));
        }
        for warning in self.check_new(pack)? {
            warn!(%pack, warning, "the rules probably contain a mistake");
        }
        Ok(())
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
        engines.unload(&[], Duration::MAX);
        assert_eq!(loaded(), [true; 4]);
        engines.unload(&versions[2..3], Duration::ZERO);
        assert_eq!(loaded(), [false, false, true, false]);
        let local = versions.each_ref().map(|pack| engines.local(pack).is_some());
        assert_eq!(local, [true, false, false, true]);
        assert!(engines.get(&versions[0]).is_some(), "it is loaded again from this node's copy");
    }
}
