//! All that the rest of the server knows of consensus: submit, read, look.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use serverv2_machine::{
    Command, DrainNode, Incarnation, LogTime, Machine, NodeGone, NodeId, PackRef, Records, Request,
    RequestId, ScopedKey,
};
use tokio::time::Instant;

use crate::backup::{Backup, BackupError};
use crate::consensus::reads::applied_by;
use crate::consensus::{look, succession};
use crate::ground;
use crate::node::upgrade::{Levels, UpgradeError};
use crate::node::{Node, NodeConfig};
use crate::state::feed::{EffectFeed, FeedGate};
use crate::state::figures::Figures;
use crate::state::requests::Hold;
use crate::transport::notices::Listener;
use crate::types::answer::{Answer, Committed, Stamped};
use crate::types::error::{ProposeError, StartError, StopReason};
use crate::types::members::{Change, Changed, MembersView, Unchanged};
use crate::types::status::Status;

/// Pause before a node that is about to go says so once more.
const DRAIN_AGAIN: Duration = Duration::from_millis(100);

/// The node's handle on the cluster; cheap to clone. When the last one is dropped the node stops as if
/// it had been killed: nothing acknowledged is lost.
#[derive(Clone)]
pub struct Cluster(Arc<Node>);

impl Cluster {
    /// Opens the data folder, recovers, finds or becomes the leader, and announces this process. The
    /// feed starts with that announcement, after everything that was there before.
    pub fn start(config: NodeConfig) -> BoxFuture<'static, Result<(Self, EffectFeed), StartError>> {
        // As an `async fn` it would be compiled in each crate that calls it, and all of openraft with it.
        Box::pin(async move {
            let (node, gate) = Node::start(&config).await?;
            Self::join_in(config, node, &gate).await
        })
    }

    /// What follows when the node runs.
    pub(crate) async fn join_in(
        config: NodeConfig,
        node: Node,
        gate: &FeedGate,
    ) -> Result<(Self, EffectFeed), StartError> {
        let (node, feed) = node.join_in(config, gate).await?;
        Ok((Self(node), feed))
    }

    /// This node.
    pub fn node(&self) -> NodeId {
        self.0.requests.node()
    }

    /// This process of it: counts the starts of its data folder.
    pub fn incarnation(&self) -> Incarnation {
        self.0.requests.incarnation()
    }

    /// A new request id. It stays in this node's window until it was submitted and that has ended, or
    /// until it is given to [`Self::forget`]: an id that is neither holds the window back.
    pub fn next_request(&self) -> RequestId {
        self.0.requests.next()
    }

    /// Keeps the answer to a request remembered (`Machine::answered`) for as long as the hold lives, for a
    /// caller who learns of it from the effect feed alone: where that has a gap, the state still tells.
    pub fn hold(&self, request: RequestId) -> Hold {
        self.0.requests.claim(request)
    }

    /// Gives back a request id that will not be submitted.
    pub fn forget(&self, request: RequestId) {
        self.0.requests.forget(request);
    }

    /// Proposes a command and waits until it is applied here.
    ///
    /// Dropping the future takes nothing back: the proposal goes on. Submitting the same id again, at
    /// the same time or later, does not do it twice.
    pub async fn submit(
        &self,
        request: RequestId,
        command: Command,
        key: Option<ScopedKey>,
    ) -> Result<Answer, ProposeError> {
        self.0.submit(request, command, key).await
    }

    /// The same for a caller whose time has begun to run before.
    pub async fn submit_by(
        &self,
        deadline: Instant,
        request: RequestId,
        command: Command,
        key: Option<ScopedKey>,
    ) -> Result<Answer, ProposeError> {
        self.0.submit_by(deadline, request, command, key).await
    }

    /// Proposes a command under a request id of its own and gives its typed reply.
    pub async fn propose<R: Request>(
        &self,
        request: R,
        key: Option<ScopedKey>,
    ) -> Result<Committed<R::Reply>, ProposeError> {
        self.0.propose(request, key).await
    }

    /// Reads this node's state. Short: entries are not applied meanwhile.
    pub fn read<T>(&self, read: impl FnOnce(&Machine, &dyn Records) -> T) -> Stamped<T> {
        self.0.read(read)
    }

    /// Reads a state that contains everything acknowledged anywhere before this call.
    pub async fn read_linearizable<T>(
        &self,
        read: impl FnOnce(&Machine, &dyn Records) -> T,
    ) -> Result<Stamped<T>, ProposeError> {
        // On the runtime of consensus, whose timers openraft uses.
        let confirmed = self.0.handle.spawn(self.0.certainty.clone().ask());
        let abort = confirmed.abort_handle();
        match tokio::time::timeout(self.0.propose_deadline, confirmed).await {
            Ok(Ok(true)) => Ok(self.read(read)),
            Ok(Ok(false) | Err(_)) => Err(ProposeError::Stopped),
            Err(_) => {
                abort.abort();
                Err(ProposeError::Busy)
            }
        }
    }

    /// How old this node's knowledge may be: all that was acknowledged anywhere longer ago is applied
    /// here. `None`: not even that is known yet, or any more since this process has said goodbye and nobody waits for
    /// it. Grows while no majority is reached.
    pub fn uncertainty(&self) -> Option<Duration> {
        if self.0.leaving.load(Ordering::Acquire) { None } else { self.0.certainty.age() }
    }

    /// Waits until that is less than [`SURE_FOR`](crate::SURE_FOR) again, two seconds at most; false at once where others have
    /// waited as long in vain.
    pub async fn becomes_sure(&self) -> bool {
        self.uncertainty().is_some() && self.0.certainty.regained().await
    }

    /// Waits until every node that counts has applied this index, which this node has; false if some
    /// did not say so within `patience`.
    pub async fn applied_everywhere(&self, index: u64, patience: Duration) -> bool {
        let others = self.others();
        let asked = others.len();
        let asking = applied_by(self.0.peers.clone(), others, index, patience);
        let applied = self.0.handle.spawn(asking).await;
        applied.is_ok_and(|applied| applied.len() == asked)
    }

    /// Hears what other nodes [`tell`](Self::tell) from here on; false if somebody listens already.
    pub fn listen(&self, listener: Listener) -> bool {
        self.0.notices.listen(listener)
    }

    /// The other nodes that count.
    pub fn others(&self) -> Vec<NodeId> {
        let me = self.node();
        self.read(|machine, _| {
            let live = machine.nodes().filter(|node| node.live && node.id != me);
            live.map(|node| node.id).collect()
        })
        .value
    }

    /// Tells these nodes something beside the log, all at once, and gives the answers that came within
    /// `patience`. It may get lost, and who has not answered may have heard it.
    pub async fn tell(
        &self,
        to: Vec<NodeId>,
        notice: Vec<u8>,
        patience: Duration,
    ) -> BTreeMap<NodeId, Vec<u8>> {
        let node = self.0.clone();
        let telling = async move {
            match &node.peers {
                Some(peers) => node.notices.tell(peers, &to, &notice, patience).await,
                None => BTreeMap::new(),
            }
        };
        self.0.handle.spawn(telling).await.unwrap_or_default()
    }

    /// What tells this cluster from all others: drawn when it was formed.
    pub fn id(&self) -> Option<u128> {
        let state = self.0.replica.read();
        let members = state.members.membership().nodes();
        let mut ids = members.map(|(_, member)| u128::from_be_bytes(member.cluster));
        ids.find(|id| *id != 0)
    }

    /// The log time, as well as it is known here.
    pub fn log_time(&self) -> LogTime {
        self.0.clock.read(ground::now())
    }

    /// How this node sees the cluster.
    pub fn status(&self) -> Status {
        let node = &self.0;
        let applied = self.read(|_, _| ()).index;
        let started = node.is_started() && !node.is_removed();
        look::status(&node.raft, applied, self.node(), self.incarnation(), started)
    }

    /// What this process has counted since its start.
    pub fn figures(&self) -> Figures {
        self.0.counters.read()
    }

    /// Gives the lead to another node, if this one leads. Tells who leads then; `None` if that is nobody else
    /// within `patience`.
    pub async fn hand_over(&self, patience: Duration) -> Option<NodeId> {
        let (raft, own) = (self.0.raft.clone(), self.node().0);
        let handing = async move { succession::hand_over(&raft, own, None, patience).await };
        // On the runtime of consensus, whose timers openraft uses.
        self.0.handle.spawn(handing).await.ok().flatten().map(NodeId)
    }

    /// Says that this process is about to stop: it is no home of battles any more, and all else goes on.
    /// False if that is not in the log within `patience`; it is tried again until then, as the cluster may be
    /// without a leader for a moment, or so young that it takes no such command yet.
    pub async fn drain(&self, patience: Duration) -> bool {
        let (node, incarnation) = (self.node(), self.incarnation());
        let drained = async {
            while self.propose(DrainNode { node, incarnation }, None).await.is_err() {
                tokio::time::sleep(DRAIN_AGAIN).await;
            }
        };
        tokio::time::timeout(patience, drained).await.is_ok()
    }

    /// Says goodbye: this process is counted out at once, so that others take over what it did. Nothing more
    /// can be proposed here. False if nobody said so within `patience`; then its silence will tell.
    pub async fn leave(&self, grace_ms: u64, patience: Duration) -> bool {
        self.0.leaving.store(true, Ordering::Release);
        let (node, incarnation) = (self.node(), self.incarnation());
        let gone = self.propose(NodeGone { node, incarnation, grace_ms }, None);
        matches!(tokio::time::timeout(patience, gone).await, Ok(Ok(_)))
    }

    /// Whether there are other nodes, or are to be.
    pub fn has_peers(&self) -> bool {
        self.0.has_peers()
    }

    /// Changes the membership, whoever leads, within a time.
    pub async fn change(&self, change: Change, patience: Duration) -> Result<Changed, Unchanged> {
        self.0.change(change, patience).await
    }

    /// Who is in the cluster, as the leader knows it, or else as this node does.
    pub async fn members(&self) -> MembersView {
        self.0.members().await
    }

    /// Whether this node was removed from its cluster.
    pub fn is_removed(&self) -> bool {
        self.0.is_removed()
    }

    /// The behaviour levels, as this node knows them.
    pub fn levels(&self) -> Levels {
        self.0.levels()
    }

    /// Raises the behaviour level to the highest one of this build; gives the level in force then.
    pub async fn upgrade(&self) -> Result<u32, UpgradeError> {
        self.0.upgrade().await
    }

    /// From here on new battles are played with this pack.
    pub async fn activate_pack(&self, pack: PackRef) -> Result<(), UpgradeError> {
        self.0.activate_pack(pack).await
    }

    /// Begins a backup of everything that is applied here now.
    pub async fn backup(&self) -> Result<Backup, BackupError> {
        Backup::begin(self.0.clone()).await
    }

    /// Waits until the node has stopped, and says why. Unless it was asked to, the process must exit
    /// with an error: nothing is proposed or applied here any more.
    pub async fn stopped(&self) -> StopReason {
        let mut reason = self.0.stop.clone();
        let stopped = reason.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
        stopped.unwrap_or(StopReason::Shutdown)
    }

    /// Stops the node in order: what is queued for the disk is written, and the data folder can be
    /// opened again when this returns.
    pub async fn shutdown(&self) {
        self.0.shutdown().await;
    }
}

#[cfg(test)]
mod tests;
