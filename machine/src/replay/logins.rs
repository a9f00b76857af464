//! Token families and revocations in memory and in snapshots. They are kept there below
//! [`STORED_LOGINS_LEVEL`](crate::levels::STORED_LOGINS_LEVEL), and until they have been moved to the records.

use std::ops::Bound;

use crate::clock::LogTime;
use crate::due::Due;
use crate::ids::{FamilyId, PlayerId};
use crate::limits::{LOGINS_TICK_MAX, TOKEN_FAMILIES_MAX};
use crate::state::{ApplyContext, Machine};
use crate::tokens::{TokenFamily, Tokens};

impl Machine {
    /// Returns whether families or revocations wait to be moved to the records.
    pub(crate) fn has_logins_to_move(&self) -> bool {
        self.stores_logins() && !(self.tokens.families.is_empty() && self.tokens.revoked.is_empty())
    }

    /// Moves some families and revocations to the records.
    pub(crate) fn move_logins(&mut self, ctx: &mut ApplyContext<'_>) {
        for _ in 0..LOGINS_TICK_MAX {
            // Newest first, so that every stored family is newer than those in memory.
            if let Some((_, id)) = self.tokens.by_refresh.get_max().copied()
                && let Some(family) = self.remove_family(ctx.records, id)
            {
                self.insert_family(ctx, id, family);
                self.evict_logins(ctx.records, family.player);
            } else if let Some(&(id, revocation)) = self.tokens.revoked.get_min() {
                self.put_revocation(ctx, id, revocation);
            } else {
                break;
            }
        }
    }

    /// Adds a family that does not exist yet. The cluster's limit evicts the oldest.
    pub(crate) fn insert_family_in_memory(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: FamilyId,
        family: TokenFamily,
    ) {
        while self.tokens.families.len() >= TOKEN_FAMILIES_MAX
            && let Some((_, oldest)) = self.tokens.by_refresh.get_min().copied()
        {
            self.remove_family(ctx.records, oldest);
        }
        self.tokens.insert(id, family);
        self.due.add(family.end, Due::FamilyEnd(id));
    }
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

    fn insert(&mut self, id: FamilyId, family: TokenFamily) {
        self.by_refresh.insert((family.refreshed, id));
        self.by_player.entry(family.player).or_default().insert((family.refreshed, id));
        self.families.insert(id, family);
    }

    /// Returns a player's families, most recently refreshed first.
    pub(crate) fn families_of(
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
