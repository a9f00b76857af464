//! Commands that create and check email verification codes. The validity rules are in [`crate::state::codes`].
//! `Display` omits email addresses, to keep them out of transcripts.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::players::check_email_available;
use super::{AccountRequirement, CommandHandler};
use crate::applied::Done;
use crate::ids::{Email, PlayerId};
use crate::input::CodeHash;
use crate::rejection::Rejection;
use crate::state::codes::{CodeLimits, Purpose};
use crate::state::{ApplyContext, Machine};

/// Sets the code for an email address and purpose, invalidating any older one. The caller emails the code once this is
/// applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateCode {
    /// The recipient.
    pub email: Email,
    /// The code's purpose.
    pub purpose: Purpose,
    /// The player who wants to bind the email address. Required for that purpose, but the code is not tied to the
    /// player.
    pub player: Option<PlayerId>,
    /// The requester's network address, for rate limiting.
    pub source: Arc<str>,
    /// The hash of the code.
    pub hash: CodeHash,
    /// The rate limits.
    pub limits: CodeLimits,
}

impl CommandHandler for CreateCode {
    const POSITION: u32 = 20;
    const KIND: u8 = 20;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::Internal;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let owner = ctx.records.player_by_email(&self.email);
        match self.purpose {
            Purpose::Bind => {
                let player = self.player.and_then(|player| ctx.records.player(player));
                let player = player.ok_or(Rejection::PlayerUnknown)?;
                check_email_available(owner.as_ref(), player.id)?;
            }
            Purpose::Recover => drop(owner.ok_or(Rejection::EmailUnbound)?),
        }
        let slot = (self.email.clone(), self.purpose);
        machine.codes.create(slot, self.hash, &self.source, self.limits, ctx.now)?;
        Ok(Done)
    }
}

impl fmt::Display for CreateCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "create-code {}", self.purpose)
    }
}

/// Checks a code. This is a command because a wrong code counts as an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckCode {
    /// The email address to which the code was sent.
    pub email: Email,
    /// The expected purpose.
    pub purpose: Purpose,
    /// The hash of the submitted code.
    pub hash: CodeHash,
}

impl CommandHandler for CheckCode {
    const POSITION: u32 = 21;
    const KIND: u8 = 21;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::Internal;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let slot = (self.email.clone(), self.purpose);
        machine.codes.check(&slot, &self.hash, ctx.now).map(|_| Done)
    }
}

impl fmt::Display for CheckCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "check-code {}", self.purpose)
    }
}
