//! The cluster under test: real server processes, a controllable link between each pair, and a real Redis.
//!
//! Processes are only ever addressed by their exact pid, listen only on this host, and are terminated with this program
//! however it exits.

pub(crate) mod clock;
mod containers;
pub(crate) mod disk;
mod game;
mod host;
pub(crate) mod links;
mod members;
mod mode;
mod node;
mod ports;
mod process;
pub(crate) mod redis;
mod sweep;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::MutexGuard;

use self::clock::Clock;
use self::containers::Containers;
use self::disk::Disk;
pub(crate) use self::game::Game;
use self::links::{End, Links};
pub(crate) use self::mode::Mode;
use self::node::{Node, Place};
use self::ports::Port;
use self::redis::Redis;
pub(crate) use self::sweep::Sweeper;
use crate::broken::{Broken, Doing as _};
use crate::client::Http;
use crate::record::log::Log;
use crate::record::{History, Life, Line, Status};

/// Timeout for a node's status request.
const STATUS_PATIENCE: Duration = Duration::from_secs(1);
const SECRET: &str = "a secret of this run that nobody else needs to know";
/// Log filter that makes each node log the effects of every entry, with the log index and the request id.
const LOG_LEVEL: &str =
    "info,transcript=debug,serverv2::gateway=debug,serverv2::battle::host::mailbox=debug";
/// Environment variable that enables a planted bug in the server.
const PLANTED: &str = "PLANTED";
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
pub(crate) const STOP_PATIENCE: Duration = Duration::from_secs(20);

/// Configuration of a test cluster.
#[derive(Clone, Debug)]
pub(crate) struct Make {
    pub(crate) mode: Mode,
    pub(crate) nodes: usize,
    pub(crate) binary: PathBuf,
    pub(crate) redis: bool,
    /// Whether disks can fail and lose unsynced writes.
    pub(crate) faulty_disks: bool,
    /// Whether each node has its own adjustable clock.
    pub(crate) own_clocks: bool,
    /// Whether disks only pretend to sync, to prove that data loss is detected.
    pub(crate) lying_disks: bool,
    /// The planted bug to enable in the nodes.
    pub(crate) planted: Option<&'static str>,
    /// Games with scripted rules to play instead of the built-in one.
    pub(crate) games: Vec<Game>,
}

/// The nodes, links and Redis of one run.
pub(crate) struct Cluster {
    pub(crate) make: Make,
    nodes: Vec<tokio::sync::Mutex<Node>>,
    addresses: Vec<SocketAddr>,
    /// Node id at each index. It changes when the node's directory is wiped.
    ids: Mutex<Vec<u64>>,
    pub(crate) links: Links,
    pub(crate) redis: Option<tokio::sync::Mutex<Redis>>,
    pub(crate) redis_address: Option<SocketAddr>,
    pub(crate) history: Arc<History>,
}

impl Cluster {
    /// Starts the cluster on empty directories and waits until all nodes are ready.
    pub(crate) async fn start(
        make: Make,
        data: &Path,
        evidence: &Path,
        history: Arc<History>,
    ) -> Result<Self, Broken> {
        let redis_port = if make.redis { Some(Port::take()?) } else { None };
        let mut ports = Vec::new();
        for _ in 0..make.nodes {
            ports.push((Port::take()?, Port::take()?));
        }
        let node_ends =
            ports.iter().enumerate().map(|(at, (_, peers))| (End::Node(at), peers.number));
        let redis_end = redis_port.iter().map(|port| (End::Redis, port.number));
        let ends: Vec<_> = node_ends.chain(redis_end).collect();
        let links = match make.mode {
            Mode::Compose => {
                let settings: Vec<_> = (0..make.nodes).map(|at| own_settings(&make, at)).collect();
                Links::of(Containers::make(&make, data, &settings)?)
            }
            mode => Links::between(mode, &ends)?,
        };
        let redis = match redis_port {
            Some(port) => Some(Redis::start(evidence, port, links.host(End::Redis)).await?),
            None => None,
        };
        let packs = data.join("packs");
        game::pack(&make.games, &packs)?;
        let (mut nodes, mut addresses) = (Vec::new(), Vec::new());
        for (at, (http, peers)) in ports.into_iter().enumerate() {
            let folder = data.join(format!("node-{}", at + 1));
            std::fs::create_dir(&folder).doing("create a node's data directory")?;
            let env = settings(&make, at, &links, &packs)?;
            let log = Log::make(evidence, at, history.began())?;
            let disk = make.faulty_disks.then(Disk::new);
            let host = links.host(End::Node(at));
            let place = Place { binary: make.binary.clone(), host, http, peers, folder, env };
            let clock = make.own_clocks.then(Clock::new).transpose()?;
            let node = Node::new(place, log, disk, clock);
            addresses.push(node.address());
            nodes.push(tokio::sync::Mutex::new(node));
        }
        let redis_address = redis.as_ref().map(Redis::address);
        let redis = redis.map(tokio::sync::Mutex::new);
        let ids = Mutex::new((1..).take(make.nodes).collect());
        let cluster = Self { make, nodes, addresses, ids, links, redis, redis_address, history };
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
    pub(crate) fn address(&self, at: usize) -> SocketAddr {
        self.addresses[at]
    }

    /// Locks a node.
    pub(crate) async fn node(&self, at: usize) -> MutexGuard<'_, Node> {
        self.nodes[at].lock().await
    }

    /// Locks a node, or returns `None` if it is already locked.
    pub(crate) fn node_if_free(&self, at: usize) -> Option<MutexGuard<'_, Node>> {
        self.nodes[at].try_lock().ok()
    }

    /// Records a lifecycle event of a node's process in the history.
    pub(crate) fn tell(&self, at: usize, life: Life) {
        self.history.write(|t| Line::Node { t, node: at, life });
    }

    /// Concurrently starts those of the given nodes that are not running, and waits until they are ready.
    pub(crate) async fn start_nodes(&self, places: &[usize]) -> Result<(), Broken> {
        let starting = places.iter().map(|at| self.start_node(*at));
        let started = futures::future::join_all(starting).await;
        // Report all errors: the first node may only have failed while waiting for another.
        let failed: Vec<_> =
            started.into_iter().filter_map(|it| Some(it.err()?.to_string())).collect();
        if failed.is_empty() { Ok(()) } else { Err(Broken::new("start nodes", failed.join("\n"))) }
    }

    async fn start_node(&self, at: usize) -> Result<(), Broken> {
        self.launch(at).await?;
        let mut node = self.node(at).await;
        node.ready().await?;
        self.tell(at, Life::Ready);
        Ok(())
    }

    /// Starts a node if it is not running, without waiting for it to be ready.
    pub(crate) async fn launch(&self, at: usize) -> Result<(), Broken> {
        let mut node = self.node(at).await;
        if node.is_running() {
            return Ok(());
        }
        node.launch()?;
        let (number, pid) = (node.life(), node.pid().unwrap_or_default());
        self.tell(at, Life::Started { number, pid });
        self.links.shut(End::Node(at), false);
        Ok(())
    }

    /// Kills a node with SIGKILL. Returns false if it was not running.
    pub(crate) async fn kill(&self, at: usize) -> bool {
        let mut node = self.node(at).await;
        if !node.is_running() {
            return false;
        }
        // A dead process's port must refuse connections from the moment that it dies.
        self.links.shut(End::Node(at), true);
        let killed = node.kill().is_some();
        self.tell(at, Life::Killed);
        killed
    }

    /// Sends SIGTERM and waits for the node to exit. Returns true if it exited cleanly.
    pub(crate) async fn stop(&self, at: usize) -> bool {
        let mut node = self.node(at).await;
        let status = node.terminate(STOP_PATIENCE).await;
        self.links.shut(End::Node(at), true);
        let code = status.and_then(|status| status.code());
        self.tell(at, Life::Stopped { code });
        code == Some(0)
    }

    /// Records the nodes that have exited on their own. Returns true if there were any.
    pub(crate) fn notice_deaths(&self) -> bool {
        let mut noticed = false;
        for at in self.all() {
            let Some(mut node) = self.node_if_free(at) else { continue };
            if let Some(status) = node.has_died() {
                noticed = true;
                self.died(at, status);
            }
        }
        noticed
    }

    /// Records that a node exited on its own.
    pub(crate) fn died(&self, at: usize, status: std::process::ExitStatus) {
        use std::os::unix::process::ExitStatusExt as _;
        self.links.shut(End::Node(at), true);
        self.tell(at, Life::Died { code: status.code(), signal: status.signal() });
    }

    /// Fetches a node's Raft status.
    pub(crate) async fn status(&self, at: usize) -> Option<Status> {
        status_of(self.address(at)).await
    }

    /// Fetches the Raft status of every node that responds.
    pub(crate) async fn statuses(&self) -> Vec<(usize, Status)> {
        let asking = self.all().into_iter().map(async |at| Some((at, self.status(at).await?)));
        futures::future::join_all(asking).await.into_iter().flatten().collect()
    }

    /// Returns the index and term of the leader with the highest term that any node reports.
    pub(crate) async fn leader(&self) -> Option<(usize, u64)> {
        let statuses = self.statuses().await;
        let known = statuses.into_iter().filter_map(|(_, it)| Some((it.term, it.leader?)));
        let (term, leader) = known.max()?;
        Some((self.place_of(leader)?, term))
    }
}

/// Fetches the Raft status of the node at this address.
pub(crate) async fn status_of(address: SocketAddr) -> Option<Status> {
    let answer = Http::get(address, "/cluster/status").send(STATUS_PATIENCE).await.ok()?;
    serde_json::from_value(answer.body["raft"].clone()).ok()
}

fn settings(
    make: &Make,
    at: usize,
    links: &Links,
    packs: &Path,
) -> Result<Vec<(String, String)>, Broken> {
    let mut settings = own_settings(make, at);
    if make.mode == Mode::Compose {
        return Ok(settings);
    }
    let mut peers = Vec::new();
    for other in 0..make.nodes {
        let address = links.address(End::Node(at), End::Node(other))?;
        peers.push(format!("{}={address}", other + 1));
    }
    settings.push(("PEERS".to_owned(), peers.join(",")));
    if !make.games.is_empty() {
        settings.push(("PACKS_DIR".to_owned(), packs.display().to_string()));
        // Scripted games have more choices than the built-in one, and the test players make them quickly.
        settings.push(("SOCKET_EVENTS_BURST".to_owned(), "10000".to_owned()));
    }
    if make.redis {
        let address = links.address(End::Node(at), End::Redis)?;
        settings.push(("REDIS_URL".to_owned(), format!("redis://:{}@{address}", redis::PASSWORD)));
    }
    Ok(settings)
}

/// Returns a node's settings, except for the addresses of other processes.
fn own_settings(make: &Make, at: usize) -> Vec<(String, String)> {
    let (least, longest) = ELECTION_MS;
    let mut settings = vec![
        ("NODE_ID", (at + 1).to_string()),
        ("JWT_SECRET", SECRET.to_owned()),
        ("CLUSTER_SECRET", SECRET.to_owned()),
        ("GUEST_AUTH", "token".to_owned()),
        // All clients connect from this host.
        ("RATE_LIMIT_AUTH", "0".to_owned()),
        ("RATE_LIMIT_EMAIL", "0".to_owned()),
        ("LOG_FORMAT", "json".to_owned()),
        ("LOG_LEVEL", LOG_LEVEL.to_owned()),
        ("DRAIN_NOTICE", DRAIN_SECONDS.to_owned()),
        ("DRAIN_PERIOD", DRAIN_SECONDS.to_owned()),
        ("RAFT_SNAPSHOT_ENTRIES", SNAPSHOT_ENTRIES.to_string()),
        ("RAFT_KEEP_ENTRIES", KEEP_ENTRIES.to_string()),
        ("RAFT_ELECTION_MIN_MS", least.to_string()),
        ("RAFT_ELECTION_MAX_MS", longest.to_string()),
    ];
    if make.lying_disks {
        settings.push(("POWERCUT_LIES", "1".to_owned()));
    }
    if let Some(bug) = make.planted {
        settings.push((PLANTED, bug.to_owned()));
    }
    if make.redis {
        settings.push(("REDIS_KEY_PREFIX", REDIS_PREFIX.to_owned()));
    }
    settings.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
