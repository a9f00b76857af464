//! Commands for player accounts and their email addresses. Accounts are stored in the records, not in the state
//! machine's memory.
//!
//! Email addresses are verified with codes (`codes.rs`). They are personal data, so `Display` omits them.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::codes::Purpose;
use crate::applied::{Done, Issued};
use crate::battles::input::CodeHash;
use crate::commands::{AccountRequirement, CommandHandler};
use crate::guests::{is_protected, visits};
use crate::ids::{Email, PlayerId};
use crate::limits::{NAME_CHARS_MAX, PLAYERS_MAX};
use crate::records::Player;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};
use crate::tokens::TokenLifetimes;

/// Creates a guest account with an id that the gateway generated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreatePlayer {
    /// The account's permanent id.
    pub player: PlayerId,
    /// The display name, 1 to 50 characters.
    pub name: Arc<str>,
}

impl CommandHandler for CreatePlayer {
    const POSITION: u32 = 4;
    const KIND: u8 = 4;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::Internal;

    fn apply(
        &self,
        _machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Player, Rejection> {
        check_name(&self.name)?;
        if ctx.records.player(self.player).is_some() {
            return Err(Rejection::PlayerExists);
        }
        if ctx.records.player_count() >= PLAYERS_MAX {
            return Err(Rejection::PlayersFull);
        }
        let player = Player {
            id: self.player,
            name: Arc::clone(&self.name),
            created: ctx.wall,
            last_login: ctx.wall,
            email: None,
            email_bound: None,
        };
        ctx.records.put_player(&player);
        visits::record(ctx.records, player.id, ctx.now);
        Ok(player)
    }
}

impl fmt::Display for CreatePlayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "create-player {}", self.player)
    }
}

/// Changes an account's display name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenamePlayer {
    /// The account to rename.
    pub player: PlayerId,
    /// The new name, 1 to 50 characters.
    pub name: Arc<str>,
}

impl CommandHandler for RenamePlayer {
    const POSITION: u32 = 5;
    const KIND: u8 = 5;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::Internal;

    fn apply(
        &self,
        _machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Player, Rejection> {
        check_name(&self.name)?;
        let player = ctx.records.player(self.player).ok_or(Rejection::PlayerUnknown)?;
        let player = Player { name: Arc::clone(&self.name), ..player };
        ctx.records.put_player(&player);
        Ok(player)
    }
}

impl fmt::Display for RenamePlayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rename-player {}", self.player)
    }
}

fn check_name(name: &str) -> Result<(), Rejection> {
    // Check the byte length first, to avoid counting the characters of a huge name.
    let bounded = name.len() <= 4 * NAME_CHARS_MAX && name.chars().count() <= NAME_CHARS_MAX;
    if bounded && !name.is_empty() { Ok(()) } else { Err(Rejection::NameInvalid) }
}

/// Binds an email address to a player, which makes the player registered. Consumes the verification code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BindEmail {
    /// The player to bind the address to.
    pub player: PlayerId,
    /// Whether the player presented a token, which is required if they are already registered. This is checked here
    /// because the proposing node may not know about the registration yet.
    pub authenticated: bool,
    /// The email address.
    pub email: Email,
    /// Hash of the submitted verification code.
    pub hash: CodeHash,
    /// Lifetimes of the first token pair.
    pub lifetimes: TokenLifetimes,
}

impl CommandHandler for BindEmail {
    const POSITION: u32 = 22;
    const KIND: u8 = 22;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::Internal;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Issued, Rejection> {
        let slot = (self.email.clone(), Purpose::Bind);
        let code = machine.codes.check(&slot, &self.hash, ctx.now)?;
        let mut player = ctx.records.player(self.player).ok_or(Rejection::PlayerUnknown)?;
        let needs_token = player.is_registered() || is_protected(ctx.records, player.id);
        if needs_token && !self.authenticated {
            return Err(Rejection::TokenRequired);
        }
        check_email_available(ctx.records.player_by_email(&self.email).as_ref(), player.id)?;
        code.used = true;
        player.email = Some(self.email.as_str().into());
        player.email_bound = Some(ctx.wall);
        ctx.records.put_player(&player);
        Ok(machine.issue(ctx, player, self.lifetimes))
    }
}

impl fmt::Display for BindEmail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let token = if self.authenticated { " with token" } else { "" };
        write!(f, "bind-email to {}{token} {}", self.player, self.lifetimes)
    }
}

/// Checks that the email address does not belong to another player.
pub(super) fn check_email_available(
    owner: Option<&Player>,
    player: PlayerId,
) -> Result<(), Rejection> {
    if owner.is_some_and(|owner| owner.id != player) { Err(Rejection::EmailTaken) } else { Ok(()) }
}

/// Logs in the player who owns an email address, and returns their account and tokens. Consumes the verification code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverPlayer {
    /// The email address.
    pub email: Email,
    /// Hash of the submitted verification code.
    pub hash: CodeHash,
    /// Lifetimes of the new tokens.
    pub lifetimes: TokenLifetimes,
}

impl CommandHandler for RecoverPlayer {
    const POSITION: u32 = 23;
    const KIND: u8 = 23;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::Internal;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Issued, Rejection> {
        let slot = (self.email.clone(), Purpose::Recover);
        let code = machine.codes.check(&slot, &self.hash, ctx.now)?;
        let player = ctx.records.player_by_email(&self.email).ok_or(Rejection::EmailUnbound)?;
        code.used = true;
        Ok(machine.issue(ctx, player, self.lifetimes))
    }
}

impl fmt::Display for RecoverPlayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "recover-player {}", self.lifetimes)
    }
}

/// Removes a registered player's email address, which makes them a guest again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnbindEmail {
    /// The player.
    pub player: PlayerId,
}

impl CommandHandler for UnbindEmail {
    const POSITION: u32 = 24;
    const KIND: u8 = 24;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::Internal;

    fn apply(&self, _machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let mut player = ctx.records.player(self.player).ok_or(Rejection::PlayerUnknown)?;
        if player.email.is_none() {
            return Err(Rejection::EmailUnbound);
        }
        (player.email, player.email_bound) = (None, None);
        ctx.records.put_player(&player);
        Ok(Done)
    }
}

impl fmt::Display for UnbindEmail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "unbind-email of {}", self.player)
    }
}
