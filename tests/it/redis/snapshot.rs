//! Reads the mirror of rooms, the queue and connections as another service would, and waits for it to converge.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::redis_cluster::RedisDeployment;
use crate::harness::{TestBattle, TestPlayer, within};

/// Timeout for the mirror to converge after a change, or after Redis recovers. The target is 5 s on an idle host, which
/// the chaos tests check (I9). These tests allow four times that.
pub(super) const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// Fields of a Redis hash.
pub(super) type Fields = BTreeMap<String, String>;

/// Contents of the mirror, without fences.
#[derive(Debug, Default, PartialEq)]
pub(super) struct MirrorSnapshot {
    pub(super) rooms: BTreeMap<String, Fields>,
    pub(super) connections: BTreeMap<String, Fields>,
    pub(super) queued: BTreeMap<String, Fields>,
    pub(super) queue: BTreeSet<String>,
}

impl MirrorSnapshot {
    pub(super) fn read(redis: &impl RedisDeployment) -> Self {
        let hashes = |kind: &str| {
            let prefix = format!("arcadia:{kind}:");
            let mut found = BTreeMap::new();
            for key in redis.keys(&format!("{prefix}*")) {
                let mut fields: Fields = redis.run_for_key(&key, redis::cmd("HGETALL").arg(&key));
                fields.remove("fence");
                if !fields.is_empty() {
                    found.insert(key[prefix.len()..].to_owned(), fields);
                }
            }
            found
        };
        let set = "arcadia:matchmaking:queue";
        Self {
            rooms: hashes("room"),
            connections: hashes("player:connections"),
            queued: hashes("matchmaking:player"),
            queue: redis.run_for_key(set, redis::cmd("SMEMBERS").arg(set)),
        }
    }

    /// Whether the mirror shows exactly these queued players and these rooms with their statuses, with all their
    /// players connected.
    pub(super) fn shows(&self, waiting: &[&TestPlayer], battles: &[(&TestBattle, &str)]) -> bool {
        let ids = |players: &[&TestPlayer]| -> BTreeSet<String> {
            players.iter().map(|player| player.id.clone()).collect()
        };
        let queued: BTreeSet<String> = self.queued.keys().cloned().collect();
        let rooms: BTreeMap<String, &str> =
            battles.iter().map(|(battle, status)| (battle.room.clone(), *status)).collect();
        let mirrored: BTreeMap<String, &str> =
            self.rooms.iter().map(|(id, room)| (id.clone(), room["status"].as_str())).collect();
        let mut players = ids(waiting);
        players.extend(
            battles.iter().flat_map(|(battle, _)| [battle.a.id.clone(), battle.b.id.clone()]),
        );
        let connected =
            self.connections.iter().filter(|(_, mirrored)| mirrored["status"] == "connected");
        queued == ids(waiting)
            && self.queue == queued
            && rooms == mirrored
            && players.is_subset(&connected.map(|(id, _)| id.clone()).collect())
    }
}

/// Waits until the mirror shows this state.
pub(super) async fn wait_for_mirror(
    redis: &impl RedisDeployment,
    waiting: &[&TestPlayer],
    battles: &[(&TestBattle, &str)],
) -> MirrorSnapshot {
    let seen = || async { MirrorSnapshot::read(redis) };
    let shows = |seen: &MirrorSnapshot| seen.shows(waiting, battles);
    within(CONVERGENCE_TIMEOUT, Instant::now(), "the expected mirror state", seen, shows).await
}
