//! Queues [protections](crate::Protection) for an external database, and compares them with the cluster's.

use super::{ApplyContext, Machine};
use crate::bans::{Ban, BanTarget, BansView};
use crate::blocks::BlocksView;
use crate::clock::{LogTime, WallTime};
use crate::guests::{self, GuestAccess};
use crate::ids::PlayerId;
use crate::levels::EPOCH_LEVEL;
use crate::limits::SECRET_IDS_MAX;
use crate::protections::{self, Protection};
use crate::records::{KeyKind, Order, PLAYER_KEY, Records, Single, read_number, single_key};
use crate::rejection::Rejection;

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
            protections::push(ctx.records, protection, ctx.wall);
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

    /// Returns up to `limit` of the protections that are in force, starting after this one. The last page is empty.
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
        let first_pages: [&dyn Fn() -> Vec<Protection>; 6] = [
            &|| bans(None),
            &|| logouts(None),
            &|| logins(&[]),
            &|| blocks(&[]),
            &|| guests(&[]),
            &|| access(&[]),
        ];
        let (page, next_kind) = match after {
            None => (Vec::new(), 0),
            Some(&Protection::Ban(target, ..)) => (bans(Some(target)), 1),
            Some(&Protection::Logout(token, _)) => (logouts(Some(token)), 2),
            Some(&Protection::LoginsEnded(player, _)) => (logins(&[player]), 3),
            Some(&Protection::Block(by, target, _)) => (blocks(&[by, target]), 4),
            Some(&Protection::Guest(player)) => (guests(&[player]), 5),
            Some(&Protection::Access(player, _)) => (access(&[player]), 6),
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
        }
    }
}
