//! Erases a player's data from the state machine and its records.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use super::sessions::expel;
use crate::applied::Swept;
use crate::blocks;
use crate::correspondence::CorrespondenceWriter;
use crate::effect::Effect;
use crate::ids::PlayerId;
use crate::levels::{ERASURE_LEVEL, RESULTS_LEVEL, TABLES_LEVEL};
use crate::limits::{REPORTS_SWEPT_MAX, RESULTS_ERASED_MAX};
use crate::rejection::Rejection;
use crate::reports::ReportsWriter;
use crate::results::ResultsWriter;
use crate::state::{ApplyContext, Machine};
use crate::{bans, external_ids, ratings};

/// Erases a player incrementally. The caller repeats it until the reply's `next` is `None`.
///
/// First, the player is disconnected and loses any running battle. Next, their battle reports are anonymised and
/// stripped of messages. Last, their ratings, blocks and logins are removed, along with their account if the cluster
/// stores it.
///
/// The id remains in short-lived data and in other players' records, until [`AdvanceErasure`](crate::AdvanceErasure)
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
