//! Nodes in different regions, where a round trip takes longer than several single-site heartbeat intervals.

use std::ops::Range;
use std::time::Duration;

use serverv2_machine::NodeId;

use crate::common::DEADLINE;
use crate::links::Links;
use crate::peers::{TestCluster, create_with_retry, eventually};

/// One-way latency in milliseconds, for a round-trip time of about 150 ms.
const LATENCY_MS: Range<u64> = 60..90;
const MAX_STALENESS: Duration = Duration::from_secs(1);

async fn distant_cluster(latency_ms: Range<u64>) -> (TestCluster, Links) {
    let mut cluster = TestCluster::prepare();
    let links = Links::to(&cluster.ports()).await;
    links.set_latency(latency_ms);
    for (at, config) in cluster.configs.iter_mut().enumerate() {
        config.peers =
            (0..3).map(|to| (NodeId(to as u64 + 1), links.address(at, to).to_owned())).collect();
    }
    cluster.start_all([0, 1, 2]).await;
    (cluster, links)
}

#[tokio::test(flavor = "multi_thread")]
async fn distant_cluster_keeps_its_leader_stays_fresh_and_fails_over() {
    let (mut cluster, _links) = distant_cluster(LATENCY_MS).await;
    let leader = cluster.leader().await;
    let term = cluster.node(leader).status().term;
    for round in 0..8 {
        for at in 0..3 {
            create_with_retry(cluster.node(at), round * 3 + at as u8).await;
            eventually("a fresh state", || {
                cluster.node(at).staleness().filter(|age| *age < MAX_STALENESS)
            })
            .await;
        }
    }
    assert_eq!(cluster.node(leader).status().term, term, "no election took place");
    cluster.kill(leader);
    for at in [(leader + 1) % 3, (leader + 2) % 3] {
        create_with_retry(cluster.node(at), 100 + at as u8).await;
    }
    cluster.start_all([leader]).await;
    cluster.converged().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transfer_of_the_leadership_waits_for_a_slow_election() {
    // At this distance, the election is under way when an attempt to transfer times out.
    let (cluster, _links) = distant_cluster(85..86).await;
    let leader = cluster.leader().await;
    let successor = cluster.node(leader).transfer_leadership(DEADLINE).await;
    assert!(successor.is_some_and(|it| it != NodeId(leader as u64 + 1)), "{successor:?}");
}
