//! Finds a server of another kind, such as the Node server, that runs under this cluster's prefix. The two would write the
//! same keys, and each would take the other's instances for its own.

use std::time::Duration;

use redis::cmd;
use serde_json::Value;
use serverv2_base::system::random::wall_ms;
use tokio::time::timeout;

use super::{Operation, Redis, RedisError, keys};

/// Age of a heartbeat up to which its instance counts as running. The Node server may write one only every 5 minutes.
const HEARTBEAT_AGE_MAX_MS: u64 = 600_000;

impl Redis {
    /// Returns whether Redis is connected within this time.
    pub async fn connects_within(&self, time: Duration) -> bool {
        timeout(time, self.watch().wait_for(|status| status.up)).await.is_ok()
    }

    /// Returns the name of a running instance in the registry that is not a node of this server.
    pub async fn other_server(&self) -> Result<Option<String>, RedisError> {
        let set = keys::instances(self.prefix());
        let names: Vec<String> = self.call(Operation::Registry, cmd("SMEMBERS").arg(set)).await?;
        for name in names {
            let mut read = cmd("HMGET");
            read.arg(keys::instance(self.prefix(), &name)).arg("lastHeartbeat").arg("metadata");
            let (heartbeat, metadata): (Option<String>, Option<String>) =
                self.call(Operation::Registry, &read).await?;
            let is_running = heartbeat
                .and_then(|it| it.parse().ok())
                .is_some_and(|at| wall_ms().saturating_sub(at) <= HEARTBEAT_AGE_MAX_MS);
            let is_node = metadata
                .and_then(|it| serde_json::from_str::<Value>(&it).ok())
                .is_some_and(|it| it["node"].is_u64() && it["cluster"].is_string());
            if is_running && !is_node {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }
}
