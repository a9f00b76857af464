//! Verification codes, stored in `email_verification_codes`, and the email addresses that they verify.
//!
//! The rules are the same as the state machine's (`machine/src/accounts/codes.rs`), but use the database's clock.
//! The table is the Node server's; its code column holds a keyed hash of the same length as a code. Failed attempts and
//! rate limit counters have no column there and are stored in separate tables. A plain-text code written by the Node
//! server stays valid until it expires. All operations on the code of one email address are serialised.
//!
//! `maybe_committed` means that the response to an earlier attempt was lost: the operation may have committed and must
//! not take effect twice.

use std::sync::Arc;

use serverv2_machine::limits::{CODE_RESEND_MS, CODE_TRIES_MAX, CODE_TTL_MS, CODE_WINDOW_MS};
use serverv2_machine::{Binding, Email, Player, Purpose, Rejection};

use super::error::{QueryError, is_unique_violation};
use super::players::{self, player_columns, player_from_row};
use super::pool::{PgPool, PgTransaction};
use super::unbound;
use super::value::SqlValue;
use crate::accounts::{EmailBinding, NewCode, SubmittedCode};
use crate::credentials::CodeKey;

/// Maximum time in seconds between a first attempt and its retry.
const RETRY_WINDOW_SECONDS: f64 = 10.0;

/// Stores a code if the limits allow it. Returns the player to greet in the email.
pub(super) async fn create(
    pool: &Arc<PgPool>,
    key: &CodeKey,
    new: &NewCode,
    maybe_committed: bool,
) -> Result<Option<Player>, QueryError> {
    let mut tx = pool.begin().await?;
    lock_code(&mut tx, &new.email, new.purpose).await?;
    let owner = players::find_by_email(&mut tx, &new.email).await?;
    let player = match new.purpose {
        Purpose::Bind => {
            let id = new.player.ok_or(Rejection::PlayerUnknown)?;
            let player = players::find(&mut tx, id).await?.ok_or(Rejection::PlayerUnknown)?;
            if owner.is_some_and(|owner| owner.id != player.id) {
                return Err(Rejection::EmailTaken.into());
            }
            player
        }
        Purpose::Recover => owner.ok_or(Rejection::EmailUnbound)?,
    };
    delete_expired(&mut tx).await?;
    let hash = key.short_hash(&new.email, new.purpose, &new.code);
    let code_key: [SqlValue<'_>; 2] = [new.email.as_str().into(), new.purpose.to_string().into()];
    let sql = "select coalesce(created_at > now() - $3 * interval '1 millisecond', false), code \
               from email_verification_codes where email = $1 and purpose = $2";
    let [email, purpose] = &code_key;
    let previous =
        tx.row(sql, &[email.clone(), purpose.clone(), ms(CODE_RESEND_MS).into()]).await?;
    if let Some(row) = previous
        && row.try_get(0)?
    {
        let is_own_attempt = maybe_committed && row.try_get::<_, String>(1)? == hash;
        return if is_own_attempt { Ok(Some(player)) } else { Err(Rejection::CodeTooSoon.into()) };
    }
    // Most email providers ignore case. To avoid deadlocks, every transaction locks the email address row before the
    // source row.
    let address = format!("address {}", new.email.as_str().to_ascii_lowercase());
    count_code(&mut tx, &address, new.limits.per_address).await?;
    count_code(&mut tx, &format!("source {}", new.source), new.limits.per_source).await?;

    let sql = "delete from email_verification_codes where email = $1 and purpose = $2";
    tx.run(sql, &code_key).await?;
    let sql = "insert into email_verification_codes (email, code, player_id, purpose, created_at, expires_at) \
               values ($1, $2, $3, $4, now(), now() + $5 * interval '1 millisecond')";
    // A recovery code has no known player (docs/protocol §9).
    let requester = new.player.filter(|_| new.purpose == Purpose::Bind);
    let requester = requester.map(|player| player.to_string()).unwrap_or_default();
    let [email, purpose] = code_key;
    let values = [email, hash.into(), requester.into(), purpose, ms(CODE_TTL_MS).into()];
    tx.run(sql, &values).await.map_err(|error| match is_unique_violation(&error) {
        // Another program inserted a code concurrently.
        true => QueryError::Rejected(Rejection::CodeTooSoon),
        false => error,
    })?;
    tx.commit().await?;
    Ok(Some(player))
}

/// Checks a submitted code.
pub(super) async fn check(
    pool: &Arc<PgPool>,
    key: &CodeKey,
    submitted: &SubmittedCode,
    maybe_committed: bool,
) -> Result<(), QueryError> {
    let mut tx = pool.begin().await?;
    let verify = verify(&mut tx, key, submitted, maybe_committed).await?;
    tx.commit().await?;
    verify.map(|_| ()).map_err(QueryError::Rejected)
}

/// Binds the email address to the player and consumes the code. The binding is later than `latest` and than the row's,
/// even if the database's clock has gone back.
pub(super) async fn bind(
    pool: &Arc<PgPool>,
    key: &CodeKey,
    binding: &EmailBinding,
    latest: Option<Binding>,
    maybe_committed: bool,
) -> Result<Player, QueryError> {
    let mut tx = pool.begin().await?;
    let code = match verify(&mut tx, key, &binding.code, maybe_committed).await? {
        Ok(code) => code,
        Err(rejection) => return commit_and_reject(tx, rejection).await,
    };
    unbound::remove(&mut tx, latest.map(|it| (binding.player, it)).as_slice()).await?;
    let sql = concat!("select ", player_columns!(), " from players where id = $1 for update");
    let row = tx.row(sql, &[binding.player.to_string().into()]).await?;
    let player = player_from_row(&row.ok_or(Rejection::PlayerUnknown)?)?;
    let is_done = maybe_committed && player.email.as_deref() == Some(binding.code.email.as_str());
    if player.is_registered() && !binding.authenticated && !is_done {
        return Err(Rejection::TokenRequired.into());
    }
    consume(&mut tx, &code).await?;
    #[cfg(feature = "failpoints")]
    fail::fail_point!("code-used");
    let sql = concat!(
        "update players set email = $2, email_verified = true, is_registered = true, \
         email_bound_at = greatest(now(), email_bound_at + interval '1 millisecond', \
             to_timestamp(($3::int8 + 1) / 1000.0)) \
         where id = $1 returning ",
        player_columns!()
    );
    let after = latest.map_or(0, |it| it.at.0.cast_signed());
    let values = [player.id.to_string().into(), binding.code.email.as_str().into(), after.into()];
    let row = tx.row(sql, &values).await.map_err(|error| match is_unique_violation(&error) {
        true => QueryError::Rejected(Rejection::EmailTaken),
        false => error,
    })?;
    let player = player_from_row(&row.ok_or(Rejection::PlayerUnknown)?)?;
    tx.commit().await?;
    Ok(player)
}

/// Returns the owner of the email address and consumes the code.
pub(super) async fn recover(
    pool: &Arc<PgPool>,
    key: &CodeKey,
    submitted: &SubmittedCode,
    maybe_committed: bool,
) -> Result<Player, QueryError> {
    let mut tx = pool.begin().await?;
    let code = match verify(&mut tx, key, submitted, maybe_committed).await? {
        Ok(code) => code,
        Err(rejection) => return commit_and_reject(tx, rejection).await,
    };
    let player = players::find_by_email(&mut tx, &submitted.email).await?;
    let player = player.ok_or(Rejection::EmailUnbound)?;
    consume(&mut tx, &code).await?;
    tx.commit().await?;
    Ok(player)
}

/// Commits, so that the failed attempt is counted, and returns the rejection.
async fn commit_and_reject<T>(tx: PgTransaction, rejection: Rejection) -> Result<T, QueryError> {
    tx.commit().await?;
    Err(rejection.into())
}

/// Locks the code of this email address and purpose until the transaction ends.
async fn lock_code(
    tx: &mut PgTransaction,
    email: &Email,
    purpose: Purpose,
) -> Result<(), QueryError> {
    let sql =
        "select pg_advisory_xact_lock(hashtextextended('serverv2 code ' || $1 || ' ' || $2, 0))";
    tx.run(sql, &[purpose.to_string().into(), email.as_str().into()]).await?;
    Ok(())
}

/// Returns the code's row ID if the submitted code is correct. Otherwise counts a failed attempt, which the caller must
/// commit.
///
/// With `maybe_committed`, accepts a code that the first attempt may have consumed.
async fn verify(
    tx: &mut PgTransaction,
    key: &CodeKey,
    submitted: &SubmittedCode,
    maybe_committed: bool,
) -> Result<Result<String, Rejection>, QueryError> {
    lock_code(tx, &submitted.email, submitted.purpose).await?;
    let sql = "select id::text, code, coalesce((select wrong from serverv2.code_tries where code_id = id), 0) \
               from email_verification_codes \
               where email = $1 and purpose = $2 and expires_at > now() \
               and (used_at is null or used_at > now() - $3 * interval '1 second') for update";
    let used_since = if maybe_committed { RETRY_WINDOW_SECONDS } else { 0.0 };
    let values =
        [submitted.email.as_str().into(), submitted.purpose.to_string().into(), used_since.into()];
    let Some(row) = tx.row(sql, &values).await? else { return Ok(Err(Rejection::CodeInvalid)) };
    let (id, code, failed_attempts): (String, String, i32) =
        (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
    if failed_attempts >= i32::from(CODE_TRIES_MAX) {
        return Ok(Err(Rejection::CodeInvalid));
    }
    let hash = |code: &str| key.short_hash(&submitted.email, submitted.purpose, code);
    let is_plain = code.bytes().all(|byte| byte.is_ascii_digit());
    // Comparing hashes keeps the timing from revealing anything about the code.
    if (if is_plain { hash(&code) } else { code }) == hash(&submitted.code) {
        return Ok(Ok(id));
    }
    let sql = "insert into serverv2.code_tries (code_id, wrong) values ($1::uuid, 1) \
               on conflict (code_id) do update set wrong = code_tries.wrong + 1";
    if !maybe_committed {
        tx.run(sql, &[id.into()]).await?;
    }
    Ok(Err(Rejection::CodeInvalid))
}

async fn consume(tx: &mut PgTransaction, code: &str) -> Result<(), QueryError> {
    let sql = "update email_verification_codes set used_at = now() where id = $1::uuid";
    tx.run(sql, &[code.into()]).await?;
    Ok(())
}

/// Counts one more code, or rejects it if that exceeds `max`. A `max` of 0 means unlimited.
async fn count_code(tx: &mut PgTransaction, counter: &str, max: u32) -> Result<(), QueryError> {
    let sql = "insert into serverv2.code_windows as w (counted, opened, codes) values ($1, now(), 1) \
               on conflict (counted) do update set \
                   codes = case when w.opened > now() - $2 * interval '1 millisecond' \
                       then w.codes + 1 else 1 end, \
                   opened = case when w.opened > now() - $2 * interval '1 millisecond' \
                       then w.opened else now() end \
               returning codes";
    let row = tx.row(sql, &[counter.into(), ms(CODE_WINDOW_MS).into()]).await?;
    let codes: i32 = row.map(|row| row.try_get(0)).transpose()?.unwrap_or_default();
    if max > 0 && i64::from(codes) > i64::from(max) {
        // The rollback undoes the increment.
        return Err(Rejection::CodesLimited.into());
    }
    Ok(())
}

/// Deletes expired rate limit windows, hashed codes that expired over an hour ago (docs/protocol §9), and the attempt
/// counters of deleted codes. Runs whenever a code is created; locked rows are left for the next run.
async fn delete_expired(tx: &mut PgTransaction) -> Result<(), QueryError> {
    let sql = "delete from serverv2.code_windows where counted in \
               (select counted from serverv2.code_windows \
                where opened < now() - $1 * interval '1 millisecond' for update skip locked)";
    tx.run(sql, &[ms(CODE_WINDOW_MS).into()]).await?;
    let sql = "delete from email_verification_codes where id in \
               (select id from email_verification_codes \
                where expires_at < now() - interval '1 hour' and code like 'h%' for update skip locked)";
    tx.run(sql, &[]).await?;
    let sql = "delete from serverv2.code_tries where code_id in \
               (select code_id from serverv2.code_tries t where not exists \
                (select from email_verification_codes c where c.id = t.code_id) for update skip locked)";
    tx.run(sql, &[]).await?;
    Ok(())
}

fn ms(ms: u64) -> f64 {
    // Durations are hours at most, so no precision is lost.
    ms as f64
}
