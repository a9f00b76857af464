//! An interrupted snapshot transfer is restarted, and the partial data is discarded.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use serverv2_machine::{CreatePlayer, NanoId, NodeId, PlayerId};
use serverv2_raft::Cluster;
use tokio::time::timeout;

use crate::common::DEADLINE;
use crate::links::Links;
use crate::peers::{TestCluster, eventually};

/// Number of accounts. With maximum-length names they fill four snapshot chunks.
const PLAYERS: u32 = 4_000;
/// Bytes transferred by the middle of the third chunk.
const MIDDLE_BYTES: usize = 600_000;
/// Low enough that the accounts produce far more entries than are retained.
const CALLERS: u32 = 8;
const ENTRIES: u64 = 100;

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_snapshot_is_resent_and_yields_the_same_state() {
    let mut cluster = TestCluster::prepare();
    let links = Links::to(&cluster.ports()).await;
    for (at, config) in cluster.configs.iter_mut().enumerate() {
        config.snapshot_entries = ENTRIES;
        config.keep_entries = ENTRIES;
        config.peers =
            (0..3).map(|to| (NodeId(to as u64 + 1), links.address(at, to).to_owned())).collect();
    }
    cluster.start_all([0, 1, 2]).await;
    let leader = cluster.leader().await;
    let [lagging, other_follower] = [(leader + 1) % 3, (leader + 2) % 3];
    cluster.kill(lagging);
    let missed_from = cluster.node(leader).status().last_log;
    create_players(cluster.node(leader), PLAYERS).await;
    // Wait until the newest snapshot has nearly all accounts. A leader delays a new snapshot while it tries to send an
    // older one, which could be smaller than `MIDDLE_BYTES`.
    let is_purged = |at: usize| {
        let status = cluster.node(at).status();
        status.purged > missed_from && status.snapshot + ENTRIES > status.last_log
    };
    eventually("the logs to be purged", || {
        (is_purged(leader) && is_purged(other_follower)).then_some(())
    })
    .await;

    links.hold_after(MIDDLE_BYTES, lagging);
    let starting = cluster.spawn_start(lagging);
    for times in [1, 2] {
        links.held(times).await;
        links.break_held();
    }
    assert!(!starting.is_finished(), "a partial snapshot must not be installed");
    links.heal();
    let node =
        timeout(DEADLINE, starting).await.expect("a complete snapshot arrives in time").unwrap();
    cluster.set_started(lagging, node);
    cluster.converged().await;
    assert!(cluster.node(lagging).status().snapshot > missed_from, "it caught up from a snapshot");
    // The received snapshot is durable.
    cluster.kill(lagging);
    cluster.start_all([lagging]).await;
    cluster.converged().await;
}

/// Creates `count` accounts. Every proposal must succeed.
pub(crate) async fn create_players(node: &Cluster, count: u32) {
    let next = Arc::<AtomicU32>::default();
    let callers = (0..CALLERS).map(|_| {
        let (node, next) = (node.clone(), next.clone());
        tokio::spawn(async move {
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= count {
                    return;
                }
                // An id uses six bits of each byte.
                let entropy =
                    std::array::from_fn(|at| number.checked_shr(6 * at as u32).unwrap_or(0) as u8);
                let player = PlayerId(NanoId::from_entropy(&entropy));
                let name = "\u{1f420}".repeat(50).into();
                node.propose(CreatePlayer { player, name }, None).await.unwrap();
            }
        })
    });
    for caller in callers.collect::<Vec<_>>() {
        caller.await.unwrap();
    }
}
