//! The cluster under test: real server processes, a controllable link between each pair, and a real Redis.
//!
//! Processes are only ever addressed by their exact pid, listen only on this host, and are terminated with this program
//! however it exits.

mod cleanup;
pub(crate) mod clock;
mod containers;
mod deadlines;
pub(crate) mod disk;
mod game;
mod host;
pub(crate) mod links;
mod members;
mod mode;
mod node;
mod ports;
mod process;
mod receiver;
pub(crate) mod redis;
mod tables;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::MutexGuard;

pub(crate) use self::cleanup::CleanupGuard;
use self::clock::NodeClock;
use self::containers::Containers;
use self::deadlines::Deadlines;
pub(crate) use self::deadlines::LateSeat;
use self::disk::NodeDisk;
pub(crate) use self::game::Game;
use self::links::{Endpoint, Links};
pub(crate) use self::mode::NetworkMode;
use self::node::{LaunchConfig, Node};
use self::ports::ReservedPort;
use self::receiver::Receiver;
use self::redis::Redis;
pub(crate) use self::tables::Table;
use crate::client::HttpRequest;
use crate::error::{ErrorContext as _, HarnessError};
use crate::record::log::NodeLog;
use crate::record::{History, HistoryLine, LifecycleEvent, RaftStatus};

/// Timeout for a node's status request.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
const SECRET: &str = "a secret of this run that nobody else needs to know";
/// Only the backend gets all messages of a report.
pub(crate) const BACKEND_SECRET: &str = "only-this-run-reads-whole-reports-4f1c9e";
/// Log filter that makes each node log the effects of every entry, with the log index and the request id.
const LOG_LEVEL: &str = "info,transcript=debug,serverv2_gateway::socketio=debug,serverv2_service::commit=debug,serverv2_battle::host::work=debug";
/// Environment variable that enables a planted bug in the server.
const PLANTED_BUG_VAR: &str = "PLANTED";
/// Minimum and maximum election timeout in milliseconds. These are the server's defaults.
pub(crate) const ELECTION_MS: (u64, u64) = (200, 400);
/// Prefix of the Redis keys.
pub(crate) const REDIS_PREFIX: &str = "chaos:";
/// Small enough that snapshots are constantly created, sent and loaded.
const SNAPSHOT_ENTRIES: u32 = 100;
const KEEP_ENTRIES: u32 = 200;
/// Length in seconds of both the drain notice and the drain period.
const DRAIN_SECONDS: &str = "1";
/// Timeout for a node's graceful shutdown.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Configuration of a test cluster.
#[derive(Clone, Debug)]
pub(crate) struct ClusterSpec {
    pub(crate) mode: NetworkMode,
    pub(crate) nodes: usize,
    pub(crate) binary: PathBuf,
    pub(crate) redis: bool,
    /// Whether disks can fail and lose unsynced writes.
    pub(crate) faulty_disks: bool,
    /// Whether each node has its own adjustable clock.
    pub(crate) adjustable_clocks: bool,
    /// Whether disks only pretend to sync, to prove that data loss is detected.
    pub(crate) lying_disks: bool,
    /// The planted bug to enable in the nodes.
    pub(crate) planted: Option<&'static str>,
    /// Games with scripted rules to play instead of the built-in one.
    pub(crate) games: Vec<Game>,
    /// The rule sets with tight clocks, if the run has them.
    pub(crate) tables: Vec<Table>,
}

impl ClusterSpec {
    pub(crate) fn has_rounds(&self) -> bool {
        self.games.iter().any(|game| Game::ROUNDS.contains(game))
    }
}

/// The nodes, links and Redis of one run.
pub(crate) struct Cluster {
    pub(crate) spec: ClusterSpec,
    packs: PathBuf,
    nodes: Vec<tokio::sync::Mutex<Node>>,
    addresses: Vec<SocketAddr>,
    /// Node id at each index. It changes when the node's directory is wiped.
    ids: Mutex<Vec<u64>>,
    pub(crate) links: Links,
    pub(crate) redis: Option<tokio::sync::Mutex<Redis>>,
    pub(crate) redis_address: Option<SocketAddr>,
    /// Absent if the nodes cannot reach this host's loopback address.
    pub(crate) receiver: Option<Receiver>,
    pub(crate) history: Arc<History>,
    pub(crate) deadlines: Deadlines,
}

impl Cluster {
    /// Returns the directory of the pack at this index of the run's games.
    pub(crate) fn pack_dir(&self, index: usize) -> PathBuf {
        game::pack_dir(&self.packs, &self.spec.games, index)
    }

    /// Starts the cluster on empty directories and waits until all nodes are ready.
    pub(crate) async fn start(
        spec: ClusterSpec,
        data: &Path,
        evidence: &Path,
        history: Arc<History>,
    ) -> Result<Self, HarnessError> {
        let redis_port = if spec.redis { Some(ReservedPort::reserve()?) } else { None };
        let mut ports = Vec::new();
        for _ in 0..spec.nodes {
            ports.push((ReservedPort::reserve()?, ReservedPort::reserve()?));
        }
        let node_ends = ports
            .iter()
            .enumerate()
            .map(|(index, (_, peers))| (Endpoint::Node(index), peers.number));
        let redis_end = redis_port.iter().map(|port| (Endpoint::Redis, port.number));
        let ends: Vec<_> = node_ends.chain(redis_end).collect();
        let links = match spec.mode {
            NetworkMode::Compose => {
                let settings: Vec<_> =
                    (0..spec.nodes).map(|index| base_settings(&spec, index)).collect();
                Links::from_backend(Containers::create(&spec, data, &settings)?)
            }
            mode => Links::between(mode, &ends)?,
        };
        let redis = match redis_port {
            Some(port) => Some(Redis::start(evidence, port, links.host(Endpoint::Redis)).await?),
            None => None,
        };
        let packs = data.join("packs");
        game::pack(&spec.games, &spec.tables, &packs)?;
        let receiver = match spec.mode == NetworkMode::Proxy && spec.planted.is_none() {
            true => Some(Receiver::start(history.clone()).await?),
            false => None,
        };
        let (mut nodes, mut addresses) = (Vec::new(), Vec::new());
        for (index, (http, peers)) in ports.into_iter().enumerate() {
            let dir = data.join(format!("node-{}", index + 1));
            std::fs::create_dir(&dir).context("create a node's data directory")?;
            let mut env = settings(&spec, index, &links, &packs)?;
            env.extend(receiver.iter().flat_map(Receiver::settings));
            let log = NodeLog::create(evidence, index, history.started_at())?;
            let disk = spec.faulty_disks.then(NodeDisk::new);
            let host = links.host(Endpoint::Node(index));
            let node_config =
                LaunchConfig { binary: spec.binary.clone(), host, http, peers, dir, env };
            let clock = spec.adjustable_clocks.then(NodeClock::new).transpose()?;
            let node = Node::new(node_config, log, disk, clock);
            addresses.push(node.address());
            nodes.push(tokio::sync::Mutex::new(node));
        }
        let redis_address = redis.as_ref().map(Redis::address);
        let redis = redis.map(tokio::sync::Mutex::new);
        let ids = Mutex::new((1..).take(spec.nodes).collect());
        let cluster = Self {
            spec,
            packs,
            nodes,
            addresses,
            ids,
            links,
            redis,
            redis_address,
            receiver,
            history,
            deadlines: Deadlines::default(),
        };
        cluster.start_nodes(&cluster.all()).await?;
        Ok(cluster)
    }

    /// Returns the indexes of all nodes.
    pub(crate) fn all(&self) -> Vec<usize> {
        (0..self.nodes.len()).collect()
    }

    pub(crate) fn size(&self) -> usize {
        self.nodes.len()
    }

    /// Returns a node's client address.
    pub(crate) fn address(&self, index: usize) -> SocketAddr {
        self.addresses[index]
    }

    /// Locks a node.
    pub(crate) async fn node(&self, index: usize) -> MutexGuard<'_, Node> {
        self.nodes[index].lock().await
    }

    /// Locks a node, and records its exit if nobody has noticed that yet. Otherwise it would still count as running.
    async fn checked_node(&self, index: usize) -> MutexGuard<'_, Node> {
        let mut node = self.node(index).await;
        if let Some(status) = node.try_exit_status() {
            self.record_exit(index, status);
        }
        node
    }

    /// Locks a node, or returns `None` if it is already locked.
    pub(crate) fn node_if_free(&self, index: usize) -> Option<MutexGuard<'_, Node>> {
        self.nodes[index].try_lock().ok()
    }

    /// Records a lifecycle event of a node's process in the history.
    pub(crate) fn record_lifecycle(&self, index: usize, event: LifecycleEvent) {
        self.history.write(|t| HistoryLine::Node { t, node: index, lifecycle: event });
    }

    /// Concurrently starts those of the given nodes that are not running, and waits until they are ready.
    pub(crate) async fn start_nodes(&self, indexes: &[usize]) -> Result<(), HarnessError> {
        let starting = indexes.iter().map(|index| self.start_node(*index));
        let started = futures::future::join_all(starting).await;
        // Report all errors: the first node may only have failed while waiting for another.
        let failed: Vec<_> =
            started.into_iter().filter_map(|it| Some(it.err()?.to_string())).collect();
        if failed.is_empty() {
            Ok(())
        } else {
            Err(HarnessError::new("start nodes", failed.join("\n")))
        }
    }

    async fn start_node(&self, index: usize) -> Result<(), HarnessError> {
        self.launch(index).await?;
        let mut node = self.node(index).await;
        node.wait_until_ready().await?;
        self.record_lifecycle(index, LifecycleEvent::Ready);
        Ok(())
    }

    /// Starts a node if it is not running, without waiting for it to be ready.
    pub(crate) async fn launch(&self, index: usize) -> Result<(), HarnessError> {
        let mut node = self.checked_node(index).await;
        if node.is_running() {
            return Ok(());
        }
        node.launch()?;
        let (number, pid) = (node.start_count(), node.pid().unwrap_or_default());
        self.record_lifecycle(index, LifecycleEvent::Started { number, pid });
        self.links.set_refusing(Endpoint::Node(index), false);
        Ok(())
    }

    /// Kills a node with SIGKILL. Returns false if it was not running.
    pub(crate) async fn kill(&self, index: usize) -> bool {
        let mut node = self.checked_node(index).await;
        if !node.is_running() {
            return false;
        }
        // A dead process's port must refuse connections from the moment that it dies.
        self.links.set_refusing(Endpoint::Node(index), true);
        let killed = node.kill().is_some();
        self.record_lifecycle(index, LifecycleEvent::Killed);
        killed
    }

    /// Sends SIGTERM and waits for the node to exit. Returns true if it exited cleanly.
    pub(crate) async fn stop(&self, index: usize) -> bool {
        let mut node = self.checked_node(index).await;
        let status = node.terminate(STOP_TIMEOUT).await;
        self.links.set_refusing(Endpoint::Node(index), true);
        let code = status.and_then(|status| status.code());
        self.record_lifecycle(index, LifecycleEvent::Stopped { code });
        code == Some(0)
    }

    /// Records the nodes that have exited on their own, except those that are locked.
    pub(crate) fn record_exits(&self) {
        for index in self.all() {
            let Some(mut node) = self.node_if_free(index) else { continue };
            if let Some(status) = node.try_exit_status() {
                self.record_exit(index, status);
            }
        }
    }

    /// Records that a node exited on its own.
    pub(crate) fn record_exit(&self, index: usize, status: std::process::ExitStatus) {
        use std::os::unix::process::ExitStatusExt as _;
        self.links.set_refusing(Endpoint::Node(index), true);
        self.record_lifecycle(
            index,
            LifecycleEvent::Died { code: status.code(), signal: status.signal() },
        );
    }

    /// Fetches a node's Raft status.
    pub(crate) async fn status(&self, index: usize) -> Option<RaftStatus> {
        status_of(self.address(index)).await
    }

    /// Fetches the Raft status of every node that responds.
    pub(crate) async fn statuses(&self) -> Vec<(usize, RaftStatus)> {
        let requests =
            self.all().into_iter().map(async |index| Some((index, self.status(index).await?)));
        futures::future::join_all(requests).await.into_iter().flatten().collect()
    }

    /// Returns the index and term of the leader with the highest term that any node reports.
    pub(crate) async fn leader(&self) -> Option<(usize, u64)> {
        let statuses = self.statuses().await;
        let known = statuses.into_iter().filter_map(|(_, it)| Some((it.term, it.leader?)));
        let (term, leader) = known.max()?;
        Some((self.index_of(leader)?, term))
    }
}

/// Fetches the Raft status of the node at this address.
pub(crate) async fn status_of(address: SocketAddr) -> Option<RaftStatus> {
    let response = HttpRequest::get(address, "/cluster/status").send(STATUS_TIMEOUT).await.ok()?;
    serde_json::from_value(response.body["raft"].clone()).ok()
}

fn settings(
    spec: &ClusterSpec,
    index: usize,
    links: &Links,
    packs: &Path,
) -> Result<Vec<(String, String)>, HarnessError> {
    let mut settings = base_settings(spec, index);
    if spec.mode == NetworkMode::Compose {
        return Ok(settings);
    }
    let mut peers = Vec::new();
    for other in 0..spec.nodes {
        let address = links.address(Endpoint::Node(index), Endpoint::Node(other))?;
        peers.push(format!("{}={address}", other + 1));
    }
    settings.push(("PEERS".to_owned(), peers.join(",")));
    if spec.games.contains(&Game::HarbourNode) {
        settings.push(("NODEJS_PATHS".to_owned(), game::nodejs()?));
    }
    if !spec.games.is_empty() || !spec.tables.is_empty() {
        settings.push(("PACKS_DIR".to_owned(), packs.display().to_string()));
        // Scripted games have more choices than the built-in one, and the test players make them quickly.
        settings.push(("SOCKET_EVENTS_BURST".to_owned(), "10000".to_owned()));
    }
    if spec.redis {
        let address = links.address(Endpoint::Node(index), Endpoint::Redis)?;
        settings.push(("REDIS_URL".to_owned(), format!("redis://:{}@{address}", redis::PASSWORD)));
    }
    Ok(settings)
}

/// Returns a node's settings, except for the addresses of other processes.
fn base_settings(spec: &ClusterSpec, index: usize) -> Vec<(String, String)> {
    let (shortest, longest) = ELECTION_MS;
    let mut settings = vec![
        ("NODE_ID", (index + 1).to_string()),
        ("JWT_SECRET", SECRET.to_owned()),
        ("CLUSTER_SECRET", SECRET.to_owned()),
        ("BACKEND_SECRET", BACKEND_SECRET.to_owned()),
        ("GUEST_AUTH", if spec.tables.is_empty() { "token" } else { "open" }.to_owned()),
        // All clients connect from this host.
        ("RATE_LIMIT_AUTH", "0".to_owned()),
        ("RATE_LIMIT_EMAIL", "0".to_owned()),
        ("LOG_FORMAT", "json".to_owned()),
        ("LOG_LEVEL", LOG_LEVEL.to_owned()),
        ("DRAIN_NOTICE", DRAIN_SECONDS.to_owned()),
        ("DRAIN_PERIOD", DRAIN_SECONDS.to_owned()),
        ("RAFT_SNAPSHOT_ENTRIES", SNAPSHOT_ENTRIES.to_string()),
        ("RAFT_KEEP_ENTRIES", KEEP_ENTRIES.to_string()),
        ("RAFT_ELECTION_MIN_MS", shortest.to_string()),
        ("RAFT_ELECTION_MAX_MS", longest.to_string()),
    ];
    if spec.tables.iter().any(|table| table.grace_s == 0) {
        settings.push(("DISCONNECT_GRACE_PERIOD_TTL", "0".to_owned()));
    }
    if spec.lying_disks {
        settings.push(("POWERCUT_LIES", "1".to_owned()));
    }
    if let Some(bug) = spec.planted {
        settings.push((PLANTED_BUG_VAR, bug.to_owned()));
    }
    if spec.redis {
        settings.push(("REDIS_KEY_PREFIX", REDIS_PREFIX.to_owned()));
    }
    settings.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
