//! Resharding a Redis Cluster while the mirror is being written. Slots are migrated in the same steps as by
//! `redis-cli`, but only those that have keys.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use redis::{Cmd, cmd};
use tokio::time::{Instant, sleep};

use super::connection::wait_for_status;
use super::snapshot::wait_for_mirror;
use crate::harness::process::Options;
use crate::harness::redis::{Redis, RedisCluster};
use crate::harness::{Http, Server, TestBattle, TestPlayer, eventually};

const QUEUE: &str = "arcadia:matchmaking:queue";

/// A slot migration.
struct SlotMigration<'a> {
    slot: u64,
    from: &'a Redis,
    to: &'a Redis,
}

impl SlotMigration<'_> {
    fn command(&self, subcommand: &str) -> Cmd {
        let mut command = cmd("CLUSTER");
        command.arg(subcommand).arg(self.slot);
        command
    }

    /// Starts the migration. From now on, a key may be on either server.
    fn start(&self) {
        let id = |redis: &Redis| redis.query::<String>(cmd("CLUSTER").arg("MYID"));
        let () = self.to.query(self.command("SETSLOT").arg("IMPORTING").arg(id(self.from)));
        let () = self.from.query(self.command("SETSLOT").arg("MIGRATING").arg(id(self.to)));
    }

    /// Migrates the keys one by one, and announces the slot's new owner to all servers.
    fn finish(&self, cluster: &RedisCluster) {
        while let [key, ..] =
            &self.from.query::<Vec<String>>(self.command("GETKEYSINSLOT").arg(1_000))[..]
        {
            let mut command = cmd("MIGRATE");
            command.arg("127.0.0.1").arg(self.to.port()).arg(key).arg(0).arg(5_000);
            // The key may have expired in the meantime.
            let _: String = self.from.query(&command);
        }
        let id: String = self.to.query(cmd("CLUSTER").arg("MYID"));
        let others = cluster.masters.iter().filter(|it| it.port() != self.to.port());
        for server in [self.to].into_iter().chain(others) {
            let () = server.query(self.command("SETSLOT").arg("NODE").arg(&id));
        }
    }
}

fn slot_of(redis: &Redis, key: &str) -> u64 {
    redis.query(cmd("CLUSTER").arg("KEYSLOT").arg(key))
}

/// Starts a node with a Redis timeout long enough for a busy host.
async fn start_node(cluster: &RedisCluster) -> Server {
    let options = Options::default().env("REDIS_URL", &cluster.url());
    options.env("REDIS_TIMEOUT_MS", "5000").start().await
}

async fn assert_no_outage(server: &Server) {
    assert_eq!(Http::get(server, "/ready").send().await.status, 200);
    assert_eq!(server.log().count("Redis is unreachable"), 0);
}

#[tokio::test]
async fn half_migrated_slot_does_not_mark_redis_unreachable() {
    let cluster = RedisCluster::start().await;
    let server = start_node(&cluster).await;
    let waiting = TestPlayer::new(&server, 0).await;
    waiting.join().await;
    wait_for_mirror(&cluster, &[&waiting], &[]).await;
    waiting.client.ok("cancelMatchmaking", &[]).await;
    wait_for_mirror(&cluster, &[], &[]).await;

    // The queue's set is empty and so does not exist, but its fence does. Neither server accepts a command on both
    // keys.
    let from = cluster.master_for(QUEUE);
    let to = cluster
        .masters
        .iter()
        .find(|it| it.port() != from.port())
        .expect("there are three masters");
    let moving = SlotMigration { slot: slot_of(from, QUEUE), from, to };
    moving.start();
    waiting.join().await;
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(3) {
        wait_for_status(&server, "healthy").await;
        sleep(Duration::from_millis(20)).await;
    }
    assert_no_outage(&server).await;
    moving.finish(&cluster);
    wait_for_mirror(&cluster, &[&waiting], &[]).await;
    assert_no_outage(&server).await;
}

#[tokio::test]
async fn new_server_receives_writes_during_its_first_migration() {
    let mut cluster = RedisCluster::start().await;
    let server = start_node(&cluster).await;
    let waiting = TestPlayer::new(&server, 0).await;
    wait_for_mirror(&cluster, &[], &[]).await;
    cluster.grow().await;
    let key = format!("arcadia:matchmaking:player:{}", waiting.id);
    let moving = SlotMigration {
        slot: slot_of(cluster.master_for(&key), &key),
        from: cluster.master_for(&key),
        to: &cluster.masters[3],
    };
    moving.start();
    waiting.join().await;
    let keys = || async { moving.to.query::<u64>(&moving.command("COUNTKEYSINSLOT")) };
    eventually("the ticket on the new server", keys, |keys| *keys > 0).await;
    moving.finish(&cluster);
    wait_for_mirror(&cluster, &[&waiting], &[]).await;
    assert_no_outage(&server).await;
}

#[tokio::test]
async fn mirror_is_complete_after_slots_move_to_new_server() {
    let mut cluster = RedisCluster::start().await;
    let server = start_node(&cluster).await;
    let battle = TestBattle::started(&server).await;
    let players = futures::future::join_all((0..8).map(|_| TestPlayer::new(&server, 2))).await;
    wait_for_mirror(&cluster, &[], &[(&battle, "active")]).await;
    cluster.grow().await;

    let cluster = Arc::new(cluster);
    let shared = cluster.clone();
    let moving = tokio::task::spawn_blocking(move || {
        let to = &shared.masters[3];
        let mut count = 0;
        for from in &shared.masters[..3] {
            let keys: Vec<String> = from.query(cmd("KEYS").arg("*"));
            let slots: BTreeSet<u64> = keys.iter().map(|key| slot_of(from, key)).collect();
            for slot in slots {
                let moving = SlotMigration { slot, from, to };
                moving.start();
                std::thread::sleep(Duration::from_millis(30));
                moving.finish(&shared);
                count += 1;
            }
        }
        count
    });
    battle.attack_once(-1).await;
    while !moving.is_finished() {
        // Two queued players would be matched immediately, so they queue one at a time.
        for player in &players {
            player.join().await;
            player.client.ok("cancelMatchmaking", &[]).await;
        }
    }
    let moved = moving.await.expect("all slots have moved");
    assert!(moved > 10, "{moved}");
    players[0].join().await;
    let seen = wait_for_mirror(&*cluster, &[&players[0]], &[(&battle, "active")]).await;
    assert_eq!(seen.connections.len(), players.len() + 2);
    assert_no_outage(&server).await;
    wait_for_status(&server, "healthy").await;
}
