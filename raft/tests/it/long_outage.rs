//! Catch-up of a node that missed 100,000 proposals, more than the Raft log retains.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serverv2_machine::RenamePlayer;
use serverv2_raft::Cluster;

use crate::common::player_id;
use crate::peers::{TestCluster, create_with_retry, eventually};

const PROPOSALS: u64 = 100_000;
/// Low enough that the proposals produce far more entries than are retained.
const CALLERS: u64 = 24;
const SNAPSHOT_ENTRIES: u64 = 500;
const KEEP_ENTRIES: u64 = 1_000;
const PLAYERS: u8 = 200;

#[tokio::test(flavor = "multi_thread")]
async fn node_that_missed_100k_proposals_catches_up_while_others_serve() {
    let mut cluster = TestCluster::prepare();
    for config in &mut cluster.configs {
        config.snapshot_entries = SNAPSHOT_ENTRIES;
        config.keep_entries = KEEP_ENTRIES;
    }
    cluster.start_all([0, 1, 2]).await;
    let leader = cluster.leader().await;
    for number in 0..PLAYERS {
        create_with_retry(cluster.node(leader), number).await;
    }
    let lagging = (leader + 1) % 3;
    cluster.kill(lagging);
    let missed_from = cluster.node(leader).status().applied;
    rename(cluster.node(leader), 0..PROPOSALS).await;
    let status = cluster.node(leader).status();
    assert!(
        status.purged > missed_from + KEEP_ENTRIES,
        "the missed entries must be purged: {status:?}"
    );

    let serving = cluster.node(leader).clone();
    let caught_up = Arc::<AtomicU64>::default();
    let served = tokio::spawn({
        let caught_up = caught_up.clone();
        async move {
            let mut number = PROPOSALS;
            while caught_up.load(Ordering::Acquire) == 0 {
                rename(&serving, number..number + 1).await;
                number += 1;
            }
            number - PROPOSALS
        }
    });
    cluster.start_all([lagging]).await;
    eventually("the node to catch up", || {
        (cluster.node(lagging).status().applied >= status.applied).then_some(())
    })
    .await;
    caught_up.store(1, Ordering::Release);
    assert!(served.await.unwrap() > 0, "the other nodes kept serving without errors");
    assert!(cluster.node(lagging).status().snapshot > missed_from, "it caught up from a snapshot");
    cluster.converged().await;
}

/// Renames players from concurrent callers. Every proposal must succeed.
async fn rename(node: &Cluster, numbers: std::ops::Range<u64>) {
    let next = Arc::new(AtomicU64::new(numbers.start));
    let callers = (0..CALLERS.min(numbers.end - numbers.start)).map(|_| {
        let (node, next, end) = (node.clone(), next.clone(), numbers.end);
        tokio::spawn(async move {
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= end {
                    return;
                }
                let player = player_id((number % u64::from(PLAYERS)) as u8);
                let name = format!("name {number}").into();
                node.propose(RenamePlayer { player, name }, None).await.unwrap();
            }
        })
    });
    for caller in callers.collect::<Vec<_>>() {
        caller.await.unwrap();
    }
}
