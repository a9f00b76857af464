//! The engines in Node.js that nodes provide, and the battles that need them.
//!
//! Unlike the built-in interpreter, such an engine is installed on each host. A node announces it among its packs, as
//! a reference whose digest holds the version of its executable. From [`ENGINES_LEVEL`] on, a node cannot join without
//! an engine that is needed, and a pack cannot be activated unless all live nodes have its engine. A node that later loses
//! one withdraws it, and stops when it needs another runner. Every live node can therefore run every battle.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::PacksView;
use crate::battles::input::{Digest, PackRef};
use crate::levels::ENGINES_LEVEL;
use crate::records::Records;
use crate::state::Machine;

/// Prefix of the name of an engine in Node.js.
const NODEJS: &str = "node-";

/// Prefix of the digest of an announcement.
const ANNOUNCED: &[u8] = b"nodejs ";

impl PackRef {
    /// Returns the reference by which a node announces an engine in this version of Node.js.
    pub fn for_nodejs(engine: &str, version: &str) -> Self {
        let mut digest = [b' '; 32];
        let text = ANNOUNCED.iter().chain(version.as_bytes());
        digest.iter_mut().zip(text).for_each(|(slot, byte)| *slot = *byte);
        Self { engine: engine.into(), digest: Digest(digest) }
    }

    /// Returns the version of Node.js, if this announces an engine and not a pack.
    pub fn nodejs_version(&self) -> Option<&str> {
        let version = self.digest.0.strip_prefix(ANNOUNCED).filter(|_| self.needs_nodejs())?;
        Some(str::from_utf8(version).ok()?.trim_end())
    }

    /// Whether this pack runs in Node.js.
    pub fn needs_nodejs(&self) -> bool {
        self.engine.starts_with(NODEJS)
    }

    /// Whether a node that has announced these packs has this pack's engine.
    pub fn has_engine_in(&self, announced: &[Self]) -> bool {
        !self.needs_nodejs() || announced.iter().any(|it| it.engine == self.engine)
    }
}

impl Machine {
    /// Returns the packs that every node must be able to run: the active ones, and those of rooms, correspondence
    /// battles and pending reports. A deferred report can wait for a node that has its engine.
    pub fn packs_in_use(&self, records: &dyn Records) -> BTreeSet<PackRef> {
        let mut packs = self.packs_of_pending_reports(records).unwrap_or_default();
        packs.extend(self.games().filter(|game| !game.is_retired).map(|game| game.pack));
        packs.extend(self.rooms().map(|room| room.setup.pack.clone()));
        let stored = PacksView::new(records).list().into_iter();
        packs.extend(stored.filter(|it| it.has_correspondence).map(|it| it.pack));
        packs
    }

    /// Returns an engine that is needed, but missing on a node that announces these packs.
    pub fn missing_engine(&self, records: &dyn Records, announced: &[PackRef]) -> Option<Arc<str>> {
        let is_missing = |pack: &PackRef| !pack.has_engine_in(announced);
        // Most clusters use no such engine, and need not look at their battles.
        let stored = (self.level() >= ENGINES_LEVEL).then(|| PacksView::new(records).list())?;
        stored.iter().find(|it| is_missing(&it.pack))?;
        self.packs_in_use(records).into_iter().find(is_missing).map(|pack| pack.engine)
    }
}
