//! The servers under comparison, with three processes each.

use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use futures::StreamExt;

use crate::harness::cluster::TestCluster;
use crate::harness::guest;
use crate::harness::redis::Redis;

/// Names of the servers, ours first.
pub(crate) const NAMES: [&str; 3] = ["ours", "lock", "lua"];
/// Number of guests created concurrently.
const CONCURRENT_REQUESTS: usize = 64;
/// Kernel clock ticks per second in CPU accounting.
const TICKS_PER_SECOND: f64 = 100.0;

/// Three running server processes and their dependencies.
pub(crate) enum ComparedServer {
    Ours(TestCluster),
    Plain(Vec<Plain>, Redis),
}

/// A Node.js process, killed on drop.
pub(crate) struct Plain {
    process: Child,
    address: SocketAddr,
}

impl Drop for Plain {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Plain {
    fn start(redis: &Redis, queue: &str) -> Self {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/js/plain.mjs");
        let mut process = Command::new("node")
            .arg(script)
            .env("REDIS_URL", redis.url())
            .env("QUEUE", queue)
            .env("NODE_ENV", "production")
            .stdout(Stdio::piped())
            .spawn()
            .expect("Node.js is installed by `make setup`");
        let mut lines = BufReader::new(process.stdout.take().expect("stdout is piped")).lines();
        let ready = lines.find_map(|line| line.ok()?.strip_prefix("READY ")?.parse::<u16>().ok());
        let port =
            ready.expect("the script prints its port: run `make setup` to install its packages");
        Self { process, address: (Ipv4Addr::LOCALHOST, port).into() }
    }
}

impl ComparedServer {
    pub(crate) async fn start(name: &str) -> Self {
        if name == NAMES[0] {
            return Self::Ours(TestCluster::start().await);
        }
        let redis = Redis::start().await;
        let nodes = (0..3).map(|_| Plain::start(&redis, name)).collect();
        Self::Plain(nodes, redis)
    }

    /// Returns the address of a node, chosen round-robin by `number`.
    pub(crate) fn address(&self, number: usize) -> SocketAddr {
        match self {
            Self::Ours(cluster) => cluster.nodes[number % 3].address(),
            Self::Plain(nodes, _) => nodes[number % 3].address,
        }
    }

    /// Returns the ids of players that may connect.
    pub(crate) async fn players(&self, count: usize) -> Vec<String> {
        match self {
            Self::Ours(cluster) => {
                let guests = (0..count).map(|at| guest(&cluster.nodes[at % 3]));
                futures::stream::iter(guests).buffered(CONCURRENT_REQUESTS).collect().await
            }
            Self::Plain(..) => (0..count).map(|at| format!("{at:08}-of-plain-node")).collect(),
        }
    }

    fn pids(&self) -> Vec<u32> {
        match self {
            Self::Ours(cluster) => cluster.nodes.iter().map(|node| node.pid()).collect(),
            Self::Plain(nodes, redis) => {
                nodes.iter().map(|node| node.process.id()).chain([redis.pid()]).collect()
            }
        }
    }

    /// Returns the CPU time used by all processes, including Redis, in seconds.
    pub(crate) fn cpu(&self) -> f64 {
        let ticks = self.pids().into_iter().map(|pid| {
            let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            // The name in parentheses can contain any characters. User and system time are the 12th and 13th fields
            // after it.
            let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
            let times = fields.split_whitespace().skip(11).take(2);
            times.filter_map(|ticks| ticks.parse::<u64>().ok()).sum::<u64>()
        });
        ticks.sum::<u64>() as f64 / TICKS_PER_SECOND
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
