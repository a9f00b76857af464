//! The mirror (`room:*`, `matchmaking:*`, `player:connections:*`): a copy of the cluster's state in Redis for external
//! readers. The leader writes it asynchronously, outside the request path. The server never reads state from it.
//!
//! There is no queue of changes. Effects mark entities as dirty ([`DirtySet`]); the writer takes the dirty set, reads
//! those entities at one log index, and writes them with that index as the fence (`scripts`). A *full projection*
//! rewrites the whole state. It runs when a node becomes leader, after a Redis outage, when `mirror:applied` is missing
//! (`FLUSHALL`, or a restart without data) and when the dirty set has missed changes. It also runs periodically,
//! because individual keys may be deleted or added. Orphaned keys are removed after each full projection.
//!
//! Logins (`session:*`) are mirrored the same way: each player's five newest, until they expire. The tokens themselves
//! are included only if the operator enables that (`signed`). A login's start time is not in the Raft log: Redis keeps
//! the first value written, and if that is lost, the issue time of the newest tokens is used.
//!
//! A battle's state exists only where the battle runs, so its coordinator writes that field (`battles`).

mod battles;
mod dirty;
mod metrics;
mod project;
mod scripts;
mod signed;
mod sweep;
mod writer;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use redis::cmd;
use serverv2_raft::{Cluster, log_limited};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::debug;

pub use self::dirty::DirtySet;
use self::dirty::MirrorEntity;
use self::metrics::MirrorMetrics;
pub use self::metrics::MirrorMetricsSnapshot;
use self::project::MirrorNames;
pub use self::signed::MirrorTokenSigner;
use serverv2_battle::host::BattleHost;

use self::writer::MirrorWriter;
use super::{Operation, Redis, RedisError, keys};

/// Interval between checks that this node is the leader and that `mirror:applied` still exists.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long changes are batched.
const BATCH_WINDOW: Duration = Duration::from_millis(20);
/// Number of entities read at a time. Applying entries is blocked during a read.
const READ_BATCH: usize = 256;
/// Delay before the first sweep after a leader change. By then the previous leader's last writes have arrived.
const FIRST_SWEEP_DELAY: Duration = Duration::from_secs(10);
/// Delay before retrying after finding another cluster's mirror.
const FOREIGN_RETRY_DELAY: Duration = Duration::from_secs(5);
/// How long startup waits for Redis in order to check which cluster owns the mirror.
const START_TIMEOUT: Duration = Duration::from_secs(1);

/// Mirror settings, fixed for the lifetime of the process.
pub struct MirrorSettings {
    /// This instance's name.
    pub instance: String,
    /// Whether to overwrite and delete keys that this cluster has not written.
    pub takeover: bool,
    /// Interval between rewrites of all keys.
    pub sweep: Duration,
    /// Signs the tokens to include in mirrored logins. `None` omits the tokens.
    pub signer: Option<MirrorTokenSigner>,
}

/// Error returned when the prefix in Redis is somebody else's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForeignMirror {
    /// It has another cluster's mirror.
    #[error(
        "Redis contains the mirror of another cluster: give each cluster its own REDIS_KEY_PREFIX or, if that cluster \
         no longer exists, start with --mirror-takeover"
    )]
    Cluster,
    /// A server of another kind uses it, and has an instance with this name.
    #[error(
        "another server, {0:?}, is running under this prefix in Redis: give this cluster its own REDIS_KEY_PREFIX. To \
         delete that server's rooms, logins and queue after it has stopped for good, start with --mirror-takeover"
    )]
    Server(String),
}

/// The reason why the writer stopped.
#[derive(Debug)]
enum MirrorStop {
    /// A Redis call failed.
    Redis(RedisError),
    /// Earlier writes may have been lost.
    OutOfSync,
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
    dirty: Arc<DirtySet>,
    settings: MirrorSettings,
    names: MirrorNames,
    metrics: MirrorMetrics,
    /// Whether this node is the writer.
    is_writer: AtomicBool,
    /// Time of the oldest change in the batch that is being written, or since which writing has failed on the leader.
    writing_since: Mutex<Option<Instant>>,
}

impl Mirror {
    /// Creates a mirror in this Redis. Fails if Redis responds in time and the prefix is somebody else's.
    pub fn new(
        redis: Redis,
        cluster: Cluster,
        settings: MirrorSettings,
    ) -> BoxFuture<'static, Result<Arc<Self>, ForeignMirror>> {
        Box::pin(async move {
            let id = format!("{:032x}", cluster.id().unwrap_or_default());
            if !settings.takeover
                && let Some(foreign) = find_foreign(&redis, &id).await
            {
                return Err(foreign);
            }
            let names = MirrorNames {
                prefix: redis.prefix().to_owned(),
                me: cluster.node(),
                instance: settings.instance.clone(),
            };
            let metrics = MirrorMetrics::default();
            Ok(Arc::new(Self {
                redis,
                cluster,
                id,
                dirty: Arc::default(),
                settings,
                names,
                metrics,
                is_writer: AtomicBool::new(false),
                writing_since: Mutex::default(),
            }))
        })
    }

    /// Returns the dirty set, which must be notified of every effect.
    pub fn dirty(&self) -> Arc<DirtySet> {
        Arc::clone(&self.dirty)
    }

    /// Starts the tasks that write the mirror while this node is the leader, and the states of the battles that it
    /// coordinates.
    pub fn start(self: &Arc<Self>, delivered: watch::Receiver<u64>, host: Arc<BattleHost>) {
        tokio::spawn(Arc::clone(self).run(delivered));
        tokio::spawn(battles::run(Arc::clone(self), host));
    }

    /// Returns whether this node is the writer, and the mirror's metrics.
    pub fn snapshot(&self) -> (bool, MirrorMetricsSnapshot) {
        let mut snapshot = self.metrics.read();
        let is_writer = self.is_writer.load(Ordering::Relaxed);
        let since = *self.writing_since.lock();
        if is_writer || since.is_some() {
            let since = since.or_else(|| self.dirty.since());
            snapshot.lag_ms =
                since.map_or(0, |at| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX));
        }
        if is_writer {
            let applied = self.cluster.read(|_, _| ()).index;
            snapshot.lag_entries = applied.saturating_sub(snapshot.applied);
        }
        (is_writer, snapshot)
    }

    /// Returns the number of full projections that this node has started. An increase means that other data in Redis
    /// may have been lost too.
    pub(super) fn projections(&self) -> u64 {
        self.metrics.projections.load(Ordering::Relaxed)
    }

    async fn run(self: Arc<Self>, mut delivered: watch::Receiver<u64>) {
        loop {
            let status = self.cluster.status();
            let redis_status = self.redis.status();
            if !status.is_leader {
                *self.writing_since.lock() = None;
            }
            if !status.is_leader || !redis_status.up {
                if delivered.has_changed().is_err() {
                    return;
                }
                sleep(CHECK_INTERVAL).await;
                continue;
            }
            self.dirty.start_tracking();
            self.is_writer.store(true, Ordering::Relaxed);
            let writer = MirrorWriter {
                redis: &self.redis,
                metrics: &self.metrics,
                cluster: &self.id,
                term: status.term,
                takeover: self.settings.takeover,
                projection: format!("{:016x}", rand::random::<u64>()),
            };
            let stop = self.write_as_leader(&writer, &mut delivered, redis_status.connection).await;
            self.dirty.stop_tracking();
            self.writing_since.lock().get_or_insert_with(Instant::now);
            self.is_writer.store(false, Ordering::Relaxed);
            match stop {
                MirrorStop::OutOfSync => {
                    log_limited!(info, ""; "the mirror is out of sync; rewriting it");
                    // This can happen repeatedly, because a full Redis may evict any key.
                    sleep(CHECK_INTERVAL).await;
                }
                MirrorStop::Deposed => debug!("another node is writing the mirror"),
                MirrorStop::Redis(error) => {
                    debug!(%error, "failed to write the mirror");
                    // A server that rejects commands is still connected, so wait to avoid a tight retry loop.
                    if matches!(error, RedisError::Rejected(_)) {
                        sleep(CHECK_INTERVAL).await;
                    }
                }
                MirrorStop::Foreign(key) => {
                    log_limited!(error, ""; key, "{}", ForeignMirror::Cluster);
                    sleep(FOREIGN_RETRY_DELAY).await;
                }
            }
            sleep(BATCH_WINDOW).await;
        }
    }

    /// Writes the whole state and then each change, until an error occurs or leadership is lost.
    async fn write_as_leader(
        &self,
        writer: &MirrorWriter<'_>,
        delivered: &mut watch::Receiver<u64>,
        connection: u64,
    ) -> MirrorStop {
        let result = async {
            writer.claim().await?;
            self.project_all(writer, delivered, false).await?;
            let mut sweep_at = Instant::now() + FIRST_SWEEP_DELAY.min(self.settings.sweep);
            loop {
                tokio::select! {
                    () = self.dirty.marked() => {}
                    () = sleep(CHECK_INTERVAL) => {}
                }
                let status = self.cluster.status();
                if !status.is_leader || status.term != writer.term {
                    return Err(MirrorStop::Deposed);
                }
                if self.redis.status().connection != connection {
                    return Err(MirrorStop::OutOfSync);
                }
                self.write_dirty(writer, delivered).await?;
                if Instant::now() >= sweep_at {
                    self.project_all(writer, delivered, true).await?;
                    sweep_at = Instant::now() + self.settings.sweep;
                }
                sleep(BATCH_WINDOW).await;
            }
        };
        let result: Result<std::convert::Infallible, MirrorStop> = result.await;
        match result {
            Err(stop) => stop,
            Ok(never) => match never {},
        }
    }

    /// Writes the dirty entities and advances the mirror's applied index.
    async fn write_dirty(
        &self,
        writer: &MirrorWriter<'_>,
        delivered: &watch::Receiver<u64>,
    ) -> Result<(), MirrorStop> {
        // Every effect delivered up to this index has been marked.
        let index = *delivered.borrow();
        let batch = self.dirty.take();
        if let Some(since) = batch.since {
            self.writing_since.lock().get_or_insert(since);
        }
        if batch.missed {
            debug!("changes to the mirror were lost");
            return Err(MirrorStop::OutOfSync);
        }
        self.write(writer, &batch.entities).await?;
        writer.advance(index).await?;
        *self.writing_since.lock() = None;
        Ok(())
    }

    async fn write(
        &self,
        writer: &MirrorWriter<'_>,
        entities: &BTreeSet<MirrorEntity>,
    ) -> Result<(), MirrorStop> {
        let mut entities = entities.iter().copied();
        loop {
            let chunk: Vec<MirrorEntity> = entities.by_ref().take(READ_BATCH).collect();
            if chunk.is_empty() {
                return Ok(());
            }
            let read = self.cluster.read(|machine, records| {
                let mut writes = Vec::new();
                for entity in chunk {
                    project::project(machine, records, &self.names, entity, &mut writes);
                }
                writes
            });
            let mut writes = read.value;
            if let Some(signer) = &self.settings.signer {
                signer.sign(&mut writes).await;
            }
            writer.write(read.index, writes).await?;
        }
    }
}

/// Returns who else uses the prefix. If Redis does not respond now, the fences protect their keys later.
async fn find_foreign(redis: &Redis, id: &str) -> Option<ForeignMirror> {
    if !redis.connects_within(START_TIMEOUT).await {
        return None;
    }
    if let Ok(Some(name)) = redis.other_server().await {
        return Some(ForeignMirror::Server(name));
    }
    let key = keys::mirror(redis.prefix());
    let owner: Result<Option<String>, _> =
        redis.call(Operation::Mirror, cmd("HGET").arg(key).arg("cluster")).await;
    owner.ok().flatten().filter(|cluster| cluster != id).map(|_| ForeignMirror::Cluster)
}
