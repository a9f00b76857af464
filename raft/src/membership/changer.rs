//! Membership changes, as executed by the leader.

mod checks;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, async_runtime::WatchReceiver as _};
use tokio::time::{Instant, sleep, timeout};

use super::addresses::RecordedAddress;
use crate::consensus::Raft;
use crate::consensus::failover;
use crate::consensus::snapshots::SnapshotReceivers;
use crate::consensus::status;
use crate::transport::client::CallError;
use crate::transport::handshake::HandshakeError;
use crate::transport::peers::Peers;
use crate::types::members::{
    ChangeApplied, ChangeError, ChangeResponse, MemberView, MembersView, MembershipChange, code,
};
use crate::types::{Member, TypeConfig};

/// Interval between polls while waiting for a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Executes membership changes.
#[derive(Clone)]
pub(crate) struct MembershipChanger {
    pub(crate) raft: Raft,
    pub(crate) peers: Peers,
    /// This node's advertised address, or empty if it is not configured.
    pub(crate) own_address: String,
    pub(crate) receivers: Arc<SnapshotReceivers>,
}

/// Reason why a change stopped: it was rejected, or another leader must continue it.
pub(super) enum ChangeFailure {
    Rejected(ChangeError),
    NotLeader,
}

impl From<ChangeError> for ChangeFailure {
    fn from(rejection: ChangeError) -> Self {
        Self::Rejected(rejection)
    }
}

pub(super) type ChangeResult<T> = Result<T, ChangeFailure>;
type Changes = ChangeMembers<u64, Member>;

impl MembershipChanger {
    /// Executes a change, if this node is the leader.
    pub(crate) async fn change(
        &self,
        change: MembershipChange,
        max_wait: Duration,
    ) -> ChangeResponse {
        self.remember_reported_address(&change);
        let until = Instant::now() + max_wait;
        let text = change.to_string();
        match timeout(max_wait, self.execute(change, until)).await {
            Ok(Ok(done)) => ChangeResponse::Done(done),
            Ok(Err(ChangeFailure::Rejected(rejection))) => ChangeResponse::Failed(rejection),
            Ok(Err(ChangeFailure::NotLeader)) => ChangeResponse::NotLeader,
            Err(_) => ChangeResponse::Failed(ChangeError::retryable(
                code::UNKNOWN,
                format!(
                    "{text}: timed out; it may have been applied, fully or partly. Check the status and try again"
                ),
            )),
        }
    }

    async fn execute(
        &self,
        change: MembershipChange,
        until: Instant,
    ) -> ChangeResult<ChangeApplied> {
        if self.view().leader != Some(self.peers.own.node) {
            return Err(ChangeFailure::NotLeader);
        }
        self.finish_joint().await?;
        match change {
            MembershipChange::Add { node, address } => self.add(node, address, until).await,
            MembershipChange::Promote(node) => self.promote(node, until).await,
            MembershipChange::Demote(node) => self.demote(node, until).await,
            MembershipChange::Remove(node) => self.remove(node, until).await,
            MembershipChange::TransferLead(to) => self.transfer(to, until).await,
        }
    }

    /// Completes a joint configuration left by another leader.
    async fn finish_joint(&self) -> ChangeResult<()> {
        if self.view().is_joint {
            self.commit(ChangeMembers::AddVoterIds(BTreeSet::new())).await?;
        }
        Ok(())
    }

    async fn add(&self, node: u64, address: String, until: Instant) -> ChangeResult<ChangeApplied> {
        let before = self.view();
        let existing = before.members.iter().find(|member| member.node == node);
        if existing.is_none() && before.removed.contains(&node) {
            return Err(removed_id_error(node).into());
        }
        if node == self.peers.own.node {
            return self.change_leader_address(&before, address, until).await;
        }
        let mut client = self.peers.client_to(node, address.clone());
        let hello = match client.handshake_with_joining_node().await {
            Ok(hello) => hello,
            Err(CallError::Connect(_, _, error)) if !matches!(error, HandshakeError::Io(_)) => {
                return Err(ChangeError::new(
                    code::NODE_FOREIGN,
                    format!(
                        "the peer at {address} was rejected: {error}. Correct the address or that node's \
                         settings, and try again"
                    ),
                )
                .into());
            }
            Err(error) if existing.is_some_and(|existing| existing.address == address) => {
                return Ok(already_applied(&format!(
                    "node {node} is a member, but is currently unreachable ({error})"
                )));
            }
            Err(error) => {
                let text = format!(
                    "node {node} is unreachable at {address}: {error}. Start it first, make sure that the members \
                     can reach that port, and try again"
                );
                return Err(ChangeError::retryable(code::NODE_UNREACHABLE, text).into());
            }
        };
        drop(client);
        let cluster = self.peers.own.cluster().unwrap_or_default();
        let member = Member { address: address.clone(), dir: hello.dir, cluster };
        match existing {
            Some(existing) if existing.address == address => {
                return Ok(already_applied(&format!(
                    "node {node} is a member, as a {}",
                    role(existing)
                )));
            }
            // The handshake has shown that this is the same node with the same data directory.
            Some(_) => {
                // Committing this change may need an acknowledgement from the moved node itself.
                self.peers.address_book.set_pending(node, &address);
                self.commit(ChangeMembers::SetNodes(BTreeMap::from([(node, member)]))).await?;
                return Ok(applied(format!("node {node} is a member, now at {address}")));
            }
            None => {}
        }
        self.record_own_address(&before).await?;
        self.commit(ChangeMembers::AddNodes(BTreeMap::from([(node, member)]))).await?;
        let member = self.wait_until_caught_up(node, until).await?;
        Ok(applied(format!(
            "node {node} is a learner, and has the Raft log up to index {}",
            matched_index(&member)
        )))
    }

    /// Makes sure that the membership has the leader's current address, which a joining node needs. A single-node
    /// cluster may have recorded none, or an outdated one.
    async fn record_own_address(&self, before: &MembersView) -> ChangeResult<()> {
        let own = self.peers.own.node;
        let existing = before.members.iter().find(|member| member.node == own);
        let has_address = existing.is_none_or(|existing| !existing.address.is_empty());
        let is_alone = before.members.len() == 1;
        if has_address
            && !(is_alone
                && matches!(self.check_recorded_address().await, RecordedAddress::Outdated(_)))
        {
            return Ok(());
        }
        if self.own_address.is_empty() {
            let text = format!(
                "the address of the leader, node {own}, is unknown: set it with `serverv2 cluster add \
                 {own}=HOST:PORT`, or restart the node with PEERS that includes itself"
            );
            return Err(ChangeError::new(code::NO_ADDRESS, text).into());
        }
        let cluster = self.peers.own.cluster().unwrap_or_default();
        let dir = self.peers.own.dir;
        let member = Member { address: self.own_address.clone(), dir, cluster };
        self.commit(ChangeMembers::SetNodes(BTreeMap::from([(own, member)]))).await
    }

    async fn promote(&self, node: u64, until: Instant) -> ChangeResult<ChangeApplied> {
        let member = self.member(node)?;
        if member.is_voter {
            return Ok(already_applied(&format!("node {node} is a voter")));
        }
        self.check_live(node).await?;
        self.wait_until_caught_up(node, until).await?;
        self.check_quorum(|voters| _ = voters.insert(node)).await?;
        self.commit(ChangeMembers::AddVoterIds(BTreeSet::from([node]))).await?;
        Ok(applied(format!("node {node} is a voter")))
    }

    async fn demote(&self, node: u64, until: Instant) -> ChangeResult<ChangeApplied> {
        if !self.member(node)?.is_voter {
            return Ok(already_applied(&format!("node {node} is a learner")));
        }
        self.demote_voter(node, until).await?;
        Ok(applied(format!("node {node} is a learner")))
    }

    async fn remove(&self, node: u64, until: Instant) -> ChangeResult<ChangeApplied> {
        let view = self.view();
        let member = view.members.iter().find(|member| member.node == node);
        match member {
            None if view.removed.contains(&node) => {
                return Ok(already_applied(&format!("node {node} was already removed")));
            }
            None => return Err(unknown_node_error(node, &view).into()),
            Some(member) if member.is_voter => self.demote_voter(node, until).await?,
            Some(_) => {}
        }
        self.commit(ChangeMembers::RemoveNodes(BTreeSet::from([node]))).await?;
        Ok(applied(format!("node {node} has been removed: stop it, and do not reuse its id")))
    }

    /// Demotes a voter to learner. If it is the leader, transfers leadership so that the new leader does it.
    async fn demote_voter(&self, node: u64, until: Instant) -> ChangeResult<()> {
        if self.view().members.iter().filter(|member| member.is_voter).count() == 1 {
            let text = format!("node {node} is the only voter: promote another node first");
            return Err(ChangeError::new(code::LAST_VOTER, text).into());
        }
        self.check_quorum(|voters| _ = voters.remove(&node)).await?;
        if node == self.peers.own.node {
            self.transfer_leadership(None, until).await?;
            return Err(ChangeFailure::NotLeader);
        }
        self.commit(ChangeMembers::RemoveVoters(BTreeSet::from([node]))).await
    }

    async fn transfer(&self, to: Option<u64>, until: Instant) -> ChangeResult<ChangeApplied> {
        let own = self.peers.own.node;
        if let Some(to) = to {
            if !self.member(to)?.is_voter {
                let text = format!(
                    "node {to} is a learner, and only a voter can be the leader: promote it first"
                );
                return Err(ChangeError::new(code::NOT_A_VOTER, text).into());
            }
            if to == own {
                return Ok(already_applied(&format!("node {to} is the leader")));
            }
            self.check_live(to).await?;
            self.wait_until_caught_up(to, until).await?;
        } else if self.view().members.iter().filter(|member| member.is_voter).count() == 1 {
            let text = format!("node {own} is the only voter: promote another node first");
            return Err(ChangeError::new(code::LAST_VOTER, text).into());
        }
        let leader = self.transfer_leadership(to, until).await?;
        if to.is_some_and(|to| to != leader) {
            // Another node won the election. It can transfer leadership in turn.
            return Err(ChangeFailure::NotLeader);
        }
        Ok(applied(format!("node {leader} is the leader")))
    }

    /// Transfers leadership to another voter, and returns the new leader.
    pub(super) async fn transfer_leadership(
        &self,
        to: Option<u64>,
        until: Instant,
    ) -> ChangeResult<u64> {
        let own = self.peers.own.node;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            if let Some(leader) = failover::transfer_leadership(&self.raft, own, to, left).await {
                return Ok(leader);
            }
            if Instant::now() >= until {
                let text =
                    "no other node became the leader in time: check the status and try again";
                return Err(ChangeError::retryable(code::UNKNOWN, text).into());
            }
            // There may briefly be no leader, or this node may have been re-elected.
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Runs one Raft membership change to completion, first waiting for any that is in progress.
    pub(super) async fn commit(&self, changes: Changes) -> ChangeResult<()> {
        loop {
            // A removed voter is retained as a learner. Removing the node is a separate step.
            let (raft, changes) = (self.raft.clone(), changes.clone());
            // Spawned, so that a caller who gives up does not leave the cluster in a joint membership.
            match tokio::spawn(async move { raft.change_membership(changes, true).await }).await {
                Ok(Ok(written)) => {
                    self.wait_until_visible(written.log_id.index).await;
                    return Ok(());
                }
                Ok(Err(error)) => map_raft_error(error)?,
                Err(_) => return Err(ChangeFailure::NotLeader),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the change at this index is visible in both the state machine and openraft's metrics.
    async fn wait_until_visible(&self, index: u64) {
        self.peers.own.shared_state.applied_at_least(index).await;
        let mut metrics = self.raft.metrics();
        loop {
            let newest = metrics.borrow_watched().membership_config.log_id().map(|at| at.index);
            if newest >= Some(index) || metrics.changed().await.is_err() {
                return;
            }
        }
    }

    fn member(&self, node: u64) -> Result<MemberView, ChangeError> {
        let view = self.view();
        let member = view.members.iter().find(|member| member.node == node).cloned();
        member.ok_or_else(|| unknown_node_error(node, &view))
    }

    fn view(&self) -> MembersView {
        status::members(&self.raft, &self.peers.own.shared_state, self.peers.own.node)
    }
}

/// Maps an openraft error for a change. Returns `Ok` if the change should just be retried.
fn map_raft_error(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ChangeResult<()> {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) | RaftError::Fatal(_) => {
            Err(ChangeFailure::NotLeader)
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::EmptyMembership(_)
            | ChangeMembershipError::LearnerNotFound(_)
            | ChangeMembershipError::UnsupportedMembershipTransition(_)
            | ChangeMembershipError::NodeMetadataChanged(_),
        )) => {
            // These conditions were checked earlier, so the membership has changed since.
            let text = "the membership was changed concurrently: check the status and try again";
            Err(ChangeError::retryable(code::UNKNOWN, text).into())
        }
        RaftError::APIError(error) => {
            tracing::debug!(%error, "openraft cannot change the membership yet");
            Ok(())
        }
    }
}

fn role(member: &MemberView) -> &'static str {
    if member.is_voter { "voter" } else { "learner" }
}

fn matched_index(member: &MemberView) -> u64 {
    member.has.unwrap_or(0)
}

/// Returns the result of a change that has just been made.
pub(super) fn applied(message: String) -> ChangeApplied {
    ChangeApplied { already: false, message }
}

/// Returns the result of a change that was already in effect.
pub(super) fn already_applied(message: &str) -> ChangeApplied {
    ChangeApplied { already: true, message: format!("{message}: nothing to do") }
}

fn unknown_node_error(node: u64, view: &MembersView) -> ChangeError {
    if view.removed.contains(&node) {
        return removed_id_error(node);
    }
    let members: Vec<u64> = view.members.iter().map(|member| member.node).collect();
    let text = format!(
        "node {node} is not a member of the cluster, whose members are {members:?}: specify one of these, or add \
         the node first"
    );
    ChangeError::new(code::NODE_UNKNOWN, text)
}

fn removed_id_error(node: u64) -> ChangeError {
    let text = format!(
        "node {node} was removed, and its id cannot be reused: start a node with an empty data directory and a \
         new id, then add and promote it"
    );
    ChangeError::new(code::NODE_REMOVED, text)
}
