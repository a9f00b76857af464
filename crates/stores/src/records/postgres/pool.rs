//! Connections that are kept, and lent for one transaction each.
//!
//! Everything is done in a transaction, by statements without a name: that is all that a pooler between us
//! and the database leaves whole when it lends out its own connections by the transaction. Settings that are
//! to hold are made in the transaction, too, and nobody else finds them.
//!
//! * The first word to a kept connection shows whether it is still there. If it isn't, all that were kept
//!   beside it are dropped: they have gone the same way, or lead to a server that is no longer the right one.
//!   One that says nothing may be gone, or wait for its turn at a busy pooler: a new one shows which.
//! * Whoever can't have a new connection takes the next one that comes back: a pooler or a full database may
//!   give us fewer than we may have.
//! * A connection on which something was begun and not ended is never lent again.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tokio_postgres::Row;

use super::connect::{Connector, Link};
use super::trouble::Trouble;
use super::value::Value;

/// Longest wait for a connection.
pub(crate) const CONNECTION_PATIENCE: Duration = Duration::from_millis(2_500);
/// How long a kept connection may take for its first answer.
const LIFE_SIGN: Duration = Duration::from_millis(800);
/// How long somebody tries to have a new connection before one that comes back is as good.
const NEW_BEFORE_OLD: Duration = Duration::from_millis(100);
/// Pause between two tries to have a new one.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How long a connection is kept that nobody uses. Other nodes may wait for its place at a pooler.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// How old one may become: names may lead elsewhere by then, and the server's memory of it grows.
const AGE_MAX: Duration = Duration::from_secs(1_800);
/// Pause between two looks at who is idle.
const SWEEP_PAUSE: Duration = Duration::from_secs(5);
/// What the server side holds to: longer than any of our statements takes, shorter than somebody waits. Each statement must
/// see what others have committed while it waited for its turn, whatever the database's own default is.
const BEGIN: &str = "begin isolation level read committed; set local statement_timeout = '3s'; set local lock_timeout = '2s'; \
    set local idle_in_transaction_session_timeout = '5s'; set local time zone 'UTC'";

/// See the module's text.
pub(crate) struct Pool {
    connector: Connector,
    places: Arc<Semaphore>,
    idle: Mutex<Idle>,
    /// Somebody has given one back.
    returned: Notify,
}

struct Idle {
    /// The one that was used last comes last.
    kept: Vec<Kept>,
    /// Connections from before then are not used again.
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

    /// Makes connections that nobody keeps.
    pub(super) fn connector(&self) -> &Connector {
        &self.connector
    }

    /// Begins a transaction.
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

    /// One of those that are kept, in a transaction, or a new one that is there sooner.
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

    /// Begins a transaction on a kept connection.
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

    /// A new connection, in a transaction, or one that comes back meanwhile.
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

    /// What was connected until now is not used again.
    pub(crate) fn distrust(&self) {
        let mut idle = self.idle.lock();
        idle.trusted_from = Instant::now();
        idle.kept.clear();
    }
}

/// What became of the first word to a kept connection.
enum Woken {
    Itself,
    /// It is not there.
    Gone,
    /// A new one has answered sooner.
    Another(Link),
    /// Nobody has answered in time.
    Not,
}

/// A connection that somebody has for a while.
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

/// A transaction. Without [`Self::commit`] nothing of it has happened.
pub(crate) struct Work {
    lent: Option<Lent>,
    /// An answer is awaited.
    is_asking: bool,
    /// The transaction can't be committed.
    is_broken: bool,
    /// How it ends if nobody says so.
    last_word: &'static str,
}

impl Work {
    /// The rows that a statement gives.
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

    /// The only row that a statement gives, if there is one.
    pub(crate) async fn row(
        &mut self,
        sql: &str,
        values: &[Value<'_>],
    ) -> Result<Option<Row>, Trouble> {
        Ok(self.rows(sql, values).await?.into_iter().next())
    }

    /// How many rows a statement changes.
    pub(crate) async fn run(&mut self, sql: &str, values: &[Value<'_>]) -> Result<u64, Trouble> {
        let lent = self.lent.as_ref().ok_or(Trouble::Late)?;
        let values: Vec<_> = values.iter().map(Value::typed).collect();
        self.is_asking = true;
        let answer = lent.link.client.execute_typed(sql, &values).await;
        self.is_asking = false;
        self.is_broken |= answer.is_err();
        Ok(answer?)
    }

    /// Nothing was changed: nobody needs to wait for the end.
    pub(crate) fn was_looking(mut self) {
        self.last_word = "end";
    }

    /// Makes it happen. If the answer is lost, it may have.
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
        // Nobody knows where the other side is.
        if self.is_asking || lent.link.client.is_closed() {
            return;
        }
        let last_word = self.last_word;
        // While the program ends there may be nobody left to do it.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        runtime.spawn(async move {
            let ended = timeout(LIFE_SIGN, lent.link.client.batch_execute(last_word)).await;
            if matches!(ended, Ok(Ok(()))) {
                lent.give_back();
            }
        });
    }
}
