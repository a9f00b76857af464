//! Accounts in a PostgreSQL database of the operator's own: its constraints decide, in the tables of the
//! existing server (contract 6.2).
//!
//! * The first node that comes makes the tables that are missing and adopts those that are there
//!   (`migrations.rs`), and names the database; the cluster is bound to that name.
//! * Whatever is asked is answered within [`QUERY_PATIENCE`], or it is [`RecordsError::NoDatabase`]. While the
//!   database is away nothing waits for long: connections, statements and locks have time-outs, and no more
//!   than [`QUERIES_WAITING_MAX`] requests wait at once.
//! * What fails for its connection's sake is done again on a new one, which leads to the new primary after a
//!   failover. What may have happened by then is told so, and happens once.
//! * A node that knows its database from before starts without it, and uses it once it is there.
//! * Only the handshake's look at a player is kept in mind for a while (`door.rs`).
//!
//! Passwords and addresses are in no log line: errors of the database are told by code and constraint.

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

/// Longest time from a question to its answer: less than a request may take in all.
const QUERY_PATIENCE: Duration = Duration::from_secs(4);
/// Longest wait for a word about a key, while the log could go on without it.
const KEY_PATIENCE: Duration = Duration::from_secs(1);
/// How often something is done that fails for its connection's sake, and the pause before it is done again.
const TRIES_MAX: u32 = 3;
const TRY_PAUSE: Duration = Duration::from_millis(50);
/// Requests that may be at the database or wait for it; one more is told that it can't be reached.
const QUERIES_WAITING_MAX: usize = 512;
/// Longest time for a player with thousands of battles to be erased.
const ERASE_PATIENCE: Duration = Duration::from_secs(20);
/// How long a cluster that has no database yet waits for one at its start.
const START_PATIENCE: Duration = Duration::from_secs(60);
/// Pause between two tries to reach it.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// See the module's text.
pub struct Postgres {
    cluster: Cluster,
    database: Arc<Database>,
    codes: Arc<CodeKey>,
    door: Door,
}

/// The connections, and whether they lead to the right place.
pub struct Database {
    pub(crate) pool: Arc<Pool>,
    /// Its name, once its tables are known to be right.
    id: OnceLock<[u8; 16]>,
    places: Semaphore,
    /// Those of them who only look at reports.
    pub(crate) readers: Semaphore,
    reach: Reach,
}

impl Database {
    /// Asks, for as long as somebody may wait. The work hears whether it may have been done before.
    pub(crate) async fn ask<T, F>(&self, work: impl Fn(bool) -> F) -> Result<T, RecordsError>
    where
        F: Future<Output = Result<T, Trouble>>,
    {
        // On the heap: what asks is itself part of others.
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

    /// Whether it has not answered the last question, or was never found.
    pub(crate) fn is_away(&self) -> bool {
        self.id.get().is_none() || self.reach.is_away()
    }
}

impl Postgres {
    /// Connects and makes the tables. With an `expected` database the node need not wait for it.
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
                        warn!(%error, "the database can't be reached: starting without it");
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

    /// Which database it is, once that is known.
    pub fn id(&self) -> Option<[u8; 16]> {
        self.database.id.get().copied()
    }

    /// The connections, for whoever keeps something else there.
    pub(super) fn connections(&self) -> Arc<Database> {
        self.database.clone()
    }

    async fn ask<T, F>(&self, work: impl Fn(bool) -> F) -> Result<T, RecordsError>
    where
        F: Future<Output = Result<T, Trouble>>,
    {
        self.database.ask(work).await
    }

    /// Gives the first tokens to whoever has proved to be this player.
    async fn issue(
        &self,
        player: Player,
        lifetimes: Lifetimes,
        key: Option<ScopedKey>,
    ) -> Result<Issued, RecordsError> {
        Ok(self.cluster.propose(IssueTokens { player, lifetimes }, key).await?.reply)
    }
}

/// Waits for the database that a node has started without. Ends with the node.
async fn find(database: Weak<Database>, expected: [u8; 16]) {
    loop {
        sleep(RETRY_PAUSE).await;
        let Some(database) = database.upgrade() else { return };
        match prepare(database.pool.connector(), Some(expected)).await {
            Ok(id) => {
                let _ = database.id.set(id);
                info!("the database is there");
                return;
            }
            Err(problem) => {
                seldom!(error, problem; %problem, "the database can't be used yet");
            }
        }
    }
}

impl Records for Postgres {
    fn player(&self, id: PlayerId) -> Answer<'_, Option<Player>> {
        if id.is_erased() {
            // Who stands there for those who were erased is nobody.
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
