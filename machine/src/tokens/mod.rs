//! Token validity, decided in the state machine so that all nodes agree. Signing happens outside it, and no token
//! enters the Raft log: commands refer to tokens by id, and replies contain the claims to sign.
//!
//! A login starts a token *family*. Its newest refresh token can be exchanged once for the next pair
//! (`tokens/commands.rs`). Tokens of unknown families must keep working: they were issued by the Node server, or their
//! family was evicted. A revocation is never removed before the last token of its family has expired. When the table is
//! full, further revocations are rejected with an error.
//!
//! Expiry times are stored as log time. Log time can stall while the wall clock advances, but never the reverse, so a
//! token is tracked for at least as long as its signature is valid.
//!
//! From [`STORED_LOGINS_LEVEL`] on, families and revocations are written to the records, and ticks move those that are
//! still in memory. Each one is in exactly one of the two places.
//!
//! The cluster tracks only a player's latest logins, and none that began after a backup that it was restored from.
//! Ending all logins of a player therefore also stores the time, and every older token that is not tracked is rejected.

pub(crate) mod commands;
mod handover;
mod stored;

use std::fmt;
use std::ops::Bound;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::applied::{Issued, Reply, TokenPair};
use crate::clock::{LogTime, WallTime};
use crate::codec::Added;
use crate::dedup::ScopedKey;
use crate::due::Due;
use crate::effect::Effect;
use crate::guests::visits;
use crate::ids::{FamilyId, NanoId, PlayerId, TokenId};
use crate::levels::{SAFEGUARDS_LEVEL, STORED_LOGINS_LEVEL};
use crate::limits::{
    LOGINS_PER_PLAYER_MAX, LOGINS_SWEPT_MAX, LOGINS_TICK_MAX, REFRESH_REPEAT_MS, REVOCATIONS_MAX,
};
use crate::records::{self, KeyKind, Player, Records, number, read_number};
use crate::rejection::Rejection;
use crate::restores::protections::Protection;
use crate::state::{ApplyContext, Machine};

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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TokenFamily {
    pub(crate) player: PlayerId,
    pub(crate) pair: TokenPair,
    /// The refresh token that was exchanged for the pair; `None` if the pair came from a login.
    previous: Option<TokenId>,
    /// Time at which the pair was issued.
    pub(crate) refreshed: LogTime,
    /// Time at which all of its tokens have expired.
    pub(crate) end: LogTime,
    /// Whether the client may lack the pair, because nobody has used it yet (`tokens/handover.rs`).
    pub(crate) awaits_use: Added<bool, SAFEGUARDS_LEVEL>,
}

/// The families and revocations of lower feature levels, which are in memory (`replay/logins.rs`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tokens {
    #[serde(with = "crate::ord_map")]
    pub(crate) families: OrdMap<FamilyId, TokenFamily>,
    #[serde(with = "crate::ord_map")]
    pub(crate) revoked: OrdMap<FamilyId, Revocation>,
    /// Index of families by last refresh. The first is evicted next.
    #[serde(skip)]
    pub(crate) by_refresh: OrdSet<(LogTime, FamilyId)>,
    /// The same index per player.
    #[serde(skip)]
    pub(crate) by_player: OrdMap<PlayerId, OrdSet<(LogTime, FamilyId)>>,
}

/// A revoked token family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Revocation {
    /// The token that was presented.
    token: TokenId,
    /// Time at which all of its tokens have expired.
    pub(crate) end: LogTime,
}

/// Merges two ascending sequences, and returns at most `limit` distinct items from the start.
fn page<T: Ord>(
    one: impl Iterator<Item = T>,
    other: impl Iterator<Item = T>,
    limit: usize,
) -> Vec<T> {
    let mut items: Vec<T> = one.take(limit).chain(other.take(limit)).collect();
    items.sort();
    items.truncate(limit);
    items.dedup();
    items
}

impl TokenFamily {
    /// Returns whether this token was exchanged for the current pair, and may be retrying after a lost reply.
    pub(crate) fn is_retry(&self, token: TokenId, now: LogTime) -> bool {
        self.previous == Some(token) && (*self.awaits_use || self.is_recent(now))
    }

    fn is_recent(&self, now: LogTime) -> bool {
        now.ms_since(self.refreshed) < REFRESH_REPEAT_MS
    }
}

/// Returns an access and a refresh token as issued now, and the time at which both have expired.
fn dated(
    ctx: &ApplyContext<'_>,
    [access, refresh]: [TokenId; 2],
    lifetimes: TokenLifetimes,
) -> (TokenPair, LogTime) {
    let issued_s = ctx.wall.0 / 1_000;
    let [access_expires_s, refresh_expires_s] =
        [lifetimes.access_ms, lifetimes.refresh_ms].map(|ms| issued_s.saturating_add(ms / 1_000));
    let pair = TokenPair { access, refresh, issued_s, access_expires_s, refresh_expires_s };
    (pair, ctx.now.plus_ms(lifetimes.access_ms.max(lifetimes.refresh_ms)))
}

fn key(player: PlayerId) -> Vec<u8> {
    KeyKind::LOGINS_ENDED.key(&[player.as_str().as_bytes()])
}

impl Machine {
    /// Returns whether a token is revoked, even if its signature is valid.
    pub fn is_revoked(&self, records: &dyn Records, token: TokenId) -> bool {
        self.revocation(records, token.family()).is_some()
    }

    /// Returns the time at which a token's revocation is removed.
    pub fn revoked_until(&self, records: &dyn Records, token: TokenId) -> Option<LogTime> {
        self.revocation(records, token.family()).map(|it| it.end)
    }

    /// Returns up to `limit` revocations, starting after this token's: for each revoked family, the token that was
    /// presented and the time at which its last token expires.
    pub fn revocations_after(
        &self,
        records: &dyn Records,
        after: Option<TokenId>,
        limit: usize,
    ) -> Vec<(TokenId, LogTime)> {
        let after = after.map(|token| token.family());
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let in_memory = self.tokens.revoked.range((from, Bound::Unbounded)).map(|(_, it)| *it);
        let entry = |revocation: Revocation| (revocation.token, revocation.end);
        page(in_memory.map(entry), stored::revocations_after(records, after).map(entry), limit)
    }

    /// Returns up to `limit` logged-in players in id order, starting after this one.
    pub fn logged_in_after(
        &self,
        records: &dyn Records,
        after: Option<PlayerId>,
        limit: usize,
    ) -> Vec<PlayerId> {
        page(self.tokens.players_after(after), stored::owners_after(records, after), limit)
    }

    /// Returns a player's logins, most recently refreshed first. Valid logins may be missing, because the oldest are
    /// evicted at the limit. Expired ones remain until they are swept.
    pub fn logins_of(
        &self,
        records: &dyn Records,
        player: PlayerId,
    ) -> impl Iterator<Item = Login> + use<'_> {
        let stored = stored::families_of(records, player).into_iter().rev();
        let families = stored.chain(self.tokens.families_of(player));
        families.map(|(family, TokenFamily { pair, end, .. })| Login { family, pair, end })
    }

    /// Returns the number of tracked token families and of revoked ones.
    pub fn token_counts(&self, records: &dyn Records) -> (usize, usize) {
        let [families, revoked] = stored::counts(records);
        let Tokens { families: more_families, revoked: more_revoked, .. } = &self.tokens;
        (families.saturating_add(more_families.len()), revoked.saturating_add(more_revoked.len()))
    }

    /// Returns the refresh token to exchange in place of `token`, if that was issued (at `issued_s`) after its family's
    /// newest known pair. The cluster has then lost refreshes, as it does in a restore, and the token is not a copy.
    ///
    /// The caller proposes the exchange with `key`, which is unique to `token`, so that a retry gets the same pair.
    pub fn substitute_refresh_token(
        &self,
        records: &dyn Records,
        (token, issued_s): (TokenId, u64),
        key: &ScopedKey,
    ) -> Option<TokenId> {
        let TokenFamily { pair, previous, awaits_use, .. } =
            self.family(records, token.family())?;
        if token == pair.refresh || Some(token) == previous {
            return None;
        }
        if let Some(Reply::Issued(issued)) = self.cached_reply_for_key(key) {
            return previous.filter(|_| issued.pair == pair);
        }
        let is_later = issued_s > pair.issued_s
            || (issued_s == pair.issued_s && self.stores_logins() && token.follows(pair.refresh));
        // The reply to its first exchange may have been lost for longer than the key is kept.
        let retry = previous.filter(|it| *awaits_use && token.follows(*it));
        is_later.then_some(pair.refresh).or(retry)
    }

    /// Returns whether exchanging this refresh token at `now` would count as theft.
    pub fn is_used(&self, records: &dyn Records, token: TokenId, now: LogTime) -> bool {
        let family = self.family(records, token.family());
        family.is_some_and(|it| it.pair.refresh != token && !it.is_retry(token, now))
    }

    /// Returns whether a token's id is of one of this player's logins. Only that login's client knows such an id.
    pub fn is_login_of(&self, records: &dyn Records, player: PlayerId, token: TokenId) -> bool {
        self.family(records, token.family()).is_some_and(|it| it.player == player)
    }

    pub(crate) fn family(&self, records: &dyn Records, id: FamilyId) -> Option<TokenFamily> {
        self.tokens.families.get(&id).copied().or_else(|| stored::family(records, id))
    }

    fn revocation(&self, records: &dyn Records, id: FamilyId) -> Option<Revocation> {
        self.tokens.revoked.get(&id).copied().or_else(|| stored::revocation(records, id))
    }

    pub(crate) fn stores_logins(&self) -> bool {
        self.level >= STORED_LOGINS_LEVEL
    }

    /// Issues the first pair of a new family to a player who has just authenticated.
    pub(crate) fn issue(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        player: Player,
        lifetimes: TokenLifetimes,
    ) -> Issued {
        let issued = self.issue_to_new_player(ctx, player, lifetimes);
        self.evict_logins(ctx.records, issued.player.id);
        issued
    }

    /// Like [`Self::issue`], but does not look for logins to evict, which reads every table of the records.
    pub(crate) fn issue_to_new_player(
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
        let refresh = token(b"refresh token");
        let numbered = previous.filter(|_| self.stores_logins());
        let refresh = numbered.map_or(refresh, |previous| refresh.numbered_after(previous));
        let (pair, pair_expiry) = dated(ctx, [token(b"access token"), refresh], lifetimes);
        let (refreshed, end, awaits_use) = (ctx.now, end.max(pair_expiry), Added(false));
        self.remove_family(ctx.records, id);
        let family = TokenFamily { player: player.id, pair, previous, refreshed, end, awaits_use };
        self.insert_family(ctx, id, family);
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
        // Sweep first, so that expired revocations never fill the table.
        stored::remove_expired(ctx.records, ctx.now, LOGINS_SWEPT_MAX);
        let before = self.revocation(ctx.records, id);
        if before.is_none() && self.token_counts(ctx.records).1 >= REVOCATIONS_MAX {
            return Err(Rejection::RevocationsFull);
        }
        let family = self.remove_family(ctx.records, id);
        let end = end.max(family.map(|family| family.end).unwrap_or_default());
        let revocation = match before {
            None => {
                let player = family.map(|family| family.player);
                ctx.emit(Effect::TokensRevoked { token, player });
                Revocation { token, end }
            }
            Some(before) => Revocation { end: end.max(before.end), ..before },
        };
        if before != Some(revocation) {
            self.archive(ctx, &Protection::Logout(token, ctx.wall_at(revocation.end)));
        }
        self.put_revocation(ctx, id, revocation);
        Ok(())
    }

    /// Removes all logins of a player without revoking them.
    pub(crate) fn remove_logins(&mut self, records: &mut dyn Records, player: PlayerId) {
        for login in self.logins_of(records, player).collect::<Vec<_>>() {
            self.remove_family(records, login.family);
        }
    }

    /// Moves some families and revocations to the records, and removes some that have expired.
    pub(crate) fn maintain_logins(&mut self, ctx: &mut ApplyContext<'_>) {
        if !self.stores_logins() {
            return;
        }
        stored::remove_expired(ctx.records, ctx.now, LOGINS_TICK_MAX);
        self.move_logins(ctx);
    }

    /// Evicts a player's least recently refreshed families above the limit. Call it after adding one of theirs.
    pub(crate) fn evict_logins(&self, records: &mut dyn Records, player: PlayerId) {
        if self.stores_logins() {
            let own = stored::families_of(records, player);
            for (oldest, _) in own.iter().rev().skip(LOGINS_PER_PLAYER_MAX) {
                stored::remove_family(records, *oldest);
            }
        }
    }

    /// Adds a family that does not exist yet.
    pub(crate) fn insert_family(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: FamilyId,
        family: TokenFamily,
    ) {
        if self.stores_logins() {
            stored::remove_expired(ctx.records, ctx.now, LOGINS_SWEPT_MAX);
            stored::insert_family(ctx.records, id, &family);
        } else {
            self.insert_family_in_memory(ctx, id, family);
        }
    }

    pub(crate) fn remove_family(
        &mut self,
        records: &mut dyn Records,
        id: FamilyId,
    ) -> Option<TokenFamily> {
        let Some(family) = self.tokens.remove(id) else {
            return stored::remove_family(records, id);
        };
        self.due.cancel(family.end, Due::FamilyEnd(id));
        Some(family)
    }

    /// Adds or replaces a revocation.
    pub(crate) fn put_revocation(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: FamilyId,
        revocation: Revocation,
    ) {
        if let Some(before) = self.tokens.revoked.remove(&id) {
            self.due.cancel(before.end, Due::RevocationEnd(id));
        }
        if self.stores_logins() {
            stored::remove_revocation(ctx.records, id);
            stored::insert_revocation(ctx.records, id, revocation);
        } else {
            self.tokens.revoked.insert(id, revocation);
            self.due.add(revocation.end, Due::RevocationEnd(id));
        }
    }

    pub(crate) fn end_logins(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        player: PlayerId,
        at: WallTime,
    ) {
        for login in self.logins_of(ctx.records, player).collect::<Vec<_>>() {
            // At the limit on revocations, the login becomes untracked below.
            let _ = self.revoke(ctx, login.pair.access, login.end);
        }
        self.remove_logins(ctx.records, player);
        ctx.records.set(key(player), Some(number(at.0)));
        self.archive(ctx, &Protection::LoginsEnded(player, at));
    }

    /// Returns the time at which all logins of a player were last ended.
    pub(crate) fn logins_ended(records: &dyn Records, player: PlayerId) -> Option<WallTime> {
        records.get(&key(player)).map(|value| WallTime(read_number(&value)))
    }

    /// Returns whether a token that was issued at this second is from before the end of all its player's logins.
    pub fn is_login_ended(
        &self,
        records: &dyn Records,
        player: PlayerId,
        (token, issued_s): (TokenId, u64),
    ) -> bool {
        Self::logins_ended(records, player).is_some_and(|ended| issued_s <= ended.0 / 1_000)
            && self.family(records, token.family()).is_none()
    }

    pub(crate) fn forget_ended_logins(records: &mut dyn Records, player: PlayerId) {
        records::remove_if_present(records, key(player));
    }
}
