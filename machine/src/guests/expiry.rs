//! Commands that delete inactive guests. Storage is in [`crate::guests::visits`].
//!
//! The leader looks for such guests outside the state machine, which checks each one again. A concurrent visit is
//! therefore either applied first, which keeps the guest, or is rejected because the account is gone.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::visits::{self, VisitsView};
use crate::accounts::external_ids;
use crate::applied::{Done, Swept};
use crate::bans::{BanTarget, BansView};
use crate::clock::{LogTime, WallTime};
use crate::commands::CommandHandler;
use crate::correspondence::{CorrespondenceView, CorrespondenceWriter};
use crate::effect::Effect;
use crate::erasures::ErasuresView;
use crate::guests::{self, Binding};
use crate::ids::PlayerId;
use crate::levels::{DEFAULTS_LEVEL, EXPIRY_LEVEL};
use crate::limits::{EXPIRY_WORK_MAX, RATING_HISTORY_MAX};
use crate::ratings::{RatingsView, RatingsWriter};
use crate::records::Records;
use crate::rejection::Rejection;
use crate::reports::{ReportsView, ReportsWriter};
use crate::results::{ResultsView, ResultsWriter};
use crate::starts::blocks;
use crate::state::{ApplyContext, Machine};

/// Sets the time without a visit after which guests expire. Enabling expiry or shortening the period counts as a visit
/// of every player.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetGuestExpiry {
    /// The period in milliseconds of log time, or 0 to disable expiry.
    pub period_ms: u64,
}

impl CommandHandler for SetGuestExpiry {
    const POSITION: u32 = 58;
    const KIND: u8 = 71;
    const LEVEL: u32 = EXPIRY_LEVEL;

    fn apply(&self, _machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        visits::set_period(ctx.records, self.period_ms, ctx.now);
        Ok(Done)
    }
}

impl fmt::Display for SetGuestExpiry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "set-guest-expiry {}ms", self.period_ms)
    }
}

/// Records a *visit* (any activity of a player) that no other command implies. Creating an account, opening or closing
/// a session and receiving tokens count as visits by themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordVisit {
    /// The player.
    pub player: PlayerId,
}

impl CommandHandler for RecordVisit {
    const POSITION: u32 = 59;
    const KIND: u8 = 72;
    const LEVEL: u32 = EXPIRY_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        crate::erasures::state::check_not_erased(ctx, self.player)?;
        if !machine.uses_external_database() && ctx.records.player(self.player).is_none() {
            return Err(Rejection::PlayerUnknown);
        }
        visits::record(ctx.records, self.player, ctx.now);
        Ok(Done)
    }
}

impl fmt::Display for RecordVisit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "record-visit {}", self.player)
    }
}

/// Applies one expiry step to a batch of guests, skipping those who are not eligible for it.
///
/// The reply counts the affected guests. If the command stopped at [`EXPIRY_WORK_MAX`], `next` is the index of the
/// first player that it did not examine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpireGuests {
    /// The step.
    pub step: ExpiryStep,
    /// The guests.
    pub players: Vec<PlayerId>,
}

/// A step of a guest's expiry. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExpiryStep {
    /// Deletes a guest who [can expire](Machine::can_expire). If accounts are external, only locks the guest out, and
    /// one of the other steps follows.
    Begin,
    /// Deletes the cluster's data about a guest whose row is gone from the database.
    Finish,
    /// Unlocks a guest whose row was not deleted from the database. This counts as a visit.
    Cancel,
    /// Like `Finish`, but the guest stays locked out, in case the database loses the deletion. A row that is back expires
    /// again. Requires feature level 15.
    Retire,
}

impl CommandHandler for ExpireGuests {
    const POSITION: u32 = 60;
    const KIND: u8 = 73;
    const LEVEL: u32 = EXPIRY_LEVEL;

    fn required_level(&self) -> u32 {
        if self.step == ExpiryStep::Retire { DEFAULTS_LEVEL } else { Self::LEVEL }
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Swept, Rejection> {
        let (mut affected, mut work) = (0, 0_u32);
        for (at, &player) in (0_u64..).zip(&self.players) {
            if work >= EXPIRY_WORK_MAX {
                return Ok(Swept { affected, next: Some(at) });
            }
            work += 1;
            let applies = match self.step {
                ExpiryStep::Begin => machine.can_expire(ctx.records, player, ctx.now, ctx.wall),
                ExpiryStep::Finish | ExpiryStep::Cancel | ExpiryStep::Retire => {
                    VisitsView::new(ctx.records).is_expiring(player)
                }
            };
            if !applies {
                continue;
            }
            affected += 1;
            match self.step {
                ExpiryStep::Begin if machine.uses_external_database() => {
                    visits::set_expiring(ctx.records, player, true);
                }
                ExpiryStep::Begin | ExpiryStep::Finish => {
                    work = work.saturating_add(delete(machine, ctx, player));
                }
                ExpiryStep::Retire => work = work.saturating_add(retire(machine, ctx, player)),
                ExpiryStep::Cancel => {
                    visits::set_expiring(ctx.records, player, false);
                    visits::record(ctx.records, player, ctx.now);
                }
            }
        }
        Ok(Swept { affected, next: None })
    }
}

impl fmt::Display for ExpireGuests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let step = match self.step {
            ExpiryStep::Begin => "begin",
            ExpiryStep::Finish => "finish",
            ExpiryStep::Cancel => "cancel",
            ExpiryStep::Retire => "retire",
        };
        write!(f, "expire-guests {step} players={}", self.players.len())
    }
}

impl Machine {
    /// Returns whether a player is an inactive guest to whom nothing else refers: no session, ticket, room, report, ban
    /// or erasure. If accounts are external, the caller must check the account and its reports in the database.
    pub fn can_expire(
        &self,
        records: &dyn Records,
        player: PlayerId,
        now: LogTime,
        wall: WallTime,
    ) -> bool {
        let view = VisitsView::new(records);
        let is_guest = || {
            self.uses_external_database()
                || records.player(player).is_some_and(|account| !account.is_registered())
        };
        view.is_inactive(player, now)
            && is_guest()
            && external_ids::external_id(records, player).is_none()
            && !player.is_erased()
            && !view.is_expiring(player)
            && self.sessions.of_player(player).next().is_none()
            && self.queue.of_player(player).next().is_none()
            && self.rooms.ids_of_player(player).is_empty()
            && CorrespondenceView::new(records).index(player).next().is_none()
            && self.private_rooms.of_player(player).next().is_none()
            && ReportsView::new(records).count_of(player) == 0
            && BansView::new(records).get(BanTarget::Player(player), wall).is_none()
            && !ErasuresView::new(records).contains(player)
    }
}

/// Like [`delete`], but keeps what would make a row that comes back harmless.
fn retire(machine: &mut Machine, ctx: &mut ApplyContext<'_>, player: PlayerId) -> u32 {
    let binding = Binding::of(ctx.records, player);
    let work = delete(machine, ctx, player);
    // A bot creates its account again, and an erasure leaves no id behind.
    if !player.is_bot() && !ErasuresView::new(ctx.records).contains(player) {
        visits::retire(ctx.records, player, ctx.now);
        // The row would not expire again with an address that was unbound.
        if let Some(binding) = binding {
            binding.store(ctx.records, player);
        }
    }
    work
}

/// Deletes a guest's data. Returns the number of rated battles, results and blocks in it.
fn delete(machine: &mut Machine, ctx: &mut ApplyContext<'_>, player: PlayerId) -> u32 {
    let ratings = RatingsView::new(ctx.records).for_player(player);
    let games = ratings.iter().map(|(_, rating)| rating.games().min(RATING_HISTORY_MAX));
    let blocked = blocks::BlocksView::new(ctx.records).list(player).len();
    let work = games.fold(u32::try_from(blocked).unwrap_or(u32::MAX), u32::saturating_add);
    let results = ResultsView::new(ctx.records).of_player(player).count();
    let work = work.saturating_add(u32::try_from(results).unwrap_or(u32::MAX));
    ResultsWriter(ctx.records).erase_player(player, results);
    crate::restores::protections::forget(ctx.records, player);
    // No report is left, so this only removes the statistics.
    ReportsWriter(ctx.records).erase_player(player, 1);
    RatingsWriter(ctx.records).erase_player(player);
    CorrespondenceWriter(ctx.records).erase_player(player, false);
    Machine::forget_ended_logins(ctx.records, player);
    blocks::remove_all(ctx.records, player);
    // Revoking the logins would fill the revocation table, which logouts need. It is also unnecessary: the tokens now
    // belong to no account.
    machine.remove_logins(ctx.records, player);
    guests::forget(ctx.records, player);
    visits::forget(ctx.records, player);
    ctx.records.remove_player(player);
    ctx.emit(Effect::PlayerErased { player });
    work
}

#[cfg(test)]
mod tests;
