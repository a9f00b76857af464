//! Commands that issue, refresh and revoke tokens.
//!
//! Refresh tokens are rotated: each one can be exchanged once for the next pair of its family.
//!
//! | Presented refresh token | Result |
//! |---|---|
//! | the family's newest | the next pair |
//! | the previous one, within [`REFRESH_REPEAT_MS`] | the same pair again, because the first response was lost |
//! | the previous one, later, while the pair has not been used | the same pair with new times of expiry |
//! | any other of a known family | rejected, and the family is revoked because the token was copied |
//! | one of an unknown family | a new pair; the family is tracked from then on |
//!
//! After a restore, a client may hold a newer token than the cluster knows. The proposer then presents the one that
//! [`Machine::substitute_refresh_token`] returns.
//!
//! [`REFRESH_REPEAT_MS`]: crate::limits::REFRESH_REPEAT_MS

use std::fmt;

use serde::{Deserialize, Serialize};

use super::TokenLifetimes;
use crate::accounts::commands::CreatePlayer;
use crate::applied::{Done, Ended, Issued};
use crate::codec::Added;
use crate::commands::{AccountRequirement, CommandHandler};
use crate::erasures::state::check_not_erased;
use crate::ids::{PlayerId, TokenId};
use crate::levels::{BACKEND_LEVEL, SAFEGUARDS_LEVEL};
use crate::records::Player;
use crate::rejection::Rejection;
use crate::sessions::commands::end_all;
use crate::state::{ApplyContext, Machine};

/// Exchanges a refresh token for a new pair. The proposer has already checked its signature and expiry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefreshTokens {
    /// The token's owner.
    pub player: PlayerId,
    /// The token's id.
    pub token: TokenId,
    /// The token's remaining lifetime, in milliseconds.
    pub remaining_ms: u64,
    /// Lifetimes of the new pair.
    pub lifetimes: TokenLifetimes,
    /// Whether the exchange can be repeated until the new pair has been used, and is copied to an external database.
    pub awaits_use: Added<bool, SAFEGUARDS_LEVEL>,
}

impl CommandHandler for RefreshTokens {
    const POSITION: u32 = 16;
    const KIND: u8 = 16;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::Internal;

    fn required_level(&self) -> u32 {
        Self::LEVEL.max(self.awaits_use.layout())
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Issued, Rejection> {
        let player = ctx.records.player(self.player).ok_or(Rejection::PlayerUnknown)?;
        self.refresh(machine, ctx, player)
    }
}

impl RefreshTokens {
    /// Returns the command for a cluster at this feature level.
    pub fn new(
        (player, token): (PlayerId, TokenId),
        remaining_ms: u64,
        lifetimes: TokenLifetimes,
        level: u32,
    ) -> Self {
        Self { player, token, remaining_ms, lifetimes, awaits_use: Added::at_level(level, true) }
    }

    /// Refreshes the tokens of a player whom the caller has already looked up.
    pub(crate) fn refresh(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
        player: Player,
    ) -> Result<Issued, Rejection> {
        let id = self.token.family();
        if machine.is_revoked(ctx.records, self.token) {
            return Err(Rejection::TokenRevoked);
        }
        let presented_end = ctx.now.plus_ms(self.remaining_ms);
        let known = machine.family(ctx.records, id);
        let end = match known {
            None => presented_end,
            Some(family) if family.player != self.player => return Err(Rejection::TokenRevoked),
            Some(family) if family.pair.refresh == self.token => family.end.max(presented_end),
            Some(family) if family.is_retry(self.token, ctx.now) => {
                let pair = machine.repeat_pair(ctx, family, self.lifetimes);
                return Ok(Issued { player, pair });
            }
            Some(_) => {
                machine.revoke(ctx, self.token, presented_end)?;
                return Err(Rejection::TokenReused);
            }
        };
        let issued = machine.next_pair(ctx, id, player, Some(self.token), self.lifetimes, end);
        if *self.awaits_use {
            machine.await_use(ctx, id, true);
        }
        if known.is_none() {
            machine.evict_logins(ctx.records, self.player);
        }
        Ok(issued)
    }
}

impl fmt::Display for RefreshTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { player, token, remaining_ms, lifetimes, .. } = self;
        write!(f, "refresh-tokens {token} of {player} left={remaining_ms}ms {lifetimes}")
    }
}

/// Revokes a token and all other tokens of its family. Idempotent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokeToken {
    /// The token's id.
    pub token: TokenId,
    /// The token's remaining lifetime, in milliseconds.
    pub remaining_ms: u64,
}

impl CommandHandler for RevokeToken {
    const POSITION: u32 = 17;
    const KIND: u8 = 17;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let end = ctx.now.plus_ms(self.remaining_ms);
        machine.revoke(ctx, self.token, end).map(|()| Done)
    }
}

impl fmt::Display for RevokeToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "revoke-token {} left={}ms", self.token, self.remaining_ms)
    }
}

/// Creates a guest account that authenticates with tokens, and issues its first pair.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateGuestWithTokens {
    /// The account to create.
    pub guest: CreatePlayer,
    /// Lifetimes of the pair.
    pub lifetimes: TokenLifetimes,
}

impl CommandHandler for CreateGuestWithTokens {
    const POSITION: u32 = 18;
    const KIND: u8 = 18;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::Internal;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Issued, Rejection> {
        let guest = self.guest.apply(machine, ctx)?;
        Ok(machine.issue_to_new_player(ctx, guest, self.lifetimes))
    }
}

impl fmt::Display for CreateGuestWithTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} with tokens {}", self.guest, self.lifetimes)
    }
}

/// Makes all tokens that a player has invalid, and ends their sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndLogins {
    /// The player.
    pub player: PlayerId,
    /// Grace period for returning to a live battle with a new login, in milliseconds.
    pub grace_ms: u64,
}

impl CommandHandler for EndLogins {
    const POSITION: u32 = 77;
    const KIND: u8 = 90;
    const LEVEL: u32 = BACKEND_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Ended, Rejection> {
        check_not_erased(ctx, self.player)?;
        machine.end_logins(ctx, self.player, ctx.wall);
        let sessions = machine.sessions.of_player(self.player).collect();
        Ok(Ended { sessions: end_all(machine, ctx, sessions, self.grace_ms) })
    }
}

impl fmt::Display for EndLogins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "end-logins {}", self.player)
    }
}
