//! Human-readable reasons why a node cannot serve requests.
//!
//! While there is no leader, or the node is still starting, it probes its peers and stores the result in [`WaitStatus`]
//! for `/ready` and the command line. The reasons are logged when they change, and otherwise once per
//! [`LOG_REPEAT_INTERVAL`]. They are diagnostic only and affect no decision.

mod diagnosis;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use self::diagnosis::{probe_port, put_secret_first, reason};
use crate::consensus::Raft;
use crate::consensus::reads::{QUORUM_SILENCE_MAX, ReadFreshness};
use crate::consensus::status;
use crate::transport::peers::Peers;
use crate::types::error::StopReason;
use crate::types::members::MembersView;

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Delay before the first log line, which gives nodes started at the same time a moment to come up.
const FIRST_LOG_DELAY: Duration = Duration::from_millis(1_500);
/// Interval at which unchanged reasons are logged again.
const LOG_REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// Shared handle to the reasons why a node is waiting. The caller that starts the node keeps a clone to read during
/// startup.
#[derive(Clone, Default)]
pub struct WaitStatus(Arc<WaitStatusInner>);

#[derive(Default)]
struct WaitStatusInner {
    is_open: watch::Sender<bool>,
    started: AtomicBool,
    reasons: Mutex<Vec<String>>,
    view: Mutex<Option<MembersViewFn>>,
}

type MembersViewFn = Box<dyn Fn() -> MembersView + Send>;

impl std::fmt::Debug for WaitStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Waiting").field(&self.reasons()).finish()
    }
}

impl WaitStatus {
    /// Waits until this process has opened and locked the data directory. Never returns if that fails.
    pub async fn wait_until_dir_open(&self) {
        // Cannot fail: `self` owns the sender.
        let _ = self.0.is_open.subscribe().wait_for(|is_open| *is_open).await;
    }

    /// Returns one line per reason. Empty if the node is not waiting.
    pub fn reasons(&self) -> Vec<String> {
        self.0.reasons.lock().clone()
    }

    /// Returns a starting node's view of the membership. `None` before consensus runs and after startup completes.
    pub fn members(&self) -> Option<MembersView> {
        self.0.view.lock().as_ref().map(|view| view())
    }

    pub(crate) fn mark_dir_open(&self) {
        self.0.is_open.send_replace(true);
    }

    pub(crate) fn set_reason(&self, reason: &str) {
        self.set(vec![reason.to_owned()]);
    }

    pub(crate) fn mark_started(&self) {
        self.0.started.store(true, Ordering::Release);
        self.set(Vec::new());
        // The closure holds references that must not outlive the node.
        self.0.view.lock().take();
    }

    fn set(&self, reasons: Vec<String>) {
        *self.0.reasons.lock() = reasons;
    }
}

/// Background task that determines why a node is waiting.
pub(crate) struct WaitMonitor {
    pub(crate) raft: Raft,
    pub(crate) peers: Peers,
    pub(crate) waiting: WaitStatus,
    /// Read freshness: how recently this node confirmed that it has every acknowledged write.
    pub(crate) freshness: Weak<ReadFreshness>,
    /// Socket address of this node's peer listener.
    pub(crate) bound: std::net::SocketAddr,
    /// Why the leader's last snapshot could not be stored, if it failed.
    pub(crate) snapshot_failure: Arc<Mutex<Option<String>>>,
}

impl WaitMonitor {
    /// Runs checks until the node stops.
    pub(crate) async fn run(self, mut stop: watch::Receiver<Option<StopReason>>) {
        let (raft, own) = (self.raft.clone(), self.peers.own.clone());
        let view = move || status::members(&raft, &own.shared_state, own.node);
        *self.waiting.0.view.lock() = Some(Box::new(view));
        tokio::select! {
            () = self.check_loop() => {}
            _ = stop.wait_for(Option::is_some) => {}
        }
        self.waiting.0.view.lock().take();
    }

    async fn check_loop(&self) {
        let mut since: Option<Instant> = None;
        let mut logged: Option<(Vec<String>, Instant)> = None;
        loop {
            let started = self.waiting.0.started.load(Ordering::Acquire);
            let leader = self.raft.metrics().borrow_watched().current_leader;
            let snapshot_failure = self.snapshot_failure.lock().clone();
            let reasons = match leader {
                _ if !started && let Some(why) = snapshot_failure => vec![why],
                Some(_) if started && self.has_recent_quorum() => Vec::new(),
                // The node still reports its last known leader, or still acts as leader without a majority.
                Some(_) if started => self.reasons_without_leader().await,
                Some(leader) => self.reasons_with_leader(leader).await,
                None => self.reasons_without_leader().await,
            };
            // Startup may have completed while the peers were being probed.
            let just_started = !started && self.waiting.0.started.load(Ordering::Acquire);
            if reasons.is_empty() || just_started {
                (since, logged) = (None, None);
                self.waiting.set(Vec::new());
            } else {
                let since = *since.get_or_insert_with(Instant::now);
                let is_new = logged.as_ref().is_none_or(|(before, at)| {
                    *before != reasons || at.elapsed() >= LOG_REPEAT_INTERVAL
                });
                if is_new && since.elapsed() >= FIRST_LOG_DELAY {
                    tracing::warn!("this node is waiting: {}", reasons.join("; "));
                    logged = Some((reasons.clone(), Instant::now()));
                }
                self.waiting.set(reasons);
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Whether a majority has responded recently. Also true if none has responded yet.
    fn has_recent_quorum(&self) -> bool {
        let age = self.freshness.upgrade().and_then(|freshness| freshness.age());
        age.is_none_or(|age| age < QUORUM_SILENCE_MAX)
    }

    /// Returns the reasons for a node that knows a leader but is still starting.
    async fn reasons_with_leader(&self, leader: u64) -> Vec<String> {
        if leader == self.peers.own.node {
            return vec!["this node is the leader and is about to start serving".to_owned()];
        }
        match self.probe(leader).await {
            Ok(_) => vec![format!(
                "node {leader} is the leader; this node is catching up with the Raft log"
            )],
            // This may be a former leader: a node remembers the last leader that it followed.
            Err(why) => match self.reasons_without_leader().await {
                reasons if reasons.len() > 1 => reasons,
                _ => vec![format!("{why} (the last known leader)")],
            },
        }
    }

    /// Returns the reasons for a node that has no working leader.
    async fn reasons_without_leader(&self) -> Vec<String> {
        let members = self.raft.metrics().borrow_watched().membership_config.clone();
        let members = members.membership();
        let own = &self.peers.own;
        if members.nodes().next().is_none() {
            return self.reasons_before_formation().await;
        }
        let voters: Vec<u64> = members.voter_ids().collect();
        let others = voters.iter().copied().filter(|id| *id != own.node);
        let probed = join_all(others.map(|id| self.probe(id))).await;
        let reachable = voters.len() - probed.iter().filter(|probed| probed.is_err()).count();
        let needed = voters.len() / 2 + 1;
        let mut missing: Vec<String> = probed.into_iter().filter_map(Result::err).collect();
        if reachable >= needed {
            let recorded = members.get_node(&own.node).map(|member| member.address.as_str());
            let listed = self.peers.address_book.listed(own.node).map(String::as_str);
            return vec![match (recorded, listed) {
                (Some(recorded), Some(listed)) if recorded != listed => format!(
                    "no leader has connected. The other nodes expect this node at {recorded}, but PEERS lists \
                     {listed}. They are being notified; if that fails, run `serverv2 cluster add {}={listed}` on \
                     one of them",
                    own.node
                ),
                _ => "a majority is reachable and is about to elect a leader".to_owned(),
            }];
        }
        let other_secret = put_secret_first(&mut missing);
        // Otherwise a majority is running, and may have a leader that this node cannot see.
        if reachable + other_secret < needed {
            let text = format!(
                "no leader: {needed} of {} voters are required, {reachable} reachable",
                voters.len()
            );
            missing.insert(other_secret, text);
        }
        missing
    }

    /// Returns the reasons for a node that is not yet in a cluster.
    async fn reasons_before_formation(&self) -> Vec<String> {
        let own = &self.peers.own;
        let others = own.listed.iter().copied().filter(|id| *id != own.node);
        let probing = join_all(others.map(|id| async move {
            match self.probe(id).await {
                Ok(true) => Err(diagnosis::not_a_member_message(
                    own.node,
                    &self.address_of(own.node),
                    id,
                    &self.address_of(id),
                )),
                probed => probed,
            }
        }));
        let (own_problem, probed) = tokio::join!(self.check_own_address(), probing);
        let mut reasons: Vec<String> = own_problem.into_iter().collect();
        reasons.extend(probed.into_iter().filter_map(Result::err));
        put_secret_first(&mut reasons);
        if reasons.is_empty() {
            let first = own.listed.first().copied().unwrap_or(own.node);
            reasons.push(if first == own.node {
                "all listed nodes are reachable: the cluster is about to be formed".to_owned()
            } else {
                format!(
                    "node {first} at {} will form the cluster once it can reach all listed nodes, as this node \
                     already can",
                    self.address_of(first)
                )
            });
        }
        reasons
    }

    /// Describes what is wrong with this node's own address in PEERS. Reports a problem only if nothing listens there,
    /// because behind NAT the address may correctly differ from the listener's.
    async fn check_own_address(&self) -> Option<String> {
        let listed = self.peers.address_book.listed(self.peers.own.node)?;
        let why = probe_port(&self.peers, listed).await.err()?;
        let port = listed.rsplit_once(':').map(|(_, port)| port);
        let bound = self.bound.port().to_string();
        Some(match port {
            Some(port) if port != bound => {
                format!(
                    "this node listens on {bound} but PEERS lists {port}: correct PEERS, or set PEER_BIND"
                )
            }
            _ => format!(
                "this node listens on {} but PEERS lists {listed}, where it cannot reach itself: {why}",
                self.bound
            ),
        })
    }

    fn address_of(&self, node: u64) -> String {
        self.peers.address_book.addresses(node).into_iter().next().unwrap_or_else(|| "?".to_owned())
    }

    /// Returns whether a node is in a cluster, or why it could not be reached.
    async fn probe(&self, node: u64) -> Result<bool, String> {
        let at = self.address_of(node);
        let Some(mut client) = self.peers.client(node) else {
            return Err(format!("node {node}: address unknown"));
        };
        match client.handshake().await {
            Ok(hello) => Ok(hello.in_cluster),
            Err(error) => Err(reason(&self.peers, node, &at, &error).await),
        }
    }
}
