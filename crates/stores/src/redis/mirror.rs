//! The mirror (`room:*`, `matchmaking:*`, `player:connections:*`): a copy of the cluster's state in Redis for external
//! readers. The leader writes it asynchronously, outside the request path. The server never reads state from it.
//!
//! There is no queue of changes. Effects mark entities as dirty ([`Marks`]); the writer takes the dirty set, reads
//! those entities at one log index, and writes them with that index as the fence (`scripts`). The whole state is
//! projected again when a node becomes leader, after a Redis outage, when `mirror:applied` is missing (`FLUSHALL`, or a
//! restart without data) and when marks were lost. It is also projected periodically, because individual keys may be
//! deleted or added. Orphaned keys are removed after each full projection.
//!
//! Logins (`session:*`) are mirrored the same way: each player's five newest, until they expire. The tokens themselves
//! are included only if the operator enables that (`signed`). A login's start time is not in the Raft log: Redis keeps
//! the first value written, and if that is lost, the issue time of the newest tokens is used.
//!
//! A battle's state exists only where the battle runs, so its coordinator writes that field (`battles`).

mod battles;
mod figures;
mod marks;
mod project;
mod scripts;
mod signed;
mod sweep;
mod writer;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use redis::cmd;
use serverv2_raft::{Cluster, seldom};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::debug;

use self::figures::Figures;
pub use self::figures::Reading;
pub use self::marks::Marks;
use self::marks::Thing;
use self::project::Names;
pub use self::signed::Signer;
use serverv2_battle::host::BattleHost;

use self::writer::Writer;
use super::{Operation, Redis, RedisError, keys};

/// Interval between checks that this node is the leader and that `mirror:applied` still exists.
const LOOK: Duration = Duration::from_millis(250);
/// How long changes are batched.
const GATHER: Duration = Duration::from_millis(20);
/// Number of entities read at a time. Applying entries is blocked during a read.
const READ: usize = 256;
/// Delay before the first sweep after a leader change. By then the previous leader's last writes have arrived.
const SOON: Duration = Duration::from_secs(10);
/// Delay before retrying after finding another cluster's mirror.
const FOREIGN_PAUSE: Duration = Duration::from_secs(5);
/// How long startup waits for Redis in order to check which cluster owns the mirror.
const START_PATIENCE: Duration = Duration::from_secs(1);

/// Mirror settings, fixed for the lifetime of the process.
pub struct MirrorSettings {
    /// This instance's name.
    pub instance: String,
    /// Whether to overwrite another cluster's mirror.
    pub takeover: bool,
    /// Interval between rewrites of all keys.
    pub sweep: Duration,
    /// Signs the tokens to include in mirrored logins. `None` omits the tokens.
    pub signer: Option<Signer>,
}

/// Error returned when Redis contains another cluster's mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "Redis contains the mirror of another cluster: give each cluster its own REDIS_KEY_PREFIX or, if that cluster \
     no longer exists, start with --mirror-takeover"
)]
pub struct ForeignMirror;

/// The reason why the writer stopped.
#[derive(Debug)]
enum Stop {
    /// A Redis call failed.
    Redis(RedisError),
    /// Earlier writes may have been lost.
    Lost,
    /// Another node is the leader.
    Deposed,
    /// The key belongs to another cluster.
    Foreign(String),
}

/// Writes the cluster's state to Redis.
pub struct Mirror {
    redis: Redis,
    cluster: Cluster,
    /// The cluster ID in hexadecimal.
    id: String,
    marks: Arc<Marks>,
    settings: MirrorSettings,
    names: Names,
    figures: Figures,
    /// Whether this node is the writer.
    writes: AtomicBool,
    /// Time of the oldest change in the batch that is being written.
    writing_since: Mutex<Option<Instant>>,
}

impl Mirror {
    /// Creates a mirror in this Redis. Fails if Redis responds in time and contains another cluster's mirror.
    pub async fn new(
        redis: Redis,
        cluster: Cluster,
        settings: MirrorSettings,
    ) -> Result<Arc<Self>, ForeignMirror> {
        let id = format!("{:032x}", cluster.id().unwrap_or_default());
        if !settings.takeover && is_foreign(&redis, &id).await {
            return Err(ForeignMirror);
        }
        let names = Names {
            prefix: redis.prefix().to_owned(),
            me: cluster.node(),
            instance: settings.instance.clone(),
        };
        let figures = Figures::default();
        Ok(Arc::new(Self {
            redis,
            cluster,
            id,
            marks: Arc::default(),
            settings,
            names,
            figures,
            writes: AtomicBool::new(false),
            writing_since: Mutex::default(),
        }))
    }

    /// Returns the dirty set, which must be notified of every effect.
    pub fn marks(&self) -> Arc<Marks> {
        Arc::clone(&self.marks)
    }

    /// Starts the tasks that write the mirror while this node is the leader, and the states of the battles that it
    /// coordinates.
    pub fn start(self: &Arc<Self>, delivered: watch::Receiver<u64>, host: Arc<BattleHost>) {
        tokio::spawn(Arc::clone(self).keep(delivered));
        tokio::spawn(battles::keep(Arc::clone(self), host));
    }

    /// Returns whether this node is the writer, and the mirror's metrics.
    pub fn reading(&self) -> (bool, Reading) {
        let mut reading = self.figures.read();
        let writes = self.writes.load(Ordering::Relaxed);
        if writes {
            let since = (*self.writing_since.lock()).or_else(|| self.marks.since());
            reading.lag_ms =
                since.map_or(0, |at| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX));
            let applied = self.cluster.read(|_, _| ()).index;
            reading.lag_entries = applied.saturating_sub(reading.applied);
        }
        (writes, reading)
    }

    /// Returns the number of full projections that this node has started. An increase means that other data in Redis
    /// may have been lost too.
    pub(super) fn projections(&self) -> u64 {
        self.figures.projections.load(Ordering::Relaxed)
    }

    async fn keep(self: Arc<Self>, mut delivered: watch::Receiver<u64>) {
        loop {
            let status = self.cluster.status();
            let presence = self.redis.presence();
            if !status.is_leader || !presence.up {
                if delivered.has_changed().is_err() {
                    return;
                }
                sleep(LOOK).await;
                continue;
            }
            self.marks.begin();
            self.writes.store(true, Ordering::Relaxed);
            let writer = Writer {
                redis: &self.redis,
                figures: &self.figures,
                cluster: &self.id,
                term: status.term,
                takeover: self.settings.takeover,
                projection: format!("{:016x}", rand::random::<u64>()),
            };
            let stop = self.lead(&writer, &mut delivered, presence.connection).await;
            self.marks.end();
            *self.writing_since.lock() = None;
            self.writes.store(false, Ordering::Relaxed);
            match stop {
                Stop::Lost => {
                    seldom!(info, ""; "the mirror is out of sync; rewriting it");
                    // This can happen repeatedly, because a full Redis may evict any key.
                    sleep(LOOK).await;
                }
                Stop::Deposed => debug!("another node is writing the mirror"),
                Stop::Redis(error) => {
                    debug!(%error, "failed to write the mirror");
                    // A server that rejects commands is still connected, so wait to avoid a tight retry loop.
                    if matches!(error, RedisError::Refused(_)) {
                        sleep(LOOK).await;
                    }
                }
                Stop::Foreign(key) => {
                    seldom!(error, ""; key, "{}", ForeignMirror);
                    sleep(FOREIGN_PAUSE).await;
                }
            }
            sleep(GATHER).await;
        }
    }

    /// Writes the whole state and then each change, until an error occurs or leadership is lost.
    async fn lead(
        &self,
        writer: &Writer<'_>,
        delivered: &mut watch::Receiver<u64>,
        connection: u64,
    ) -> Stop {
        let led = async {
            writer.claim().await?;
            self.project_all(writer, delivered).await?;
            let mut sweep_at = Instant::now() + SOON.min(self.settings.sweep);
            loop {
                tokio::select! {
                    () = self.marks.marked() => {}
                    () = sleep(LOOK) => {}
                }
                let status = self.cluster.status();
                if !status.is_leader || status.term != writer.term {
                    return Err(Stop::Deposed);
                }
                if self.redis.presence().connection != connection {
                    return Err(Stop::Lost);
                }
                self.write_marked(writer, delivered).await?;
                if Instant::now() >= sweep_at {
                    self.project_all(writer, delivered).await?;
                    sweep_at = Instant::now() + self.settings.sweep;
                }
                sleep(GATHER).await;
            }
        };
        let led: Result<std::convert::Infallible, Stop> = led.await;
        match led {
            Err(stop) => stop,
            Ok(never) => match never {},
        }
    }

    /// Writes the dirty entities and advances the mirror's applied index.
    async fn write_marked(
        &self,
        writer: &Writer<'_>,
        delivered: &watch::Receiver<u64>,
    ) -> Result<(), Stop> {
        // Every effect delivered up to this index has been marked.
        let index = *delivered.borrow();
        let waiting = self.marks.take();
        *self.writing_since.lock() = waiting.since;
        if waiting.missed {
            debug!("changes to the mirror were lost");
            return Err(Stop::Lost);
        }
        self.write(writer, &waiting.things).await?;
        writer.advance(index).await?;
        *self.writing_since.lock() = None;
        Ok(())
    }

    async fn write(&self, writer: &Writer<'_>, things: &BTreeSet<Thing>) -> Result<(), Stop> {
        let mut things = things.iter().copied();
        loop {
            let some: Vec<Thing> = things.by_ref().take(READ).collect();
            if some.is_empty() {
                return Ok(());
            }
            let read = self.cluster.read(|machine, _| {
                let mut wanted = Vec::new();
                for thing in some {
                    project::project(machine, &self.names, thing, &mut wanted);
                }
                wanted
            });
            let mut wanted = read.value;
            if let Some(signer) = &self.settings.signer {
                signer.sign(&mut wanted).await;
            }
            writer.write(read.index, wanted).await?;
        }
    }
}

/// Returns whether Redis currently contains another cluster's mirror.
async fn is_foreign(redis: &Redis, id: &str) -> bool {
    let mut presence = redis.watch();
    let there = presence.wait_for(|presence| presence.up);
    if timeout(START_PATIENCE, there).await.is_err() {
        return false;
    }
    let key = keys::mirror(redis.prefix());
    let told: Result<Option<String>, _> =
        redis.call(Operation::Mirror, cmd("HGET").arg(key).arg("cluster")).await;
    told.ok().flatten().is_some_and(|cluster| cluster != id)
}
