//! Resharding a Redis Cluster while the mirror is being written. Slots are migrated in the same steps as by
//! `redis-cli`, but only those that have keys.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use redis::{Cmd, cmd};
use tokio::time::{Instant, sleep};

use super::connection::until as until_it_is;
use super::seen::until;
use crate::harness::process::Options;
use crate::harness::redis::{Redis, ThreeMasters};
use crate::harness::{Duel, Fighter, Http, Server, eventually};

const QUEUE: &str = "arcadia:matchmaking:queue";

/// A slot migration.
struct Move<'a> {
    slot: u64,
    from: &'a Redis,
    to: &'a Redis,
}

impl Move<'_> {
    fn about(&self, what: &str) -> Cmd {
        let mut command = cmd("CLUSTER");
        command.arg(what).arg(self.slot);
        command
    }

    /// Starts the migration. From now on, a key may be on either server.
    fn begin(&self) {
        let id = |redis: &Redis| redis.ask::<String>(cmd("CLUSTER").arg("MYID"));
        let () = self.to.ask(self.about("SETSLOT").arg("IMPORTING").arg(id(self.from)));
        let () = self.from.ask(self.about("SETSLOT").arg("MIGRATING").arg(id(self.to)));
    }

    /// Migrates the keys one by one, and announces the slot's new owner to all servers.
    fn end(&self, cluster: &ThreeMasters) {
        while let [key, ..] =
            &self.from.ask::<Vec<String>>(self.about("GETKEYSINSLOT").arg(1_000))[..]
        {
            let mut command = cmd("MIGRATE");
            command.arg("127.0.0.1").arg(self.to.port()).arg(key).arg(0).arg(5_000);
            // The key may have expired in the meantime.
            let _: String = self.from.ask(&command);
        }
        let id: String = self.to.ask(cmd("CLUSTER").arg("MYID"));
        let others = cluster.masters.iter().filter(|it| it.port() != self.to.port());
        for server in [self.to].into_iter().chain(others) {
            let () = server.ask(self.about("SETSLOT").arg("NODE").arg(&id));
        }
    }
}

fn slot_of(redis: &Redis, key: &str) -> u64 {
    redis.ask(cmd("CLUSTER").arg("KEYSLOT").arg(key))
}

/// Starts a node with a Redis timeout long enough for a busy host.
async fn beside(cluster: &ThreeMasters) -> Server {
    let options = Options::default().env("REDIS_URL", &cluster.url());
    options.env("REDIS_TIMEOUT_MS", "1000").start().await
}

async fn goes_on(server: &Server) {
    assert_eq!(Http::get(server, "/ready").send().await.status, 200);
    assert_eq!(server.log().count("Redis is unreachable"), 0);
}

#[tokio::test]
async fn a_slot_that_stays_half_moved_makes_no_redis_away() {
    let cluster = ThreeMasters::start().await;
    let server = beside(&cluster).await;
    let waiting = Fighter::new(&server, 0).await;
    waiting.join().await;
    until(&cluster, &[&waiting], &[]).await;
    waiting.client.ok("cancelMatchmaking", &[]).await;
    until(&cluster, &[], &[]).await;

    // The queue's set is empty and so does not exist, but its fence does. Neither server accepts a command on both
    // keys.
    let from = cluster.of(QUEUE);
    let to = cluster.masters.iter().find(|it| it.port() != from.port()).expect("there are three masters");
    let moving = Move { slot: slot_of(from, QUEUE), from, to };
    moving.begin();
    waiting.join().await;
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(3) {
        until_it_is(&server, "healthy").await;
        sleep(Duration::from_millis(20)).await;
    }
    goes_on(&server).await;
    moving.end(&cluster);
    until(&cluster, &[&waiting], &[]).await;
    goes_on(&server).await;
}

#[tokio::test]
async fn a_server_that_is_given_its_first_slot_is_written_to_before_it_has_all_of_it() {
    let mut cluster = ThreeMasters::start().await;
    let server = beside(&cluster).await;
    let waiting = Fighter::new(&server, 0).await;
    until(&cluster, &[], &[]).await;
    cluster.grow().await;
    let key = format!("arcadia:matchmaking:player:{}", waiting.id);
    let moving = Move {
        slot: slot_of(cluster.of(&key), &key),
        from: cluster.of(&key),
        to: &cluster.masters[3],
    };
    moving.begin();
    waiting.join().await;
    let keys = || async { moving.to.ask::<u64>(&moving.about("COUNTKEYSINSLOT")) };
    eventually("the ticket on the new server", keys, |keys| *keys > 0).await;
    moving.end(&cluster);
    until(&cluster, &[&waiting], &[]).await;
    goes_on(&server).await;
}

#[tokio::test]
async fn the_mirror_is_whole_when_its_slots_have_moved_to_a_new_server_meanwhile() {
    let mut cluster = ThreeMasters::start().await;
    let server = beside(&cluster).await;
    let duel = Duel::started(&server).await;
    let players = futures::future::join_all((0..8).map(|_| Fighter::new(&server, 2))).await;
    until(&cluster, &[], &[(&duel, "active")]).await;
    cluster.grow().await;

    let cluster = Arc::new(cluster);
    let moves = cluster.clone();
    let moving = tokio::task::spawn_blocking(move || {
        let to = &moves.masters[3];
        let mut count = 0;
        for from in &moves.masters[..3] {
            let keys: Vec<String> = from.ask(cmd("KEYS").arg("*"));
            let slots: BTreeSet<u64> = keys.iter().map(|key| slot_of(from, key)).collect();
            for slot in slots {
                let moving = Move { slot, from, to };
                moving.begin();
                std::thread::sleep(Duration::from_millis(30));
                moving.end(&moves);
                count += 1;
            }
        }
        count
    });
    duel.attack_once(-1).await;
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
    let seen = until(&*cluster, &[&players[0]], &[(&duel, "active")]).await;
    assert_eq!(seen.connections.len(), players.len() + 2);
    goes_on(&server).await;
    until_it_is(&server, "healthy").await;
}
