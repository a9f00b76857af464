//! Commands for accounts in an external database. Each command carries the account data that the state machine needs.
//!
//! A cluster's first [`SetAccountsLocation`] permanently decides where it stores accounts, so that all its nodes have the same
//! players. After that, commands for the other kind of storage are rejected (`WrongAccountStore`), as is a node with
//! different settings. Until then, the cluster stores accounts itself. Once it has any, it cannot switch to an external
//! database.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::AccountsLocation;
use crate::applied::{Done, Issued, Opened};
use crate::commands::{AccountRequirement, CommandHandler};
use crate::effect::Effect;
use crate::limits::{EMAIL_LEN_MAX, NAME_CHARS_MAX, truncated};
use crate::records::Player;
use crate::rejection::Rejection;
use crate::sessions::commands::OpenSession;
use crate::state::{ApplyContext, Machine};
use crate::tokens::TokenLifetimes;
use crate::tokens::commands::RefreshTokens;

/// Permanently sets where accounts are stored. Repeating the same choice changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAccountsLocation {
    /// Where accounts are stored.
    pub location: AccountsLocation,
}

impl CommandHandler for SetAccountsLocation {
    const POSITION: u32 = 25;
    const KIND: u8 = 30;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let is_internal = self.location == AccountsLocation::Cluster;
        match machine.accounts_location {
            Some(decided) if decided == self.location => {}
            Some(_) => return Err(Rejection::WrongAccountStore),
            None if !is_internal && ctx.records.player_count() > 0 => {
                return Err(Rejection::WrongAccountStore);
            }
            None => machine.accounts_location = Some(self.location),
        }
        Ok(Done)
    }
}

impl fmt::Display for SetAccountsLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "set-records {}", self.location)
    }
}

/// [`OpenSession`] for a player who was found in the external database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenExternalSession {
    /// The session.
    pub open: OpenSession,
    /// The player's display name, for their opponents.
    pub name: Arc<str>,
}

impl CommandHandler for OpenExternalSession {
    const POSITION: u32 = 26;
    const KIND: u8 = 31;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::External;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Opened, Rejection> {
        self.open.open(machine, ctx, Some(truncated(&self.name, 4 * NAME_CHARS_MAX)))
    }
}

impl fmt::Display for OpenExternalSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of an outside player", self.open)
    }
}

/// Issues the first token pair to a player who was authenticated against the external database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueTokens {
    /// The account, as stored in the database.
    pub player: Player,
    /// The lifetimes of the tokens.
    pub lifetimes: TokenLifetimes,
}

impl CommandHandler for IssueTokens {
    const POSITION: u32 = 27;
    const KIND: u8 = 32;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::External;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Issued, Rejection> {
        check_size(&self.player)?;
        crate::erasures::state::check_not_erased(ctx, self.player.id)?;
        ctx.emit(Effect::PlayerVerified { player: self.player.id });
        Ok(machine.issue(ctx, self.player.clone(), self.lifetimes))
    }
}

impl fmt::Display for IssueTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "issue-tokens to {} {}", self.player.id, self.lifetimes)
    }
}

/// [`RefreshTokens`] for a player who was found in the external database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefreshExternalTokens {
    /// The refresh request.
    pub refresh: RefreshTokens,
    /// The account, as stored in the database.
    pub player: Player,
}

impl CommandHandler for RefreshExternalTokens {
    const POSITION: u32 = 28;
    const KIND: u8 = 33;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::External;

    fn required_level(&self) -> u32 {
        self.refresh.required_level()
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Issued, Rejection> {
        check_size(&self.player)?;
        crate::erasures::state::check_not_erased(ctx, self.player.id)?;
        if self.player.id != self.refresh.player {
            return Err(Rejection::PlayerUnknown);
        }
        self.refresh.refresh(machine, ctx, self.player.clone())
    }
}

impl fmt::Display for RefreshExternalTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, an outside player", self.refresh)
    }
}

/// Rejects an account that is larger than one in the records could be, because replies that contain it are cached.
pub(crate) fn check_size(player: &Player) -> Result<(), Rejection> {
    let email = player.email.as_ref().map_or(0, |email| email.len());
    let fits = player.name.len() <= 4 * NAME_CHARS_MAX && email <= EMAIL_LEN_MAX;
    if fits { Ok(()) } else { Err(Rejection::InputInvalid) }
}
