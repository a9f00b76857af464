//! Service registry in Redis (`service:*`, docs/protocol §7.1). Each instance publishes its address and condition for
//! external services. The server never bases a game decision on it.
//!
//! An instance rewrites its whole entry every [`HEARTBEAT_INTERVAL`], so the entry reappears soon after a `FLUSHALL` or
//! a Redis restart. Entries that are no longer refreshed expire, and the running instances remove their ids from the
//! set.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use redis::cmd;
use serverv2_gateway::health::{Health, Instance, LocalCondition, NodeCondition};
use serverv2_stores::redis::{Operation, Redis, RedisError, keys};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tracing::{debug, info};

/// Interval between refreshes of the entry.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between checks for a change in health.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Time to live of an entry.
const ENTRY_TTL: Duration = Duration::from_secs(120);
/// Interval between removals of expired instances' ids.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// Writes an entry atomically with its expiry. Key: the entry. Arguments: the time to live in seconds, then fields and
/// values.
const WRITE_SCRIPT: &str = r"
redis.call('HSET', KEYS[1], unpack(ARGV, 2))
redis.call('EXPIRE', KEYS[1], ARGV[1])
";

/// Metadata published with an instance's entry.
#[derive(Clone, Debug)]
pub struct InstanceMetadata {
    /// Node id within the cluster.
    pub node: u64,
    /// Cluster name.
    pub cluster: String,
}

/// An instance's registration, which is refreshed until it leaves.
pub struct Registration {
    redis: Redis,
    id: String,
    heartbeat_task: JoinHandle<()>,
}

impl Registration {
    /// Registers the instance and starts the heartbeat task.
    pub fn start(
        redis: Redis,
        instance_metadata: InstanceMetadata,
        local: Arc<LocalCondition>,
    ) -> Self {
        let id = local.instance().id.clone();
        let heartbeat_task = tokio::spawn(heartbeat_loop(redis.clone(), instance_metadata, local));
        Self { redis, id, heartbeat_task }
    }

    /// Stops the heartbeat and, if Redis is reachable, removes the instance's entry.
    pub async fn leave(&self) {
        self.heartbeat_task.abort();
        if let Err(error) = remove(&self.redis, &self.id).await {
            debug!(%error, "failed to remove this instance from the registry");
        }
    }
}

async fn remove(redis: &Redis, id: &str) -> Result<(), RedisError> {
    let key = keys::instance(redis.prefix(), id);
    let () = redis.call(Operation::Registry, cmd("DEL").arg(key)).await?;
    let set = keys::instances(redis.prefix());
    redis.call(Operation::Registry, cmd("SREM").arg(set).arg(id)).await
}

async fn heartbeat_loop(
    redis: Redis,
    instance_metadata: InstanceMetadata,
    local: Arc<LocalCondition>,
) {
    let mut last_written: Option<(Instant, Health)> = None;
    let mut last_sweep = Instant::now();
    let mut redis_status = redis.watch();
    loop {
        let condition = local.now();
        let is_due = last_written.is_none_or(|(at, health)| {
            at.elapsed() >= HEARTBEAT_INTERVAL || health != condition.health
        });
        if is_due {
            match write(&redis, &instance_metadata, local.instance(), condition).await {
                Ok(()) => last_written = Some((Instant::now(), condition.health)),
                Err(error) => debug!(%error, "failed to update this instance in the registry"),
            }
        }
        if last_sweep.elapsed() >= SWEEP_INTERVAL {
            last_sweep = Instant::now();
            if let Err(error) = sweep(&redis).await {
                debug!(%error, "failed to sweep the registry");
            }
        }
        tokio::select! {
            () = sleep(HEALTH_CHECK_INTERVAL) => {}
            // Redis may have lost its data while it was unreachable.
            _ = redis_status.changed() => last_written = None,
        }
    }
}

async fn write(
    redis: &Redis,
    instance_metadata: &InstanceMetadata,
    instance: &Instance,
    condition: NodeCondition,
) -> Result<(), RedisError> {
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let metadata = serde_json::json!({
        "version": env!("CARGO_PKG_VERSION"), "node": instance_metadata.node, "cluster": instance_metadata.cluster,
    });
    let key = keys::instance(redis.prefix(), &instance.id);
    let mut command = cmd("EVAL");
    command.arg(WRITE_SCRIPT).arg(1).arg(&key).arg(ENTRY_TTL.as_secs());
    command.arg("id").arg(&instance.id);
    command.arg("host").arg(&instance.host).arg("port").arg(instance.port);
    command.arg("status").arg(condition.health.name());
    command.arg("lastHeartbeat").arg(u64::try_from(now_ms).unwrap_or(u64::MAX));
    command.arg("connections").arg(condition.connections);
    command.arg("load").arg(format!("{:.1}", condition.load));
    command.arg("metadata").arg(metadata.to_string());
    // The set is in another hash slot, so it needs a separate command. The next heartbeat repeats both.
    let () = redis.call(Operation::Registry, &command).await?;
    let set = keys::instances(redis.prefix());
    redis.call(Operation::Registry, cmd("SADD").arg(set).arg(&instance.id)).await
}

/// Removes ids whose instance has expired.
async fn sweep(redis: &Redis) -> Result<(), RedisError> {
    let set = keys::instances(redis.prefix());
    let ids: Vec<String> = redis.call(Operation::Registry, cmd("SMEMBERS").arg(&set)).await?;
    for id in ids {
        let key = keys::instance(redis.prefix(), &id);
        let exists: bool = redis.call(Operation::Registry, cmd("EXISTS").arg(key)).await?;
        if !exists {
            info!(instance = id, "removing an expired instance from the registry");
            let () = redis.call(Operation::Registry, cmd("SREM").arg(&set).arg(&id)).await?;
        }
    }
    Ok(())
}
