//! The servers under comparison, with three processes each.

use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use futures::StreamExt;

use crate::harness::cluster::TestCluster;
use crate::harness::guest;
use crate::harness::redis::Redis;
use crate::usage::{self, Usage};

pub(crate) const OURS: &str = "ours";
pub(crate) const LOCK: &str = "lock";
pub(crate) const LUA: &str = "lua";
/// Names of the servers, in table order.
pub(crate) const NAMES: [&str; 3] = [OURS, LOCK, LUA];
/// Number of guests created concurrently.
const CONCURRENT_REQUESTS: usize = 64;

/// Three running server processes and their dependencies.
pub(crate) enum ComparedServer {
    Ours(TestCluster),
    Node(Vec<NodeProcess>, Redis),
}

/// A Node.js process, killed on drop.
pub(crate) struct NodeProcess {
    process: Child,
    address: SocketAddr,
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl NodeProcess {
    fn start(command: &mut Command) -> Self {
        let mut process =
            command.stdout(Stdio::piped()).spawn().expect("Node.js is installed by `make setup`");
        let mut lines = BufReader::new(process.stdout.take().expect("stdout is piped")).lines();
        let ready = lines.find_map(|line| line.ok()?.strip_prefix("READY ")?.parse::<u16>().ok());
        let port =
            ready.expect("the script prints its port: run `make setup` to install its packages");
        Self { process, address: (Ipv4Addr::LOCALHOST, port).into() }
    }
}

impl ComparedServer {
    pub(crate) async fn start(name: &str) -> Self {
        if name == OURS {
            return Self::Ours(TestCluster::start().await);
        }
        let (mut command, redis) = (Command::new("node"), Redis::start().await);
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/js/plain.mjs"));
        command.env("NODE_ENV", "production").env("QUEUE", name).env("REDIS_URL", redis.url());
        Self::Node((0..3).map(|_| NodeProcess::start(&mut command)).collect(), redis)
    }

    /// Returns the address of a node, chosen round-robin by `number`.
    pub(crate) fn address(&self, number: usize) -> SocketAddr {
        match self {
            Self::Ours(cluster) => cluster.nodes[number % 3].address(),
            Self::Node(nodes, _) => nodes[number % 3].address,
        }
    }

    /// Returns the ids of players that may connect.
    pub(crate) async fn players(&self, count: usize) -> Vec<String> {
        match self {
            Self::Ours(cluster) => {
                let guests = (0..count).map(|at| guest(&cluster.nodes[at % 3]));
                futures::stream::iter(guests).buffered(CONCURRENT_REQUESTS).collect().await
            }
            Self::Node(..) => (0..count).map(|at| format!("{at:08}-of-plain-node")).collect(),
        }
    }

    fn pids(&self) -> Vec<u32> {
        match self {
            Self::Ours(cluster) => cluster.nodes.iter().map(|node| node.pid()).collect(),
            Self::Node(nodes, redis) => {
                nodes.iter().map(|node| node.process.id()).chain([redis.pid()]).collect()
            }
        }
    }

    /// Returns the CPU time used by all processes, including Redis, in seconds.
    pub(crate) fn cpu(&self) -> f64 {
        usage::cpu(&self.pids())
    }

    /// Returns what the server has used since it started.
    pub(crate) async fn usage(&self) -> Usage {
        let nodes = match self {
            Self::Ours(cluster) => cluster.nodes.as_slice(),
            Self::Node(..) => &[],
        };
        Usage::read(&self.pids(), nodes).await
    }

    /// Returns the resident memory of the first node, in KiB.
    pub(crate) fn memory(&self) -> f64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pids()[0]));
        let status = status.expect("the process is running");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
        kib.expect("the status contains VmRSS")
    }
}
