//! A Redis Cluster with three masters supports everything that a single server does.

use redis::{Cmd, FromRedisValue};

use super::mirror;
use crate::harness::redis::{Redis, RedisCluster};

/// A single Redis server or a Redis Cluster.
pub(super) trait RedisDeployment {
    /// Returns all keys that match a pattern.
    fn keys(&self, pattern: &str) -> Vec<String>;

    /// Runs a command on the server that owns `key`.
    fn run_for_key<T: FromRedisValue>(&self, key: &str, command: &Cmd) -> T;
}

impl RedisDeployment for Redis {
    fn keys(&self, pattern: &str) -> Vec<String> {
        self.query(redis::cmd("KEYS").arg(pattern))
    }

    fn run_for_key<T: FromRedisValue>(&self, _: &str, command: &Cmd) -> T {
        self.query(command)
    }
}

impl RedisDeployment for RedisCluster {
    fn keys(&self, pattern: &str) -> Vec<String> {
        self.masters.iter().flat_map(|master| master.keys(pattern)).collect()
    }

    fn run_for_key<T: FromRedisValue>(&self, key: &str, command: &Cmd) -> T {
        self.master_for(key).query(command)
    }
}

#[tokio::test]
async fn redis_cluster_holds_mirror_and_service_registry() {
    mirror::check_mirror_and_registry(&RedisCluster::start().await).await;
}

#[tokio::test]
async fn redis_cluster_holds_logins_and_blacklist() {
    let redis = RedisCluster::start().await;
    mirror::check_logins(&redis, &redis.url()).await;
}
