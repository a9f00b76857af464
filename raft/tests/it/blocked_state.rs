//! Consensus while the replicated state is locked, as it is during a slow read from disk.

use std::sync::{Arc, Barrier};
use std::thread;
use std::time::Duration;

use futures::future::join_all;
use serverv2_raft::Cluster;

use crate::peers::{TestCluster, create_with_retry};

#[tokio::test(flavor = "multi_thread")]
async fn locked_state_causes_no_election() {
    let cluster = TestCluster::started().await;
    let leader = cluster.node(cluster.leader().await);
    let term = leader.status().term;
    let locked_for = Duration::from_millis(2 * cluster.configs[0].election_max_ms);
    let locked = Arc::new(Barrier::new(2));
    let reading = thread::spawn({
        let (node, locked) = (Cluster::clone(leader), Arc::clone(&locked));
        move || {
            node.read(|_, _| {
                locked.wait();
                thread::sleep(locked_for);
            })
        }
    });
    locked.wait();
    // The applier waits for the reader, and every later reader waits for the applier.
    join_all((0..3).map(|number| create_with_retry(leader, number))).await;
    reading.join().unwrap();
    assert_eq!([0, 1, 2].map(|at| cluster.node(at).status().term), [term; 3]);
}
