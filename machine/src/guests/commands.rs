//! Commands that *protect* a guest: from then on, acting as that guest requires a token or a secret id, not just the
//! public id.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Binding, GuestAccess};
use crate::accounts::external::check_size;
use crate::applied::{Done, Issued};
use crate::clock::LogTime;
use crate::codec::Added;
use crate::commands::CommandHandler;
use crate::effect::Effect;
use crate::guests;
use crate::ids::{PlayerId, TokenId};
use crate::levels::{DEFAULTS_LEVEL, PROTECTION_LEVEL, SAFEGUARDS_LEVEL};
use crate::limits::SECRET_IDS_MAX;
use crate::records::{Player, Single, single_key};
use crate::rejection::Rejection;
use crate::restores::protections::Protection;
use crate::state::{ApplyContext, Machine};
use crate::tokens::TokenLifetimes;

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
        crate::erasures::state::check_not_erased(ctx, self.player)?;
        if !machine.uses_external_database() && ctx.records.player(self.player).is_none() {
            return Err(Rejection::PlayerUnknown);
        }
        guests::protect(ctx.records, self.player);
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

/// Protects a guest and issues their first token pair. Of several claims, only the first and its retries succeed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimGuest {
    /// The account, as the proposer found it.
    pub player: Player,
    /// Lifetimes of the pair.
    pub lifetimes: TokenLifetimes,
    /// An id in the family of the new login, derived from a secret of the client. A claim with the same one is a retry,
    /// and gets the pair again while that awaits use.
    pub login: Added<Option<TokenId>, SAFEGUARDS_LEVEL>,
}

impl ClaimGuest {
    /// Returns the command for a cluster at this feature level.
    pub fn new(
        player: Player,
        lifetimes: TokenLifetimes,
        login: Option<TokenId>,
        level: u32,
    ) -> Self {
        Self { player, lifetimes, login: Added::at_level(level, login) }
    }
}

impl CommandHandler for ClaimGuest {
    const POSITION: u32 = 56;
    const KIND: u8 = 57;
    const LEVEL: u32 = PROTECTION_LEVEL;

    fn required_level(&self) -> u32 {
        Self::LEVEL.max(self.login.layout())
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Issued, Rejection> {
        check_size(&self.player)?;
        let player = ctx.records.player(self.player.id).unwrap_or_else(|| self.player.clone());
        let known = self.login.and_then(|it| machine.family(ctx.records, it.family()));
        if let Some(family) = known.filter(|it| it.is_unused_claim_of(&player)) {
            let pair = machine.repeat_pair(ctx, family, self.lifetimes);
            return Ok(Issued { player, pair });
        }
        if player.is_registered() || guests::is_protected(ctx.records, player.id) {
            return Err(Rejection::TokenRequired);
        }
        // Someone else may have logged in by binding an email address and unbinding it again.
        for login in machine.logins_of(ctx.records, player.id).collect::<Vec<_>>() {
            machine.revoke(ctx, login.pair.access, login.end)?;
        }
        ProtectGuest { player: player.id }.apply(machine, ctx)?;
        let is_new = |it: &TokenId| known.is_none() && !machine.is_revoked(ctx.records, *it);
        let Some(id) = self.login.filter(is_new).map(|it| it.family()) else {
            return Ok(machine.issue(ctx, player, self.lifetimes));
        };
        let issued = machine.next_pair(ctx, id, player, None, self.lifetimes, LogTime::default());
        machine.await_use(ctx, id, true);
        Ok(issued)
    }
}

impl fmt::Display for ClaimGuest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "claim-guest {} {}", self.player.id, self.lifetimes)
    }
}

/// Changes a player's [`GuestAccess`], their [`Binding`], or one of their logins. Idempotent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeAccess {
    /// The player.
    pub player: PlayerId,
    /// What changes.
    pub change: AccessChange,
}

/// See [`ChangeAccess`]. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessChange {
    /// Adds the secret id with this hash.
    AddSecret([u8; 32]),
    /// Records that an email address is about to be bound with the public id alone.
    MarkUnproven,
    /// Ends the logins and secret ids that such a binding has led to. Changes nothing for another player.
    RevokeUnproven,
    /// Ends all secret ids but the one with this hash, and all logins but this token's. Rejected if the player does not
    /// have that secret id.
    KeepOnly([u8; 32], TokenId),
    /// Records that an email address was bound or unbound, in case the external database loses that.
    Binding(Binding),
    /// Records that a client has this access token, so that the request for its pair cannot be repeated any more.
    TokenUsed(TokenId),
}

impl CommandHandler for ChangeAccess {
    const POSITION: u32 = 95;
    const KIND: u8 = 108;
    const LEVEL: u32 = DEFAULTS_LEVEL;

    fn required_level(&self) -> u32 {
        match self.change {
            AccessChange::TokenUsed(_) => SAFEGUARDS_LEVEL,
            _ => Self::LEVEL,
        }
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let player = self.player;
        crate::erasures::state::check_not_erased(ctx, player)?;
        let mut access = GuestAccess::of(ctx.records, player);
        match self.change {
            AccessChange::AddSecret(hash) if !access.secrets.contains(&hash) => {
                access.secrets.push(hash);
                access.secrets.drain(..access.secrets.len().saturating_sub(SECRET_IDS_MAX));
                machine.set_access(ctx, player, access)?;
                ctx.emit(Effect::PlayerVerified { player });
            }
            AccessChange::MarkUnproven if !access.is_unproven => {
                // The proposing node may not know yet that the public id is not enough.
                if !guests::is_open_guest(ctx.records, player) {
                    return Err(Rejection::TokenRequired);
                }
                machine.set_access(ctx, player, GuestAccess { is_unproven: true, ..access })?;
            }
            AccessChange::RevokeUnproven if access.is_unproven => {
                machine.set_access(ctx, player, GuestAccess::default())?;
                machine.end_logins(ctx, player, ctx.wall);
                ctx.emit(Effect::PlayerVerified { player });
            }
            AccessChange::KeepOnly(hash, token) => {
                if !access.secrets.contains(&hash) {
                    return Err(Rejection::TokenRequired);
                }
                machine.set_access(ctx, player, GuestAccess { secrets: vec![hash], ..access })?;
                for login in machine.logins_of(ctx.records, player).collect::<Vec<_>>() {
                    if login.pair.access.family() != token.family() {
                        // At the limit on revocations, the login stays.
                        let _ = machine.revoke(ctx, login.pair.access, login.end);
                    }
                }
                ctx.emit(Effect::PlayerVerified { player });
            }
            AccessChange::Binding(_) if !machine.uses_external_database() => {
                return Err(Rejection::InputInvalid);
            }
            AccessChange::Binding(binding) if Binding::of(ctx.records, player) < Some(binding) => {
                binding.store(ctx.records, player);
                machine.archive(ctx, &Protection::Binding(player, binding));
            }
            AccessChange::TokenUsed(token) if machine.awaits_use(ctx.records, token) => {
                machine.await_use(ctx, token.family(), false);
            }
            AccessChange::AddSecret(_)
            | AccessChange::TokenUsed(_)
            | AccessChange::Binding(_)
            | AccessChange::MarkUnproven
            | AccessChange::RevokeUnproven => {}
        }
        Ok(Done)
    }
}

impl fmt::Display for ChangeAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let change = match self.change {
            AccessChange::AddSecret(_) => "add-secret",
            AccessChange::MarkUnproven => "mark-unproven",
            AccessChange::RevokeUnproven => "revoke-unproven",
            AccessChange::KeepOnly(..) => "keep-only",
            AccessChange::Binding(Binding { is_undone: true, .. }) => "unbind",
            AccessChange::Binding(_) => "bind",
            AccessChange::TokenUsed(_) => "token-used",
        };
        write!(f, "change-access {} {change}", self.player)
    }
}

/// Records whether the cluster may have open guests. While it has none, a node starts without counting them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetOpenGuests {
    /// False if a node has counted none, and true if a node is about to create some.
    pub may_exist: bool,
}

impl CommandHandler for SetOpenGuests {
    const POSITION: u32 = 96;
    const KIND: u8 = 109;
    const LEVEL: u32 = DEFAULTS_LEVEL;

    fn apply(&self, _machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let value = (!self.may_exist).then(|| [1][..].into());
        ctx.records.set(single_key(Single::NoOpenGuests), value);
        Ok(Done)
    }
}

impl fmt::Display for SetOpenGuests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "set-open-guests may-exist={}", self.may_exist)
    }
}
