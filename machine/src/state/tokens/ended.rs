//! Ending all logins of a player. The cluster tracks only a player's latest logins, and none that began after a backup
//! that it was restored from. It therefore also stores the time, and rejects every older token that it does not track.

use crate::clock::WallTime;
use crate::ids::{PlayerId, TokenId};
use crate::protections::Protection;
use crate::records::{self, KeyKind, Records, number, read_number};
use crate::state::{ApplyContext, Machine};

fn key(player: PlayerId) -> Vec<u8> {
    KeyKind::LOGINS_ENDED.key(&[player.as_str().as_bytes()])
}

impl Machine {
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
