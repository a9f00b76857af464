//! Queues [protections](crate::Protection) for an external database, and compares them with the cluster's.

use super::{ApplyContext, Machine};
use crate::bans::{BanTarget, BansView};
use crate::blocks::BlocksView;
use crate::clock::WallTime;
use crate::guests;
use crate::levels::EPOCH_LEVEL;
use crate::protections::{self, Protection};
use crate::records::{Records, Single, single_key};

impl Machine {
    /// Queues a change for the external database, if there is one.
    pub(crate) fn archive(&self, ctx: &mut ApplyContext<'_>, protection: &Protection) {
        if self.level >= EPOCH_LEVEL && self.uses_external_database() {
            protections::push(ctx.records, protection, ctx.wall);
        }
    }

    /// Queues a ban as it is now.
    pub(crate) fn archive_ban(&self, ctx: &mut ApplyContext<'_>, target: BanTarget) {
        let ban = BansView::new(ctx.records).get(target, ctx.wall);
        let key = ban
            .as_ref()
            .and_then(|it| *it.erased_id)
            .and_then(|_| ctx.records.get(&single_key(Single::BanKey))?[..].try_into().ok());
        self.archive(ctx, &Protection::Ban(target, ban, key));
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
        }
    }
}
