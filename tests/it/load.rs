//! Tests of behaviour under load: many sockets, floods, slow readers and full queues must affect only the clients that
//! cause them. These tests check what must hold at any speed; benchmarks are in `tests/bench/load.rs`.

mod busy;
mod floods;
mod gaps;
mod slow_readers;
mod slow_workers;

use std::net::Ipv4Addr;
use std::sync::Arc;

use futures::future::join_all;
use tokio::task::JoinHandle;

use crate::harness::cluster::TestCluster;
use crate::harness::light_player::{Disconnected, LightPlayer, PlayStats, PlayStyle};
use crate::harness::process::Options;
use crate::harness::{RawSocket, Server, connected_guest, cpu_permit, guest, raise_open_files};
use crate::metrics::scrape;

/// Fast players who stay below the socket event rate limit.
const QUICK: PlayStyle = PlayStyle { think_ms: (100, 200), animate_one_in: 8, time_out_one_in: 0 };

/// Starts three nodes with long election timeouts, because they share the host's cores with clients, floods and
/// possibly other tests. An election then means that a node stalled for a second.
async fn start_cluster_with_long_election_timeout() -> TestCluster {
    let configure = |_, options: Options| {
        options.env("RAFT_ELECTION_MIN_MS", "1000").env("RAFT_ELECTION_MAX_MS", "2000")
    };
    TestCluster::start_with(configure).await
}

/// Running battles with two players each, spread over the nodes.
struct Battles {
    players: Vec<JoinHandle<Result<(), Disconnected>>>,
    stats: Arc<PlayStats>,
}

impl Battles {
    async fn start(cluster: &TestCluster, count: usize) -> Self {
        let stats = Arc::<PlayStats>::default();
        let connecting = (0..2 * count).map(|index| async move {
            let node = &cluster.nodes[index % cluster.nodes.len()];
            LightPlayer::connect(node, &guest(node).await, Ipv4Addr::LOCALHOST).await
        });
        let players = join_all(connecting).await.into_iter().enumerate();
        let players = players.map(|(team, mut player)| {
            let stats = stats.clone();
            tokio::spawn(async move { player.play_one_battle(team, QUICK, &stats).await })
        });
        Self { players: players.collect(), stats }
    }

    /// Returns whether any player is still playing.
    fn are_running(&self) -> bool {
        self.players.iter().any(|player| !player.is_finished())
    }

    /// Waits for all battles to end, and asserts that each was played to completion.
    async fn assert_all_complete(self) {
        let players = self.players.len() as u64;
        for player in join_all(self.players).await {
            player.expect("no player times out").expect("no player is disconnected");
        }
        let ends = self.stats.ends.lock().clone();
        assert_eq!(self.stats.ended("all_pet_fainted"), players, "ends: {ends:?}");
        let rejections = self.stats.rejections.lock().clone();
        assert!(rejections.is_empty(), "a well-behaved player was rejected: {rejections:?}");
    }
}

#[tokio::test]
async fn hundreds_of_idle_sockets_cause_no_election_or_disconnect() {
    let _permit = cpu_permit().await;
    raise_open_files();
    let cluster = start_cluster_with_long_election_timeout().await;
    let terms = cluster.terms().await;
    let node = &cluster.nodes[cluster.leader(0).await];
    let dialing = (0..400).map(|_| async {
        LightPlayer::connect(node, &guest(node).await, Ipv4Addr::LOCALHOST).await
    });
    let idle = join_all(dialing).await.into_iter();
    let idle: Vec<_> = idle.map(|socket| tokio::spawn(socket.idle())).collect();
    Battles::start(&cluster, 30).await.assert_all_complete().await;
    assert_eq!(
        idle.iter().filter(|socket| socket.is_finished()).count(),
        0,
        "idle sockets were disconnected"
    );
    assert_eq!(cluster.terms().await, terms, "an election occurred");
}

#[tokio::test]
async fn low_soft_open_file_limit_is_raised() {
    raise_open_files();
    let server = Options::default().open_files(128).start().await;
    assert_ne!(server.open_files_max(), "128", "the limit must be raised to the hard limit");
    let dialing =
        (0..200).map(|_| async { RawSocket::connect(&server, &guest(&server).await).await });
    let sockets = join_all(dialing).await;
    assert_serves_new_client(&server).await;
    drop(sockets);
}

#[tokio::test]
async fn low_hard_open_file_limit_lowers_default_and_warns_if_overridden() {
    const WARNING: &str = "CONNECTIONS_MAX needs more open files than the system allows";
    let low = || Options::default().open_files_at_most(1_000);
    let max = async |server: &Server| scrape(server).await.sum("serverv2_connections_max", &[]);

    let server = low().start().await;
    server.wait_for_log("connections=376").await;
    assert_eq!((max(&server).await, server.has_logged(WARNING)), (376.0, false));
    let server = low().env("CONNECTIONS_MAX", "2000").start().await;
    server.wait_for_log(WARNING).await;
    assert_eq!(max(&server).await, 2_000.0);
}

/// Asserts that the node accepts and serves another client.
async fn assert_serves_new_client(server: &Server) {
    let (_, client) = connected_guest(server).await;
    client.settle().await;
}
