//! Keeps a login with its client when a reply is lost, or when the cluster is restored.
//!
//! A pair that an exchange or a claim has issued *awaits use* until a node has seen its access token, or its refresh token
//! is exchanged. Until then, the same request gets the same tokens again.
//!
//! An external database has a copy of each family's latest exchange, so that a restore revives no used refresh token.

use super::{TokenFamily, TokenLifetimes, dated};
use crate::applied::TokenPair;
use crate::clock::WallTime;
use crate::codec::Added;
use crate::ids::{FamilyId, PlayerId, TokenId};
use crate::records::{Player, Records};
use crate::restores::protections::Protection;
use crate::state::{ApplyContext, Machine};

impl TokenFamily {
    /// Returns whether a claim of this guest has issued the pair, and may be repeated.
    pub(crate) fn is_unused_claim_of(&self, guest: &Player) -> bool {
        let is_guests = self.player == guest.id && !guest.is_registered();
        is_guests && *self.awaits_use && self.previous.is_none()
    }
}

impl Machine {
    /// Returns whether this is the access token of a pair that awaits use.
    pub fn awaits_use(&self, records: &dyn Records, access: TokenId) -> bool {
        let family = self.family(records, access.family());
        family.is_some_and(|it| *it.awaits_use && it.pair.access == access)
    }

    /// Sets whether a family's pair awaits use.
    pub(crate) fn await_use(&mut self, ctx: &mut ApplyContext<'_>, id: FamilyId, awaits: bool) {
        if let Some(family) = self.family(ctx.records, id) {
            self.replace_family(ctx, TokenFamily { awaits_use: Added(awaits), ..family });
        }
    }

    /// Returns a family's pair for a retry. For a late one it is dated anew, because its tokens may have expired.
    pub(crate) fn repeat_pair(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        family: TokenFamily,
        lifetimes: TokenLifetimes,
    ) -> TokenPair {
        if family.is_recent(ctx.now) {
            return family.pair;
        }
        let (pair, expiry) = dated(ctx, [family.pair.access, family.pair.refresh], lifetimes);
        let end = family.end.max(expiry);
        self.replace_family(ctx, TokenFamily { pair, refreshed: ctx.now, end, ..family });
        pair
    }

    fn replace_family(&mut self, ctx: &mut ApplyContext<'_>, family: TokenFamily) {
        let id = family.pair.access.family();
        self.remove_family(ctx.records, id);
        self.insert_family(ctx, id, family);
        if family.previous.is_some() {
            let repeatable = family.previous.filter(|_| *family.awaits_use);
            self.archive(ctx, &Protection::Renewal(family.player, family.pair, repeatable));
        }
    }

    /// Returns whether the cluster knows of this exchange, of a later one, or of the end of its login.
    pub(crate) fn has_renewal(
        &self,
        records: &dyn Records,
        (player, pair, repeatable): (PlayerId, TokenPair, Option<TokenId>),
        now: WallTime,
    ) -> bool {
        let is_behind = |own: TokenFamily| match own.pair.refresh == pair.refresh {
            true => *own.awaits_use && repeatable.is_none(),
            false if pair.issued_s == own.pair.issued_s => pair.refresh.follows(own.pair.refresh),
            false => pair.issued_s > own.pair.issued_s,
        };
        remaining_ms(pair, now) == 0
            || self.is_revoked(records, pair.refresh)
            || self.is_login_ended(records, player, (pair.refresh, pair.issued_s))
            || !self.family(records, pair.refresh.family()).is_none_or(is_behind)
    }

    /// Adopts an exchange from an earlier epoch.
    pub(crate) fn adopt_renewal(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        (player, pair, previous): (PlayerId, TokenPair, Option<TokenId>),
    ) {
        let id = pair.refresh.family();
        let own_end = self.remove_family(ctx.records, id).map(|it| it.end).unwrap_or_default();
        let end = own_end.max(ctx.now.plus_ms(remaining_ms(pair, ctx.wall)));
        let (refreshed, awaits_use) = (ctx.now, Added(previous.is_some()));
        let family = TokenFamily { player, pair, previous, refreshed, end, awaits_use };
        self.insert_family(ctx, id, family);
        self.evict_logins(ctx.records, player);
    }
}

fn remaining_ms(pair: TokenPair, now: WallTime) -> u64 {
    let expires_s = pair.access_expires_s.max(pair.refresh_expires_s);
    expires_s.saturating_mul(1_000).saturating_sub(now.0)
}
