//! Read freshness, and waiting until all nodes have applied an entry.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use serverv2_machine::NodeGone;

use crate::common::{config, create, start};
use crate::peers::{TestCluster, create_with_retry, eventually};

const MAX_STALENESS: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread")]
async fn single_node_is_fresh() {
    let dir = tempfile::tempdir().unwrap();
    let (node, _feed) = start(&config(dir.path())).await;
    eventually("a fresh state", || node.staleness().filter(|age| *age < MAX_STALENESS)).await;
    let index = node.propose(create(1), None).await.unwrap().index;
    assert!(
        node.applied_everywhere(index, Duration::ZERO).await,
        "there are no other nodes to wait for"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn node_goes_stale_without_a_majority_and_recovers_with_one() {
    let mut cluster = TestCluster::started().await;
    for at in 0..3 {
        eventually("a fresh state", || {
            cluster.node(at).staleness().filter(|age| *age < MAX_STALENESS)
        })
        .await;
    }
    let leader = cluster.leader().await;
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill(leader);
    cluster.kill(other);
    eventually("a stale state", || {
        cluster.node(follower).staleness().filter(|age| *age > MAX_STALENESS)
    })
    .await;
    cluster.start_all([leader, other]).await;
    eventually("a fresh state", || {
        cluster.node(follower).staleness().filter(|age| *age < MAX_STALENESS)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_has_left_is_never_fresh() {
    let cluster = TestCluster::started().await;
    let leaving = (cluster.leader().await + 1) % 3;
    eventually("a fresh state", || cluster.node(leaving).staleness()).await;
    assert!(cluster.node(leaving).leave(0, Duration::from_secs(10)).await);
    assert_eq!(cluster.node(leaving).staleness(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_without_followers_goes_stale() {
    let mut cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    // Wait until it is fresh first: staleness is undefined before that.
    let fresh = || cluster.node(leader).staleness().filter(|age| *age < MAX_STALENESS);
    eventually("a fresh state", fresh).await;
    cluster.kill((leader + 1) % 3);
    cluster.kill((leader + 2) % 3);
    eventually("a stale state", || {
        cluster.node(leader).staleness().filter(|age| *age > MAX_STALENESS)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn applied_everywhere_waits_for_all_live_nodes() {
    let mut cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    for proposer in 0..3 {
        create_with_retry(cluster.node(proposer), proposer as u8).await;
        let index = cluster.node(proposer).read(|_, _| ()).index;
        assert!(cluster.node(proposer).applied_everywhere(index, Duration::from_secs(10)).await);
        for node in 0..3 {
            assert!(cluster.node(node).read(|_, _| ()).index >= index);
        }
    }
    // A node that is down but not yet marked dead cannot confirm the entry.
    let gone = (leader + 1) % 3;
    let port = cluster.ports()[gone];
    cluster.kill(gone);
    cluster.wait_until_stopped(gone).await;
    cluster.configs[gone].peer_listener = None;
    let refuses = || TcpStream::connect(("127.0.0.1", port)).is_err().then_some(());
    eventually("its port to refuse connections", refuses).await;
    let index = cluster.node(leader).propose(create(9), None).await.unwrap().index;
    // A refused connection does not prove that the node has stopped serving stale state, so the wait times out.
    let (timeout, started_at) = (Duration::from_millis(500), Instant::now());
    assert!(!cluster.node(leader).applied_everywhere(index, timeout).await);
    assert!(started_at.elapsed() >= timeout, "{:?}", started_at.elapsed());
    // A node that is marked dead need not confirm.
    eventually("the node to be marked dead", || {
        let live =
            cluster.node(leader).read(|machine, _| machine.nodes().filter(|it| it.live).count());
        (live.value == 2).then_some(())
    })
    .await;
    assert!(cluster.node(leader).applied_everywhere(index, Duration::from_secs(10)).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_was_just_marked_dead_is_waited_for_until_it_is_stale() {
    let mut cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    let at = (leader + 1) % 3;
    let (node, incarnation) = (cluster.node(at).node(), cluster.node(at).incarnation());
    // The leader cannot tell a stopped node from a paused one, whose last read may still be fresh.
    let stopped_at = Instant::now();
    cluster.kill(at);
    cluster.wait_until_stopped(at).await;
    let gone = NodeGone { node, incarnation, grace_ms: 0 };
    let index = cluster.node(leader).propose(gone, None).await.unwrap().index;
    assert!(cluster.node(leader).applied_everywhere(index, Duration::from_secs(10)).await);
    assert!(stopped_at.elapsed() >= MAX_STALENESS, "{:?}", stopped_at.elapsed());
}
