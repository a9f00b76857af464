//! Checks that Redis has the complete state: the mirror, logins, revoked tokens and the registry.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use serde_json::Value;

use super::load::PausedBattle;
use crate::harness::redis::Redis;
use crate::harness::{Server, TestPlayer};
use crate::metrics::scrape;
use crate::redis::blacklist::revoked;
use crate::redis::redis_cluster::RedisDeployment;
use crate::redis::registry::{instance, instances};
use crate::redis::snapshot::{Fields, MirrorSnapshot};

/// The expected state, as the clients know it.
pub(super) struct ExpectedState<'a> {
    /// Nodes, whose mirror metrics are reported if something is missing.
    pub(super) nodes: &'a [Server],
    /// The only player in the queue.
    pub(super) waiting: &'a TestPlayer,
    /// All battles in progress. All other players have disconnected.
    pub(super) paused: Vec<PausedBattle>,
    /// Players who are logged in.
    pub(super) logged_in: Vec<String>,
    /// Revoked tokens, with their player ids.
    pub(super) revoked: Vec<(String, String)>,
    /// Earliest acceptable heartbeat of an instance, in wall-clock milliseconds.
    pub(super) since_ms: u64,
}

impl ExpectedState<'_> {
    /// Returns the differences between Redis and the expected state.
    pub(super) async fn missing(&self, redis: &Redis) -> Vec<String> {
        let state = self.waiting.client.ok("getServerState", &[]).await;
        let rooms = state["rooms"].as_u64().expect("a count") as usize;
        let seen = MirrorSnapshot::read(redis);
        let mut missing = Vec::new();
        let mut check = |holds: bool, what: String| {
            if !holds {
                missing.push(what);
            }
        };
        let queued: BTreeSet<String> = seen.queued.keys().cloned().collect();
        let waiting = BTreeSet::from([self.waiting.id.clone()]);
        check(seen.queue == waiting && queued == waiting, format!("queue {:?}", seen.queue));
        check(seen.rooms.len() == rooms, format!("{} of {rooms} rooms", seen.rooms.len()));
        for (id, room) in &seen.rooms {
            let paused = self.paused.iter().find(|paused| paused.room == *id);
            let actual = (room.get("status").map(String::as_str), turn(room));
            let status = paused.map_or(Some("ended"), |_| Some("active"));
            // The final state of an ended battle is only mirrored on a best-effort basis.
            let turn = paused.map_or(actual.1, |paused| Some(paused.turn));
            check(
                actual == (status, turn),
                format!("room {id}: {actual:?}, not {status:?} {turn:?}"),
            );
        }
        for paused in &self.paused {
            let exists = seen.rooms.contains_key(&paused.room);
            check(exists, format!("no room {}", paused.room));
        }
        let players = self.paused.iter().flat_map(|paused| paused.players.clone());
        let waiting_socket = (self.waiting.id.clone(), self.waiting.client.socket_id());
        let sockets: BTreeMap<String, String> = players.chain([waiting_socket]).collect();
        let actual = seen.connections.iter();
        let actual: BTreeMap<String, String> =
            actual.map(|(id, fields)| (id.clone(), fields["socketId"].clone())).collect();
        check(actual == sockets, format!("sockets {actual:?}, not {sockets:?}"));

        for player in &self.logged_in {
            check(logins(redis, player) > 0, format!("no login for {player}"));
        }
        for (token, player) in &self.revoked {
            check(!revoked(redis, token).is_empty(), format!("no revocation for {player}"));
            check(logins(redis, player) == 0, format!("a login for {player}, who has logged out"));
        }
        let all = instances(redis);
        check(all == ["node-1", "node-2", "node-3"], format!("instances {all:?}"));
        for id in all {
            let actual = instance(redis, &id);
            let heartbeat_ms = actual
                .get("lastHeartbeat")
                .and_then(|heartbeat_ms| heartbeat_ms.parse().ok())
                .unwrap_or(0_u64);
            let healthy = actual.get("status").is_some_and(|status| status == "healthy");
            check(healthy && heartbeat_ms >= self.since_ms, format!("{id}: {actual:?}"));
        }
        if !missing.is_empty() {
            let actual = self.nodes.iter().map(mirror_summary);
            missing.insert(0, join_all(actual).await.join("; "));
        }
        missing
    }
}

/// Summarises a node's mirror and Redis metrics.
async fn mirror_summary(node: &Server) -> String {
    let page = scrape(node).await;
    let sum = |name: &str| page.sum(&format!("serverv2_{name}"), &[]);
    let [leads, term, writes] = ["raft_is_leader", "raft_term", "mirror_is_writer"].map(sum);
    let [lag, rewrites, unreachable] =
        ["mirror_lag_seconds", "mirror_projections_total", "redis_away"].map(sum);
    format!(
        "leader {leads} term {term} writer {writes} lag {lag} full rewrites {rewrites} unreachable {unreachable}"
    )
}

fn turn(room: &Fields) -> Option<u64> {
    let state: Value = serde_json::from_str(room.get("battleState")?).ok()?;
    state["currentTurn"].as_u64()
}

/// Returns the number of a player's logins in Redis.
fn logins(redis: &Redis, player: &str) -> usize {
    let keys = redis.keys(&format!("arcadia:session:{player}*"));
    let fields = |key: &String| redis.query::<Fields>(redis::cmd("HGETALL").arg(key));
    keys.iter().map(fields).filter(|fields| fields.len() > 1).count()
}
