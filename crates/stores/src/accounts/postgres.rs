//! Accounts stored in the operator's PostgreSQL database, in the Node server's tables (docs/protocol §6.2). Database
//! constraints decide conflicts.
//!
//! * The first node to connect creates missing tables, adopts existing ones (`migrations.rs`) and assigns the database
//!   an ID. The cluster is bound to that ID.
//! * Every query completes within [`QUERY_TIMEOUT`] or fails with [`StoreError::NoDatabase`]. Nothing waits long
//!   while the database is down: connections, statements and locks have timeouts, and at most [`QUERIES_WAITING_MAX`]
//!   requests wait at once.
//! * An operation that fails because of its connection is retried on a new one, which reaches the new primary after a
//!   failover. A retry is flagged if the earlier attempt may have committed, so that it takes effect only once.
//! * A node that already knows its database's ID starts without the database and uses it once it is reachable.
//! * Only the player lookup in the handshake is cached, briefly (`auth_cache.rs`).
//!
//! Passwords and email addresses are never logged: database errors are reported by code and constraint name.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::value::RawValue;
use serverv2_config::addresses::postgres::PostgresTarget;
use serverv2_machine::limits::CODE_TTL_MS;
use serverv2_machine::{
    Binding, Command, CreatePlayer, Email, IssueTokens, Issued, LinkPlayer, NanoId,
    OpenExternalSession, OpenSession, Player, PlayerId, ProtectGuest, RefreshExternalTokens,
    RefreshTokens, Rejection, RenamePlayer, RevokeToken, ScopedKey, TokenId, TokenLifetimes,
    external_id,
};
use serverv2_raft::{Cluster, ProposeError};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

pub use self::migrations::SCHEMA_VERSION;
use super::{Accounts, EmailBinding, NewCode, StoreError, StoreFuture, SubmittedCode};
use crate::credentials::CodeKey;

mod auth_cache;
mod codes;
mod commits;
mod connect;
mod epoch;
pub(crate) mod erase;
pub(crate) mod error;
pub(super) mod expiry;
mod exposure;
pub(crate) mod links;
pub(crate) mod lost;
pub(crate) mod marks;
mod migrations;
mod open;
pub(super) mod players;
pub(crate) mod pool;
pub mod preflight;
pub(crate) mod protections;
pub(crate) mod requirements;
pub(crate) mod results;
mod succession;
mod tls;
mod unbound;
pub mod value;

pub use epoch::Takeover;
pub use migrations::DatabaseError;

use auth_cache::AuthCache;
use error::{QueryError, Reachability};
use pool::PgPool;

/// Timeout for a query, including retries. Shorter than the timeout for a whole request.
const QUERY_TIMEOUT: Duration = Duration::from_secs(4);
/// Timeout for an idempotency key lookup on behalf of a command that can proceed without the database.
const KEY_LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of attempts after connection errors, and the delay between them.
const ATTEMPTS_MAX: u32 = 3;
const ATTEMPT_DELAY: Duration = Duration::from_millis(50);
/// Maximum number of requests running in or waiting for the database. Further requests fail as if it were unreachable.
const QUERIES_WAITING_MAX: usize = 512;
/// SQL condition for a row of `battle_records` that this server has written. Its id is a UUID of version 5, made from the
/// room's id. The Node server's are of version 4.
pub(crate) const IS_OWN_REPORT: &str =
    "id like '________-____-5___-____-____________' and metadata->>'battleId' is not null";

/// The [`Accounts`] backend that stores accounts in PostgreSQL.
pub struct PostgresAccounts {
    cluster: Cluster,
    database: Arc<Database>,
    codes: Arc<CodeKey>,
    auth_cache: AuthCache,
}

/// The connection pool, with the database's verified ID and its reachability.
pub struct Database {
    pub(crate) pool: Arc<PgPool>,
    /// The database's ID, set once its tables have been verified.
    id: OnceLock<[u8; 16]>,
    query_permits: Semaphore,
    /// Limits the number of concurrent report reads.
    pub(crate) readers: Semaphore,
    reachability: Reachability,
    pub(crate) takeover: Takeover,
}

impl Database {
    /// Runs `work` with retries and the default timeout. Its argument is `true` if an earlier attempt may have
    /// committed.
    pub(crate) async fn query<T, F>(&self, work: impl Fn(bool) -> F) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, QueryError>>,
    {
        // Boxed, because this future is nested inside other futures.
        self.query_with_timeout(QUERY_TIMEOUT, |maybe_committed| Box::pin(work(maybe_committed)))
            .await
    }

    pub(crate) async fn query_with_timeout<T, F>(
        &self,
        time_limit: Duration,
        work: impl Fn(bool) -> F,
    ) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, QueryError>>,
    {
        if self.id.get().is_none() {
            return Err(StoreError::NoDatabase);
        }
        let _permit = self.query_permits.try_acquire().map_err(|_| StoreError::NoDatabase)?;
        let attempts = async {
            let (mut attempt, mut maybe_committed) = (1, false);
            loop {
                let error = match work(maybe_committed).await {
                    Err(error) if error.is_retryable() => error,
                    outcome => return outcome,
                };
                if error.is_connection_error() {
                    self.pool.invalidate_connections();
                }
                if attempt == ATTEMPTS_MAX {
                    return Err(error);
                }
                attempt += 1;
                maybe_committed |= matches!(error, QueryError::CommitUnknown(_));
                sleep(ATTEMPT_DELAY).await;
            }
        };
        let outcome = timeout(time_limit, attempts).await.unwrap_or(Err(QueryError::Timeout));
        self.reachability.record(outcome)
    }

    /// Returns whether the last query got no response, or the database has never been reached.
    pub(crate) fn is_unreachable(&self) -> bool {
        self.id.get().is_none() || self.reachability.is_unreachable()
    }
}

/// Logs the warnings about a connection string, and checks the certificate files that it names, without connecting.
pub fn check_target(target: &PostgresTarget) -> Result<(), DatabaseError> {
    for warning in &target.warnings {
        warn!(warning, "part of DATABASE_URL or of ~/.pgpass has no effect; correct or remove it");
    }
    tls::connector(&target.tls).map(drop).map_err(|it| DatabaseError::connect(&QueryError::Tls(it)))
}

impl PostgresAccounts {
    /// Returns the database's ID, once it is known.
    pub fn id(&self) -> Option<[u8; 16]> {
        self.database.id.get().copied()
    }

    /// Returns the database handle, for components that store other data in it.
    pub(super) fn connections(&self) -> Arc<Database> {
        self.database.clone()
    }

    async fn query<T, F>(&self, work: impl Fn(bool) -> F) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, QueryError>>,
    {
        self.database.query(work).await
    }

    fn is_erased(&self, id: PlayerId) -> bool {
        self.cluster.read(|_, records| lost::is_erased(records, id)).value
    }

    fn binding(&self, id: PlayerId) -> Option<Binding> {
        self.cluster.read(|_, records| Binding::of(records, id)).value
    }

    fn corrected(&self, player: Player) -> Player {
        let latest = self.binding(player.id);
        unbound::correct(player, latest)
    }

    /// Returns the id under which the cluster revokes a used code, because a failover may lose that it was used.
    fn code_id(&self, SubmittedCode { email, purpose, code }: &SubmittedCode) -> TokenId {
        TokenId(NanoId::from_entropy(&self.codes.hash(email, *purpose, code).0))
    }

    async fn check_unused(&self, code: &SubmittedCode) -> Result<(), StoreError> {
        let id = self.code_id(code);
        let is_used = self.cluster.read_linearizable(|it, records| it.is_revoked(records, id));
        if is_used.await?.value { Err(Rejection::CodeInvalid.into()) } else { Ok(()) }
    }

    async fn record_use(&self, code: &SubmittedCode) -> Result<(), StoreError> {
        let revoke = RevokeToken { token: self.code_id(code), remaining_ms: CODE_TTL_MS };
        match self.cluster.propose(revoke, None).await {
            Ok(_) | Err(ProposeError::Rejected(Rejection::RevocationsFull)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Issues the first token pair to a client that has proved to be this player.
    async fn issue_tokens(
        &self,
        player: Player,
        lifetimes: TokenLifetimes,
        key: Option<ScopedKey>,
    ) -> Result<Issued, StoreError> {
        Ok(self.cluster.propose(IssueTokens { player, lifetimes }, key).await?.reply)
    }
}

impl Accounts for PostgresAccounts {
    fn player(&self, id: PlayerId) -> StoreFuture<'_, Option<Player>> {
        if self.is_erased(id) {
            return Box::pin(async { Ok(None) });
        }
        Box::pin(async move {
            // First, or else a concurrent binding would look lost.
            let latest = self.binding(id);
            let found =
                self.query(|_| lost::find_or_restore(&self.database.pool, &self.cluster, id));
            let found = found.await?.map(|player| unbound::correct(player, latest));
            if let Some(binding) = latest.filter(|it| !it.is_undone)
                && found.as_ref().is_some_and(|it| !it.is_registered())
            {
                Box::pin(unbound::protect_without(&self.cluster, id, binding)).await?;
            }
            Ok(found)
        })
    }

    fn player_for_auth(&self, id: PlayerId) -> StoreFuture<'_, Option<Player>> {
        Box::pin(async move {
            if let Some(player) = self.auth_cache.get(id, Instant::now().into_std()) {
                return Ok(Some(player));
            }
            let generation = self.auth_cache.generation();
            let found = self.player(id).await?;
            if let Some(player) = &found {
                self.auth_cache.insert(generation, player, Instant::now().into_std());
            }
            Ok(found)
        })
    }

    fn player_by_email(&self, email: Email) -> StoreFuture<'_, Option<Player>> {
        Box::pin(async move {
            let found = self.query(|_| players::by_email_address(&self.database.pool, &email));
            let found = found.await?.map(|player| self.corrected(player));
            Ok(found.filter(|player| player.is_registered() && !self.is_erased(player.id)))
        })
    }

    fn names(&self, players: Vec<PlayerId>) -> StoreFuture<'_, HashMap<PlayerId, Arc<str>>> {
        Box::pin(async move {
            self.query(|_| players::names_by_id(&self.database.pool, &players)).await
        })
    }

    fn create_guest(&self, guest: CreatePlayer, key: Option<ScopedKey>) -> StoreFuture<'_, Player> {
        Box::pin(async move {
            let create = |maybe_committed| {
                players::create(&self.database.pool, &guest, key.as_ref(), maybe_committed)
            };
            self.query(create).await
        })
    }

    fn create_guest_with_tokens(
        &self,
        guest: CreatePlayer,
        lifetimes: TokenLifetimes,
        key: Option<ScopedKey>,
    ) -> StoreFuture<'_, Issued> {
        Box::pin(async move {
            let player = self.create_guest(guest, key.clone()).await?;
            self.issue_tokens(player, lifetimes, key).await
        })
    }

    fn has_stored_response<'a>(&'a self, key: &'a ScopedKey) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let lookup = |_| players::has_stored_response(&self.database.pool, key);
            !self.database.is_unreachable()
                && self
                    .database
                    .query_with_timeout(KEY_LOOKUP_TIMEOUT, lookup)
                    .await
                    .unwrap_or(false)
        })
    }

    fn rename(&self, rename: RenamePlayer, key: Option<ScopedKey>) -> StoreFuture<'_, Player> {
        Box::pin(async move {
            let is_used_in_raft_log = |key| {
                self.cluster.read(|machine, _| machine.cached_reply_for_key(key).is_some()).value
            };
            if key.as_ref().is_some_and(is_used_in_raft_log) {
                return Err(Rejection::KeyReused.into());
            }
            let change = |_| players::rename(&self.database.pool, &rename, key.as_ref());
            let player = self.query(change).await?;
            self.auth_cache.invalidate(player.id);
            Ok(self.corrected(player))
        })
    }

    fn refresh_tokens(
        &self,
        refresh: RefreshTokens,
        key: Option<ScopedKey>,
    ) -> StoreFuture<'_, Issued> {
        Box::pin(async move {
            let player = match self.player(refresh.player).await {
                // The stand-in has no email address, which only the clients of other players rely on.
                Err(StoreError::NoDatabase) => {
                    let seated = self.cluster.read(|machine, records| {
                        external_id(records, refresh.player)?;
                        machine.seated_account(records, refresh.player)
                    });
                    Some(seated.value.ok_or(StoreError::NoDatabase)?)
                }
                found => found?,
            };
            let player = player.ok_or(StoreError::Rejected(Rejection::PlayerUnknown))?;
            let refresh = RefreshExternalTokens { refresh, player };
            Ok(self.cluster.propose(refresh, key).await?.reply)
        })
    }

    fn create_code(&self, code: NewCode) -> StoreFuture<'_, Option<Player>> {
        Box::pin(async move {
            self.query(|maybe_committed| {
                codes::create(&self.database.pool, &self.codes, &code, maybe_committed)
            })
            .await
        })
    }

    fn check_code(&self, code: SubmittedCode) -> StoreFuture<'_, ()> {
        Box::pin(async move {
            self.check_unused(&code).await?;
            self.query(|maybe_committed| {
                codes::check(&self.database.pool, &self.codes, &code, maybe_committed)
            })
            .await
        })
    }

    fn bind_email(&self, binding: EmailBinding) -> StoreFuture<'_, Issued> {
        Box::pin(async move {
            self.check_unused(&binding.code).await?;
            let latest = self.binding(binding.player);
            let bind = |maybe_committed| {
                codes::bind(&self.database.pool, &self.codes, &binding, latest, maybe_committed)
            };
            let player = self.query(bind).await?;
            self.auth_cache.invalidate(player.id);
            let bound = Binding { at: unbound::bound_at(&player), is_undone: false };
            unbound::record(&self.cluster, player.id, bound).await?;
            self.record_use(&binding.code).await?;
            self.issue_tokens(player, binding.lifetimes, None).await
        })
    }

    fn recover(&self, code: SubmittedCode, lifetimes: TokenLifetimes) -> StoreFuture<'_, Issued> {
        Box::pin(async move {
            self.check_unused(&code).await?;
            let recover = |maybe_committed| {
                codes::recover(&self.database.pool, &self.codes, &code, maybe_committed)
            };
            let player = self.query(recover).await?;
            self.record_use(&code).await?;
            // This node may not have heard yet that the address is unbound or replaced.
            let id = player.id;
            let latest = self.cluster.read_linearizable(|_, it| Binding::of(it, id)).await?.value;
            let player = unbound::correct(player, latest);
            if !player.is_registered() {
                return Err(Rejection::EmailUnbound.into());
            }
            self.issue_tokens(player, lifetimes, None).await
        })
    }

    fn unbind_email(&self, player: PlayerId) -> StoreFuture<'_, ()> {
        Box::pin(async move {
            let account = self.player(player).await?.ok_or(Rejection::PlayerUnknown)?;
            if !account.is_registered() {
                return Err(Rejection::EmailUnbound.into());
            }
            let undone = Binding { at: unbound::bound_at(&account), is_undone: true };
            unbound::record(&self.cluster, player, undone).await?;
            let remove = |_| async {
                let mut tx = self.database.pool.begin().await?;
                unbound::remove(&mut tx, &[(player, undone)]).await?;
                tx.commit().await
            };
            let removed = self.query(remove).await;
            self.auth_cache.invalidate(player);
            removed
        })
    }

    fn erase(&self, player: PlayerId) -> StoreFuture<'_, u64> {
        Box::pin(async move {
            // A rehearsal applies the erasures since its backup to its own state.
            if self.database.pool.epoch().is_none() {
                return Ok(0);
            }
            let erase = |_| Box::pin(erase::player(&self.database.pool, player));
            let battles = self.database.query_with_timeout(erase::TIMEOUT, erase).await?;
            self.auth_cache.invalidate(player);
            Ok(battles)
        })
    }

    fn metadata(&self, player: PlayerId) -> StoreFuture<'_, Option<Box<RawValue>>> {
        Box::pin(self.query(move |_| players::metadata(&self.database.pool, player)))
    }

    fn stored_link<'a>(&'a self, external_id: &'a str) -> StoreFuture<'a, Option<PlayerId>> {
        Box::pin(async move {
            let found = self.query(|_| links::find(&self.database.pool, external_id)).await?;
            Ok(found.filter(|player| !self.is_erased(*player)))
        })
    }

    fn store_link<'a>(&'a self, player: PlayerId, external_id: &'a str) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            let link = [LinkPlayer { player, external_id: external_id.into() }];
            if self.query(|_| links::put(&self.database.pool, &link)).await? {
                // The database gets this protection after the link, so the leader notices if it loses the link.
                self.cluster.propose(ProtectGuest { player }, None).await?;
            }
            Ok(())
        })
    }

    fn open_session_command(&self, open: OpenSession, player: &Player) -> Command {
        OpenExternalSession { open, name: player.name.clone() }.into()
    }

    fn invalidate(&self, player: PlayerId) {
        self.auth_cache.invalidate(player);
    }

    fn invalidate_all(&self) {
        self.auth_cache.invalidate_all();
    }
}
