//! A three-node test cluster.

use std::collections::BTreeMap;

use serde_json::Value;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use super::jwt::SECRET;
use super::links::Links;
use super::ports::Port;
use super::process::Options;
use super::{DEADLINE, Http, Server, eventually};

fn three_ports() -> Vec<Port> {
    (0..3).map(|_| Port::reserve()).collect()
}

/// Returns the options for the node at index `index`. `address` gives the address at which one node reaches another.
fn node(index: usize, ports: &[Port], address: impl Fn(usize, usize) -> String) -> Options {
    let listed: Vec<String> =
        (0..ports.len()).map(|other| format!("{}={}", other + 1, address(index, other))).collect();
    Options::default()
        .production()
        .env("NODE_ID", &(index + 1).to_string())
        .env("PEERS", &listed.join(","))
        .env("PEER_BIND", &format!("127.0.0.1:{}", ports[index].number))
        .env("BIND_HOST", "127.0.0.1")
        .env("LOG_FORMAT", "pretty")
        .env("JWT_SECRET", SECRET)
        .env("EMAIL_PROVIDER", "console")
        // Disable rate limits, because all clients of a test share one IP address.
        .env("RATE_LIMIT_AUTH", "0")
        .env("RATE_LIMIT_EMAIL", "0")
        .env("RATE_LIMIT_ASSIGN", "0")
        .env("CLUSTER_SECRET", "a secret of three nodes")
}

async fn join_started(starting: Vec<JoinHandle<Server>>) -> Vec<Server> {
    let mut nodes = Vec::new();
    for node in starting {
        nodes.push(node.await.expect("the node starts"));
    }
    nodes
}

/// A three-node cluster, started with `run`.
pub(crate) struct TestCluster {
    pub(crate) nodes: Vec<Server>,
    ports: Vec<Port>,
    /// Peer ports of the nodes that joined later.
    joined: Vec<Port>,
}

/// A node that can join: its options, and the `id=address` argument that adds it.
pub(crate) struct JoiningNode {
    pub(crate) options: Options,
    pub(crate) member_spec: String,
}

impl TestCluster {
    pub(crate) async fn start() -> Self {
        Self::start_with(|_, options| options).await
    }

    /// Reserves ports for three nodes without starting them. [`Self::options`] returns each node's options.
    pub(crate) fn planned() -> Self {
        Self { nodes: Vec::new(), ports: three_ports(), joined: Vec::new() }
    }

    /// Starts the cluster. `change` can adjust each node's options by index.
    pub(crate) async fn start_with(change: impl Fn(usize, Options) -> Options) -> Self {
        let ports = three_ports();
        let address = |_, to: usize| format!("127.0.0.1:{}", ports[to].number);
        let starting =
            (0..3).map(|index| tokio::spawn(change(index, node(index, &ports, address)).start()));
        let nodes = join_started(starting.collect()).await;
        Self { nodes, ports, joined: Vec::new() }
    }

    /// Like `start_with`, but connects the nodes through links that can be partitioned.
    pub(crate) async fn start_with_links(
        change: impl Fn(usize, Options) -> Options,
    ) -> (Self, Links) {
        Self::start_with_latency(0..0, change).await
    }

    /// Like `start_with_links`, with a one-way latency in the given range of milliseconds.
    pub(crate) async fn start_with_latency(
        latency_ms: std::ops::Range<u64>,
        change: impl Fn(usize, Options) -> Options,
    ) -> (Self, Links) {
        let ports = three_ports();
        let numbers: Vec<u16> = ports.iter().map(|port| port.number).collect();
        let links = Links::to(&numbers).await;
        links.set_latency(latency_ms);
        let address = |from, to| links.address(from, to).to_owned();
        let starting =
            (0..3).map(|index| tokio::spawn(change(index, node(index, &ports, address)).start()));
        let nodes = join_started(starting.collect()).await;
        (Self { nodes, ports, joined: Vec::new() }, links)
    }

    /// Starts the nodes in the given order, each once the previous one's peer port is reachable.
    pub(crate) async fn start_in_order(order: [usize; 3]) -> Self {
        let ports = three_ports();
        let address = |_, to: usize| format!("127.0.0.1:{}", ports[to].number);
        let mut nodes = BTreeMap::new();
        for index in order {
            nodes.insert(index, node(index, &ports, address).launch());
            let reach = || TcpStream::connect(("127.0.0.1", ports[index].number));
            eventually("the node's peer port", reach, Result::is_ok).await.expect("reached");
        }
        let mut nodes: Vec<_> = nodes.into_values().collect();
        for node in &mut nodes {
            node.until_ready().await;
        }
        Self { nodes, ports, joined: Vec::new() }
    }

    /// Returns the options of a node of this cluster, for starting it with another data directory.
    pub(crate) fn options(&self, index: usize) -> Options {
        node(index, &self.ports, |_, to| format!("127.0.0.1:{}", self.ports[to].number))
    }

    /// Prepares a node that can join with the given id. Its `PEERS` lists only itself and node 2.
    pub(crate) fn joining_node(&mut self, id: usize) -> JoiningNode {
        let port = Port::reserve();
        let address = format!("127.0.0.1:{}", port.number);
        let member_spec = format!("{id}={address}");
        let peers = format!("2=127.0.0.1:{},{member_spec}", self.ports[1].number);
        let options = self.options(0).env("NODE_ID", &id.to_string()).env("PEERS", &peers);
        self.joined.push(port);
        JoiningNode { options: options.env("PEER_BIND", &address), member_spec }
    }

    /// Returns a node's peer port.
    pub(crate) fn peer_port(&self, index: usize) -> u16 {
        self.ports[index].number
    }

    /// Returns the leader's index, as seen by a running node.
    pub(crate) async fn leader(&self, seen_from: usize) -> usize {
        let status = || async {
            Http::get(&self.nodes[seen_from], "/cluster/status").send().await.json()["raft"]["leader"]
                .as_u64()
        };
        let leader = eventually("leader", status, Option::is_some).await;
        usize::try_from(leader.expect("a leader was just reported"))
            .expect("the node id fits in usize")
            - 1
    }

    /// Returns each node's current Raft term, which increases with every election.
    pub(crate) async fn terms(&self) -> Vec<u64> {
        let mut terms = Vec::new();
        for node in &self.nodes {
            let status = Http::get(node, "/cluster/status").send().await.json();
            terms.push(status["raft"]["term"].as_u64().expect("the status has a term"));
        }
        terms
    }

    /// Returns a node's statistics, which may be slightly stale.
    pub(crate) async fn stats(&self, seen_from: usize) -> Value {
        super::stats(&self.nodes[seen_from]).await
    }

    /// Restarts all killed nodes concurrently. One at a time, they would wait for each other.
    pub(crate) async fn restart_dead(&mut self) {
        let dead = self.nodes.iter_mut().filter(|node| !node.is_running());
        let restarting = dead.map(Server::restart);
        tokio::time::timeout(DEADLINE, futures::future::join_all(restarting))
            .await
            .expect("all nodes are ready again in time");
    }
}
