//! Spectators who ask for a large view within the rate limit, and read it slowly.

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::harness::large_views::{self, GET_STATE};
use crate::harness::process::Options;
use crate::harness::{RawSocket, TestBattle, connected_guest, guest};
use crate::{MEMORY_MIB_MAX, address, confine};

const VIEW_BYTES: usize = 200_000;
/// A battle may have 200 spectators on a node. The others are those who read, and those who are just reconnecting.
const SLOW_PER_BATTLE: usize = 100;
const REQUEST_INTERVAL: Duration = Duration::from_millis(66);
/// With one packet read for so many requests, a spectator reads 1 Mbit/s.
const REQUESTS_PER_READ: usize = 24;

/// Plays battles on one node beside this many slow spectators. Panics if a player, or a spectator who reads, is
/// disconnected or refused. Returns whether the node has stayed within its memory.
pub(crate) async fn run(slow: usize, seconds: usize) -> bool {
    let server = large_views::server(Options::default(), VIEW_BYTES).await;
    let _group = confine(&server);
    let (mut battles, mut spectators) = (Vec::new(), JoinSet::new());
    for first in (0..slow).step_by(SLOW_PER_BATTLE) {
        let battle = TestBattle::started(&server).await;
        let (_, reader) = connected_guest(&server).await;
        reader.ok("joinSpectateBattle", &[json!({"battleRoomId": battle.room})]).await;
        for at in first..slow.min(first + SLOW_PER_BATTLE) {
            let (player, room) = (guest(&server).await, battle.room.clone());
            spectators.spawn(read_slowly(server.address(), player, at, room));
        }
        battles.push((battle, reader));
    }
    let (mut memory, mut slowest) = (0, Duration::ZERO);
    for _ in 0..seconds {
        sleep(Duration::from_secs(1)).await;
        let started = Instant::now();
        join_all(battles.iter().map(async |(it, _)| it.a.submit(&json!("step")).await)).await;
        slowest = slowest.max(started.elapsed());
        memory = memory.max(server.resident_kib() / 1024);
    }
    for (battle, reader) in &battles {
        battle.b.state().await;
        reader.ok("getState", &[]).await;
    }
    println!("  peak node memory: {memory} MiB; slowest move: {} ms", slowest.as_millis());
    let passed = memory <= MEMORY_MIB_MAX;
    println!("  {}", if passed { "all checks passed" } else { "FAILED: too much memory" });
    passed
}

/// Watches a battle, and returns after each disconnection.
async fn read_slowly(node: SocketAddr, player: String, at: usize, room: String) {
    let connection = async || -> Option<()> {
        let mut socket = RawSocket::try_connect(node, &player, address(200, at)).await?;
        socket.send(&large_views::watch(&room)).await;
        loop {
            for _ in 0..REQUESTS_PER_READ {
                socket.send(GET_STATE).await.then_some(())?;
                sleep(REQUEST_INTERVAL).await;
            }
            socket.next_packet().await?;
        }
    };
    loop {
        connection().await;
        sleep(Duration::from_secs(1)).await;
    }
}
