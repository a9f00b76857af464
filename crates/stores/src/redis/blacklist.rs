//! Synchronises revoked tokens with Redis (`auth:blacklist:*`, docs/protocol §7.3) in both directions.
//!
//! This cluster's revocations are committed to the Raft log and then written to Redis for other services. The node that
//! handles the request writes the revocation immediately, and retries later if that fails. The leader rewrites all of
//! them after Redis reconnects or loses its data, and after a leader change.
//!
//! Revocations by other services are looked up in Redis and cached for [`CACHE_TTL`]. They are proposed to the Raft log
//! as soon as a client presents such a token or is found to be connected with one
//! (`crates/service/src/revoked.rs`), and from then on hold without Redis. While Redis is down, only the Raft
//! log is consulted.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures::future::BoxFuture;
use futures::future::try_join_all;
use parking_lot::Mutex;
use redis::cmd;
use serverv2_machine::TokenId;
use serverv2_raft::Cluster;
use tokio::time::{interval, sleep};
use tracing::{debug, info};

use super::mirror::Mirror;
use super::{Operation, Redis, RedisError, keys};

/// How long a lookup result is cached.
const CACHE_TTL: Duration = Duration::from_secs(2);
/// Maximum number of cached tokens. If the cache is full and no entry has expired, it is cleared.
const TOKENS_MAX: usize = 20_000;
/// Interval between checks for whether all revocations must be rewritten.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between unconditional rewrites, in case a key was deleted.
const REWRITE_INTERVAL: Duration = Duration::from_secs(600);
/// Number of revocations per command.
const WRITE_BATCH_SIZE: usize = 200;
/// Maximum number of tokens per lookup.
pub const PAGE: usize = 200;
/// Number of concurrent commands when tokens are looked up individually.
const LOOKUP_CONCURRENCY: usize = 16;
/// Delay between batches.
const BATCH_DELAY: Duration = Duration::from_millis(2);

/// Writes revocations, each atomically with its expiry. Keys: one per token. Arguments: the wall-clock time, then each
/// token's ID, expiry time and time to live. A key that another service wrote with another type keeps its value.
const WRITE_SCRIPT: &str = r"
for at, key in ipairs(KEYS) do
  local kind = redis.call('TYPE', key).ok
  if kind == 'hash' or kind == 'none' then
    redis.call('HSET', key, 'jti', ARGV[3 * at - 1], 'expiry', ARGV[3 * at], 'reason', 'revoked')
    redis.call('HSETNX', key, 'revokedAt', ARGV[1])
  end
  redis.call('PEXPIRE', key, ARGV[3 * at + 1])
end
";
/// Maximum time to live in milliseconds: far longer than any token's lifetime, and small enough for `PEXPIRE`.
const TTL_MS_MAX: u64 = 1 << 60;

/// The token blacklist in Redis, with a lookup cache.
pub struct Blacklist {
    redis: Redis,
    cache: Mutex<HashMap<TokenId, (Instant, bool)>>,
    /// Whether this node failed to write a revocation.
    write_failed: AtomicBool,
}

impl Blacklist {
    /// Creates a blacklist backed by this Redis.
    pub fn new(redis: Redis) -> Arc<Self> {
        Arc::new(Self { redis, cache: Mutex::default(), write_failed: AtomicBool::new(false) })
    }

    /// Returns whether the token with this id and `jti` is blacklisted in Redis. Returns `false` while Redis is down.
    pub async fn contains(&self, token: TokenId, jti: &str) -> bool {
        let now = Instant::now();
        if let Some((at, revoked)) = self.cache.lock().get(&token).copied()
            && now.duration_since(at) < CACHE_TTL
        {
            return revoked;
        }
        let key = keys::revoked(self.redis.prefix(), jti);
        match self.redis.call_idempotent(Operation::Blacklist, cmd("EXISTS").arg(key)).await {
            Ok(revoked) => {
                self.cache_result(token, now, revoked);
                revoked
            }
            Err(error) => {
                debug!(%error, "failed to query the blacklist");
                false
            }
        }
    }

    /// Returns those of at most [`PAGE`] tokens, each with its `jti`, that are blacklisted. On a standalone server, one command checks them
    /// all, and they are looked up individually only if it finds any.
    pub async fn filter_revoked(
        &self,
        page: &[(TokenId, &str)],
    ) -> Result<Vec<TokenId>, RedisError> {
        let key = |jti: &str| keys::revoked(self.redis.prefix(), jti);
        if !self.redis.is_cluster() {
            let mut all = cmd("EXISTS");
            for (_, jti) in page {
                all.arg(key(jti));
            }
            let count: usize = self.redis.call(Operation::Blacklist, &all).await?;
            if count == 0 {
                return Ok(Vec::new());
            }
        }
        let mut revoked = Vec::new();
        for chunk in page.chunks(LOOKUP_CONCURRENCY) {
            let lookups = Vec::from_iter(chunk.iter().map(|&(token, jti)| {
                let key = key(jti);
                async move {
                    let mut command = cmd("EXISTS");
                    Ok((token, self.redis.call(Operation::Blacklist, command.arg(key)).await?))
                }
            }));
            let results: Vec<(TokenId, bool)> = try_join_all(lookups).await?;
            revoked
                .extend(results.into_iter().filter(|(_, exists)| *exists).map(|(token, _)| token));
        }
        Ok(revoked)
    }

    fn cache_result(&self, token: TokenId, now: Instant, revoked: bool) {
        let mut cache = self.cache.lock();
        if cache.len() >= TOKENS_MAX {
            cache.retain(|_, (at, _)| now.duration_since(*at) < CACHE_TTL);
        }
        if cache.len() >= TOKENS_MAX {
            cache.clear();
        }
        cache.insert(token, (now, revoked));
    }

    /// Blacklists a token for the rest of its lifetime.
    pub async fn write(&self, jti: &str, remaining_ms: u64) {
        if let Err(error) = self.write_batch(&[(jti, remaining_ms)]).await {
            debug!(%error, "failed to write a revocation to Redis; will retry");
            self.write_failed.store(true, Ordering::Relaxed);
        }
    }

    /// Rewrites all revocations whenever some may be missing from Redis.
    pub fn run_sync(
        self: Arc<Self>,
        cluster: Cluster,
        mirror: Arc<Mirror>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut written: Option<((u64, u64), Instant)> = None;
            let mut ticker = interval(CHECK_INTERVAL);
            loop {
                ticker.tick().await;
                let status = self.redis.status();
                let is_leader = cluster.status().is_leader;
                // Changes whenever Redis may have lost data. The mirror detects a flush even if the connection stays up.
                let generation = (status.connection, mirror.projections());
                let is_current = written.is_some_and(|(written_generation, written_at)| {
                    written_generation == generation && written_at.elapsed() < REWRITE_INTERVAL
                });
                if !is_leader {
                    written = None;
                }
                let is_due =
                    (is_leader && !is_current) || self.write_failed.load(Ordering::Relaxed);
                if !status.up || !is_due {
                    continue;
                }
                // Clear the flag first, so that a write that fails in the meantime sets it again.
                self.write_failed.store(false, Ordering::Relaxed);
                match self.write_all(&cluster).await {
                    Ok(count) => {
                        if count > 0 {
                            info!(revocations = count, "wrote the full blacklist to Redis");
                        }
                        written = is_leader.then(|| (generation, Instant::now()));
                    }
                    Err(error) => {
                        debug!(%error, "failed to write the blacklist");
                        self.write_failed.store(true, Ordering::Relaxed);
                    }
                }
            }
        })
    }

    async fn write_all(&self, cluster: &Cluster) -> Result<usize, RedisError> {
        let batch = if self.redis.is_cluster() { 1 } else { WRITE_BATCH_SIZE };
        let (mut after, mut count) = (None, 0);
        loop {
            let page =
                cluster.read(|machine, records| machine.revocations_after(records, after, batch));
            let Some((last, _)) = page.value.last() else { return Ok(count) };
            (after, count) = (Some(*last), count + page.value.len());
            let now = cluster.log_time();
            let remaining: Vec<(&str, u64)> =
                page.value.iter().map(|(token, end)| (token.as_str(), end.ms_since(now))).collect();
            self.write_batch(&remaining).await?;
            sleep(BATCH_DELAY).await;
        }
    }

    /// Writes tokens with their remaining lifetimes in milliseconds. Skips those that have expired.
    async fn write_batch(&self, tokens: &[(&str, u64)]) -> Result<(), RedisError> {
        let live: Vec<(&str, u64)> =
            tokens.iter().copied().filter(|(_, remaining_ms)| *remaining_ms > 0).collect();
        if live.is_empty() {
            return Ok(());
        }
        let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let now_ms = u64::try_from(now_ms).unwrap_or(u64::MAX);
        let mut command = cmd("EVAL");
        command.arg(WRITE_SCRIPT).arg(live.len());
        for (token, _) in &live {
            command.arg(keys::revoked(self.redis.prefix(), token));
        }
        command.arg(now_ms);
        for (token, remaining_ms) in live {
            command.arg(token).arg(now_ms.saturating_add(remaining_ms));
            command.arg(remaining_ms.min(TTL_MS_MAX));
        }
        self.redis.call(Operation::Blacklist, &command).await
    }
}
