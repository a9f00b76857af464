//! Accounts stored in the operator's PostgreSQL database, in the Node server's tables (contract 6.2). Database
//! constraints decide conflicts.
//!
//! * The first node to connect creates missing tables, adopts existing ones (`migrations.rs`) and assigns the database
//!   an ID. The cluster is bound to that ID.
//! * Every query completes within [`QUERY_PATIENCE`] or fails with [`RecordsError::NoDatabase`]. Nothing waits long
//!   while the database is down: connections, statements and locks have timeouts, and at most [`QUERIES_WAITING_MAX`]
//!   requests wait at once.
//! * An operation that fails because of its connection is retried on a new one, which reaches the new primary after a
//!   failover. A retry is flagged if the earlier attempt may have committed, so that it takes effect only once.
//! * A node that already knows its database's ID starts without the database and uses it once it is reachable.
//! * Only the player lookup in the handshake is cached, briefly (`auth_cache.rs`).
//!
//! Passwords and email addresses are never logged: database errors are reported by code and constraint name.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::value::RawValue;
use serverv2_config::addresses::postgres::Target;
use serverv2_machine::{
    Command, CreatePlayer, Email, IssueTokens, Issued, Lifetimes, OpenSession, OpenSessionOutside,
    Player, PlayerId, RefreshTokens, RefreshTokensOutside, Rejection, RenamePlayer, ScopedKey,
};
use serverv2_raft::{Cluster, seldom};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

pub use self::migrations::SCHEMA_VERSION;
use super::{Answer, Binding, GivenCode, NewCode, Records, RecordsError};
use crate::credentials::CodeKey;

mod codes;
mod connect;
mod door;
mod erase;
mod migrations;
mod players;
pub(crate) mod pool;
mod tls;
pub(crate) mod trouble;
pub mod value;

pub use migrations::DatabaseError;

use connect::Connector;
use door::Door;
use migrations::prepare;
use pool::Pool;
use trouble::{Reach, Trouble};

/// Timeout for a query, including retries. Shorter than the timeout for a whole request.
const QUERY_PATIENCE: Duration = Duration::from_secs(4);
/// Timeout for an idempotency key lookup on behalf of a command that can proceed without the database.
const KEY_PATIENCE: Duration = Duration::from_secs(1);
/// Maximum number of attempts after connection errors, and the delay between them.
const TRIES_MAX: u32 = 3;
const TRY_PAUSE: Duration = Duration::from_millis(50);
/// Maximum number of requests running in or waiting for the database. Further requests fail as if it were unreachable.
const QUERIES_WAITING_MAX: usize = 512;
/// Timeout for erasing a player, who may have thousands of battles.
const ERASE_PATIENCE: Duration = Duration::from_secs(20);
/// How long startup waits for the database if the cluster is not yet bound to one.
const START_PATIENCE: Duration = Duration::from_secs(60);
/// Delay between attempts to reach the database.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The [`Records`] backend that stores accounts in PostgreSQL.
pub struct Postgres {
    cluster: Cluster,
    database: Arc<Database>,
    codes: Arc<CodeKey>,
    door: Door,
}

/// The connection pool, with the database's verified ID and its reachability.
pub struct Database {
    pub(crate) pool: Arc<Pool>,
    /// The database's ID, set once its tables have been verified.
    id: OnceLock<[u8; 16]>,
    places: Semaphore,
    /// Limits the number of concurrent report reads.
    pub(crate) readers: Semaphore,
    reach: Reach,
}

impl Database {
    /// Runs `work` with retries and the default timeout. Its argument is `true` if an earlier attempt may have
    /// committed.
    pub(crate) async fn ask<T, F>(&self, work: impl Fn(bool) -> F) -> Result<T, RecordsError>
    where
        F: Future<Output = Result<T, Trouble>>,
    {
        // Boxed, because this future is nested inside other futures.
        self.ask_for(QUERY_PATIENCE, |again| Box::pin(work(again))).await
    }

    pub(crate) async fn ask_for<T, F>(
        &self,
        patience: Duration,
        work: impl Fn(bool) -> F,
    ) -> Result<T, RecordsError>
    where
        F: Future<Output = Result<T, Trouble>>,
    {
        if self.id.get().is_none() {
            return Err(RecordsError::NoDatabase);
        }
        let _place = self.places.try_acquire().map_err(|_| RecordsError::NoDatabase)?;
        let trying = async {
            let (mut tries, mut again) = (1, false);
            loop {
                let trouble = match work(again).await {
                    Err(trouble) if trouble.is_worth_another_try() => trouble,
                    outcome => return outcome,
                };
                if trouble.is_of_connection() {
                    self.pool.distrust();
                }
                if tries == TRIES_MAX {
                    return Err(trouble);
                }
                tries += 1;
                again |= matches!(trouble, Trouble::Unsure(_));
                sleep(TRY_PAUSE).await;
            }
        };
        let outcome = timeout(patience, trying).await.unwrap_or(Err(Trouble::Late));
        self.reach.judge(outcome)
    }

    /// Returns whether the last query got no response, or the database has never been reached.
    pub(crate) fn is_away(&self) -> bool {
        self.id.get().is_none() || self.reach.is_away()
    }
}

impl Postgres {
    /// Connects and creates the tables. If the database ID is already known (`expected`), does not wait for an
    /// unreachable database.
    pub(crate) async fn open(
        cluster: Cluster,
        target: Target,
        connections_max: u32,
        codes: Arc<CodeKey>,
        expected: Option<[u8; 16]>,
    ) -> Result<Self, DatabaseError> {
        for warning in &target.warnings {
            warn!(warning, "DATABASE_URL");
        }
        let database = Arc::new(Database {
            pool: Pool::new(Connector::new(target), connections_max),
            id: OnceLock::new(),
            places: Semaphore::new(QUERIES_WAITING_MAX),
            readers: Semaphore::new((connections_max as usize / 2).max(1)),
            reach: Reach::default(),
        });
        let began = Instant::now();
        loop {
            match prepare(database.pool.connector(), expected).await {
                Ok(id) => {
                    let _ = database.id.set(id);
                    break;
                }
                Err(error) if !error.may_pass() => return Err(error),
                Err(error) => {
                    if let Some(expected) = expected {
                        warn!(%error, "the database is unreachable; starting without it");
                        tokio::spawn(find(Arc::downgrade(&database), expected));
                        break;
                    }
                    if began.elapsed() > START_PATIENCE {
                        return Err(error);
                    }
                    warn!(%error, "waiting for the database");
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
        Ok(Self { cluster, database, codes, door: Door::default() })
    }

    /// Returns the database's ID, once it is known.
    pub fn id(&self) -> Option<[u8; 16]> {
        self.database.id.get().copied()
    }

    /// Returns the database handle, for components that store other data in it.
    pub(super) fn connections(&self) -> Arc<Database> {
        self.database.clone()
    }

    async fn ask<T, F>(&self, work: impl Fn(bool) -> F) -> Result<T, RecordsError>
    where
        F: Future<Output = Result<T, Trouble>>,
    {
        self.database.ask(work).await
    }

    /// Issues the first token pair to a client that has proved to be this player.
    async fn issue(
        &self,
        player: Player,
        lifetimes: Lifetimes,
        key: Option<ScopedKey>,
    ) -> Result<Issued, RecordsError> {
        Ok(self.cluster.propose(IssueTokens { player, lifetimes }, key).await?.reply)
    }
}

/// Waits for the database after the node has started without it. Exits when the node shuts down.
async fn find(database: Weak<Database>, expected: [u8; 16]) {
    loop {
        sleep(RETRY_PAUSE).await;
        let Some(database) = database.upgrade() else { return };
        match prepare(database.pool.connector(), Some(expected)).await {
            Ok(id) => {
                let _ = database.id.set(id);
                info!("the database is reachable");
                return;
            }
            Err(problem) => {
                seldom!(error, problem; %problem, "the database cannot be used yet");
            }
        }
    }
}

impl Records for Postgres {
    fn player(&self, id: PlayerId) -> Answer<'_, Option<Player>> {
        if id.is_erased() {
            // The placeholder rows for erased players are not accounts.
            return Box::pin(async { Ok(None) });
        }
        Box::pin(self.ask(move |_| players::by_id(&self.database.pool, id)))
    }

    fn player_at_door(&self, id: PlayerId) -> Answer<'_, Option<Player>> {
        Box::pin(async move {
            if let Some(player) = self.door.seen(id, Instant::now().into_std()) {
                return Ok(Some(player));
            }
            let look = self.door.look();
            let found = self.player(id).await?;
            if let Some(player) = &found {
                self.door.remember(look, player, Instant::now().into_std());
            }
            Ok(found)
        })
    }

    fn player_by_email(&self, email: Email) -> Answer<'_, Option<Player>> {
        Box::pin(
            async move { self.ask(|_| players::by_address(&self.database.pool, &email)).await },
        )
    }

    fn names(&self, players: Vec<PlayerId>) -> Answer<'_, HashMap<PlayerId, Arc<str>>> {
        Box::pin(async move { self.ask(|_| players::called(&self.database.pool, &players)).await })
    }

    fn create_guest(&self, guest: CreatePlayer, key: Option<ScopedKey>) -> Answer<'_, Player> {
        Box::pin(async move {
            let create = |again| players::create(&self.database.pool, &guest, key.as_ref(), again);
            self.ask(create).await
        })
    }

    fn create_guest_with_tokens(
        &self,
        guest: CreatePlayer,
        lifetimes: Lifetimes,
        key: Option<ScopedKey>,
    ) -> Answer<'_, Issued> {
        Box::pin(async move {
            let player = self.create_guest(guest, key.clone()).await?;
            self.issue(player, lifetimes, key).await
        })
    }

    fn has_answered<'a>(&'a self, key: &'a ScopedKey) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let look = |_| players::has_answered(&self.database.pool, key);
            !self.database.is_away()
                && self.database.ask_for(KEY_PATIENCE, look).await.unwrap_or(false)
        })
    }

    fn rename(&self, rename: RenamePlayer, key: Option<ScopedKey>) -> Answer<'_, Player> {
        Box::pin(async move {
            let in_log = |key| self.cluster.read(|log, _| log.answered_key(key).is_some()).value;
            if key.as_ref().is_some_and(in_log) {
                return Err(Rejection::KeyReused.into());
            }
            let change = |_| players::rename(&self.database.pool, &rename, key.as_ref());
            let player = self.ask(change).await?;
            self.door.forget(player.id);
            Ok(player)
        })
    }

    fn refresh_tokens(&self, refresh: RefreshTokens, key: Option<ScopedKey>) -> Answer<'_, Issued> {
        Box::pin(async move {
            let player = self.player(refresh.player).await?;
            let player = player.ok_or(RecordsError::Rejected(Rejection::PlayerUnknown))?;
            let refresh = RefreshTokensOutside { refresh, player };
            Ok(self.cluster.propose(refresh, key).await?.reply)
        })
    }

    fn create_code(&self, code: NewCode) -> Answer<'_, Option<Player>> {
        Box::pin(async move {
            self.ask(|again| codes::create(&self.database.pool, &self.codes, &code, again)).await
        })
    }

    fn check_code(&self, code: GivenCode) -> Answer<'_, ()> {
        Box::pin(async move {
            self.ask(|again| codes::check(&self.database.pool, &self.codes, &code, again)).await
        })
    }

    fn bind_email(&self, binding: Binding) -> Answer<'_, Issued> {
        Box::pin(async move {
            let bind = |again| codes::bind(&self.database.pool, &self.codes, &binding, again);
            let player = self.ask(bind).await?;
            self.door.forget(player.id);
            self.issue(player, binding.lifetimes, None).await
        })
    }

    fn recover(&self, code: GivenCode, lifetimes: Lifetimes) -> Answer<'_, Issued> {
        Box::pin(async move {
            let recover = |again| codes::recover(&self.database.pool, &self.codes, &code, again);
            let player = self.ask(recover).await?;
            self.issue(player, lifetimes, None).await
        })
    }

    fn unbind_email(&self, player: PlayerId) -> Answer<'_, ()> {
        Box::pin(async move {
            self.ask(|again| players::unbind(&self.database.pool, player, again)).await?;
            self.door.forget(player);
            Ok(())
        })
    }

    fn erase(&self, player: PlayerId) -> Answer<'_, u64> {
        Box::pin(async move {
            let erase = |_| Box::pin(erase::player(&self.database.pool, player));
            let battles = self.database.ask_for(ERASE_PATIENCE, erase).await?;
            self.door.forget(player);
            Ok(battles)
        })
    }

    fn metadata(&self, player: PlayerId) -> Answer<'_, Option<Box<RawValue>>> {
        Box::pin(self.ask(move |_| players::metadata(&self.database.pool, player)))
    }

    fn session(&self, open: OpenSession, player: &Player) -> Command {
        OpenSessionOutside { open, name: player.name.clone() }.into()
    }

    fn forget(&self, player: PlayerId) {
        self.door.forget(player);
    }

    fn forget_all(&self) {
        self.door.forget_all();
    }
}
