//! Runs the mirror's write scripts: pipelined to a standalone server, or individually to their slots in a Redis
//! Cluster.

use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

use futures::future::try_join_all;
use redis::{Cmd, Pipeline};
use serverv2_machine::PlayerId;
use serverv2_raft::log_limited;

use super::MirrorStop;
use super::metrics::MirrorMetrics;
use super::project::MirrorWrite;
use super::scripts::{self, LuaScript, ScriptOutcome};
use crate::redis::{Operation, Redis, RedisError, keys};

/// Maximum number of scripts per pipeline.
const BATCH: usize = 128;
/// Maximum size of a pipeline in bytes, unless a single script call exceeds it.
const BATCH_BYTES: usize = 256 * 1024;
/// Number of concurrent script calls to a Redis Cluster.
const CLUSTER_CONCURRENCY: usize = 32;

/// Writes the mirror on behalf of the leader of one term.
pub(super) struct MirrorWriter<'a> {
    pub(super) redis: &'a Redis,
    pub(super) metrics: &'a MirrorMetrics,
    /// The cluster ID in hexadecimal.
    pub(super) cluster: &'a str,
    pub(super) term: u64,
    pub(super) takeover: bool,
    /// ID of this projection. A different ID in Redis means that another writer took over or Redis was flushed.
    pub(super) projection: String,
}

/// One invocation of a script.
struct ScriptCall {
    script: &'static LuaScript,
    keys: Vec<String>,
    arguments: Vec<String>,
}

impl MirrorWriter<'_> {
    /// Records this leader as the mirror's writer.
    pub(super) async fn claim(&self) -> Result<(), MirrorStop> {
        let arguments = vec![
            self.cluster.to_owned(),
            self.term.to_string(),
            flag(self.takeover),
            self.projection.clone(),
            wall_ms(),
        ];
        let call =
            ScriptCall { script: &scripts::CLAIM, keys: vec![self.applied_key()], arguments };
        self.execute(vec![call]).await
    }

    /// Advances the mirror's applied index.
    pub(super) async fn advance(&self, index: u64) -> Result<(), MirrorStop> {
        let arguments = vec![
            self.cluster.to_owned(),
            self.term.to_string(),
            index.to_string(),
            self.projection.clone(),
            wall_ms(),
        ];
        let call =
            ScriptCall { script: &scripts::ADVANCE, keys: vec![self.applied_key()], arguments };
        self.execute(vec![call]).await?;
        self.metrics.applied.fetch_max(index, Ordering::Relaxed);
        Ok(())
    }

    /// Applies writes that were projected from the state at this index.
    pub(super) async fn write(
        &self,
        index: u64,
        writes: Vec<MirrorWrite>,
    ) -> Result<(), MirrorStop> {
        let (mut calls, mut added, mut removed) = (Vec::new(), Vec::new(), Vec::new());
        for write in writes {
            match write {
                MirrorWrite::Hash { key, fields, ttl_ms } => {
                    let mut call = self.call(&scripts::PUT, vec![key], index);
                    call.arguments.push(ttl_ms.unwrap_or_default().to_string());
                    for (name, value) in fields {
                        call.arguments.extend([name.to_owned(), value]);
                    }
                    calls.push(call);
                }
                MirrorWrite::Login(login) => {
                    let mut call = self.call(&scripts::PUT_LOGIN, vec![login.key], index);
                    let arguments =
                        [login.ttl_ms.to_string(), login.session, login.issued_ms.to_string()];
                    call.arguments.extend(arguments);
                    for (name, value) in login.fields {
                        call.arguments.extend([name.to_owned(), value]);
                    }
                    calls.push(call);
                }
                MirrorWrite::Delete { key } => {
                    let mut call = self.call(&scripts::REMOVE, vec![key], index);
                    call.arguments.push(scripts::FENCE_TTL_MS.to_string());
                    calls.push(call);
                }
                MirrorWrite::Queued { player, is_member: true } => added.push(player),
                MirrorWrite::Queued { player, is_member: false } => removed.push(player),
            }
        }
        if !added.is_empty() || !removed.is_empty() {
            calls.push(self.members(index, &added, &removed));
        }
        self.execute(calls).await
    }

    /// Removes keys that are orphaned at this index. Returns how many of them held more than a fence.
    pub(super) async fn remove(&self, index: u64, keys: Vec<String>) -> Result<u64, MirrorStop> {
        let before = self.metrics.removed.load(Ordering::Relaxed);
        let writes = keys.into_iter().map(|key| MirrorWrite::Delete { key }).collect();
        self.write(index, writes).await?;
        Ok(self.metrics.removed.load(Ordering::Relaxed) - before)
    }

    /// Removes the members of the queue set for which `should_keep` returns `false`. `index` returns the current log
    /// index. A member that is not a player's id is another program's.
    pub(super) async fn clean_queue(
        &self,
        index: impl Fn() -> u64,
        should_keep: impl Fn(PlayerId) -> bool,
    ) -> Result<(), MirrorStop> {
        // Write the fence first, so that no earlier writer can add members from here on.
        self.execute(vec![self.members(index(), &[], &[])]).await?;
        let set = keys::queue(self.redis.prefix());
        let kind: Result<String, _> =
            self.redis.call(Operation::Mirror, redis::cmd("TYPE").arg(&set)).await;
        if kind.map_err(MirrorStop::Redis)? != "set" {
            return Ok(());
        }
        let mut cursor = 0;
        loop {
            let mut scan = redis::cmd("SSCAN");
            scan.arg(&set).arg(cursor).arg("COUNT").arg(BATCH);
            let found: Result<(u64, Vec<String>), _> =
                self.redis.call(Operation::Mirror, &scan).await;
            let (next, members) = found.map_err(MirrorStop::Redis)?;
            let at = index();
            let mut call = self.call_members(at);
            call.arguments.push("0".to_owned());
            let before = call.arguments.len();
            let is_orphan =
                |text: &String| text.parse().map_or(self.takeover, |player| !should_keep(player));
            call.arguments.extend(members.into_iter().filter(is_orphan));
            if call.arguments.len() > before {
                self.execute(vec![call]).await?;
            }
            if next == 0 {
                return Ok(());
            }
            cursor = next;
        }
    }

    fn members(&self, index: u64, added: &[PlayerId], removed: &[PlayerId]) -> ScriptCall {
        let mut call = self.call_members(index);
        call.arguments.push(added.len().to_string());
        call.arguments.extend(added.iter().chain(removed).map(ToString::to_string));
        call
    }

    fn call_members(&self, index: u64) -> ScriptCall {
        let prefix = self.redis.prefix();
        self.call(&scripts::MEMBERS, vec![keys::queue(prefix), keys::queue_fence(prefix)], index)
    }

    fn call(&self, script: &'static LuaScript, mut keys: Vec<String>, index: u64) -> ScriptCall {
        if !self.redis.is_cluster() {
            keys.push(self.applied_key());
        }
        let (cluster, term) = (self.cluster.to_owned(), self.term.to_string());
        ScriptCall {
            script,
            keys,
            arguments: vec![cluster, term, index.to_string(), flag(self.takeover)],
        }
    }

    fn applied_key(&self) -> String {
        keys::mirror(self.redis.prefix())
    }

    async fn execute(&self, calls: Vec<ScriptCall>) -> Result<(), MirrorStop> {
        let codes = run_all(self.redis, &calls, self.redis.is_cluster())
            .await
            .map_err(MirrorStop::Redis)?;
        let mut stop = Ok(());
        for (code, call) in codes.into_iter().zip(&calls) {
            match ScriptOutcome::from_code(code) {
                ScriptOutcome::Removed => {
                    self.metrics.removed.fetch_add(1, Ordering::Relaxed);
                    continue;
                }
                ScriptOutcome::Written => {
                    self.metrics.written.fetch_add(1, Ordering::Relaxed);
                    continue;
                }
                ScriptOutcome::Unfenced => {
                    log_limited!(
                        warn, ""; key = call.keys.first(),
                        "another program has written keys under this prefix in Redis, and they are left as they are: \
                         give this cluster its own REDIS_KEY_PREFIX, or start with --mirror-takeover to replace them"
                    );
                    continue;
                }
                // Redis holds a newer state, so nothing is missing.
                ScriptOutcome::Stale => {}
                ScriptOutcome::OutOfSync => stop = Err(MirrorStop::OutOfSync),
                ScriptOutcome::Deposed => stop = Err(MirrorStop::Deposed),
                ScriptOutcome::Foreign => {
                    stop = Err(MirrorStop::Foreign(call.keys.first().cloned().unwrap_or_default()));
                }
            }
            self.metrics.rejected.fetch_add(1, Ordering::Relaxed);
        }
        stop
    }
}

/// Writes a battle's state to its room's hash, fenced by the number of its last input.
pub(super) async fn write_battle(
    redis: &Redis,
    cluster: &str,
    room: String,
    input: u32,
    state: String,
) -> Result<ScriptOutcome, RedisError> {
    let arguments = vec![cluster.to_owned(), input.to_string(), state];
    let call = ScriptCall { script: &scripts::BATTLE, keys: vec![room], arguments };
    let codes = run_all(redis, &[call], true).await?;
    Ok(ScriptOutcome::from_code(codes.first().copied().unwrap_or_default()))
}

async fn run_all(
    redis: &Redis,
    calls: &[ScriptCall],
    is_cluster: bool,
) -> Result<Vec<i64>, RedisError> {
    if is_cluster {
        let mut codes = Vec::new();
        for chunk in calls.chunks(CLUSTER_CONCURRENCY) {
            codes.extend(try_join_all(chunk.iter().map(|call| run(redis, call))).await?);
        }
        return Ok(codes);
    }
    let mut codes = Vec::new();
    let mut rest = calls;
    while !rest.is_empty() {
        let mut bytes = 0;
        let fits = rest.iter().take(BATCH).take_while(|call| {
            bytes += call.arguments.iter().map(String::len).sum::<usize>();
            bytes <= BATCH_BYTES
        });
        let (batch, later) = rest.split_at(fits.count().max(1));
        let replies: Vec<i64> = redis.pipe(Operation::Mirror, &pipeline(batch)).await?;
        codes.extend(replies);
        rest = later;
    }
    Ok(codes)
}

async fn run(redis: &Redis, call: &ScriptCall) -> Result<i64, RedisError> {
    let LuaScript { text, script } = call.script;
    let arguments = |command: &mut Cmd| {
        command.arg(call.keys.len()).arg(&call.keys).arg(&call.arguments);
    };
    redis.script(Operation::Mirror, script, text, arguments).await
}

/// Builds a pipeline that loads each script once, which avoids checking whether the server has it cached.
fn pipeline(calls: &[ScriptCall]) -> Pipeline {
    let mut pipeline = redis::pipe();
    let mut sent: Vec<&str> = Vec::new();
    for call in calls {
        let hash = call.script.script.get_hash();
        if !sent.contains(&hash) {
            sent.push(hash);
            pipeline.cmd("SCRIPT").arg("LOAD").arg(&call.script.text).ignore();
        }
        pipeline.cmd("EVALSHA").arg(hash).arg(call.keys.len());
        pipeline.arg(&call.keys).arg(&call.arguments);
    }
    pipeline
}

fn flag(set: bool) -> String {
    if set { "1" } else { "0" }.to_owned()
}

fn wall_ms() -> String {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    wall.as_millis().to_string()
}
