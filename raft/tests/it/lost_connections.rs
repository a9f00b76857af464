//! Connections that are silently dropped, as when a firewall loses their state. Pending requests must be retried.

use std::sync::mpsc;
use std::time::Duration;

use serverv2_machine::NodeId;
use tokio::time::timeout;

use crate::common::DEADLINE;
use crate::interrupted_snapshot::create_players;
use crate::links::Links;
use crate::peers::{TestCluster, create_with_retry, eventually};

/// Number of accounts for a snapshot of more than two chunks, and the bytes transferred by the middle of the third.
const PLAYERS: u32 = 4_000;
const MIDDLE_BYTES: usize = 600_000;
const ENTRIES: u64 = 100;

async fn start_with_proxied_links(
    change: impl Fn(&mut serverv2_raft::NodeConfig),
) -> (TestCluster, Links) {
    let mut cluster = TestCluster::prepare();
    let links = Links::to(&cluster.ports()).await;
    for (at, config) in cluster.configs.iter_mut().enumerate() {
        change(config);
        config.peers =
            (0..3).map(|to| (NodeId(to as u64 + 1), links.address(at, to).to_owned())).collect();
    }
    cluster.start_all([0, 1, 2]).await;
    (cluster, links)
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_recover_after_all_connections_are_lost() {
    let (cluster, links) = start_with_proxied_links(|_| ()).await;
    for round in 0..3 {
        for at in 0..3 {
            create_with_retry(cluster.node(at), round * 3 + at as u8).await;
        }
        links.blackhole_connections();
    }
    let max_staleness = Duration::from_secs(1);
    for at in 0..3 {
        create_with_retry(cluster.node(at), 100 + at as u8).await;
        eventually("a fresh state", || {
            cluster.node(at).staleness().filter(|age| *age < max_staleness)
        })
        .await;
    }
    cluster.converged().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_takes_back_a_transfer_that_no_other_voter_can_complete() {
    let (mut cluster, links) = start_with_proxied_links(|_| ()).await;
    let leader = cluster.leader().await;
    cluster.kill((leader + 1) % 3);
    links.block_calls_from((leader + 2) % 3);
    let node = cluster.node(leader);
    create_with_retry(node, 1).await;
    assert_eq!(node.transfer_leadership(Duration::from_millis(200)).await, None);
    timeout(DEADLINE, create_with_retry(node, 2)).await.expect("the leader accepts writes again");
}

#[tokio::test(flavor = "multi_thread")]
async fn relay_recovers_after_its_detour_through_the_leader_is_lost() {
    let (cluster, links) = start_with_proxied_links(|_| ()).await;
    let leader = cluster.leader().await;
    let [from, to] = [(leader + 1) % 3, (leader + 2) % 3];
    let (received_tx, received) = mpsc::channel();
    cluster.node(to).listen_to_relay(Box::new(move |_, body| _ = received_tx.send(body[0])));
    let arrives = |number: u8| {
        cluster.node(from).relay(cluster.node(to).node(), [number].into());
        received.try_iter().find(|it| *it == number)
    };
    links.between(from, to).state.send_modify(|state| state.is_partitioned = true);
    eventually("a message through the leader", || arrives(1)).await;
    links.between(from, leader).blackhole_all();
    eventually("a message through a new connection", || arrives(2)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_is_resent_promptly_after_its_connection_is_lost() {
    let (mut cluster, links) = start_with_proxied_links(|config| {
        config.snapshot_entries = ENTRIES;
        config.keep_entries = ENTRIES;
    })
    .await;
    let leader = cluster.leader().await;
    let [lagging, other_follower] = [(leader + 1) % 3, (leader + 2) % 3];
    cluster.kill(lagging);
    create_players(cluster.node(leader), PLAYERS).await;
    // A snapshot that lacks the last players may be too small to reach the limit below.
    let created = cluster.node(leader).status().last_log;
    let purge = async {
        while [leader, other_follower].iter().any(|at| cluster.node(*at).status().purged < created)
        {
            create_with_retry(cluster.node(leader), 1).await;
        }
    };
    timeout(DEADLINE, purge).await.expect("the logs are purged");

    links.hold_after(MIDDLE_BYTES, lagging);
    let starting = cluster.spawn_start(lagging);
    links.held(1).await;
    links.blackhole_connections();
    links.heal();
    let node =
        timeout(DEADLINE, starting).await.expect("another snapshot arrives in time").unwrap();
    cluster.set_started(lagging, node);
    cluster.converged().await;
}
