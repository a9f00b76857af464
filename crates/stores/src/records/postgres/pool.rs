//! Connection pool. A connection is checked out for one transaction at a time.
//!
//! Everything runs in a transaction with unnamed statements, because nothing else works through a pooler in transaction
//! mode. Settings are also local to the transaction, so they do not leak to other clients.
//!
//! * The first statement on an idle connection shows whether it is still alive. If it is not, all idle connections are
//!   dropped: they have failed too, or lead to a server that is no longer the right one. A connection that does not
//!   respond may be dead or queued at a busy pooler; opening a new one shows which.
//! * A caller that cannot open a new connection takes the next one that is returned, because a pooler or a full
//!   database may allow fewer connections than the configured maximum.
//! * A connection with an unfinished statement or transaction is never reused.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tokio_postgres::Row;

use super::connect::{Connector, Link};
use super::trouble::Trouble;
use super::value::Value;

/// Timeout for acquiring a connection.
pub(crate) const CONNECTION_PATIENCE: Duration = Duration::from_millis(2_500);
/// How long an idle connection may take to respond to its first statement.
const LIFE_SIGN: Duration = Duration::from_millis(800);
/// How long a caller waits for a new connection before it also accepts a returned one.
const NEW_BEFORE_OLD: Duration = Duration::from_millis(100);
/// Delay between attempts to open a connection.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Maximum idle time of a connection. Other nodes may be waiting for its slot at a pooler.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// Maximum age of a connection, because DNS records change and its memory use on the server grows.
const AGE_MAX: Duration = Duration::from_secs(1_800);
/// Interval between sweeps for idle connections.
const SWEEP_PAUSE: Duration = Duration::from_secs(5);
/// Starts a transaction. The server-side timeouts are longer than any of our statements takes and shorter than a caller
/// waits. The isolation level is explicit because a statement must see what others committed while it waited for a
/// lock.
const BEGIN: &str = "begin isolation level read committed; set local statement_timeout = '3s'; set local lock_timeout = '2s'; \
    set local idle_in_transaction_session_timeout = '5s'; set local time zone 'UTC'";

/// A pool of PostgreSQL connections.
pub(crate) struct Pool {
    connector: Connector,
    places: Arc<Semaphore>,
    idle: Mutex<Idle>,
    /// Notified when a connection is returned.
    returned: Notify,
}

struct Idle {
    /// Idle connections, with the most recently used last.
    kept: Vec<Kept>,
    /// Connections created before this time are not reused.
    trusted_from: Instant,
}

struct Kept {
    link: Link,
    since: Instant,
}

impl Pool {
    pub(super) fn new(connector: Connector, connections_max: u32) -> Arc<Self> {
        let pool = Arc::new(Self {
            connector,
            places: Arc::new(Semaphore::new(connections_max as usize)),
            idle: Mutex::new(Idle { kept: Vec::new(), trusted_from: Instant::now() }),
            returned: Notify::new(),
        });
        let weak = Arc::downgrade(&pool);
        tokio::spawn(async move {
            loop {
                sleep(SWEEP_PAUSE).await;
                let Some(pool) = weak.upgrade() else { return };
                pool.idle.lock().kept.retain(|kept| kept.since.elapsed() < IDLE_MAX);
            }
        });
        pool
    }

    /// Returns the connector, for opening connections outside the pool.
    pub(super) fn connector(&self) -> &Connector {
        &self.connector
    }

    /// Starts a transaction.
    pub(crate) async fn begin(self: &Arc<Self>) -> Result<Work, Trouble> {
        let late = Instant::now() + CONNECTION_PATIENCE;
        let place = timeout_at(late, self.places.clone().acquire_owned()).await;
        let place = place.ok().and_then(Result::ok).ok_or(Trouble::Late)?;
        let link = match self.kept(late).await {
            Some(link) => link,
            None => self.new_or_returned(late).await?,
        };
        let lent = Lent { link, pool: self.clone(), _place: place };
        Ok(Work { lent: Some(lent), is_asking: false, is_broken: false, last_word: "rollback" })
    }

    /// Starts a transaction on an idle connection, or on a new one if that responds sooner.
    async fn kept(&self, late: Instant) -> Option<Link> {
        loop {
            let kept = self.idle.lock().kept.pop()?;
            if kept.link.client.is_closed() {
                continue;
            }
            match self.wake(&kept.link, late).await {
                Woken::Itself => return Some(kept.link),
                Woken::Not => {}
                Woken::Gone => self.distrust(),
                Woken::Another(link) => {
                    self.distrust();
                    return Some(link);
                }
            }
        }
    }

    /// Starts a transaction on the given idle connection.
    async fn wake(&self, link: &Link, late: Instant) -> Woken {
        let of = |begun: Result<(), _>| if begun.is_ok() { Woken::Itself } else { Woken::Gone };
        let mut beginning = std::pin::pin!(link.client.batch_execute(BEGIN));
        if let Ok(begun) = timeout(LIFE_SIGN, &mut beginning).await {
            return of(begun);
        }
        let another = async {
            match self.new_one().await {
                Ok(link) => link,
                Err(_) => std::future::pending().await,
            }
        };
        tokio::select! {
            begun = beginning => of(begun),
            link = another => Woken::Another(link),
            () = sleep_until(late) => Woken::Not,
        }
    }

    async fn new_one(&self) -> Result<Link, Trouble> {
        let link = self.connector.connect().await?;
        link.client.batch_execute(BEGIN).await.map_err(Trouble::Connect)?;
        Ok(link)
    }

    /// Starts a transaction on a new connection, or on one that is returned in the meantime.
    async fn new_or_returned(&self, late: Instant) -> Result<Link, Trouble> {
        let old_is_good = Instant::now() + NEW_BEFORE_OLD;
        let connect = |pause| async move {
            sleep(pause).await;
            self.new_one().await
        };
        let mut connecting = Box::pin(connect(Duration::ZERO));
        let mut problem = None;
        loop {
            let returned = async {
                sleep_until(old_is_good).await;
                self.returned.notified().await;
            };
            tokio::select! {
                connected = &mut connecting => match connected {
                    Ok(link) => return Ok(link),
                    Err(error) if error.is_passing() => {
                        problem = Some(error);
                        if let Some(link) = self.kept(late).await {
                            return Ok(link);
                        }
                        connecting = Box::pin(connect(RETRY_PAUSE));
                    }
                    Err(error) => return Err(error),
                },
                () = returned => {
                    if let Some(link) = self.kept(late).await {
                        return Ok(link);
                    }
                }
                () = sleep_until(late) => return Err(problem.unwrap_or(Trouble::Late)),
            }
        }
    }

    /// Prevents all existing connections from being reused.
    pub(crate) fn distrust(&self) {
        let mut idle = self.idle.lock();
        idle.trusted_from = Instant::now();
        idle.kept.clear();
    }
}

/// Outcome of the first statement on an idle connection.
enum Woken {
    Itself,
    /// The connection is dead.
    Gone,
    /// A new connection responded sooner.
    Another(Link),
    /// No connection responded in time.
    Not,
}

/// A connection that is checked out of the pool.
struct Lent {
    link: Link,
    pool: Arc<Pool>,
    _place: OwnedSemaphorePermit,
}

impl Lent {
    fn give_back(self) {
        let made = self.link.made;
        let mut idle = self.pool.idle.lock();
        if made > idle.trusted_from && made.elapsed() < AGE_MAX && !self.link.client.is_closed() {
            idle.kept.push(Kept { link: self.link, since: Instant::now() });
            drop(idle);
            self.pool.returned.notify_one();
        }
    }
}

/// A transaction. It has no effect unless [`Self::commit`] is called.
pub(crate) struct Work {
    lent: Option<Lent>,
    /// Whether a statement is in flight.
    is_asking: bool,
    /// Whether a statement has failed, so that the transaction cannot be committed.
    is_broken: bool,
    /// The statement that ends the transaction on drop.
    last_word: &'static str,
}

impl Work {
    /// Runs a query and returns its rows.
    pub(crate) async fn rows(
        &mut self,
        sql: &str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, Trouble> {
        let lent = self.lent.as_ref().ok_or(Trouble::Late)?;
        let values: Vec<_> = values.iter().map(Value::typed).collect();
        self.is_asking = true;
        let answer = lent.link.client.query_typed(sql, &values).await;
        self.is_asking = false;
        self.is_broken |= answer.is_err();
        Ok(answer?)
    }

    /// Runs a query and returns its first row, if any.
    pub(crate) async fn row(
        &mut self,
        sql: &str,
        values: &[Value<'_>],
    ) -> Result<Option<Row>, Trouble> {
        Ok(self.rows(sql, values).await?.into_iter().next())
    }

    /// Executes a statement and returns the number of affected rows.
    pub(crate) async fn run(&mut self, sql: &str, values: &[Value<'_>]) -> Result<u64, Trouble> {
        let lent = self.lent.as_ref().ok_or(Trouble::Late)?;
        let values: Vec<_> = values.iter().map(Value::typed).collect();
        self.is_asking = true;
        let answer = lent.link.client.execute_typed(sql, &values).await;
        self.is_asking = false;
        self.is_broken |= answer.is_err();
        Ok(answer?)
    }

    /// Ends a read-only transaction in the background, without waiting.
    pub(crate) fn was_looking(mut self) {
        self.last_word = "end";
    }

    /// Commits the transaction. If the response is lost, it may still have committed.
    pub(crate) async fn commit(mut self) -> Result<(), Trouble> {
        let lent = self.lent.as_ref().filter(|_| !self.is_broken).ok_or(Trouble::Late)?;
        self.is_asking = true;
        let answer = lent.link.client.batch_execute("commit").await;
        self.is_asking = false;
        match (answer, self.lent.take()) {
            (Ok(()), Some(lent)) => {
                lent.give_back();
                Ok(())
            }
            (Ok(()), None) => Ok(()),
            (Err(error), _) => Err(Trouble::of_commit(error)),
        }
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        let Some(lent) = self.lent.take() else { return };
        // The state of the connection is unknown, so discard it.
        if self.is_asking || lent.link.client.is_closed() {
            return;
        }
        let last_word = self.last_word;
        // The runtime may already be gone during shutdown.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        runtime.spawn(async move {
            let ended = timeout(LIFE_SIGN, lent.link.client.batch_execute(last_word)).await;
            if matches!(ended, Ok(Ok(()))) {
                lent.give_back();
            }
        });
    }
}
