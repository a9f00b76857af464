//! Assembles and starts a node.
//!
//! Startup has these steps, any of which may fail:
//!
//! 1. The data directory is opened and its boot count incremented. That count determines the incarnation.
//! 2. openraft installs the newest snapshot and applies the Raft log up to the last known commit index.
//! 3. An empty data directory forms a single-node cluster. A sole voter elects itself immediately.
//! 4. The tail of the log is committed and applied under the new leader.
//! 5. The effect feed opens and `NodeUp` is committed, which ends the sessions of this node's previous processes.
//! 6. If the cluster has no active pack, the first configured one is activated. Such a cluster is new, and moves to the
//!    newest feature level as soon as all its nodes support it.

mod announcement;
mod bootstrap;
mod config;
mod formation;
mod members;
mod presence;
mod proposals;
mod runtime;
pub(crate) mod server;
mod snapshot_receiver;
pub(crate) mod upgrade;
pub(crate) mod waiting;
mod watch;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::Config;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use serverv2_machine::{Incarnation, NodeId};
use serverv2_storage::DataDir;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::watch::{Receiver, channel};
use tokio::sync::{Notify, mpsc, oneshot};

use self::bootstrap::{find_leader, unless_stopped};
pub use self::config::{ClusterSecret, NodeConfig};
use self::runtime::BackgroundRuntime;
use self::server::PeerServer;
use self::snapshot_receiver::SnapshotReceiver;
use self::waiting::WaitMonitor;
use self::watch::{count_elections, supervise};
use crate::consensus::batcher::{Batcher, PendingProposal};
use crate::consensus::failover::Failover;
use crate::consensus::forward::Forwarder;
use crate::consensus::network::Network;
use crate::consensus::reads::ReadFreshness;
use crate::consensus::sequencer::Sequencer;
use crate::consensus::snapshots::{
    SnapshotScheduler, snapshot_before_shutdown, wanted_at_shutdown,
};
use crate::consensus::status::Leadership;
use crate::consensus::timers::{ConsensusTimer, LeaderContacts};
use crate::consensus::{self, Raft};
use crate::disk::Disk;
use crate::disk::space::SpaceMonitor;
use crate::disk::stores::Stores;
use crate::environment::{Listener, Net, Tcp};
use crate::membership::{self, MembershipChanger};
use crate::state::applier::Applier;
use crate::state::feed::{FeedGate, FeedSender};
use crate::state::log_clock::LogClock;
use crate::state::metrics::Counters;
use crate::state::records::ReadFailure;
use crate::state::requests::RequestTracker;
use crate::state::{SharedState, consensus_thread};
use crate::transport::handshake::NodeIdentity;
use crate::transport::notices::Notices;
use crate::transport::peers::Peers;
use crate::transport::probe::probe_voters;
use crate::transport::relay::Relay;
use crate::transport::removal::RemovalFlag;
use crate::transport::rtt::PeerRtts;
use crate::types::INCARNATION_BITS;
use crate::types::Member;
use crate::types::error::{StartError, StopReason};

/// Timeout for startup, from the election to the announcement.
const START_DEADLINE: Duration = Duration::from_secs(30);
/// Timeout for closing the data directory at shutdown.
const SHUTDOWN_DEADLINE: Duration = Duration::from_secs(10);

/// A running node. Dropping it stops it without a graceful shutdown.
pub(crate) struct RaftNode {
    pub(crate) raft: Raft,
    pub(crate) sequencer: Sequencer,
    pub(crate) leadership: Receiver<Leadership>,
    pub(crate) requests: Arc<RequestTracker>,
    pub(crate) shared_state: SharedState,
    pub(crate) clock: Arc<LogClock>,
    queue: mpsc::Sender<PendingProposal>,
    pub(crate) stop: Receiver<Option<StopReason>>,
    pub(crate) propose_deadline: Duration,
    pub(crate) handle: Handle,
    pub(crate) peers: Option<Peers>,
    changer: Option<MembershipChanger>,
    grace_ms: u64,
    marked_dead: Arc<Notify>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) freshness: Arc<ReadFreshness>,
    /// The data directory's stores. The reference is weak, so that holders of this node do not delay its shutdown.
    pub(crate) stores: Weak<Stores>,
    pub(crate) space: Arc<SpaceMonitor>,
    pub(crate) cluster_name: String,
    /// Time for which older processes may prevent the raise to the served feature level.
    raise_timeout: Duration,
    /// Whether this process has formed a new cluster, and has yet to raise its feature level.
    is_founder: AtomicBool,
    /// Whether the cluster had no pack when this process announced itself.
    pub(crate) is_in_new_cluster: AtomicBool,
    pub(crate) notices: Arc<Notices>,
    pub(crate) relay: Arc<Relay>,
    started: AtomicBool,
    /// Whether the node has announced that it is leaving. It then does not rejoin when it is marked dead.
    pub(crate) leaving: AtomicBool,
    runtime: Mutex<Option<Runtime>>,
    /// Resolves when the data directory is closed.
    closed: Mutex<Option<oneshot::Receiver<()>>>,
}

impl RaftNode {
    /// Runs startup steps 1 to 4. The returned gate opens the effect feed.
    pub(crate) async fn start(config: &NodeConfig) -> Result<(Self, FeedGate), StartError> {
        let openraft_config = config.openraft()?;
        let runtime = consensus_thread::runtime().map_err(StartError::Threads)?;
        let runtime = BackgroundRuntime(Some(runtime));
        let handle = runtime.handle().clone();
        let config = config.clone();
        let starting = handle.spawn(build_on_dir(config, openraft_config, runtime));
        starting.await.map_err(|error| StartError::Consensus(error.to_string()))?
    }

    /// Like `start`, but on the caller's runtime and with the simulation's disk and network.
    #[cfg(feature = "simulation")]
    pub(crate) async fn start_simulated(
        config: &NodeConfig,
        disk: Disk,
        net: Arc<dyn Net>,
        listener: Box<dyn Listener>,
    ) -> Result<(Self, FeedGate), StartError> {
        let openraft_config = config.openraft()?;
        let environment = NodeEnvironment {
            disk,
            closed: None,
            net,
            listener: Some(listener),
            listen_error: None,
        };
        Box::pin(build(config.clone(), openraft_config, environment, BackgroundRuntime(None))).await
    }

    pub(crate) fn id(&self) -> NodeId {
        self.requests.node()
    }

    /// Whether the cluster has other nodes, or is configured to be formed with some.
    pub(crate) fn has_peers(&self) -> bool {
        let Some(peers) = &self.peers else { return false };
        let members = self.shared_state.roster().members.membership().nodes().take(2).count();
        members > 1 || (members == 0 && peers.own.listed.len() > 1)
    }

    pub(crate) fn is_started(&self) -> bool {
        self.started.load(Ordering::Acquire)
    }

    pub(crate) async fn shutdown(&self) {
        let (raft, wanted) = (self.raft.clone(), wanted_at_shutdown(&self.shared_state));
        let (stores, stop) = (self.stores.clone(), self.stop.clone());
        let stopping = self.handle.spawn(async move {
            consensus::repair::before_shutdown(stores, stop).await;
            snapshot_before_shutdown(&raft, wanted).await;
            raft.shutdown().await
        });
        if !matches!(stopping.await, Ok(Ok(()))) {
            tracing::warn!("Raft did not shut down cleanly");
        }
        // Wait for the supervisor to publish the stop reason, so that later proposals fail as stopped.
        let _ = self.stop.clone().wait_for(Option::is_some).await;
        self.shared_state.write().records.close();
        let closed = self.closed.lock().take();
        if let Some(closed) = closed
            && tokio::time::timeout(SHUTDOWN_DEADLINE, closed).await.is_err()
        {
            tracing::warn!("timed out closing the data directory");
        }
    }
}

impl Drop for RaftNode {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.lock().take() {
            runtime.shutdown_background();
        }
    }
}

/// The disk and network on which a node runs.
struct NodeEnvironment {
    disk: Disk,
    /// Resolves when the disk is released.
    closed: Option<oneshot::Receiver<()>>,
    net: Arc<dyn Net>,
    listener: Option<Box<dyn Listener>>,
    /// Error from binding the listener, which a single-node cluster can tolerate.
    listen_error: Option<StartError>,
}

async fn build_on_dir(
    config: NodeConfig,
    openraft_config: Config,
    runtime: BackgroundRuntime,
) -> Result<(RaftNode, FeedGate), StartError> {
    let id = config.node.0;
    let (stores, closed) = tokio::task::spawn_blocking({
        let (path, waiting) = (config.data_dir.clone(), config.waiting.clone());
        move || {
            let dir = DataDir::open(&path, id)?;
            if let Some(waiting) = waiting {
                waiting.set_reason("reading the data directory");
                waiting.mark_dir_open();
            }
            Stores::from_dir(dir, 0)
        }
    })
    .await
    .map_err(|error| StartError::Consensus(error.to_string()))??;

    stores.log_startup_state();
    if let Some(waiting) = &config.waiting {
        waiting.set_reason("replaying the Raft log");
    }
    let (listener, listen_error) = listen(&config)?;
    let (disk, net) = (Disk::Dir(stores), Arc::new(Tcp));
    let environment = NodeEnvironment { disk, closed: Some(closed), net, listener, listen_error };
    build(config, openraft_config, environment, runtime).await
}

async fn build(
    config: NodeConfig,
    openraft_config: Config,
    environment: NodeEnvironment,
    mut runtime: BackgroundRuntime,
) -> Result<(RaftNode, FeedGate), StartError> {
    let NodeEnvironment { disk, closed, net, listener, listen_error } = environment;
    let space = SpaceMonitor::start(disk.stores(), config.space).await;
    let id = config.node.0;
    // Each boot reserves a range of incarnations, for when the running process is marked dead and rejoins.
    let incarnation = Incarnation(disk.boots() << INCARNATION_BITS);
    let requests = Arc::new(RequestTracker::new(config.node, incarnation));
    let read_failure = Arc::<ReadFailure>::default();
    // The number of accounts is restored when the snapshot is installed.
    let shared_state = SharedState::with_records(disk.records(Arc::clone(&read_failure)));
    let clock = Arc::<LogClock>::default();
    let feed = FeedSender::default();
    let gate = feed.gate();
    let marked_dead = Arc::<Notify>::default();
    let snapshot_wanted = Arc::<Notify>::default();
    let counters = Arc::new(disk.counters());
    let applier = Applier {
        shared_state: shared_state.clone(),
        feed,
        requests: Arc::clone(&requests),
        clock: Arc::clone(&clock),
        marked_dead: Arc::clone(&marked_dead),
        snapshot_wanted: Arc::clone(&snapshot_wanted),
        counters: Arc::clone(&counters),
    };
    let applier = disk.start_applier(applier).map_err(StartError::Threads)?;
    let own_address = config.peers.get(&config.node).unwrap_or(&config.peer_address).clone();
    let member = Member { address: own_address.clone(), dir: disk.id(), cluster: rand::random() };
    let identity = Arc::new(NodeIdentity {
        node: id,
        dir: disk.id(),
        cluster_name: config.cluster_name.clone(),
        secret: config.cluster_secret.0.clone().into_bytes(),
        listed: config.peers.keys().map(|node| node.0).collect(),
        shared_state: shared_state.clone(),
        removal: RemovalFlag::default(),
        net,
        tls: config.tls.clone(),
        rtts: PeerRtts::default(),
        self_probe_nonce: Mutex::default(),
    });
    let addresses = config.peers.iter().map(|(node, address)| (node.0, address.clone())).collect();
    let peers = Peers::new(Arc::clone(&identity), addresses);
    let network = Network::new(peers.clone(), disk.stores());
    let receivers = Arc::clone(&network.receivers);
    let peers = listener.is_some().then_some(peers);
    let raft = consensus::start(&disk, id, openraft_config, network, shared_state.clone(), applier)
        .await
        .map_err(|error| disk.start_error(&error))?;
    if let Some(listen_error) = listen_error {
        let members = raft.metrics().borrow_watched().membership_config.nodes().count();
        if members > 1 {
            return Err(listen_error);
        }
        tracing::warn!(why = %listen_error, "no peer listener; other nodes cannot join this node");
    }
    let (leadership_sender, leadership) = channel(Leadership::default());
    let (stop_sender, stop) = channel(None);
    let stores = disk.stores();
    crate::disk::verifier::spawn(&stores, &read_failure);
    tokio::spawn(consensus::repair::run(raft.clone(), stores.clone(), stop.clone()));
    tokio::spawn(supervise(
        raft.clone(),
        Arc::clone(&clock),
        read_failure,
        stores.clone(),
        leadership_sender,
        stop_sender,
    ));
    tokio::spawn(count_elections(leadership.clone(), shared_state.clone(), Arc::clone(&counters)));
    let schedule = SnapshotScheduler {
        raft: raft.clone(),
        shared_state: shared_state.clone(),
        clock: Arc::clone(&clock),
        entries: config.snapshot_entries,
        keep: config.keep_entries,
        receivers: Arc::clone(&receivers),
        space: Arc::clone(&space),
        requested: snapshot_wanted,
    };
    tokio::spawn(schedule.run(stop.clone()));
    let changer = peers.clone().map(|peers| MembershipChanger {
        raft: raft.clone(),
        peers,
        own_address,
        receivers,
    });
    let notices = Arc::<Notices>::default();
    let leaders = leadership.clone();
    let relay = Relay::new(peers.clone(), move || leaders.borrow().leader);
    let election_timer = Arc::<LeaderContacts>::default();
    let timer = ConsensusTimer {
        raft: raft.clone(),
        own: identity.clone(),
        contacts: election_timer.clone(),
        clock: clock.clone(),
        heartbeat: Duration::from_millis(config.heartbeat_ms),
        election: config.election(),
    };
    tokio::spawn(timer.run(stop.clone()));
    let snapshot_receiver = SnapshotReceiver::default();
    let snapshot_failure = Arc::clone(&snapshot_receiver.failure);
    let sequencer = Sequencer::start(raft.clone(), Arc::clone(&clock));
    if let Some((changer, listener)) = changer.clone().zip(listener) {
        let (clock, notices) = (Arc::clone(&clock), Arc::clone(&notices));
        let peers = changer.peers.clone();
        let failover = Failover::new(raft.clone(), peers);
        let server = PeerServer {
            raft: raft.clone(),
            identity,
            disk,
            clock,
            sequencer: sequencer.clone(),
            failover,
            changer,
            notices,
            relay: Arc::clone(&relay),
            election_timer,
            snapshot_receiver,
        };
        let server = Arc::new(server);
        tokio::spawn(server.run(listener, stop.clone()));
    }
    if let Some(changer) = &changer {
        tokio::spawn(membership::report_address_if_moved(changer.clone(), stop.clone()));
        tokio::spawn(probe_voters(changer.peers.clone(), stop.clone()));
    }
    let freshness =
        Arc::new(ReadFreshness::new(raft.clone(), id, peers.clone(), shared_state.clone()));
    if let Some((waiting, peers)) = config.waiting.zip(peers.clone()) {
        let (raft, freshness) = (raft.clone(), Arc::downgrade(&freshness));
        let bound = config.peer_bind;
        let wait_monitor = WaitMonitor { raft, peers, waiting, freshness, bound, snapshot_failure };
        tokio::spawn(wait_monitor.run(stop.clone()));
    }

    let (queue, proposals) = mpsc::channel(config.waiting_proposals_max);
    let batcher = Batcher {
        leadership: leadership.clone(),
        forwarder: Forwarder::new(id, peers.clone()),
        shared_state: shared_state.clone(),
        raft: raft.clone(),
        requests: Arc::clone(&requests),
        sequencer: sequencer.clone(),
        stop: stop.clone(),
    };
    tokio::spawn(batcher.run(proposals));

    unless_stopped(&stop, find_leader(&raft, id, peers.as_ref(), member)).await?;
    let node = RaftNode {
        raft,
        sequencer,
        leadership,
        requests,
        shared_state,
        clock,
        queue,
        stop,
        propose_deadline: config.propose_deadline,
        handle: Handle::current(),
        peers,
        changer,
        grace_ms: config.grace_ms,
        marked_dead,
        leaving: AtomicBool::new(false),
        counters,
        freshness,
        stores,
        space,
        cluster_name: config.cluster_name,
        raise_timeout: Duration::from_millis(config.node_gone_after_ms) + upgrade::RAISE_TIMEOUT,
        is_founder: AtomicBool::new(false),
        is_in_new_cluster: AtomicBool::new(false),
        notices,
        relay,
        started: AtomicBool::new(false),
        runtime: Mutex::new(runtime.0.take()),
        closed: Mutex::new(closed),
    };
    Ok((node, gate))
}

type PeerListenResult = (Option<Box<dyn Listener>>, Option<StartError>);

/// Binds the peer listener, if one is needed. For a single-node cluster that can run without it, returns the error
/// instead of failing.
fn listen(config: &NodeConfig) -> Result<PeerListenResult, StartError> {
    let is_single_node = config.peers.is_empty();
    if is_single_node && !config.is_joinable {
        return Ok((None, None));
    }
    let bound = config.peer_listener.as_deref();
    let listening = Tcp::listen(config.peer_bind, bound);
    match listening.map_err(|error| StartError::PeerListener(config.peer_bind, error)) {
        Ok(listener) => Ok((Some(listener), None)),
        Err(error) if is_single_node && !config.must_listen => Ok((None, Some(error))),
        Err(error) => Err(error),
    }
}
