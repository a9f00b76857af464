//! Changes that protect players, which a restore must not undo. They wait here until the external database has them,
//! and after a restore the database's are compared with the cluster's.

use serde::{Deserialize, Serialize};

use crate::applied::TokenPair;
use crate::bans::{Ban, BanTarget, BansView};
use crate::clock::{LogTime, WallTime};
use crate::codec::{self, CodecError};
use crate::guests::{self, Binding, GuestAccess};
use crate::ids::{PlayerId, TokenId};
use crate::levels::EPOCH_LEVEL;
use crate::limits::{PROTECTIONS_WAITING_MAX, SECRET_IDS_MAX};
use crate::records::{
    self, Counter, KeyKind, Order, PLAYER_KEY, Records, Single, counter_key, number, read_number,
    single_key,
};
use crate::rejection::Rejection;
use crate::reports::ReportReader as _;
use crate::starts::blocks::BlocksView;
use crate::state::{ApplyContext, Machine};

/// Format version of a protection, in the records and in an external database.
const FORMAT: u8 = 1;

/// The new state of something that protects players. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protection {
    /// A ban, or `None` once it is lifted. That of an erased player has the key for the hash of their external id.
    Ban(BanTarget, Option<Ban>, Option<[u8; 32]>),
    /// Whether the first player blocks the second.
    Block(PlayerId, PlayerId, bool),
    /// This guest needs a token.
    Guest(PlayerId),
    /// This token's family is revoked until this time.
    Logout(TokenId, WallTime),
    /// All logins of this player were ended at this time.
    LoginsEnded(PlayerId, WallTime),
    /// This player's secret ids. Requires feature level 15.
    Access(PlayerId, GuestAccess),
    /// This player's latest binding of an email address. Requires feature level 15.
    Binding(PlayerId, Binding),
    /// The pair that a login of this player last got for a refresh token, with that token while the pair awaits use.
    /// Requires feature level 16.
    Renewal(PlayerId, TokenPair, Option<TokenId>),
}

impl Protection {
    /// Returns what it is about. A later change with the same subject replaces it.
    pub fn subject(&self) -> String {
        match self {
            Self::Ban(target, ..) => format!("ban {target}"),
            Self::Block(by, target, _) => format!("block {by} {target}"),
            Self::Guest(player) => format!("guest {player}"),
            Self::Logout(token, _) => format!("logout {}", token.family()),
            Self::LoginsEnded(player, _) => format!("logins {player}"),
            Self::Access(player, _) => format!("access {player}"),
            Self::Binding(player, _) => format!("binding {player}"),
            // After the others in the order of adoption, so that the end of a player's logins spares the later ones.
            Self::Renewal(player, pair, _) => format!("renewal {player} {}", pair.refresh.family()),
        }
    }

    /// Returns the players whose erasure deletes it. A ban outlives an erasure.
    pub fn players(&self) -> Vec<PlayerId> {
        match *self {
            Self::Block(by, target, _) => vec![by, target],
            Self::Guest(player)
            | Self::LoginsEnded(player, _)
            | Self::Access(player, _)
            | Self::Binding(player, _)
            | Self::Renewal(player, ..) => vec![player],
            Self::Ban(..) | Self::Logout(..) => Vec::new(),
        }
    }

    /// Encodes it for an external database.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(FORMAT, self)
    }

    /// Decodes it from untrusted bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode_record(FORMAT, bytes)
    }

    /// Returns the versions of the last change that no longer waits, and of the last one of all.
    pub fn versions(records: &dyn Records) -> (u64, u64) {
        (records.counter(Counter::StoredProtection), records.counter(Counter::LastProtection))
    }

    /// Returns the oldest changes that the database may lack, each with its version. Versions rise, also across epochs.
    pub fn waiting(records: &dyn Records, limit: usize) -> Vec<(u64, Self)> {
        if records.counter(Counter::WaitingProtections) == 0 {
            return Vec::new();
        }
        let from = key(records.counter(Counter::StoredProtection));
        let found = records.range(&from, &key(u64::MAX), Order::Ascending).take(limit);
        let decode =
            |it: &[u8]| Self::decode(it).unwrap_or_else(|error| records.unreadable(&error));
        found.map(|(key, value)| (read_number(&key[1..]), decode(&value))).collect()
    }
}

fn key(version: u64) -> Vec<u8> {
    KeyKind::PROTECTION.key(&[&version.to_be_bytes()])
}

pub(crate) fn push(records: &mut dyn Records, protection: &Protection, wall: WallTime) {
    if records.counter(Counter::WaitingProtections) >= PROTECTIONS_WAITING_MAX {
        mark_stored(records, u64::MAX, 1);
    }
    let last = records.counter(Counter::LastProtection);
    let version = last.saturating_add(1).max(wall.0.saturating_mul(1_000));
    records.set(counter_key(Counter::LastProtection), Some(number(version)));
    records.set(key(version), Some(protection.encode().into()));
    records::count(records, Counter::WaitingProtections, 1);
}

/// Removes the oldest changes, up to this version.
pub(crate) fn mark_stored(records: &mut dyn Records, last: u64, at_most: usize) {
    for (version, _) in Protection::waiting(records, at_most).iter().filter(|it| it.0 <= last) {
        remove(records, *version);
        records.set(counter_key(Counter::StoredProtection), Some(number(*version)));
    }
}

/// Removes the changes about a player who is erased.
pub(crate) fn forget(records: &mut dyn Records, player: PlayerId) {
    for (version, protection) in Protection::waiting(records, usize::MAX) {
        if protection.players().contains(&player) {
            remove(records, version);
        }
    }
}

fn remove(records: &mut dyn Records, version: u64) {
    records.set(key(version), None);
    records::count(records, Counter::WaitingProtections, -1);
}

/// Makes a protection from a record's key, without its kind, and value.
type ReadRecord = fn(&dyn Records, &[u8], &[u8]) -> Option<Protection>;

/// Returns the player with whom a key starts.
fn player(key: &[u8]) -> Option<PlayerId> {
    std::str::from_utf8(key.get(..PLAYER_KEY)?).ok()?.parse().ok()
}

fn of_ban(records: &dyn Records, target: BanTarget, ban: Option<Ban>) -> Protection {
    let erased_id = ban.as_ref().and_then(|it| *it.erased_id);
    let key = erased_id.and_then(|_| records.get(&single_key(Single::BanKey))?[..].try_into().ok());
    Protection::Ban(target, ban, key)
}

impl Machine {
    /// Queues a change for the external database, if there is one.
    pub(crate) fn archive(&self, ctx: &mut ApplyContext<'_>, protection: &Protection) {
        if self.level >= EPOCH_LEVEL && self.uses_external_database() {
            push(ctx.records, protection, ctx.wall);
        }
    }

    /// Replaces a player's secret ids, unless one of them is another player's.
    pub(crate) fn set_access(
        &self,
        ctx: &mut ApplyContext<'_>,
        player: PlayerId,
        access: GuestAccess,
    ) -> Result<(), Rejection> {
        let is_taken = |hash| guests::holder(ctx.records, hash).is_some_and(|it| it != player);
        if access.secrets.len() > SECRET_IDS_MAX || access.secrets.iter().any(is_taken) {
            return Err(Rejection::InputInvalid);
        }
        if !self.uses_external_database() && ctx.records.player(player).is_none() {
            return Err(Rejection::PlayerUnknown);
        }
        access.store(ctx.records, player);
        self.archive(ctx, &Protection::Access(player, access));
        Ok(())
    }

    /// Queues a ban as it is now.
    pub(crate) fn archive_ban(&self, ctx: &mut ApplyContext<'_>, target: BanTarget) {
        let ban = BansView::new(ctx.records).get(target, ctx.wall);
        self.archive(ctx, &of_ban(ctx.records, target, ban));
    }

    /// Returns up to `limit` of the protections that are in force, starting after this one, but no renewals. The
    /// last page is empty.
    pub fn protections_after(
        &self,
        records: &dyn Records,
        after: Option<&Protection>,
        limit: usize,
        (now, wall): (LogTime, WallTime),
    ) -> Vec<Protection> {
        let bans = |after| {
            let found = BansView::new(records).after(after, limit, wall).into_iter();
            found.map(|(target, ban)| of_ban(records, target, Some(ban))).collect()
        };
        let logouts = |after| {
            let found = self.revocations_after(records, after, limit).into_iter();
            found
                .map(|(token, end)| {
                    Protection::Logout(token, WallTime(wall.0.saturating_add(end.ms_since(now))))
                })
                .collect()
        };
        let by_players = |kind: KeyKind, after: &[PlayerId], read: ReadRecord| {
            let after: Vec<_> = after.iter().map(|it| it.as_str().as_bytes()).collect();
            let ((from, _), (_, to)) = (kind.span(&after), kind.span(&[]));
            let found = records.range(&from, &to, Order::Ascending).filter(|(key, _)| *key != from);
            found.filter_map(|(key, value)| read(records, &key[1..], &value)).take(limit).collect()
        };
        let logins = |after: &[_]| {
            by_players(KeyKind::LOGINS_ENDED, after, |_, key, value| {
                Some(Protection::LoginsEnded(player(key)?, WallTime(read_number(value))))
            })
        };
        let blocks = |after: &[_]| {
            by_players(KeyKind::BLOCK, after, |_, key, _| {
                Some(Protection::Block(player(key)?, player(&key[PLAYER_KEY..])?, true))
            })
        };
        let guests = |after: &[_]| {
            by_players(KeyKind::PROTECTED_GUEST, after, |_, key, _| {
                player(key).map(Protection::Guest)
            })
        };
        let access = |after: &[_]| {
            by_players(KeyKind::GUEST_ACCESS, after, |records, key, _| {
                player(key).map(|it| Protection::Access(it, GuestAccess::of(records, it)))
            })
        };
        let bindings = |after: &[_]| {
            by_players(KeyKind::BINDING, after, |records, key, value| {
                Some(Protection::Binding(player(key)?, Binding::decode(records, value)))
            })
        };
        let first_pages: [&dyn Fn() -> Vec<Protection>; 7] = [
            &|| bans(None),
            &|| logouts(None),
            &|| logins(&[]),
            &|| blocks(&[]),
            &|| guests(&[]),
            &|| access(&[]),
            &|| bindings(&[]),
        ];
        let (page, next_kind) = match after {
            None => (Vec::new(), 0),
            Some(&Protection::Ban(target, ..)) => (bans(Some(target)), 1),
            Some(&Protection::Logout(token, _)) => (logouts(Some(token)), 2),
            Some(&Protection::LoginsEnded(player, _)) => (logins(&[player]), 3),
            Some(&Protection::Block(by, target, _)) => (blocks(&[by, target]), 4),
            Some(&Protection::Guest(player)) => (guests(&[player]), 5),
            Some(&Protection::Access(player, _)) => (access(&[player]), 6),
            Some(&Protection::Binding(player, _)) => (bindings(&[player]), 7),
            Some(Protection::Renewal(..)) => (Vec::new(), 7),
        };
        let later = first_pages[next_kind..].iter().map(|first_page| first_page());
        [page].into_iter().chain(later).find(|it| !it.is_empty()).unwrap_or_default()
    }

    /// Returns whether adopting this protection would change nothing.
    pub fn has_protection(
        &self,
        records: &dyn Records,
        protection: &Protection,
        now: WallTime,
    ) -> bool {
        match *protection {
            Protection::Ban(target, ref ban, _) => {
                BansView::new(records).get(target, now)
                    == ban.clone().filter(|it| it.is_active(now))
            }
            Protection::Block(by, target, is_blocked) => {
                BlocksView::new(records).list(by).contains(&target) == is_blocked
            }
            Protection::Guest(player) => guests::is_protected(records, player),
            Protection::Logout(token, until) => until <= now || self.is_revoked(records, token),
            Protection::LoginsEnded(player, at) => Self::logins_ended(records, player) >= Some(at),
            Protection::Access(player, ref access) => GuestAccess::of(records, player) == *access,
            Protection::Binding(player, binding) => Binding::of(records, player) >= Some(binding),
            Protection::Renewal(player, pair, repeatable) => {
                self.has_renewal(records, (player, pair, repeatable), now)
            }
        }
    }
}
