//! Commands that erase a player's data from the state machine and its records, and take an erasure through its steps.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{ErasedId, ErasuresView, PendingErasure};
use crate::accounts::external_ids;
use crate::applied::{Done, Swept};
use crate::bans;
use crate::codec::Added;
use crate::commands::CommandHandler;
use crate::correspondence::{CorrespondenceView, CorrespondenceWriter};
use crate::effect::Effect;
use crate::erasures;
use crate::ids::PlayerId;
use crate::levels::{COMPLETE_ERASURE_LEVEL, ERASURE_LEVEL, RESULTS_LEVEL, TABLES_LEVEL};
use crate::limits::{RATING_HISTORY_MAX, REPORTS_SWEPT_MAX, RESULTS_ERASED_MAX};
use crate::ratings::{self, RatingsView};
use crate::rejection::Rejection;
use crate::reports::ReportsWriter;
use crate::results::ResultsWriter;
use crate::sessions::commands::expel;
use crate::starts::blocks;
use crate::state::{ApplyContext, Machine};

/// Erases a player incrementally. The caller repeats it until the reply's `next` is `None`.
///
/// First, the player is disconnected and loses any running battle. Next, their battle reports are anonymised and
/// stripped of messages. Last, their ratings, blocks and logins are removed, along with their account if the cluster
/// stores it.
///
/// The id remains in short-lived data and in other players' records, until [`AdvanceErasure`]
/// removes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasePlayer {
    /// The player to erase.
    pub player: PlayerId,
}

impl CommandHandler for ErasePlayer {
    const POSITION: u32 = 47;
    const KIND: u8 = 48;
    const LEVEL: u32 = ERASURE_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Swept, Rejection> {
        let player = self.player;
        expel(machine, ctx, player);
        machine.forfeit_correspondence(ctx, player);
        if machine.erasure_waits(ctx, player) {
            return Ok(Swept { affected: 0, next: Some(0) });
        }
        let reports = ReportsWriter(ctx.records).erase_player(player, REPORTS_SWEPT_MAX);
        let has_more = !ResultsWriter(ctx.records).erase_player(player, RESULTS_ERASED_MAX);
        if reports == REPORTS_SWEPT_MAX || has_more {
            return Ok(Swept { affected: reports, next: Some(0) });
        }
        ratings::RatingsWriter(ctx.records).erase_player(player);
        CorrespondenceWriter(ctx.records).erase_player(player, machine.level >= TABLES_LEVEL);
        if machine.level >= RESULTS_LEVEL
            && let Some(external_id) = external_ids::external_id(ctx.records, player)
        {
            let random = ctx.derive_bytes(b"ban key");
            bans::outlive_erasure(ctx.records, (player, &external_id), random, ctx.wall);
            if bans::BansView::new(ctx.records).find(player, None, ctx.wall).is_some() {
                machine.archive_ban(ctx, bans::BanTarget::Player(player));
            }
        }
        external_ids::remove(ctx.records, player);
        blocks::remove_all(ctx.records, player);
        let logins: Vec<_> = machine.logins_of(ctx.records, player).collect();
        for login in logins {
            // If the revocation limit has been reached, the token still resolves to no account.
            let _ = machine.revoke(ctx, login.pair.access, login.end);
        }
        ctx.records.remove_player(player);
        ctx.emit(Effect::PlayerErased { player });
        Ok(Swept { affected: reports, next: None })
    }
}

impl fmt::Display for ErasePlayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "erase-player {}", self.player)
    }
}

/// Records one step of an erasure. Every step is safe to repeat, and one that is out of order changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvanceErasure {
    /// The step.
    pub step: ErasureStep,
}

/// A step of an erasure. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErasureStep {
    /// Adds the player to the list of erased players, which locks them out permanently. [`ErasePlayer`] follows.
    Begin(PlayerId),
    /// Records that the player's own data is gone from the cluster and the database.
    Deleted(PlayerId),
    /// Removes the player from the records of other players that have these keys.
    RemoveMentions(PlayerId, Vec<Vec<u8>>),
    /// Removes the player from the rest of the state, and asks the nodes to scrub their files.
    Finish(PlayerId),
    /// Adds players to the list of erased players. They were erased elsewhere, and this cluster has no data about them.
    List(Vec<ErasedId>),
    /// Asks the nodes to scrub their files without delay.
    ScrubNow,
    /// Records that the proposing node has completed all scrub requests up to this number.
    Scrubbed(u64),
    /// Aborts the battles that others play on without this erased player, so that their data goes now.
    EndBattles(PlayerId),
}

impl CommandHandler for AdvanceErasure {
    const POSITION: u32 = 57;
    const KIND: u8 = 70;
    const LEVEL: u32 = COMPLETE_ERASURE_LEVEL;

    fn required_level(&self) -> u32 {
        if matches!(self.step, ErasureStep::EndBattles(_)) { TABLES_LEVEL } else { Self::LEVEL }
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        match &self.step {
            ErasureStep::Begin(player) => begin(machine, ctx, *player)?,
            ErasureStep::Deleted(player) => {
                if let Some(pending) = ErasuresView::new(ctx.records).pending_of(*player) {
                    let deleted = Some(pending.deleted.unwrap_or(ctx.now));
                    let pending = PendingErasure { deleted, ..pending };
                    erasures::set_pending(ctx.records, *player, Some(pending));
                }
            }
            ErasureStep::RemoveMentions(player, keys) => {
                if ErasuresView::new(ctx.records).contains(*player) {
                    keys.iter().for_each(|key| erasures::remove_mention(ctx.records, *player, key));
                }
            }
            ErasureStep::Finish(player) => finish(machine, ctx, *player)?,
            ErasureStep::EndBattles(player) => {
                if ErasuresView::new(ctx.records).pending_of(*player).is_some() {
                    machine.forfeit_correspondence(ctx, *player);
                    machine.end_battles_naming(ctx, *player);
                }
            }
            ErasureStep::List(ids) => ids.iter().for_each(|id| erasures::add(ctx.records, *id)),
            ErasureStep::ScrubNow => erasures::request_scrub(ctx.records, true),
            ErasureStep::Scrubbed(request) => {
                erasures::set_scrubbed(ctx.records, ctx.request.node, *request);
            }
        }
        Ok(Done)
    }
}

fn begin(
    machine: &mut Machine,
    ctx: &mut ApplyContext<'_>,
    player: PlayerId,
) -> Result<(), Rejection> {
    if player.is_erased() {
        return Err(Rejection::PlayerUnknown);
    }
    if ErasuresView::new(ctx.records).pending_of(player).is_none() {
        let ratings = RatingsView::new(ctx.records).for_player(player);
        // Battles that end because of the erasure also evict old battles from the rating history.
        let running = machine.live_rooms_of(player).count()
            + CorrespondenceView::new(ctx.records).running_of(player).len();
        let running = u32::try_from(running).unwrap_or(u32::MAX);
        let has_old_battles =
            ratings.iter().any(|(_, it)| it.games().saturating_add(running) > RATING_HISTORY_MAX);
        let pending = PendingErasure {
            since: ctx.now,
            deleted: None,
            has_old_battles,
            waits_for_battles: Added(false),
        };
        erasures::set_pending(ctx.records, player, Some(pending));
        erasures::add(ctx.records, player.into());
    }
    if let Some(email) = ctx.records.player(player).and_then(|account| account.email) {
        machine.codes.forget(&email, ctx.now);
    }
    expel(machine, ctx, player);
    machine.forfeit_correspondence(ctx, player);
    Ok(())
}

fn finish(
    machine: &mut Machine,
    ctx: &mut ApplyContext<'_>,
    player: PlayerId,
) -> Result<(), Rejection> {
    let pending = ErasuresView::new(ctx.records).pending_of(player);
    // Erase again, because proposals that were in flight may have added new data.
    if pending.is_some_and(|pending| pending.can_finish(ctx.now))
        && (ErasePlayer { player }).apply(machine, ctx)?.next.is_none()
    {
        machine.forget_player(ctx, player);
        let waiting =
            pending.filter(|_| !machine.running_battles_naming(ctx.records, player).is_empty());
        erasures::set_pending(
            ctx.records,
            player,
            waiting.map(|it| PendingErasure { waits_for_battles: Added(true), ..it }),
        );
        erasures::request_scrub(ctx.records, false);
    }
    Ok(())
}

impl fmt::Display for AdvanceErasure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.step {
            ErasureStep::Begin(player) => write!(f, "erasure begin {player}"),
            ErasureStep::Deleted(player) => write!(f, "erasure deleted {player}"),
            ErasureStep::RemoveMentions(player, keys) => {
                write!(f, "erasure remove-mentions {player} records={}", keys.len())
            }
            ErasureStep::Finish(player) => write!(f, "erasure finish {player}"),
            ErasureStep::List(ids) => write!(f, "erasure list players={}", ids.len()),
            ErasureStep::EndBattles(player) => write!(f, "erasure end-battles {player}"),
            ErasureStep::ScrubNow => f.write_str("erasure scrub-now"),
            ErasureStep::Scrubbed(request) => write!(f, "erasure scrubbed {request}"),
        }
    }
}
