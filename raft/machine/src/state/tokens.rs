//! Token validity, decided in the state machine so that all nodes agree. Signing happens outside it, and no token
//! enters the Raft log: commands refer to tokens by id, and replies contain the claims to sign.
//!
//! A login starts a token *family*. Its newest refresh token can be exchanged once for the next pair
//! (`commands/tokens.rs`). Tokens of unknown families must keep working: they were issued by the Node server, or their
//! family was evicted. A revocation is never removed before the last token of its family has expired. When the table is
//! full, further revocations are rejected with an error.
//!
//! Expiry times are stored as log time. Log time can stall while the wall clock advances, but never the reverse, so a
//! token is tracked for at least as long as its signature is valid.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound;

use serde::{Deserialize, Serialize};

use super::due::Due;
use super::{ApplyContext, Machine};
use crate::applied::{Issued, Rejection, TokenPair};
use crate::clock::LogTime;
use crate::effect::Effect;
use crate::ids::{FamilyId, NanoId, PlayerId, TokenId};
use crate::limits::{REFRESH_REPEAT_MS, REVOCATIONS_MAX, TOKEN_FAMILIES_MAX};
use crate::records::Player;
use crate::visits;

/// Lifetimes of new tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenLifetimes {
    /// Access token lifetime in milliseconds.
    pub access_ms: u64,
    /// Refresh token lifetime in milliseconds.
    pub refresh_ms: u64,
}

impl fmt::Display for TokenLifetimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "access={}ms refresh={}ms", self.access_ms, self.refresh_ms)
    }
}

/// All families and revocations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tokens {
    families: BTreeMap<FamilyId, TokenFamily>,
    revoked: BTreeMap<FamilyId, Revocation>,
    /// Index of families by last refresh. The first is evicted next.
    #[serde(skip)]
    by_refresh: BTreeSet<(LogTime, FamilyId)>,
    /// The same index per player.
    #[serde(skip)]
    by_player: BTreeMap<PlayerId, BTreeSet<(LogTime, FamilyId)>>,
}

/// A valid login and its token family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Login {
    /// The family's id.
    pub family: FamilyId,
    /// The newest token pair.
    pub pair: TokenPair,
    /// Time at which all of its tokens have expired.
    pub end: LogTime,
}

/// State of the tokens derived from one login.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TokenFamily {
    pub(crate) player: PlayerId,
    pub(crate) pair: TokenPair,
    /// The refresh token that was exchanged for the pair; `None` if the pair came from a login.
    previous: Option<TokenId>,
    /// Time at which the pair was issued.
    refreshed: LogTime,
    /// Time at which all of its tokens have expired.
    pub(crate) end: LogTime,
}

/// A revoked token family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Revocation {
    /// The token that was presented.
    token: TokenId,
    /// Time at which all of its tokens have expired.
    end: LogTime,
}

impl Tokens {
    pub(crate) fn is_revoked(&self, family: FamilyId) -> bool {
        self.revoked.contains_key(&family)
    }

    pub(crate) fn family(&self, id: FamilyId) -> Option<&TokenFamily> {
        self.families.get(&id)
    }

    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.families.len(), self.revoked.len())
    }

    pub(crate) fn revoked(&self) -> impl Iterator<Item = (TokenId, LogTime)> {
        self.revoked.values().map(|revoked| (revoked.token, revoked.end))
    }

    pub(crate) fn family_ends(&self) -> impl Iterator<Item = (FamilyId, LogTime)> {
        self.families.iter().map(|(id, family)| (*id, family.end))
    }

    pub(crate) fn revocation_ends(&self) -> impl Iterator<Item = (FamilyId, LogTime)> {
        self.revoked.iter().map(|(id, revoked)| (*id, revoked.end))
    }

    pub(crate) fn remove(&mut self, id: FamilyId) -> Option<LogTime> {
        let family = self.families.remove(&id)?;
        self.by_refresh.remove(&(family.refreshed, id));
        if let Some(of_player) = self.by_player.get_mut(&family.player) {
            of_player.remove(&(family.refreshed, id));
            if of_player.is_empty() {
                self.by_player.remove(&family.player);
            }
        }
        Some(family.end)
    }

    fn insert(&mut self, id: FamilyId, family: TokenFamily) {
        self.by_refresh.insert((family.refreshed, id));
        self.by_player.entry(family.player).or_default().insert((family.refreshed, id));
        self.families.insert(id, family);
    }

    /// Returns a player's logins, most recently refreshed first.
    pub(crate) fn logins_of(&self, player: PlayerId) -> impl Iterator<Item = Login> {
        let ids = self.by_player.get(&player).into_iter().flatten().rev();
        ids.filter_map(|(_, id)| {
            let TokenFamily { pair, end, .. } = *self.families.get(id)?;
            Some(Login { family: *id, pair, end })
        })
    }

    /// Returns the players with a login, starting after this one.
    pub(crate) fn players_after(&self, after: Option<PlayerId>) -> impl Iterator<Item = PlayerId> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.by_player.range((from, Bound::Unbounded)).map(|(player, _)| *player)
    }

    pub(crate) fn end_revocation(&mut self, id: FamilyId) {
        self.revoked.remove(&id);
    }

    pub(crate) fn reindex(&mut self) {
        let families = self.families.iter();
        self.by_refresh = families.map(|(id, family)| (family.refreshed, *id)).collect();
        self.by_player = BTreeMap::new();
        for (id, family) in &self.families {
            self.by_player.entry(family.player).or_default().insert((family.refreshed, *id));
        }
    }
}

impl Machine {
    /// Issues the first pair of a new family to a player who has just authenticated.
    pub(crate) fn issue(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        player: Player,
        lifetimes: TokenLifetimes,
    ) -> Issued {
        let family = TokenId(NanoId::from_entropy(&ctx.derive_bytes(b"token family"))).family();
        let no_earlier_expiry = LogTime::default();
        self.next_pair(ctx, family, player, None, lifetimes, no_earlier_expiry)
    }

    /// Issues a family's next pair. `end` is the time at which all of its earlier tokens have expired.
    pub(crate) fn next_pair(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: FamilyId,
        player: Player,
        previous: Option<TokenId>,
        lifetimes: TokenLifetimes,
        end: LogTime,
    ) -> Issued {
        visits::record(ctx.records, player.id, ctx.now);
        let token = |tag| TokenId::in_family(id, NanoId::from_entropy(&ctx.derive_bytes(tag)));
        let issued_s = ctx.wall.0 / 1_000;
        let expires_s = |ms: u64| issued_s.saturating_add(ms / 1_000);
        let pair = TokenPair {
            access: token(b"access token"),
            refresh: token(b"refresh token"),
            issued_s,
            access_expires_s: expires_s(lifetimes.access_ms),
            refresh_expires_s: expires_s(lifetimes.refresh_ms),
        };
        let pair_expiry = ctx.now.plus_ms(lifetimes.access_ms.max(lifetimes.refresh_ms));
        let (refreshed, end) = (ctx.now, end.max(pair_expiry));
        self.remove_family(id);
        while self.tokens.families.len() >= TOKEN_FAMILIES_MAX
            && let Some((_, oldest)) = self.tokens.by_refresh.first().copied()
        {
            self.remove_family(oldest);
        }
        let family = TokenFamily { player: player.id, pair, previous, refreshed, end };
        self.tokens.insert(id, family);
        self.due.add(end, Due::FamilyEnd(id));
        Issued { player, pair }
    }

    /// Revokes this token's family until `end` or the family's known expiry, whichever is later.
    pub(crate) fn revoke(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        token: TokenId,
        end: LogTime,
    ) -> Result<(), Rejection> {
        let id = token.family();
        let before = self.tokens.revoked.get(&id).copied();
        if before.is_none() && self.tokens.revoked.len() >= REVOCATIONS_MAX {
            return Err(Rejection::RevocationsFull);
        }
        let player = self.tokens.families.get(&id).map(|family| family.player);
        let end = end.max(self.remove_family(id).unwrap_or_default());
        let (token, end) = match before {
            None => {
                ctx.emit(Effect::TokensRevoked { token, player });
                (token, end)
            }
            Some(before) => {
                self.due.cancel(before.end, Due::RevocationEnd(id));
                (before.token, end.max(before.end))
            }
        };
        self.tokens.revoked.insert(id, Revocation { token, end });
        self.due.add(end, Due::RevocationEnd(id));
        Ok(())
    }

    pub(crate) fn remove_family(&mut self, id: FamilyId) -> Option<LogTime> {
        let end = self.tokens.remove(id)?;
        self.due.cancel(end, Due::FamilyEnd(id));
        Some(end)
    }
}

impl TokenFamily {
    /// Returns whether this token was exchanged for the current pair recently enough to be a retry after a lost reply.
    pub(crate) fn is_retry(&self, token: TokenId, now: LogTime) -> bool {
        self.previous == Some(token) && now.ms_since(self.refreshed) < REFRESH_REPEAT_MS
    }
}
