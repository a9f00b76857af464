//! Draining on shutdown: load balancers are notified, clients are disconnected gradually, and nothing waits for the
//! liveness timeout.

use futures::future::join_all;
use hyper::Method;

use crate::harness::cluster::TestCluster;
use crate::harness::light_player::PlayStyle;
use crate::harness::process::Options;
use crate::harness::roaming_players::RoamingPlayers;
use crate::harness::{Client, Http, TestBattle, connected_guest, eventually};
use crate::tokens::assert_connection_lost;

const CLIENTS: usize = 24;

fn slow_drain(options: Options) -> Options {
    options
        .env("DRAIN_NOTICE", "1")
        .env("DRAIN_PERIOD", "2")
        // The other nodes must not rely on the liveness timeout.
        .env("NODE_GONE_AFTER_MS", "600000")
        .env("DISCONNECT_GRACE_PERIOD_TTL", "0")
}

#[tokio::test]
async fn stopping_node_drains_without_ending_any_battle() {
    let mut cluster = TestCluster::start_with(|_, options| slow_drain(options)).await;
    let draining_node = cluster.leader(0).await;
    let [second, third] = [(draining_node + 1) % 3, (draining_node + 2) % 3];
    let mut battle =
        TestBattle::started_on(&cluster.nodes[draining_node], &cluster.nodes[second]).await;
    let prompt = battle.attack_once(-1).await;
    let clients: Vec<Client> =
        join_all((0..CLIENTS).map(|_| connected_guest(&cluster.nodes[draining_node])))
            .await
            .into_iter()
            .map(|(_, client)| client)
            .collect();

    let address = cluster.nodes[draining_node].address();
    let closed = || async { clients.iter().filter(|client| client.is_closed()).count() };
    let watching = async {
        let ready = || async { Http::to(address, Method::GET, "/ready").send().await };
        let draining =
            eventually("the node to be unready", ready, |ready| ready.status == 503).await;
        assert_eq!(draining.json()["state"], "draining");
        assert_eq!(closed().await, 0, "load balancers are notified first");
        let first =
            eventually("the first client to be disconnected", closed, |closed| *closed > 0).await;
        assert!(first < CLIENTS, "clients are disconnected gradually");
        let poll = "/socket.io/?EIO=4&transport=polling&playerId=x";
        let refused = Http::to(address, Method::GET, poll).send().await;
        assert_eq!(refused.status, 503, "new clients are rejected");
    };
    let (status, ()) = tokio::join!(cluster.nodes[draining_node].terminate(), watching);
    assert!(status.success());
    for client in &clients {
        assert_connection_lost(client).await;
    }

    let healthy = || async { cluster.stats(third).await["instances"]["healthy"].as_u64() };
    eventually("two healthy nodes", healthy, |healthy| *healthy == Some(2)).await;
    battle.a.reconnect(&cluster.nodes[third]).await;
    battle.a.client.resume().await;
    battle.attack_once(prompt).await;
    cluster.nodes[draining_node].restart().await;
    eventually(
        "three healthy nodes",
        || async { cluster.stats(third).await["instances"]["healthy"].as_u64() },
        |healthy| *healthy == Some(3),
    )
    .await;
}

const BATTLES: usize = 8;

#[tokio::test]
async fn rolling_restart_costs_at_most_one_reconnect_per_node() {
    let mut cluster = TestCluster::start_with(|_, options| slow_drain(options)).await;
    let style = PlayStyle { think_ms: (20, 120), animate_one_in: 6, time_out_one_in: 0 };
    let players = RoamingPlayers::start(&cluster.nodes, BATTLES, style).await;
    let ended = || async { players.ledger.ended("all_pet_fainted") };
    for index in 0..3 {
        let enough = ended().await + BATTLES as u64 / 2;
        eventually("some battles to end", ended, |ended| *ended >= enough).await;
        let before = players.connected();
        // Like a load balancer, send no new clients to a node that is not ready.
        players.addresses.set(index, None);
        assert!(cluster.nodes[index].terminate().await.success());
        cluster.nodes[index].restart().await;
        let healthy = || async { cluster.stats(index).await["instances"]["healthy"].as_u64() };
        eventually("three healthy nodes", healthy, |healthy| *healthy == Some(3)).await;
        players.addresses.set(index, Some(cluster.nodes[index].address()));
        let reconnects =
            players.connected().iter().zip(before).map(|(now, before)| now - before).max();
        assert!(
            reconnects <= Some(1),
            "restarting node {} cost a player {reconnects:?} reconnects",
            index + 1
        );
    }
    let enough = ended().await + BATTLES as u64 / 2;
    eventually("more battles to end after the restarts", ended, |ended| *ended >= enough).await;
    assert_eq!(players.ledger.ended_other_than("all_pet_fainted"), 0, "no battle ended early");
}
