//! Nodes in different regions, where a round trip takes longer than several single-site heartbeat intervals.

use std::time::Duration;

use serverv2_machine::NodeId;

use crate::links::Links;
use crate::peers::{TestCluster, create_with_retry, eventually};

/// One-way latency in milliseconds, for a round-trip time of about 150 ms.
const LATENCY_MS: std::ops::Range<u64> = 60..90;
const MAX_STALENESS: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread")]
async fn distant_cluster_keeps_its_leader_stays_fresh_and_fails_over() {
    let mut cluster = TestCluster::prepare();
    let links = Links::to(&cluster.ports()).await;
    links.set_latency(LATENCY_MS);
    for (at, config) in cluster.configs.iter_mut().enumerate() {
        config.peers =
            (0..3).map(|to| (NodeId(to as u64 + 1), links.address(at, to).to_owned())).collect();
    }
    cluster.start_all([0, 1, 2]).await;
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
