//! The service registry, as another service reads it.

use std::collections::BTreeMap;

use crate::harness::cluster::TestCluster;
use crate::harness::redis::Redis;
use crate::harness::{connected_guest, eventually};

/// Returns the sorted ids of all instances.
pub(super) fn instances(redis: &Redis) -> Vec<String> {
    let mut ids: Vec<String> = redis.query(redis::cmd("SMEMBERS").arg("arcadia:service:instances"));
    ids.sort();
    ids
}

/// Returns an instance's entry.
pub(super) fn instance(redis: &Redis, id: &str) -> BTreeMap<String, String> {
    redis.query(redis::cmd("HGETALL").arg(format!("arcadia:service:instance:{id}")))
}

async fn wait_for_instances(redis: &Redis, ids: &[&str]) {
    let are_registered = || async {
        instances(redis) == ids && ids.iter().all(|id| !instance(redis, id).is_empty())
    };
    eventually("the instances", are_registered, |are_registered| *are_registered).await;
}

#[tokio::test]
async fn nodes_register_with_load_survive_flush_and_deregister() {
    let redis = Redis::start().await;
    let mut cluster =
        TestCluster::start_with(|_, options| options.env("REDIS_URL", redis.url())).await;
    let all = ["node-1", "node-2", "node-3"];
    wait_for_instances(&redis, &all).await;
    let (_, _client) = connected_guest(&cluster.nodes[1]).await;
    let entry = || async { instance(&redis, "node-2") };
    let entry =
        eventually("the socket to be counted", entry, |entry| entry["connections"] == "1").await;
    let port = cluster.nodes[1].address().port().to_string();
    assert_eq!((entry["id"].as_str(), &entry["port"]), ("node-2", &port));
    assert_eq!(entry["status"], "healthy");
    assert!(entry["load"].parse::<f64>().is_ok() && entry["lastHeartbeat"].parse::<u64>().is_ok());
    let expires: i64 = redis.query(redis::cmd("TTL").arg("arcadia:service:instance:node-2"));
    assert!((1..=120).contains(&expires), "{expires}");

    let () = redis.query(&redis::cmd("FLUSHALL"));
    wait_for_instances(&redis, &all).await;

    assert!(cluster.nodes[2].terminate().await.success());
    wait_for_instances(&redis, &all[..2]).await;
}
