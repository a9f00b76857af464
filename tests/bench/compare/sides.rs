//! The servers under comparison, with three processes each.

use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;

use futures::StreamExt;

use crate::harness::cluster::TestCluster;
use crate::harness::process::binary;
use crate::harness::redis::Redis;
use crate::harness::{eventually, guest};
use crate::usage::{self, Usage};

pub(crate) const OURS: &str = "ours";
pub(crate) const DURABLE: &str = "durable";
pub(crate) const LOCK: &str = "lock";
pub(crate) const LUA: &str = "lua";
/// Names of the servers, in table order.
pub(crate) const NAMES: [&str; 4] = [OURS, DURABLE, LOCK, LUA];
/// Number of the durable peer's Redis replicas.
const REPLICAS: usize = 2;
/// Number of guests created concurrently.
const CONCURRENT_REQUESTS: usize = 64;

/// Path of the battles that the durable peer replays. They are recorded from our server on first use.
static TRANSCRIPT: LazyLock<PathBuf> = LazyLock::new(|| {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("transcript.json");
    let status = node("transcript.mjs").arg(&path).env("SERVERV2_BIN", binary()).status();
    assert!(status.expect("Node.js is installed by `make setup`").success(), "recording failed");
    path
});

/// Returns a command that runs a script in `tests/js`.
fn node(script: &str) -> Command {
    let mut command = Command::new("node");
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/js").join(script));
    command.env("NODE_ENV", "production");
    command
}

/// Starts a primary and its replicas, all of which sync each write. The primary is first.
async fn durable_redis() -> Vec<Redis> {
    let synced = ["--appendonly", "yes", "--appendfsync", "always"];
    let primary = [&synced[..], &["--repl-diskless-sync-delay", "0"]].concat();
    let mut servers = vec![Redis::start_with(&primary).await];
    let port = servers[0].port().to_string();
    let replica = [&synced[..], &["--replicaof", "127.0.0.1", port.as_str()]].concat();
    for _ in 0..REPLICAS {
        servers.push(Redis::start_with(&replica).await);
    }
    // A replica that reports itself as online may not receive writes yet.
    let () = servers[0].query(redis::cmd("SET").arg("started").arg(1));
    for server in &servers {
        let exists = redis::cmd("EXISTS").arg("started").to_owned();
        let has_key = || async { server.try_query::<bool>(&exists).unwrap_or(false) };
        eventually("replication", has_key, |has_key| *has_key).await;
    }
    servers
}

/// Three running server processes and their dependencies.
pub(crate) enum ComparedServer {
    Ours(TestCluster),
    Node(Vec<NodeProcess>, Vec<Redis>),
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
        let (mut command, redis) = if name == DURABLE {
            let mut command = node("durable.mjs");
            command.env("TRANSCRIPT", TRANSCRIPT.as_path());
            (command, durable_redis().await)
        } else {
            let mut command = node("plain.mjs");
            command.env("QUEUE", name);
            (command, vec![Redis::start().await])
        };
        command.env("REDIS_URL", redis[0].url());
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
            Self::Node(nodes, redis) => nodes
                .iter()
                .map(|node| node.process.id())
                .chain(redis.iter().map(Redis::pid))
                .collect(),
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
