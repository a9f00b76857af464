//! Email verification codes (contract 9). Codes are validated in the state machine, so that each is used only once and
//! the rate limits hold across all nodes.
//!
//! There is one code per email address and purpose. A new code replaces it, but not within [`CODE_RESEND_MS`]. A code
//! is valid for [`CODE_LIFE_MS`] of log time, until it is used, or until [`CODE_TRIES_MAX`] attempts have failed, which
//! prevents guessing the six digits. An invalidated code is kept until it expires, because the resend interval still
//! applies. Codes are not tied to the client that requested them.
//!
//! Codes are counted per email address and per source in windows of [`CODE_WINDOW_MS`], each opened by its first code.
//! Expired codes and windows are removed when the next code is created. If either table is full, new codes are
//! rejected, because evicting entries would invalidate a code or reset a rate limit.
//!
//! Email addresses are compared case-sensitively and belong to one player at a time. Only rate limiting ignores case,
//! so that a mailbox cannot be flooded by varying the capitalisation.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::applied::Rejection;
use crate::clock::LogTime;
use crate::ids::Email;
use crate::input::CodeHash;
use crate::limits::{
    ADDRESS_LEN_MAX, CODE_LIFE_MS, CODE_RESEND_MS, CODE_TRIES_MAX, CODE_WINDOW_MS,
    CODE_WINDOWS_MAX, CODES_MAX, clipped,
};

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
    codes: BTreeMap<Slot, Code>,
    windows: BTreeMap<Counted, Window>,
    /// Index of codes, oldest first.
    #[serde(skip)]
    by_age: BTreeSet<(LogTime, Slot)>,
    /// Index of windows, earliest expiry first.
    #[serde(skip)]
    by_opening: BTreeSet<(LogTime, Counted)>,
}

/// Key of a code. There is at most one code per key.
pub(crate) type Slot = (Email, Purpose);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Code {
    hash: CodeHash,
    at: LogTime,
    wrong_tries: u8,
    pub(crate) used: bool,
}

impl Code {
    fn is_over(&self, now: LogTime) -> bool {
        now.ms_since(self.at) >= CODE_LIFE_MS
    }

    fn is_void(&self, now: LogTime) -> bool {
        self.used || self.wrong_tries >= CODE_TRIES_MAX || self.is_over(now)
    }
}

/// Key of a rate limit window.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Counted {
    /// An email address in lower case, because most mail servers ignore case.
    Address(Arc<str>),
    Source(Arc<str>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Window {
    opened: LogTime,
    count: u32,
}

impl Window {
    fn is_over(&self, now: LogTime) -> bool {
        now.ms_since(self.opened) >= CODE_WINDOW_MS
    }
}

impl Codes {
    /// Returns the number of stored codes and windows.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.codes.len(), self.windows.len())
    }

    pub(crate) fn reindex(&mut self) {
        self.by_age = self.codes.iter().map(|(slot, code)| (code.at, slot.clone())).collect();
        let windows = self.windows.iter();
        self.by_opening = windows.map(|(what, window)| (window.opened, what.clone())).collect();
    }

    fn forget_old(&mut self, now: LogTime) {
        while let Some((_, slot)) = self.by_age.first()
            && self.codes.get(slot).is_none_or(|code| code.is_over(now))
            && let Some((_, slot)) = self.by_age.pop_first()
        {
            self.codes.remove(&slot);
        }
        while let Some((_, what)) = self.by_opening.first()
            && self.windows.get(what).is_none_or(|window| window.is_over(now))
            && let Some((_, what)) = self.by_opening.pop_first()
        {
            self.windows.remove(&what);
        }
    }

    /// Stores a new code if the resend interval, rate limits and capacity allow it.
    pub(crate) fn create(
        &mut self,
        slot: Slot,
        hash: CodeHash,
        source: &Arc<str>,
        limits: CodeLimits,
        now: LogTime,
    ) -> Result<(), Rejection> {
        self.forget_old(now);
        let before = self.codes.get(&slot).map(|code| code.at);
        if before.is_some_and(|at| now.ms_since(at) < CODE_RESEND_MS) {
            return Err(Rejection::CodeTooSoon);
        }
        let counted = [
            (Counted::Address(slot.0.as_str().to_ascii_lowercase().into()), limits.per_address),
            (Counted::Source(clipped(source, ADDRESS_LEN_MAX)), limits.per_source),
        ];
        let count = |what| self.windows.get(what).map_or(0, |window: &Window| window.count);
        if counted.iter().any(|(what, max)| *max > 0 && count(what) >= *max) {
            return Err(Rejection::CodesLimited);
        }
        let new = counted.iter().filter(|(what, _)| !self.windows.contains_key(what)).count();
        let full = before.is_none() && self.codes.len() >= CODES_MAX;
        if full || self.windows.len() + new > CODE_WINDOWS_MAX {
            return Err(Rejection::CodesFull);
        }
        for (what, _) in counted {
            let window = self.windows.entry(what.clone()).or_insert_with(|| {
                self.by_opening.insert((now, what));
                Window { opened: now, count: 0 }
            });
            window.count = window.count.saturating_add(1);
        }
        if let Some(at) = before {
            self.by_age.remove(&(at, slot.clone()));
        }
        self.by_age.insert((now, slot.clone()));
        self.codes.insert(slot, Code { hash, at: now, wrong_tries: 0, used: false });
        Ok(())
    }

    /// Returns the stored code if it is valid and matches `hash`. A mismatch counts as a failed attempt.
    pub(crate) fn check(
        &mut self,
        slot: &Slot,
        hash: &CodeHash,
        now: LogTime,
    ) -> Result<&mut Code, Rejection> {
        let code = self.codes.get_mut(slot).ok_or(Rejection::CodeInvalid)?;
        if code.is_void(now) {
            return Err(Rejection::CodeInvalid);
        }
        if !code.hash.is(hash) {
            code.wrong_tries += 1;
            return Err(Rejection::CodeInvalid);
        }
        Ok(code)
    }
}
