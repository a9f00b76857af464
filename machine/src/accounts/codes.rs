//! Email verification codes (docs/protocol §9). Codes are validated in the state machine, so that each is used only
//! once and the rate limits hold across all nodes.
//!
//! There is one code per email address and purpose. A new code replaces it, but not within [`CODE_RESEND_MS`]. A code
//! is valid for [`CODE_TTL_MS`] of log time, until it is used, or until [`CODE_TRIES_MAX`] attempts have failed, which
//! prevents guessing the six digits. An invalidated code is kept until it expires, because the resend interval still
//! applies. Codes are not tied to the client that requested them.
//!
//! Codes are counted per email address and per source in windows of [`CODE_WINDOW_MS`], each opened by its first code.
//! Expired codes and windows are removed when the next code is created. If either table is full, new codes are
//! rejected, because evicting entries would invalidate a code or reset a rate limit.
//!
//! Email addresses are compared case-sensitively and belong to one player at a time. Only rate limiting ignores case,
//! so that a mailbox cannot be flooded by varying the capitalisation.
//!
//! The commands' `Display` forms omit email addresses, to keep them out of transcripts.

use std::fmt;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::commands::check_email_available;
use crate::applied::Done;
use crate::battles::input::CodeHash;
use crate::clock::LogTime;
use crate::commands::{AccountRequirement, CommandHandler};
use crate::ids::{Email, PlayerId};
use crate::limits::{
    ADDRESS_LEN_MAX, CODE_RESEND_MS, CODE_TRIES_MAX, CODE_TTL_MS, CODE_WINDOW_MS, CODE_WINDOWS_MAX,
    CODES_MAX, truncated,
};
use crate::ord_map::Retain as _;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// Purpose of a verification code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Purpose {
    /// Binding an email address to a player.
    Bind,
    /// Recovering a player's id.
    Recover,
}

impl fmt::Display for Purpose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bind => "bind",
            Self::Recover => "recover",
        })
    }
}

/// Maximum number of codes that may be requested within [`crate::limits::CODE_WINDOW_MS`]; 0 means unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodeLimits {
    /// Limit per email address, across all purposes.
    pub per_address: u32,
    /// Limit per source.
    pub per_source: u32,
}

/// All verification codes and their rate limit windows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Codes {
    #[serde(with = "crate::ord_map")]
    codes: OrdMap<CodeKey, Code>,
    #[serde(with = "crate::ord_map")]
    windows: OrdMap<RateLimitKey, RateLimitWindow>,
    /// Index of codes, oldest first.
    #[serde(skip)]
    by_age: OrdSet<(LogTime, CodeKey)>,
    /// Index of windows, earliest expiry first.
    #[serde(skip)]
    by_opening: OrdSet<(LogTime, RateLimitKey)>,
}

/// Key of a code. There is at most one code per key.
pub(crate) type CodeKey = (Email, Purpose);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Code {
    hash: CodeHash,
    at: LogTime,
    wrong_tries: u8,
    pub(crate) used: bool,
}

impl Code {
    fn is_expired(&self, now: LogTime) -> bool {
        now.ms_since(self.at) >= CODE_TTL_MS
    }

    fn is_invalid(&self, now: LogTime) -> bool {
        self.used || self.wrong_tries >= CODE_TRIES_MAX || self.is_expired(now)
    }
}

/// Key of a rate limit window.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum RateLimitKey {
    /// An email address in lower case, because most mail servers ignore case.
    Address(Arc<str>),
    Source(Arc<str>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RateLimitWindow {
    opened: LogTime,
    count: u32,
}

impl RateLimitWindow {
    fn is_expired(&self, now: LogTime) -> bool {
        now.ms_since(self.opened) >= CODE_WINDOW_MS
    }
}

impl Codes {
    /// Returns the number of stored codes and windows.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.codes.len(), self.windows.len())
    }

    pub(crate) fn reindex(&mut self) {
        self.by_age =
            self.codes.iter().map(|(code_key, code)| (code.at, code_key.clone())).collect();
        let windows = self.windows.iter();
        self.by_opening = windows.map(|(key, window)| (window.opened, key.clone())).collect();
    }

    /// Removes the codes and the rate limit window of an email address, and all that have expired.
    pub(crate) fn forget(&mut self, email: &str, now: LogTime) {
        self.remove_expired(now);
        self.codes.retain(|(to, _), _| !to.as_str().eq_ignore_ascii_case(email));
        self.windows.remove(&RateLimitKey::Address(email.to_ascii_lowercase().into()));
        self.reindex();
    }

    /// Removes all codes. The rate limits go on.
    pub(crate) fn end_all(&mut self) {
        self.codes.clear();
        self.by_age.clear();
    }

    fn remove_expired(&mut self, now: LogTime) {
        while let Some((_, code_key)) = self.by_age.get_min()
            && self.codes.get(code_key).is_none_or(|code| code.is_expired(now))
            && let Some((_, code_key)) = self.by_age.remove_min()
        {
            self.codes.remove(&code_key);
        }
        while let Some((_, key)) = self.by_opening.get_min()
            && self.windows.get(key).is_none_or(|window| window.is_expired(now))
            && let Some((_, key)) = self.by_opening.remove_min()
        {
            self.windows.remove(&key);
        }
    }

    /// Stores a new code if the resend interval, rate limits and capacity allow it.
    pub(crate) fn create(
        &mut self,
        code_key: CodeKey,
        hash: CodeHash,
        source: &Arc<str>,
        limits: CodeLimits,
        now: LogTime,
    ) -> Result<(), Rejection> {
        self.remove_expired(now);
        let before = self.codes.get(&code_key).map(|code| code.at);
        if before.is_some_and(|at| now.ms_since(at) < CODE_RESEND_MS) {
            return Err(Rejection::CodeTooSoon);
        }
        let limit_keys = [
            (
                RateLimitKey::Address(code_key.0.as_str().to_ascii_lowercase().into()),
                limits.per_address,
            ),
            (RateLimitKey::Source(truncated(source, ADDRESS_LEN_MAX)), limits.per_source),
        ];
        let count = |key| self.windows.get(key).map_or(0, |window: &RateLimitWindow| window.count);
        if limit_keys.iter().any(|(key, max)| *max > 0 && count(key) >= *max) {
            return Err(Rejection::CodesLimited);
        }
        let new = limit_keys.iter().filter(|(key, _)| !self.windows.contains_key(key)).count();
        let full = before.is_none() && self.codes.len() >= CODES_MAX;
        if full || self.windows.len() + new > CODE_WINDOWS_MAX {
            return Err(Rejection::CodesFull);
        }
        for (key, _) in limit_keys {
            let window = self.windows.entry(key.clone()).or_insert_with(|| {
                self.by_opening.insert((now, key));
                RateLimitWindow { opened: now, count: 0 }
            });
            window.count = window.count.saturating_add(1);
        }
        if let Some(at) = before {
            self.by_age.remove(&(at, code_key.clone()));
        }
        self.by_age.insert((now, code_key.clone()));
        self.codes.insert(code_key, Code { hash, at: now, wrong_tries: 0, used: false });
        Ok(())
    }

    /// Returns the stored code if it is valid and matches `hash`. A mismatch counts as a failed attempt.
    pub(crate) fn check(
        &mut self,
        code_key: &CodeKey,
        hash: &CodeHash,
        now: LogTime,
    ) -> Result<&mut Code, Rejection> {
        let code = self.codes.get_mut(code_key).ok_or(Rejection::CodeInvalid)?;
        if code.is_invalid(now) {
            return Err(Rejection::CodeInvalid);
        }
        if !code.hash.constant_time_eq(hash) {
            code.wrong_tries += 1;
            return Err(Rejection::CodeInvalid);
        }
        Ok(code)
    }
}

impl Machine {
    /// Returns the number of stored verification codes and of rate limit windows.
    pub fn code_counts(&self) -> (usize, usize) {
        self.codes.counts()
    }
}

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
