//! Token families and revocations in memory and in snapshots. They are kept here below
//! [`STORED_LOGINS_LEVEL`](crate::levels::STORED_LOGINS_LEVEL), and until they have been moved to the records.

use std::ops::Bound;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::{Revocation, TokenFamily};
use crate::clock::LogTime;
use crate::ids::{FamilyId, PlayerId};

/// The families and revocations that are in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tokens {
    #[serde(with = "crate::ord_map")]
    pub(super) families: OrdMap<FamilyId, TokenFamily>,
    #[serde(with = "crate::ord_map")]
    pub(super) revoked: OrdMap<FamilyId, Revocation>,
    /// Index of families by last refresh. The first is evicted next.
    #[serde(skip)]
    pub(super) by_refresh: OrdSet<(LogTime, FamilyId)>,
    /// The same index per player.
    #[serde(skip)]
    by_player: OrdMap<PlayerId, OrdSet<(LogTime, FamilyId)>>,
}

impl Tokens {
    pub(crate) fn family_ends(&self) -> impl Iterator<Item = (FamilyId, LogTime)> {
        self.families.iter().map(|(id, family)| (*id, family.end))
    }

    pub(crate) fn revocation_ends(&self) -> impl Iterator<Item = (FamilyId, LogTime)> {
        self.revoked.iter().map(|(id, revoked)| (*id, revoked.end))
    }

    pub(crate) fn remove(&mut self, id: FamilyId) -> Option<TokenFamily> {
        let family = self.families.remove(&id)?;
        self.by_refresh.remove(&(family.refreshed, id));
        if let Some(of_player) = self.by_player.get_mut(&family.player) {
            of_player.remove(&(family.refreshed, id));
            if of_player.is_empty() {
                self.by_player.remove(&family.player);
            }
        }
        Some(family)
    }

    pub(super) fn insert(&mut self, id: FamilyId, family: TokenFamily) {
        self.by_refresh.insert((family.refreshed, id));
        self.by_player.entry(family.player).or_default().insert((family.refreshed, id));
        self.families.insert(id, family);
    }

    /// Returns a player's families, most recently refreshed first.
    pub(super) fn families_of(
        &self,
        player: PlayerId,
    ) -> impl Iterator<Item = (FamilyId, TokenFamily)> {
        let ids = self.by_player.get(&player).into_iter().flatten().rev();
        ids.filter_map(|(_, id)| Some((*id, *self.families.get(id)?)))
    }

    /// Returns the players with a family, starting after this one.
    pub(crate) fn players_after(&self, after: Option<PlayerId>) -> impl Iterator<Item = PlayerId> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.by_player.range((from, Bound::Unbounded)).map(|(player, _)| *player)
    }

    pub(crate) fn end_revocation(&mut self, id: FamilyId) {
        self.revoked.remove(&id);
    }

    pub(crate) fn reindex(&mut self) {
        (self.by_refresh, self.by_player) = Default::default();
        for (id, family) in std::mem::take(&mut self.families) {
            self.insert(id, family);
        }
    }
}
