//! A naive reference model that predicts the results of verification codes. It keeps every code ever created and scans
//! them all.

use std::collections::BTreeMap;

use proptest::prelude::*;
use serverv2_machine::limits::{CODE_RESEND_MS, CODE_TRIES_MAX, CODE_TTL_MS, CODE_WINDOW_MS};
use serverv2_machine::{
    AdvanceErasure, Applied, BindEmail, CodeHash, Command, CreateCode, Effect, Email, ErasureStep,
    Issued, LogTime, MemoryRecords, PlayerId, Purpose, Records, RecoverPlayer, Rejection, Reply,
    is_protected,
};

use crate::{CheckResult, count_records};

struct ModelCode {
    at: LogTime,
    request: CreateCode,
    failed_attempts: u8,
    used: bool,
    is_erased: bool,
}

/// Reference model: every code ever created, and each player's bound email address.
#[derive(Default)]
pub(crate) struct CodeModel {
    created: Vec<ModelCode>,
    bound: BTreeMap<PlayerId, Email>,
}

impl CodeModel {
    /// Checks the state machine's result for a newly applied command against the model.
    pub(crate) fn check_command(
        &mut self,
        now: LogTime,
        command: &Command,
        Applied { outcome, effects, .. }: &Applied,
        records: &MemoryRecords,
    ) -> CheckResult {
        for effect in effects {
            if let Effect::PlayerErased { player } = effect {
                self.bound.remove(player);
            }
        }
        let expected = match command {
            Command::CreateCode(c) => self.create(now, c, records),
            Command::CheckCode(c) => self.check(now, &c.email, c.purpose, &c.hash).map(|_| ()),
            Command::BindEmail(c) => self.bind(now, c, records),
            Command::RecoverPlayer(c) => self.recover(now, c, outcome),
            Command::UnbindEmail(c) => match self.bound.remove(&c.player) {
                Some(_) => Ok(()),
                None if records.player(c.player).is_none() => Err(Rejection::PlayerUnknown),
                None => Err(Rejection::EmailUnbound),
            },
            // An erasure removes the codes and the rate limit of the player's email address.
            Command::AdvanceErasure(AdvanceErasure { step: ErasureStep::Begin(player) })
                if outcome.is_ok() =>
            {
                let email = self.bound.get(player).map_or("", Email::as_str);
                for code in &mut self.created {
                    code.is_erased |= code.request.email.as_str().eq_ignore_ascii_case(email);
                }
                return Ok(());
            }
            _ => return Ok(()),
        };
        prop_assert_eq!(
            &outcome.as_ref().map(drop).map_err(Clone::clone),
            &expected,
            "{}",
            command
        );
        for player in records.players() {
            let email = self.bound.get(&player.id);
            prop_assert_eq!(player.email.as_deref(), email.map(Email::as_str));
            prop_assert_eq!(player.email_bound.is_some(), email.is_some());
        }
        let stored = count_records(records, b'e');
        prop_assert_eq!(stored, self.bound.len(), "a released email address must leave no record");
        for email in serverv2_generator::emails() {
            let owner = records.player_by_email(&email).map(|player| player.id);
            prop_assert_eq!(owner, self.owner(&email));
        }
        Ok(())
    }

    fn owner(&self, email: &Email) -> Option<PlayerId> {
        self.bound.iter().find(|(_, bound)| *bound == email).map(|(player, _)| *player)
    }

    fn create(
        &mut self,
        now: LogTime,
        c: &CreateCode,
        records: &MemoryRecords,
    ) -> Result<(), Rejection> {
        let owner = self.owner(&c.email);
        if c.purpose == Purpose::Recover && owner.is_none() {
            return Err(Rejection::EmailUnbound);
        }
        if c.purpose == Purpose::Bind {
            let known = c.player.filter(|player| records.player(*player).is_some());
            let player = known.ok_or(Rejection::PlayerUnknown)?;
            if owner.is_some_and(|owner| owner != player) {
                return Err(Rejection::EmailTaken);
            }
        }
        let last = self.newest(&c.email, c.purpose);
        if last.is_some_and(|created| now.ms_since(created.at) < CODE_RESEND_MS) {
            return Err(Rejection::CodeTooSoon);
        }
        let is_same_mailbox = |it: &ModelCode| {
            !it.is_erased && it.request.email.as_str().eq_ignore_ascii_case(c.email.as_str())
        };
        let per_address = self.in_window(now, is_same_mailbox);
        let per_source = self.in_window(now, |it| it.request.source == c.source);
        if per_address >= c.limits.per_address || per_source >= c.limits.per_source {
            return Err(Rejection::CodesLimited);
        }
        self.created.push(ModelCode {
            at: now,
            request: c.clone(),
            failed_attempts: 0,
            used: false,
            is_erased: false,
        });
        Ok(())
    }

    /// Returns the number of matching codes created in the current window.
    fn in_window(&self, now: LogTime, matches: impl Fn(&ModelCode) -> bool) -> u32 {
        let mut window = (LogTime(0), 0);
        for created in self.created.iter().filter(|created| matches(created)) {
            if window.1 == 0 || created.at.ms_since(window.0) >= CODE_WINDOW_MS {
                window = (created.at, 0);
            }
            window.1 += 1;
        }
        if now.ms_since(window.0) >= CODE_WINDOW_MS { 0 } else { window.1 }
    }

    fn newest(&mut self, email: &Email, purpose: Purpose) -> Option<&mut ModelCode> {
        let same = |created: &&mut ModelCode| {
            !created.is_erased
                && created.request.email == *email
                && created.request.purpose == purpose
        };
        self.created.iter_mut().rev().find(same)
    }

    fn check(
        &mut self,
        now: LogTime,
        email: &Email,
        purpose: Purpose,
        hash: &CodeHash,
    ) -> Result<&mut ModelCode, Rejection> {
        let created = self.newest(email, purpose).ok_or(Rejection::CodeInvalid)?;
        let is_valid = !created.used
            && created.failed_attempts < CODE_TRIES_MAX
            && now.ms_since(created.at) < CODE_TTL_MS;
        if is_valid && created.request.hash == *hash {
            return Ok(created);
        }
        created.failed_attempts = created.failed_attempts.saturating_add(u8::from(is_valid));
        Err(Rejection::CodeInvalid)
    }

    fn bind(
        &mut self,
        now: LogTime,
        c: &BindEmail,
        records: &MemoryRecords,
    ) -> Result<(), Rejection> {
        self.check(now, &c.email, Purpose::Bind, &c.hash)?;
        if records.player(c.player).is_none() {
            return Err(Rejection::PlayerUnknown);
        }
        if !c.authenticated
            && (self.bound.contains_key(&c.player) || is_protected(records, c.player))
        {
            return Err(Rejection::TokenRequired);
        }
        if self.owner(&c.email).is_some_and(|owner| owner != c.player) {
            return Err(Rejection::EmailTaken);
        }
        self.check(now, &c.email, Purpose::Bind, &c.hash)?.used = true;
        self.bound.insert(c.player, c.email.clone());
        Ok(())
    }

    fn recover(
        &mut self,
        now: LogTime,
        c: &RecoverPlayer,
        outcome: &Result<Reply, Rejection>,
    ) -> Result<(), Rejection> {
        self.check(now, &c.email, Purpose::Recover, &c.hash)?;
        let owner = self.owner(&c.email).ok_or(Rejection::EmailUnbound)?;
        self.check(now, &c.email, Purpose::Recover, &c.hash)?.used = true;
        match outcome {
            Ok(Reply::Issued(Issued { player, .. })) if player.id != owner => {
                Err(Rejection::EmailTaken)
            }
            _ => Ok(()),
        }
    }
}
