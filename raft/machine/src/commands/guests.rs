//! Commands that *protect* a guest: from then on, acting as that guest requires a token, not just the player id.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use super::external_accounts::check_size;
use crate::applied::{Done, Issued};
use crate::effect::Effect;
use crate::guests;
use crate::ids::PlayerId;
use crate::levels::PROTECTION_LEVEL;
use crate::protections::Protection;
use crate::records::Player;
use crate::rejection::Rejection;
use crate::state::tokens::TokenLifetimes;
use crate::state::{ApplyContext, Machine};

/// Protects a guest who already has tokens. Idempotent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectGuest {
    /// The guest.
    pub player: PlayerId,
}

impl CommandHandler for ProtectGuest {
    const POSITION: u32 = 55;
    const KIND: u8 = 56;
    const LEVEL: u32 = PROTECTION_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        super::check_not_erased(ctx, self.player)?;
        if !machine.uses_external_database() && ctx.records.player(self.player).is_none() {
            return Err(Rejection::PlayerUnknown);
        }
        guests::set_protected(ctx.records, self.player, true);
        machine.archive(ctx, &Protection::Guest(self.player));
        ctx.emit(Effect::PlayerVerified { player: self.player });
        Ok(Done)
    }
}

impl fmt::Display for ProtectGuest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "protect-guest {}", self.player)
    }
}

/// Protects a guest and issues their first token pair. Of several claims, only the first succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimGuest {
    /// The account, as the proposer found it.
    pub player: Player,
    /// Lifetimes of the pair.
    pub lifetimes: TokenLifetimes,
}

impl CommandHandler for ClaimGuest {
    const POSITION: u32 = 56;
    const KIND: u8 = 57;
    const LEVEL: u32 = PROTECTION_LEVEL;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Issued, Rejection> {
        check_size(&self.player)?;
        let player = ctx.records.player(self.player.id).unwrap_or_else(|| self.player.clone());
        if player.is_registered() || guests::is_protected(ctx.records, player.id) {
            return Err(Rejection::TokenRequired);
        }
        // Someone else may have logged in by binding an email address and unbinding it again.
        for login in machine.logins_of(ctx.records, player.id).collect::<Vec<_>>() {
            machine.revoke(ctx, login.pair.access, login.end)?;
        }
        ProtectGuest { player: player.id }.apply(machine, ctx)?;
        Ok(machine.issue(ctx, player, self.lifetimes))
    }
}

impl fmt::Display for ClaimGuest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "claim-guest {} {}", self.player.id, self.lifetimes)
    }
}
