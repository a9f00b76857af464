//! Three-node cluster in one process. Each node has its own directory, threads and connections.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::{Digest, NodeId, PackRef, PlayerId, Rejection};
use serverv2_raft::{Cluster, ClusterSecret, EffectFeed, NodeConfig, NodeStatus, ProposeError};
use tempfile::TempDir;
use tokio::task::JoinHandle;

use crate::common::{DEADLINE, create, player_id, start};

pub(crate) struct TestCluster {
    dirs: Vec<TempDir>,
    pub(crate) configs: Vec<NodeConfig>,
    nodes: Vec<Option<(Cluster, EffectFeed)>>,
}

impl TestCluster {
    /// Creates three directories and binds three listeners, without starting any node.
    pub(crate) fn prepare() -> Self {
        let listeners: Vec<Arc<TcpListener>> =
            (0..3).map(|_| Arc::new(TcpListener::bind("127.0.0.1:0").unwrap())).collect();
        let peers: BTreeMap<NodeId, String> = (1..)
            .map(NodeId)
            .zip(&listeners)
            .map(|(id, listener)| (id, listener.local_addr().unwrap().to_string()))
            .collect();
        let dirs: Vec<TempDir> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
        let configs = (1..).map(NodeId).zip(&dirs).zip(&listeners);
        let configs = configs.map(|((id, dir), listener)| NodeConfig {
            packs: vec![PackRef { engine: "builtin/test".into(), digest: Digest([7; 32]) }],
            peers: peers.clone(),
            peer_listener: Some(listener.clone()),
            cluster_secret: ClusterSecret("a secret of the test".into()),
            node_gone_after_ms: 1_000,
            ..NodeConfig::new(id, dir.path().to_path_buf())
        });
        Self { configs: configs.collect(), dirs, nodes: vec![None, None, None] }
    }

    /// Returns the nodes' peer ports.
    pub(crate) fn ports(&self) -> Vec<u16> {
        let listeners = self.configs.iter().flat_map(|config| &config.peer_listener);
        listeners.map(|listener| listener.local_addr().unwrap().port()).collect()
    }

    pub(crate) async fn started() -> Self {
        let mut cluster = Self::prepare();
        cluster.start_all([0, 1, 2]).await;
        cluster
    }

    pub(crate) async fn start_all<const N: usize>(&mut self, which: [usize; N]) {
        let starting = which.map(|at| (at, self.spawn_start(at)));
        for (at, started) in starting {
            self.nodes[at] = Some(started.await.unwrap());
        }
    }

    /// Starts a node in the background. Pass the result to [`Self::set_started`].
    pub(crate) fn spawn_start(&self, at: usize) -> JoinHandle<(Cluster, EffectFeed)> {
        let config = self.configs[at].clone();
        tokio::spawn(async move { start(&config).await })
    }

    pub(crate) fn set_started(&mut self, at: usize, node: (Cluster, EffectFeed)) {
        self.nodes[at] = Some(node);
    }

    pub(crate) fn node(&self, at: usize) -> &Cluster {
        &self.nodes[at].as_ref().unwrap().0
    }

    fn running(&self) -> impl Iterator<Item = &Cluster> {
        self.nodes.iter().flatten().map(|(cluster, _)| cluster)
    }

    /// Waits until all running nodes agree on a leader, and returns its index.
    pub(crate) async fn leader(&self) -> usize {
        let agreed = eventually("an agreed leader", || {
            let leaders: BTreeSet<_> = self.running().map(|node| node.status().leader).collect();
            let [Some(leader)] = leaders.into_iter().collect::<Vec<_>>()[..] else { return None };
            let at = usize::try_from(leader.0 - 1).unwrap();
            self.nodes[at].as_ref().filter(|(node, _)| node.status().is_leader).map(|_| at)
        });
        agreed.await
    }

    /// Waits until all running nodes have the same state, and returns its digest.
    pub(crate) async fn converged(&self) -> Digest {
        eventually("all nodes to converge", || {
            let states: BTreeSet<(u64, Digest)> = self
                .running()
                .map(|node| {
                    let stamped = node.read(|machine, records| machine.digest(records));
                    (stamped.index, stamped.value)
                })
                .collect();
            (states.len() == 1).then(|| states.into_iter().next().unwrap().1)
        })
        .await
    }

    pub(crate) fn kill(&mut self, at: usize) {
        // Drop the node without a shutdown, as if it had been killed.
        self.nodes[at] = None;
    }

    /// Waits until a [killed](Self::kill) node has released its directory. Its threads exit asynchronously, and until
    /// then they can still accept and acknowledge an entry.
    pub(crate) async fn wait_until_stopped(&self, at: usize) {
        let lock = File::open(self.dirs[at].path().join("lock")).unwrap();
        eventually("the directory to be released", || lock.try_lock().ok()).await;
    }

    pub(crate) fn players(&self, at: usize) -> usize {
        self.node(at).read(|_, records| records.players().count()).value
    }
}

pub(crate) async fn eventually<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let found = async {
        loop {
            if let Some(found) = check() {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(DEADLINE, found)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}

/// Creates a player, retrying until the outcome is known. A rejection counts as success, because an earlier attempt may
/// have been applied.
pub(crate) async fn create_with_retry(node: &Cluster, number: u8) {
    loop {
        match node.propose(create(number), None).await {
            Ok(_) | Err(ProposeError::Rejected(Rejection::PlayerExists)) => return,
            // On a busy host, the node may be marked dead for a moment.
            Err(ProposeError::Busy | ProposeError::Unknown | ProposeError::Rejected(_)) => {}
            Err(error) => panic!("{error}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_forms_in_any_start_order() {
    for order in [[2, 1, 0], [0, 2, 1]] {
        let mut cluster = TestCluster::prepare();
        let mut starting = Vec::new();
        for at in order {
            starting.push((at, cluster.spawn_start(at)));
            tokio::task::yield_now().await;
        }
        for (at, started) in starting {
            cluster.set_started(at, started.await.unwrap());
        }
        cluster.leader().await;
        let members: BTreeSet<Vec<NodeId>> =
            cluster.running().map(|node| node.status().members).collect();
        assert_eq!(members, BTreeSet::from([(1..=3).map(NodeId).collect()]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn proposal_from_any_node_is_applied_once_everywhere() {
    let cluster = TestCluster::started().await;
    cluster.leader().await;
    let mut tasks = Vec::new();
    for number in 0..60_u8 {
        let node = cluster.node(usize::from(number) % 3).clone();
        tasks.push(tokio::spawn(async move {
            let committed = node.propose(create(number), None).await.unwrap();
            let seen = node.read(|_, records| records.player(player_id(number)).is_some());
            assert!(
                seen.index >= committed.index && seen.value,
                "applied locally before the reply"
            );
        }));
    }
    for task in tasks {
        task.await.unwrap();
    }
    cluster.converged().await;
    assert_eq!([0, 1, 2].map(|at| cluster.players(at)), [60; 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn linearizable_read_on_a_follower_sees_acknowledged_writes() {
    let cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    for number in 0..20_u8 {
        let writer = usize::from(number) % 3;
        cluster.node(writer).propose(create(number), None).await.unwrap();
        let reader = (leader + 1 + usize::from(number) % 2) % 3;
        let seen = cluster
            .node(reader)
            .read_linearizable(|_, records| records.player(player_id(number)).is_some());
        assert!(seen.await.unwrap().value, "player {number} on node {}", reader + 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn killing_the_leader_loses_and_duplicates_nothing() {
    let mut cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    let survivor = (leader + 1) % 3;
    let node = cluster.node(survivor).clone();
    let load = tokio::spawn(async move {
        for number in 0..60_u8 {
            create_with_retry(&node, number).await;
        }
    });
    let watching = cluster.node(survivor).clone();
    eventually("some load", || {
        (watching.read(|_, records| records.players().count()).value >= 10).then_some(())
    })
    .await;
    let time_before = cluster.node(survivor).log_time();
    cluster.kill(leader);
    tokio::time::timeout(DEADLINE, load).await.unwrap().unwrap();
    let next = cluster.leader().await;
    assert_ne!(next, leader);
    assert!(cluster.node(next).log_time() >= time_before, "log time is monotonic");
    assert_eq!(cluster.players(survivor), 60);

    cluster.start_all([leader]).await;
    cluster.converged().await;
    assert_eq!(cluster.players(leader), 60, "it has caught up");
}

#[tokio::test(flavor = "multi_thread")]
async fn unresponsive_node_is_marked_dead_and_rejoins() {
    let mut cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    let silent = (leader + 1) % 3;
    let id = cluster.node(silent).node();
    let observer = cluster.node(leader).clone();
    let live = move || {
        let nodes = observer.read(|machine, _| {
            machine.nodes().find(|node| node.id == id).map(|node| (node.live, node.incarnation))
        });
        nodes.value
    };
    // The leader may apply another node's `NodeUp` later than that node does.
    let (_, before) = eventually("the node to announce itself", &live).await;
    cluster.kill(silent);
    let is_dead = || live().filter(|(is_live, _)| !is_live);
    eventually("the node to be marked dead", is_dead).await;
    cluster.start_all([silent]).await;
    // The follower may have applied its own `NodeUp` before the leader did.
    let newer = || live().filter(|(is_live, after)| *is_live && *after > before);
    eventually("a newer incarnation", newer).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn proposals_fail_without_a_quorum_and_resume_with_one() {
    let mut cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    let [b, c] = [(leader + 1) % 3, (leader + 2) % 3];
    cluster.node(leader).propose(create(1), None).await.unwrap();
    cluster.kill(b);
    cluster.kill(c);
    cluster.wait_until_stopped(b).await;
    cluster.wait_until_stopped(c).await;
    let refused = cluster.node(leader).propose(create(2), None).await;
    assert!(
        matches!(refused, Err(ProposeError::Unknown | ProposeError::Busy)),
        "expected Unknown or Busy: {refused:?}"
    );
    cluster.start_all([b, c]).await;
    cluster.leader().await;
    create_with_retry(cluster.node(leader), 3).await;
    cluster.converged().await;
    assert!(cluster.players(b) >= 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn state_survives_killing_all_nodes() {
    let mut cluster = TestCluster::started().await;
    cluster.leader().await;
    for number in 0..9 {
        cluster.node(usize::from(number) % 3).propose(create(number), None).await.unwrap();
    }
    cluster.converged().await;
    (0..3).for_each(|at| cluster.kill(at));
    cluster.start_all([0, 1, 2]).await;
    cluster.converged().await;
    let expected: Vec<PlayerId> = {
        let mut ids: Vec<_> = (0..9).map(player_id).collect();
        ids.sort_unstable();
        ids
    };
    for node in cluster.running() {
        let found = node.read(|_, records| records.players().map(|p| p.id).collect::<Vec<_>>());
        assert_eq!(found.value, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_node_catches_up_from_a_snapshot() {
    let mut cluster = TestCluster::prepare();
    for config in &mut cluster.configs {
        config.snapshot_entries = 20;
        config.keep_entries = 5;
    }
    cluster.start_all([0, 1, 2]).await;
    let leader = cluster.leader().await;
    let lagging = (leader + 1) % 3;
    cluster.kill(lagging);
    for number in 0..60_u8 {
        create_with_retry(cluster.node(leader), number).await;
    }
    eventually("the log to be purged", || {
        (cluster.node(leader).status().purged > 30).then_some(())
    })
    .await;
    cluster.start_all([lagging]).await;
    cluster.converged().await;
    assert_eq!(cluster.players(lagging), 60);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_wrong_secret_is_rejected() {
    let mut cluster = TestCluster::prepare();
    cluster.configs[2].cluster_secret = ClusterSecret("another one".into());
    let wrong_secret_node = tokio::spawn({
        let config = cluster.configs[2].clone();
        async move { start(&config).await }
    });
    // The cluster cannot form without the third node: all listed nodes must complete a handshake.
    let config = cluster.configs[0].clone();
    let first = tokio::spawn(async move { start(&config).await });
    let waited = tokio::time::timeout(Duration::from_secs(2), first).await;
    assert!(waited.is_err(), "the cluster must not form with an unauthenticated node");
    wrong_secret_node.abort();
    drop(cluster.dirs.pop());
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_dir_under_a_member_id_is_rejected() {
    let mut cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    let wiped = (leader + 1) % 3;
    cluster.kill(wiped);
    let fresh = tempfile::tempdir().unwrap();
    cluster.configs[wiped].data_dir = fresh.path().to_path_buf();
    let config = cluster.configs[wiped].clone();
    let starting = tokio::spawn(async move { start(&config).await });
    create_with_retry(cluster.node(leader), 1).await;
    let waited = tokio::time::timeout(Duration::from_secs(2), starting).await;
    assert!(waited.is_err(), "the wiped node must not join");
    let status: NodeStatus = cluster.node(leader).status();
    assert_eq!(status.leader, Some(cluster.node(leader).node()), "the other nodes keep working");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_activates_a_pack_that_all_nodes_have() {
    let mut cluster = TestCluster::prepare();
    let newest = PackRef { engine: "builtin/newest".into(), digest: Digest([8; 32]) };
    cluster.configs[0].packs.insert(0, newest);
    cluster.start_all([0, 1, 2]).await;
    let active = cluster.node(0).read(|machine, _| machine.game(None).ok().map(|it| it.pack)).value;
    assert_eq!(active.as_ref(), cluster.configs[1].packs.first());
}
