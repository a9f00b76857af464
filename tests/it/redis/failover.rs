//! Redis replicas and failovers, a Redis Cluster that does not know its own address, and users with limited ACLs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

use super::connection::until;
use super::seen::Fields;
use crate::harness::eventually;
use crate::harness::ports::Port;
use crate::harness::process::Options;
use crate::harness::redis::Redis;

/// A TCP proxy whose target can be changed, like a service address after a failover. Existing connections keep their
/// old target.
struct Door {
    port: u16,
    leads_to: Arc<AtomicU16>,
    task: JoinHandle<()>,
}

impl Door {
    async fn to(redis: &Redis) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("the listener is bound").port();
        let leads_to = Arc::new(AtomicU16::new(redis.port()));
        let target = leads_to.clone();
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((mut caller, _)) = listener.accept().await {
                let there = ("127.0.0.1", target.load(Ordering::Relaxed));
                connections.spawn(async move {
                    let mut callee = TcpStream::connect(there).await?;
                    copy_bidirectional(&mut caller, &mut callee).await
                });
            }
        });
        Self { port, leads_to, task }
    }

    fn lead_to(&self, redis: &Redis) {
        self.leads_to.store(redis.port(), Ordering::Relaxed);
    }
}

impl Drop for Door {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Makes one server a replica of another, and waits until it has synchronised.
pub(super) async fn follow(replica: &Redis, primary: &Redis) {
    let port = primary.port().to_string();
    let () = replica.ask(redis::cmd("REPLICAOF").arg("127.0.0.1").arg(port));
    let info = || async { replica.ask::<String>(redis::cmd("INFO").arg("replication")) };
    eventually("the replica to synchronise", info, |info| info.contains("master_link_status:up")).await;
}

/// Waits until the mirror is complete, and returns its status hash.
pub(super) async fn mirrored(redis: &Redis) -> Fields {
    let told =
        || async { redis.ask::<Fields>(redis::cmd("HGETALL").arg("arcadia:mirror:applied")) };
    eventually("a complete mirror", told, |told| told.contains_key("index")).await
}

/// Returns the client ids of the server's pub/sub connections.
fn hear(redis: &Redis) -> Vec<u64> {
    let list: String = redis.ask(redis::cmd("CLIENT").arg("LIST").arg("TYPE").arg("pubsub"));
    let id = |line: &str| line.strip_prefix("id=")?.split(' ').next()?.parse().ok();
    // Exclude Sentinels, which use pub/sub to discover each other.
    list.lines().filter(|line| !line.contains("name=sentinel")).filter_map(id).collect()
}

/// Waits until there is exactly one subscriber, and returns its id.
pub(super) async fn subscribers(redis: &Redis) -> Vec<u64> {
    eventually("a subscription", || async { hear(redis) }, |ids| ids.len() == 1).await
}

#[tokio::test]
async fn after_a_failover_the_new_primary_is_written_to_and_heard() {
    let (one, other) = (Redis::start().await, Redis::start().await);
    follow(&other, &one).await;
    let door = Door::to(&one).await;
    let url = format!("redis://127.0.0.1:{}", door.port);
    let server = Options::default().env("REDIS_URL", &url).start().await;
    mirrored(&one).await;
    subscribers(&one).await;

    let () = other.ask(redis::cmd("REPLICAOF").arg("NO").arg("ONE"));
    door.lead_to(&other);
    follow(&one, &other).await;
    let before = mirrored(&other).await["at"].clone();
    let told = || async { mirrored(&other).await["at"].clone() };
    eventually("the mirror to continue on the new primary", told, |at| *at > before).await;
    subscribers(&other).await;
    assert_eq!(hear(&one), [0; 0], "no subscriber remains on the old primary");
    until(&server, "healthy").await;
}

#[tokio::test]
async fn a_replica_that_stays_one_is_read_and_looked_at_again_now_and_then() {
    let (one, other) = (Redis::start().await, Redis::start().await);
    follow(&other, &one).await;
    let server = Options::default().env("REDIS_URL", other.url()).start().await;
    let degraded = until(&server, "degraded").await;
    let told = &degraded["details"]["redis"];
    assert_eq!((&told["reachable"], &told["takesWrites"]), (&true.into(), &false.into()));
    // The subscription is re-established on every reconnect, together with the command connection.
    let mut seen = BTreeSet::new();
    while seen.len() < 4 {
        seen.insert(subscribers(&other).await);
    }
    assert_eq!(server.log().count("Redis is rejecting writes"), 1);
    assert_eq!(server.log().count("connected to Redis"), 1);

    let () = other.ask(redis::cmd("REPLICAOF").arg("NO").arg("ONE"));
    until(&server, "healthy").await;
    // Log lines are written asynchronously, by another thread.
    let said = || async { server.says("Redis is accepting writes again") };
    eventually("the log line about accepting writes again", said, |said| *said).await;
}

#[tokio::test]
async fn of_several_servers_the_one_that_takes_writes_is_used() {
    let (one, other) = (Redis::start().await, Redis::start().await);
    follow(&other, &one).await;
    let url = format!("redis://127.0.0.1:{},127.0.0.1:{}", other.port(), one.port());
    let server = Options::default().env("REDIS_URL", &url).start().await;
    mirrored(&one).await;
    assert!(!server.says("Redis is rejecting writes"));

    let () = other.ask(redis::cmd("REPLICAOF").arg("NO").arg("ONE"));
    follow(&one, &other).await;
    let before = mirrored(&other).await["at"].clone();
    let told = || async { mirrored(&other).await["at"].clone() };
    eventually("the mirror to continue", told, |at| *at > before).await;
}

/// Starts a Redis Cluster with a single server that has never met another.
async fn cluster_of_one() -> (Redis, Port) {
    let bus = Port::take();
    let args = ["--cluster-enabled", "yes", "--cluster-port", &bus.number.to_string()];
    let redis = Redis::start_with(&args).await;
    let () = redis.ask(redis::cmd("CLUSTER").arg("ADDSLOTSRANGE").arg(0).arg(16_383));
    let state = || async { redis.ask::<String>(redis::cmd("CLUSTER").arg("INFO")) };
    eventually("the cluster state to be ok", state, |state| state.contains("cluster_state:ok")).await;
    (redis, bus)
}

#[tokio::test]
async fn a_cluster_of_one_that_does_not_know_its_address_has_the_whole_mirror() {
    let (redis, _bus) = cluster_of_one().await;
    let server = Options::default().env("REDIS_URL", redis.url()).start().await;
    mirrored(&redis).await;
    assert_eq!(server.log().count("Redis is unreachable"), 0);
}

/// The ACL permissions that the README requires.
const RIGHTS: [&str; 8] = [
    "~arcadia:*",
    "&*",
    "+@read",
    "+@write",
    "+@connection",
    "+@pubsub",
    "+@scripting",
    "+cluster|slots",
];

fn user(redis: &Redis, name: &str, rights: &[&str]) -> String {
    let set = ["SETUSER", name, "reset", "on", ">password"];
    let () = redis.ask(redis::cmd("ACL").arg(&set).arg(rights));
    format!("redis://{name}:password@127.0.0.1:{}", redis.port())
}

#[tokio::test]
async fn a_user_with_the_rights_that_the_readme_names_is_enough_also_in_a_cluster() {
    let (cluster, _bus) = cluster_of_one().await;
    for (redis, is_cluster) in [(cluster, true), (Redis::start().await, false)] {
        let url = user(&redis, "game", &[&RIGHTS[..], &["+info"]].concat());
        let server = Options::default().env("REDIS_URL", &url).start().await;
        mirrored(&redis).await;
        until(&server, "healthy").await;
        assert_eq!(server.log().count("lacks a required permission"), 0);
        drop(server);

        // Without permission for INFO, the server type is detected in another way, and the missing permission is
        // logged.
        let () = redis.ask(&redis::cmd("FLUSHALL"));
        let url = user(&redis, "plain", &RIGHTS);
        let server = Options::default().env("REDIS_URL", &url).start().await;
        mirrored(&redis).await;
        assert_eq!(server.log().count("Redis is unreachable"), 0);
        assert_eq!(server.log().count("'info'"), usize::from(!is_cluster));
    }
}
