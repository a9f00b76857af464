//! The consensus API used by the rest of the server: submitting commands, reading state and inspecting the cluster.
//!
//! Futures are boxed, because every calling crate would compile an `async fn` again, with the parts of openraft that it
//! uses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use serverv2_machine::{
    ChangeGames, Command, DrainNode, Incarnation, LogTime, Machine, NodeGone, NodeId, PackRef,
    Records, Request, RequestId, ScopedKey,
};
use tokio::time::Instant;

use crate::backup::{Backup, BackupError};
use crate::consensus::reads::wait_until_applied;
use crate::consensus::{failover, status};
use crate::disk::space::DiskSpace;
use crate::environment;
use crate::node::upgrade::{FeatureLevels, UpgradeError};
use crate::node::{NodeConfig, RaftNode};
use crate::scrub::ScrubError;
use crate::state::feed::{EffectFeed, FeedGate};
use crate::state::metrics::ConsensusMetrics;
use crate::state::requests::RequestGuard;
use crate::transport::message::RelayMessage;
use crate::transport::notices::NoticeHandler;
use crate::transport::other_cluster::ClusterContact;
use crate::transport::relay::RelayHandler;
use crate::types::error::{ProposeError, StartError, StopReason};
use crate::types::members::{ChangeApplied, ChangeError, MembersView, MembershipChange};
use crate::types::outcome::{CommandOutcome, Committed, Stamped};
use crate::types::status::NodeStatus;

/// Delay before a draining node retries `DrainNode`.
const DRAIN_RETRY_DELAY: Duration = Duration::from_millis(100);

/// This node's handle to the cluster; cheap to clone. Dropping the last handle stops the node as if it had been killed,
/// without losing anything that was acknowledged.
#[derive(Clone)]
pub struct Cluster(Arc<RaftNode>);

impl Cluster {
    /// Opens the data directory, recovers, finds or becomes the leader, and announces this process. The effect feed
    /// starts with that announcement, after all earlier entries.
    pub fn start(config: NodeConfig) -> BoxFuture<'static, Result<(Self, EffectFeed), StartError>> {
        Box::pin(async move {
            let (node, gate) = RaftNode::start(&config).await?;
            Self::join(config, node, &gate).await
        })
    }

    /// Joins the cluster once the node is running. `gate` keeps the effect feed closed until this process is announced.
    pub(crate) async fn join(
        config: NodeConfig,
        node: RaftNode,
        gate: &FeedGate,
    ) -> Result<(Self, EffectFeed), StartError> {
        let (node, feed) = node.finish_startup(config, gate).await?;
        Ok((Self(node), feed))
    }

    /// Returns this node's id.
    pub fn node(&self) -> NodeId {
        self.0.requests.node()
    }

    /// Returns this process's incarnation, which counts the starts with this data directory.
    pub fn incarnation(&self) -> Incarnation {
        self.0.requests.incarnation()
    }

    /// Allocates a request id. It stays in this node's deduplication window until its submission completes or it is
    /// passed to [`Self::release_request`]. An id that is neither submitted nor released keeps the window from
    /// advancing.
    pub fn next_request(&self) -> RequestId {
        self.0.requests.next()
    }

    /// Returns an id that no request of any node has, for something that is not submitted.
    pub fn unique_id(&self) -> RequestId {
        let id = self.next_request();
        self.release_request(id);
        id
    }

    /// Keeps a request's reply cached (`Machine::cached_reply`) while the returned guard lives. A caller that gets the
    /// result only from the effect feed can then read it from the state if the feed has a gap.
    pub fn hold(&self, request: RequestId) -> RequestGuard {
        self.0.requests.claim(request)
    }

    /// Releases a request id that will not be submitted.
    pub fn release_request(&self, request: RequestId) {
        self.0.requests.forget(request);
    }

    /// Proposes a command and waits until this node has applied it.
    ///
    /// Dropping the future does not cancel the proposal. Submitting the same id again, concurrently or later, does not
    /// apply the command twice.
    pub async fn submit(
        &self,
        request: RequestId,
        command: Command,
        key: Option<ScopedKey>,
    ) -> Result<CommandOutcome, ProposeError> {
        self.0.submit(request, command, key).await
    }

    /// Like [`Self::submit`], with an explicit deadline.
    pub async fn submit_with_deadline(
        &self,
        deadline: Instant,
        request: RequestId,
        command: Command,
        key: Option<ScopedKey>,
    ) -> Result<CommandOutcome, ProposeError> {
        self.0.submit_with_deadline(deadline, request, command, key).await
    }

    /// Proposes a command with a new request id and returns its typed reply.
    pub async fn propose<R: Request>(
        &self,
        request: R,
        key: Option<ScopedKey>,
    ) -> Result<Committed<R::Reply>, ProposeError> {
        self.0.propose(request, key).await
    }

    /// Reads this node's state. Keep the closure short, because it blocks applying entries.
    pub fn read<T>(&self, read: impl FnOnce(&Machine, &dyn Records) -> T) -> Stamped<T> {
        self.0.read(read)
    }

    /// Reads a state that includes everything acknowledged by any node before this call.
    pub async fn read_linearizable<T>(
        &self,
        read: impl FnOnce(&Machine, &dyn Records) -> T,
    ) -> Result<Stamped<T>, ProposeError> {
        self.catch_up().await?;
        Ok(self.read(read))
    }

    /// Waits until this node has applied everything that any node has acknowledged.
    fn catch_up(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async move {
            // Run on the consensus runtime, whose timers openraft uses.
            let confirmed = self.0.handle.spawn(self.0.freshness.clone().check());
            let abort = confirmed.abort_handle();
            match tokio::time::timeout(self.0.propose_deadline, confirmed).await {
                Ok(Ok(true)) => Ok(()),
                Ok(Ok(false) | Err(_)) => Err(ProposeError::Stopped),
                Err(_) => {
                    abort.abort();
                    Err(ProposeError::Busy)
                }
            }
        })
    }

    /// Returns the maximum staleness of this node's state: everything acknowledged by any node longer ago is applied
    /// here. It grows while no quorum is reachable. Returns `None` if no bound is known yet, or if this process is
    /// leaving and other nodes no longer wait for it.
    pub fn staleness(&self) -> Option<Duration> {
        if self.0.leaving.load(Ordering::Acquire) { None } else { self.0.freshness.age() }
    }

    /// Returns whether this node has heard from a majority within [`QUORUM_SILENCE_MAX`](crate::QUORUM_SILENCE_MAX).
    pub fn has_quorum(&self) -> bool {
        self.staleness().is_some_and(|age| age < crate::QUORUM_SILENCE_MAX)
    }

    /// Waits up to two seconds for the staleness to drop below [`STALENESS_MAX`](crate::STALENESS_MAX). Returns `false`
    /// immediately if other callers have already waited that long without success.
    pub async fn wait_until_fresh(&self) -> bool {
        self.staleness().is_some() && self.0.freshness.wait_until_fresh().await
    }

    /// Waits until every node that may consider its state fresh has applied this index, which this node must already
    /// have applied. Returns `false` if a live node does not confirm within `timeout`.
    pub fn applied_everywhere(&self, index: u64, timeout: Duration) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let mut nodes = self.0.shared_state.liveness().possibly_fresh(environment::now());
            nodes.retain(|(node, _)| *node != self.node());
            let peers = self.0.peers.clone();
            let waiting = async move {
                let confirmations = nodes.into_iter().map(async |(node, fresh_for)| {
                    let timeout = fresh_for.map_or(timeout, |fresh_for| fresh_for.min(timeout));
                    wait_until_applied(peers.as_ref(), node, index, timeout).await
                        || fresh_for.is_some()
                });
                !join_all(confirmations).await.contains(&false)
            };
            self.0.handle.spawn(waiting).await.unwrap_or(false)
        })
    }

    /// Registers the listener for notices that other nodes send with [`Self::send_notice`]. Returns `false` if one is
    /// already registered.
    pub fn listen(&self, listener: NoticeHandler) -> bool {
        self.0.notices.set_handler(listener)
    }

    /// Registers the handler for what nodes send with [`Self::relay`]. Only the first call has an effect.
    pub fn listen_to_relay(&self, handler: RelayHandler) {
        self.0.relay.set_handler(handler);
    }

    /// Sends a message to a node, bypassing the Raft log. It can be lost, repeated or overtaken. A message to this node is
    /// handled before the call returns.
    pub fn relay(&self, to: NodeId, body: Arc<[u8]>) {
        self.0.relay.route(RelayMessage { from: self.node().0, to: to.0, body });
    }

    /// Returns the active feature level, without reading the state.
    pub fn level(&self) -> u32 {
        self.0.shared_state.level()
    }

    /// Returns the other live nodes.
    pub fn other_live_nodes(&self) -> Vec<NodeId> {
        let roster = self.0.shared_state.roster();
        let live = roster.nodes.iter().filter(|node| node.live && node.id != self.node());
        live.map(|node| node.id).collect()
    }

    /// Sends a notice to these nodes concurrently, bypassing the Raft log, and returns the replies received within
    /// `timeout`. Delivery is not guaranteed, and a node that did not reply may still have received it.
    pub fn send_notice(
        &self,
        to: Vec<NodeId>,
        notice: Vec<u8>,
        timeout: Duration,
    ) -> BoxFuture<'_, BTreeMap<NodeId, Vec<u8>>> {
        Box::pin(async move {
            let node = self.0.clone();
            let sending = async move {
                match &node.peers {
                    Some(peers) => node.notices.broadcast(peers, &to, &notice, timeout).await,
                    None => BTreeMap::new(),
                }
            };
            self.0.handle.spawn(sending).await.unwrap_or_default()
        })
    }

    /// Returns the cluster's unique id, generated randomly when the cluster was formed.
    pub fn id(&self) -> Option<u128> {
        let roster = self.0.shared_state.roster();
        let members = roster.members.membership().nodes();
        let mut ids = members.map(|(_, member)| u128::from_be_bytes(member.cluster));
        ids.find(|id| *id != 0)
    }

    /// Returns where other clusters can reach this one, unless it does not listen for peers.
    pub fn contact(&self) -> Option<ClusterContact> {
        let own = &self.0.peers.as_ref()?.own;
        let voters = self.local_members().members.into_iter().filter(|it| it.is_voter);
        let voters = voters.map(|it| it.address).collect();
        Some(ClusterContact { id: own.cluster()?, name: own.cluster_name.clone(), voters })
    }

    /// Returns whether this node reaches a majority of another cluster's voters.
    pub fn reaches<'a>(&'a self, other: &'a ClusterContact) -> BoxFuture<'a, bool> {
        Box::pin(other.has_running_majority(self.0.peers.as_ref().map(|peers| &*peers.own)))
    }

    /// Returns this node's estimate of the current log time.
    pub fn log_time(&self) -> LogTime {
        self.0.clock.read(environment::now())
    }

    /// Keeps this node from advancing log time, or lets it go on.
    pub fn pause_log_time(&self, is_paused: bool) {
        self.0.clock.set_paused(is_paused, environment::now());
    }

    /// Returns this node's view of the cluster.
    pub fn status(&self) -> NodeStatus {
        let node = &self.0;
        let applied = self.read(|_, _| ()).index;
        let started = node.is_started() && !node.is_removed();
        status::status(&node.raft, applied, self.node(), self.incarnation(), started)
    }

    /// Waits until this node is the leader, or has stopped.
    pub async fn wait_until_leader(&self) {
        let _ = self.0.leadership.clone().wait_for(|it| it.is_own).await;
    }

    /// Returns this process's metrics since it started.
    pub fn metrics(&self) -> ConsensusMetrics {
        self.0.counters.read()
    }

    /// Transfers leadership to another node if this one is the leader. Returns the new leader, or `None` if no other
    /// node leads within `timeout`.
    pub fn transfer_leadership(&self, timeout: Duration) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async move {
            let (raft, own) = (self.0.raft.clone(), self.node().0);
            let transferring =
                async move { failover::transfer_leadership(&raft, own, None, timeout).await };
            // Run on the consensus runtime, whose timers openraft uses.
            self.0.handle.spawn(transferring).await.ok().flatten().map(NodeId)
        })
    }

    /// Announces that this process is about to stop. It stops coordinating battles but otherwise keeps working. Returns
    /// `false` if the command is not committed within `timeout`. It is retried until then, because the cluster may
    /// briefly have no leader or may not have reached the required feature level yet.
    pub async fn drain(&self, timeout: Duration) -> bool {
        let (node, incarnation) = (self.node(), self.incarnation());
        let drained = async {
            while self.propose(DrainNode { node, incarnation }, None).await.is_err() {
                tokio::time::sleep(DRAIN_RETRY_DELAY).await;
            }
        };
        tokio::time::timeout(timeout, drained).await.is_ok()
    }

    /// Marks this process dead immediately, so that other nodes take over its work. No further commands can be proposed
    /// here. Returns `false` if this is not confirmed within `timeout`; the process is then marked dead once it stops
    /// responding.
    pub async fn leave(&self, grace_ms: u64, timeout: Duration) -> bool {
        self.0.leaving.store(true, Ordering::Release);
        let (node, incarnation) = (self.node(), self.incarnation());
        let gone = self.propose(NodeGone { node, incarnation, grace_ms }, None);
        matches!(tokio::time::timeout(timeout, gone).await, Ok(Ok(_)))
    }

    /// Returns whether the cluster has, or is configured to have, other nodes.
    pub fn has_peers(&self) -> bool {
        self.0.has_peers()
    }

    /// Changes the membership through the current leader, with a timeout.
    pub fn change(
        &self,
        change: MembershipChange,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<ChangeApplied, ChangeError>> {
        Box::pin(self.0.change(change, timeout))
    }

    /// Returns the cluster's members as seen by the leader, or else by this node.
    pub fn members(&self) -> BoxFuture<'_, MembersView> {
        Box::pin(self.0.members())
    }

    /// Returns the cluster's members as seen by this node, without waiting.
    pub fn local_members(&self) -> MembersView {
        status::members(&self.0.raft, &self.0.shared_state, self.node().0)
    }

    /// Returns whether this node has been removed from its cluster.
    pub fn is_removed(&self) -> bool {
        self.0.is_removed()
    }

    /// Returns the feature levels known to this node.
    pub fn levels(&self) -> FeatureLevels {
        self.0.levels()
    }

    /// Raises the feature level to the highest that this build supports, and returns the resulting active level.
    pub fn upgrade(&self) -> BoxFuture<'_, Result<u32, UpgradeError>> {
        Box::pin(self.0.upgrade())
    }

    /// Raises the feature level to the lowest that is served, if it is lower. Call it before serving anybody.
    pub fn reach_served_level(&self) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(self.0.reach_served_level())
    }

    /// Returns whether the cluster had no pack yet when this process started.
    pub fn is_new(&self) -> bool {
        self.0.is_in_new_cluster.load(std::sync::atomic::Ordering::Acquire)
    }

    /// Changes games that have their ids.
    pub fn change_games(&self, command: ChangeGames) -> BoxFuture<'_, Result<(), UpgradeError>> {
        Box::pin(self.0.change_games(command))
    }

    /// Makes this the pack of the only game, while that has no id.
    pub fn activate_pack(&self, pack: PackRef) -> BoxFuture<'_, Result<(), UpgradeError>> {
        Box::pin(self.0.activate_pack(pack))
    }

    /// Returns the space on this node's disk, if its file system reports it.
    pub fn disk_space(&self) -> Option<DiskSpace> {
        *self.0.space.own.lock()
    }

    /// Returns the space on the disks of this node and of the other live nodes, as far as they have reported it.
    pub fn disks(&self) -> Vec<DiskSpace> {
        let own = self.disk_space();
        self.0.space.peers.lock().iter().copied().chain(own).collect()
    }

    /// Sets the space that the other live nodes have reported.
    pub fn set_peer_disks(&self, disks: Vec<DiskSpace>) {
        *self.0.space.peers.lock() = disks;
    }

    /// Sets the minimum time between entries while this node leads, up to 150 ms. Fewer entries take less CPU time.
    pub fn set_entry_interval(&self, interval: Duration) {
        self.0.sequencer.set_interval(interval);
    }

    /// Returns whether any live node has raised the space alarm. New battles, accounts and uploads must then be refused.
    /// Does no I/O, and does not read the state.
    pub fn is_space_low(&self) -> bool {
        !self.has_space_for(0)
    }

    /// Returns whether every live node can store this many more bytes without raising the space alarm.
    pub fn has_space_for(&self, bytes: u64) -> bool {
        self.0.space.spare_bytes() >= Some(bytes)
    }

    /// Starts a backup of everything that this node has applied.
    pub fn backup(&self) -> BoxFuture<'_, Result<Backup, BackupError>> {
        Box::pin(Backup::start(self.0.clone()))
    }

    /// Removes from this node's data directory everything that was deleted by the entries applied so far. This purges
    /// the Raft log and rewrites the records' files that contain deleted data.
    pub fn scrub(&self) -> BoxFuture<'_, Result<(), ScrubError>> {
        Box::pin(async move {
            let applied = self.read(|_, _| ()).index;
            // Run on the consensus runtime, whose timers openraft uses.
            let scrubbing = self.0.handle.spawn(self.0.clone().scrub(applied));
            scrubbing.await.unwrap_or(Err(ScrubError::Stopped))
        })
    }

    /// Returns the time since this data directory's last complete scrub, if it had one.
    pub fn time_since_scrub(&self) -> BoxFuture<'_, Result<Option<Duration>, ScrubError>> {
        Box::pin(self.0.time_since_scrub())
    }

    /// Waits until the node has stopped and returns the reason. Unless the stop was requested, the process must exit
    /// with an error, because nothing is proposed or applied any more.
    pub async fn stopped(&self) -> StopReason {
        let mut reason = self.0.stop.clone();
        let stopped = reason.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
        stopped.unwrap_or(StopReason::Shutdown)
    }

    /// Shuts the node down gracefully and flushes queued writes. The data directory can be reopened once this returns.
    pub fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.0.shutdown())
    }
}

#[cfg(test)]
mod tests;
