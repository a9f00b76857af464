//! Redis replicas and failovers, a Redis Cluster that does not know its own address, and users with limited ACLs.

use std::collections::BTreeSet;

use super::connection::wait_for_status;
use super::snapshot::Fields;
use crate::harness::fault_proxy::FaultProxy;
use crate::harness::ports::Port;
use crate::harness::process::Options;
use crate::harness::redis::{Redis, with_long_timeout};
use crate::harness::{Server, eventually};

async fn start_node(url: &str) -> Server {
    with_long_timeout(Options::default()).env("REDIS_URL", url).start().await
}

/// Makes one server a replica of another, and waits until it has synchronised.
pub(super) async fn replicate_from(replica: &Redis, primary: &Redis) {
    let port = primary.port().to_string();
    let () = replica.query(redis::cmd("REPLICAOF").arg("127.0.0.1").arg(port));
    let info = || async { replica.query::<String>(redis::cmd("INFO").arg("replication")) };
    eventually("the replica to synchronise", info, |info| info.contains("master_link_status:up"))
        .await;
}

/// Waits until the mirror is complete, and returns its status hash.
pub(super) async fn wait_for_complete_mirror(redis: &Redis) -> Fields {
    let status =
        || async { redis.query::<Fields>(redis::cmd("HGETALL").arg("arcadia:mirror:applied")) };
    eventually("a complete mirror", status, |status| status.contains_key("index")).await
}

/// Returns the client ids of the server's pub/sub connections.
fn subscriber_ids(redis: &Redis) -> Vec<u64> {
    let list: String = redis.query(redis::cmd("CLIENT").arg("LIST").arg("TYPE").arg("pubsub"));
    let id = |line: &str| line.strip_prefix("id=")?.split(' ').next()?.parse().ok();
    // Exclude Sentinels, which use pub/sub to discover each other.
    list.lines().filter(|line| !line.contains("name=sentinel")).filter_map(id).collect()
}

/// Waits until there is exactly one subscriber, and returns its id.
pub(super) async fn wait_for_subscriber(redis: &Redis) -> Vec<u64> {
    eventually("a subscription", || async { subscriber_ids(redis) }, |ids| ids.len() == 1).await
}

#[tokio::test]
async fn writes_and_subscription_move_to_new_primary() {
    let (one, other) = (Redis::start().await, Redis::start().await);
    replicate_from(&other, &one).await;
    let proxy = FaultProxy::to(one.port()).await;
    let url = format!("redis://127.0.0.1:{}", proxy.port);
    let server = start_node(&url).await;
    wait_for_complete_mirror(&one).await;
    wait_for_subscriber(&one).await;

    let () = other.query(redis::cmd("REPLICAOF").arg("NO").arg("ONE"));
    proxy.redirect_to(other.port());
    replicate_from(&one, &other).await;
    let before = wait_for_complete_mirror(&other).await["at"].clone();
    let status = || async { wait_for_complete_mirror(&other).await["at"].clone() };
    eventually("the mirror to continue on the new primary", status, |written_at| {
        *written_at > before
    })
    .await;
    wait_for_subscriber(&other).await;
    let old = || async { subscriber_ids(&one) };
    eventually("old primary without subscribers", old, Vec::is_empty).await;
    wait_for_status(&server, "healthy").await;
}

#[tokio::test]
async fn read_only_replica_is_retried_until_it_is_promoted() {
    let (one, other) = (Redis::start().await, Redis::start().await);
    replicate_from(&other, &one).await;
    let server = start_node(other.url()).await;
    let degraded = wait_for_status(&server, "degraded").await;
    let status = &degraded["details"]["redis"];
    assert_eq!((&status["reachable"], &status["takesWrites"]), (&true.into(), &false.into()));
    // The subscription is re-established on every reconnect, together with the command connection.
    let mut seen = BTreeSet::new();
    while seen.len() < 4 {
        seen.insert(wait_for_subscriber(&other).await);
    }
    assert_eq!(server.log().count("Redis is rejecting writes"), 1);
    assert_eq!(server.log().count("connected to Redis"), 1);

    let () = other.query(redis::cmd("REPLICAOF").arg("NO").arg("ONE"));
    wait_for_status(&server, "healthy").await;
    server.wait_for_log("Redis is accepting writes again").await;
}

#[tokio::test]
async fn writable_server_is_chosen_from_host_list() {
    let (one, other) = (Redis::start().await, Redis::start().await);
    replicate_from(&other, &one).await;
    let url = format!("redis://127.0.0.1:{},127.0.0.1:{}", other.port(), one.port());
    let server = start_node(&url).await;
    wait_for_complete_mirror(&one).await;
    assert!(!server.has_logged("Redis is rejecting writes"));

    let () = other.query(redis::cmd("REPLICAOF").arg("NO").arg("ONE"));
    replicate_from(&one, &other).await;
    let before = wait_for_complete_mirror(&other).await["at"].clone();
    let status = || async { wait_for_complete_mirror(&other).await["at"].clone() };
    eventually("the mirror to continue", status, |written_at| *written_at > before).await;
}

/// Starts a Redis Cluster with a single server that has never met another.
async fn cluster_of_one() -> (Redis, Port) {
    let bus = Port::reserve();
    let args = ["--cluster-enabled", "yes", "--cluster-port", &bus.number.to_string()];
    let redis = Redis::start_with(&args).await;
    let () = redis.query(redis::cmd("CLUSTER").arg("ADDSLOTSRANGE").arg(0).arg(16_383));
    let state = || async { redis.query::<String>(redis::cmd("CLUSTER").arg("INFO")) };
    eventually("the cluster state to be ok", state, |state| state.contains("cluster_state:ok"))
        .await;
    (redis, bus)
}

#[tokio::test]
async fn single_node_cluster_without_own_address_gets_full_mirror() {
    let (redis, _bus) = cluster_of_one().await;
    let server = start_node(redis.url()).await;
    wait_for_complete_mirror(&redis).await;
    assert_eq!(server.log().count("Redis is unreachable"), 0);
}

/// The ACL permissions that the README requires.
const PERMISSIONS: [&str; 8] = [
    "~arcadia:*",
    "&*",
    "+@read",
    "+@write",
    "+@connection",
    "+@pubsub",
    "+@scripting",
    "+cluster|slots",
];

fn user(redis: &Redis, name: &str, permissions: &[&str]) -> String {
    let set = ["SETUSER", name, "reset", "on", ">password"];
    let () = redis.query(redis::cmd("ACL").arg(&set).arg(permissions));
    format!("redis://{name}:password@127.0.0.1:{}", redis.port())
}

#[tokio::test]
async fn documented_acl_permissions_suffice_including_in_cluster() {
    let (cluster, _bus) = cluster_of_one().await;
    for (redis, is_cluster) in [(cluster, true), (Redis::start().await, false)] {
        let url = user(&redis, "game", &[&PERMISSIONS[..], &["+info"]].concat());
        let server = start_node(&url).await;
        wait_for_complete_mirror(&redis).await;
        wait_for_status(&server, "healthy").await;
        assert_eq!(server.log().count("lacks a required permission"), 0);
        drop(server);

        // Without permission for INFO, the server type is detected in another way, and the missing permission is
        // logged.
        let () = redis.query(&redis::cmd("FLUSHALL"));
        let url = user(&redis, "plain", &PERMISSIONS);
        let server = start_node(&url).await;
        wait_for_complete_mirror(&redis).await;
        assert_eq!(server.log().count("Redis is unreachable"), 0);
        if !is_cluster {
            server.wait_for_log("'info'").await;
        }
        assert_eq!(server.log().count("'info'"), usize::from(!is_cluster));
    }
}
