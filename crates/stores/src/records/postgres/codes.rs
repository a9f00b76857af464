//! Verification codes as rows of `email_verification_codes`, and the addresses they prove.
//!
//! The rules are those of the machine (`raft/machine/src/commands/codes.rs`), in the database's own time. The table
//! is the existing server's; in the place of a code it holds a keyed hash in as many characters. What it
//! has no place for, wrong tries and the counts for the limits, stands beside it. A code that the existing
//! server has put there as it is counts until its time is over. All work on one address's code is one after
//! the other.
//!
//! What is done `again` had its answer lost: it may have happened, and must not happen twice.

use std::sync::Arc;

use serverv2_machine::limits::{CODE_LIFE_MS, CODE_RESEND_MS, CODE_TRIES_MAX, CODE_WINDOW_MS};
use serverv2_machine::{Email, Player, Purpose, Rejection};

use super::players::{self, player_columns, player_of};
use super::pool::{Pool, Work};
use super::trouble::{Trouble, is_taken};
use super::value::Value;
use crate::credentials::CodeKey;
use crate::records::{Binding, GivenCode, NewCode};

/// How long ago the first time may have been of what is done again.
const AGAIN_SECONDS: f64 = 10.0;

/// Puts a code in its place, if there may be one more; gives who is to be greeted.
pub(super) async fn create(
    pool: &Arc<Pool>,
    key: &CodeKey,
    new: &NewCode,
    again: bool,
) -> Result<Option<Player>, Trouble> {
    let mut work = pool.begin().await?;
    take_turn(&mut work, &new.email, new.purpose).await?;
    let owner = players::by_email(&mut work, &new.email).await?;
    let player = match new.purpose {
        Purpose::Bind => {
            let id = new.player.ok_or(Rejection::PlayerUnknown)?;
            let player = players::find(&mut work, id).await?.ok_or(Rejection::PlayerUnknown)?;
            if owner.is_some_and(|owner| owner.id != player.id) {
                return Err(Rejection::EmailTaken.into());
            }
            player
        }
        Purpose::Recover => owner.ok_or(Rejection::EmailUnbound)?,
    };
    forget_old(&mut work).await?;
    let hash = key.short_hash(&new.email, new.purpose, &new.code);
    let of: [Value<'_>; 2] = [new.email.as_str().into(), new.purpose.to_string().into()];
    let sql = "select coalesce(created_at > now() - $3 * interval '1 millisecond', false), code \
               from email_verification_codes where email = $1 and purpose = $2";
    let [email, purpose] = &of;
    let before =
        work.row(sql, &[email.clone(), purpose.clone(), ms(CODE_RESEND_MS).into()]).await?;
    if let Some(row) = before
        && row.try_get(0)?
    {
        let is_this = again && row.try_get::<_, String>(1)? == hash;
        return if is_this { Ok(Some(player)) } else { Err(Rejection::CodeTooSoon.into()) };
    }
    // Capitals are the same to most who take mail. Addresses come before sources, for everybody: whoever
    // holds one row waits for none before it.
    let address = format!("address {}", new.email.as_str().to_ascii_lowercase());
    count(&mut work, &address, new.limits.per_address).await?;
    count(&mut work, &format!("source {}", new.source), new.limits.per_source).await?;

    let sql = "delete from email_verification_codes where email = $1 and purpose = $2";
    work.run(sql, &of).await?;
    let sql = "insert into email_verification_codes (email, code, player_id, purpose, created_at, expires_at) \
               values ($1, $2, $3, $4, now(), now() + $5 * interval '1 millisecond')";
    // Of somebody who wants to be recovered nothing is known (contract 9).
    let asking = new.player.filter(|_| new.purpose == Purpose::Bind);
    let asking = asking.map(|player| player.to_string()).unwrap_or_default();
    let [email, purpose] = of;
    let values = [email, hash.into(), asking.into(), purpose, ms(CODE_LIFE_MS).into()];
    work.run(sql, &values).await.map_err(|trouble| match is_taken(&trouble) {
        // Somebody else than this program made one in the same instant.
        true => Trouble::Refused(Rejection::CodeTooSoon),
        false => trouble,
    })?;
    work.commit().await?;
    Ok(Some(player))
}

/// Whether this is the code.
pub(super) async fn check(
    pool: &Arc<Pool>,
    key: &CodeKey,
    given: &GivenCode,
    again: bool,
) -> Result<(), Trouble> {
    let mut work = pool.begin().await?;
    let checked = checked(&mut work, key, given, again).await?;
    work.commit().await?;
    checked.map(|_| ()).map_err(Trouble::Refused)
}

/// Gives the address to the player, and uses the code up.
pub(super) async fn bind(
    pool: &Arc<Pool>,
    key: &CodeKey,
    binding: &Binding,
    again: bool,
) -> Result<Player, Trouble> {
    let mut work = pool.begin().await?;
    let code = match checked(&mut work, key, &binding.code, again).await? {
        Ok(code) => code,
        Err(refused) => return finish(work, refused).await,
    };
    let sql = concat!("select ", player_columns!(), " from players where id = $1 for update");
    let row = work.row(sql, &[binding.player.to_string().into()]).await?;
    let player = player_of(&row.ok_or(Rejection::PlayerUnknown)?)?;
    let is_done = again && player.email.as_deref() == Some(binding.code.email.as_str());
    if player.is_registered() && !binding.authenticated && !is_done {
        return Err(Rejection::TokenRequired.into());
    }
    use_up(&mut work, &code).await?;
    #[cfg(feature = "failpoints")]
    fail::fail_point!("code-used");
    let sql = concat!(
        "update players set email = $2, email_verified = true, email_bound_at = now(), \
         is_registered = true where id = $1 returning ",
        player_columns!()
    );
    let values = [player.id.to_string().into(), binding.code.email.as_str().into()];
    let row = work.row(sql, &values).await.map_err(|trouble| match is_taken(&trouble) {
        true => Trouble::Refused(Rejection::EmailTaken),
        false => trouble,
    })?;
    let player = player_of(&row.ok_or(Rejection::PlayerUnknown)?)?;
    work.commit().await?;
    Ok(player)
}

/// Whose the address is; uses the code up.
pub(super) async fn recover(
    pool: &Arc<Pool>,
    key: &CodeKey,
    given: &GivenCode,
    again: bool,
) -> Result<Player, Trouble> {
    let mut work = pool.begin().await?;
    let code = match checked(&mut work, key, given, again).await? {
        Ok(code) => code,
        Err(refused) => return finish(work, refused).await,
    };
    let player = players::by_email(&mut work, &given.email).await?;
    let player = player.ok_or(Rejection::EmailUnbound)?;
    use_up(&mut work, &code).await?;
    work.commit().await?;
    Ok(player)
}

/// A refusal that is counted all the same.
async fn finish<T>(work: Work, refused: Rejection) -> Result<T, Trouble> {
    work.commit().await?;
    Err(refused.into())
}

/// Until the transaction ends nobody else touches this address's code.
async fn take_turn(work: &mut Work, email: &Email, purpose: Purpose) -> Result<(), Trouble> {
    let sql =
        "select pg_advisory_xact_lock(hashtextextended('serverv2 code ' || $1 || ' ' || $2, 0))";
    work.run(sql, &[purpose.to_string().into(), email.as_str().into()]).await?;
    Ok(())
}

/// The code's row, if this is the code; counts a try that is wrong, which the caller must commit.
///
/// If it is done `again`, the code may have been used up by the first time.
async fn checked(
    work: &mut Work,
    key: &CodeKey,
    given: &GivenCode,
    again: bool,
) -> Result<Result<String, Rejection>, Trouble> {
    take_turn(work, &given.email, given.purpose).await?;
    let sql = "select id::text, code, coalesce((select wrong from serverv2.code_tries where code_id = id), 0) \
               from email_verification_codes \
               where email = $1 and purpose = $2 and expires_at > now() \
               and (used_at is null or used_at > now() - $3 * interval '1 second') for update";
    let used_since = if again { AGAIN_SECONDS } else { 0.0 };
    let values = [given.email.as_str().into(), given.purpose.to_string().into(), used_since.into()];
    let Some(row) = work.row(sql, &values).await? else { return Ok(Err(Rejection::CodeInvalid)) };
    let (id, code, wrong): (String, String, i32) =
        (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
    if wrong >= i32::from(CODE_TRIES_MAX) {
        return Ok(Err(Rejection::CodeInvalid));
    }
    let hash = |code: &str| key.short_hash(&given.email, given.purpose, code);
    let is_plain = code.bytes().all(|byte| byte.is_ascii_digit());
    // Hashes are compared, so how long it takes tells nothing about the code.
    if (if is_plain { hash(&code) } else { code }) == hash(&given.code) {
        return Ok(Ok(id));
    }
    let sql = "insert into serverv2.code_tries (code_id, wrong) values ($1::uuid, 1) \
               on conflict (code_id) do update set wrong = code_tries.wrong + 1";
    if !again {
        work.run(sql, &[id.into()]).await?;
    }
    Ok(Err(Rejection::CodeInvalid))
}

async fn use_up(work: &mut Work, code: &str) -> Result<(), Trouble> {
    let sql = "update email_verification_codes set used_at = now() where id = $1::uuid";
    work.run(sql, &[code.into()]).await?;
    Ok(())
}

/// Counts one code more, if there may be one; `max` 0: any number.
async fn count(work: &mut Work, counted: &str, max: u32) -> Result<(), Trouble> {
    let sql = "insert into serverv2.code_windows as w (counted, opened, codes) values ($1, now(), 1) \
               on conflict (counted) do update set \
                   codes = case when w.opened > now() - $2 * interval '1 millisecond' \
                       then w.codes + 1 else 1 end, \
                   opened = case when w.opened > now() - $2 * interval '1 millisecond' \
                       then w.opened else now() end \
               returning codes";
    let row = work.row(sql, &[counted.into(), ms(CODE_WINDOW_MS).into()]).await?;
    let codes: i32 = row.map(|row| row.try_get(0)).transpose()?.unwrap_or_default();
    if max > 0 && i64::from(codes) > i64::from(max) {
        // With the transaction the count goes back.
        return Err(Rejection::CodesLimited.into());
    }
    Ok(())
}

/// What is over goes with the next code: windows, codes an hour after their time (contract 9), and the
/// tries of codes that are gone. Rows that somebody else is busy with are left to the next time.
async fn forget_old(work: &mut Work) -> Result<(), Trouble> {
    let sql = "delete from serverv2.code_windows where counted in \
               (select counted from serverv2.code_windows \
                where opened < now() - $1 * interval '1 millisecond' for update skip locked)";
    work.run(sql, &[ms(CODE_WINDOW_MS).into()]).await?;
    let sql = "delete from email_verification_codes where id in \
               (select id from email_verification_codes \
                where expires_at < now() - interval '1 hour' for update skip locked)";
    work.run(sql, &[]).await?;
    let sql = "delete from serverv2.code_tries where code_id in \
               (select code_id from serverv2.code_tries t where not exists \
                (select from email_verification_codes c where c.id = t.code_id) for update skip locked)";
    work.run(sql, &[]).await?;
    Ok(())
}

fn ms(ms: u64) -> f64 {
    // Hours: no precision is lost.
    ms as f64
}
