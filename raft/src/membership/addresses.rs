//! Address changes of members.
//!
//! An operator can report a new address (`cluster add 3=NEW-ADDRESS`). A node also reports its own, when its settings
//! differ from the membership and the recorded address no longer reaches it. In both cases the leader first connects to
//! the new address, so a wrong one changes nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::changer::{ChangeFailure, ChangeResult, MembershipChanger, already_applied, applied};
use super::{request_change, request_from_peer};
use crate::consensus::forward::leader;
use crate::transport::handshake;
use crate::transport::tls::Attempt;
use crate::types::error::StopReason;
use crate::types::members::{
    ChangeApplied, ChangeError, ChangeResponse, MembersView, MembershipChange, code,
};
use crate::types::{Member, Membership};

/// Delay after startup before a node checks its recorded address.
const FIRST_CHECK_DELAY: Duration = Duration::from_secs(2);
/// Delay between attempts to report the new address.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// Timeout for a node's connection to its own recorded address.
const SELF_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for the membership change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of timed-out checks after which the recorded address is considered outdated. Fewer may just indicate a
/// network partition.
const TIMEOUTS_MAX: u32 = 6;

/// Status of this node's address as recorded in the membership.
pub(super) enum RecordedAddress {
    /// The address reaches this node, or there is nothing to correct.
    Current,
    /// The address refuses connections or reaches another process.
    Outdated(String),
    /// The check timed out.
    TimedOut(String),
}

impl MembershipChanger {
    /// Changes the leader's own address. Only another node can verify that it is reachable, so leadership is first
    /// transferred to another voter, which then handles it like any other change.
    pub(super) async fn change_leader_address(
        &self,
        before: &MembersView,
        address: String,
        until: Instant,
    ) -> ChangeResult<ChangeApplied> {
        let own = self.peers.own.node;
        let is_recorded_at = |at: &str| {
            before.members.iter().any(|member| member.node == own && member.address == at)
        };
        if is_recorded_at(&address) {
            return Ok(already_applied(&format!("node {own} is a member and the leader")));
        }
        if before.members.iter().any(|member| member.is_voter && member.node != own) {
            self.transfer_leadership(None, until).await?;
            return Err(ChangeFailure::NotLeader);
        }
        let cluster = self.peers.own.cluster().unwrap_or_default();
        let member = Member { address: address.clone(), dir: self.peers.own.dir, cluster };
        self.commit(ChangeMembers::SetNodes(BTreeMap::from([(own, member)]))).await?;
        Ok(applied(format!(
            "node {own} is now at {address}. It is the only voter, so the address was not verified: check each \
             learner's /ready to see whether it can connect"
        )))
    }

    /// Records a member's reported address locally, even on a follower. Without the moved node, there may be no quorum
    /// to change the membership.
    pub(super) fn remember_reported_address(&self, change: &MembershipChange) {
        if let MembershipChange::Add { node, address } = change
            && self.members().get_node(node).is_some()
        {
            self.peers.address_book.set_pending(*node, address);
        }
    }

    /// Returns the latest membership in the Raft log, which may be ahead of the applied one.
    fn members(&self) -> Membership {
        self.raft.metrics().borrow_watched().membership_config.membership().clone()
    }

    /// Checks whether this node's recorded address still reaches it.
    pub(super) async fn check_recorded_address(&self) -> RecordedAddress {
        let own = &self.peers.own;
        let Some(recorded) = self.members().get_node(&own.node).map(|it| it.address.clone()) else {
            return RecordedAddress::Current;
        };
        if self.own_address.is_empty() || recorded == self.own_address {
            return RecordedAddress::Current;
        }
        let connecting = async {
            let mut stream = own.open(&recorded, Attempt::Any).await?.stream;
            handshake::is_self_connection(&mut stream, own).await
        };
        match timeout(SELF_CONNECT_TIMEOUT, connecting).await {
            Ok(Ok(true)) => RecordedAddress::Current,
            Ok(Ok(false) | Err(_)) => RecordedAddress::Outdated(recorded),
            Err(_) => RecordedAddress::TimedOut(recorded),
        }
    }

    /// Reports this node's address to the leader. If no leader can reach this node, it knows of none and tries every
    /// member.
    async fn report_address(&self) -> Result<ChangeApplied, ChangeError> {
        let own = self.peers.own.node;
        let change = MembershipChange::Add { node: own, address: self.own_address.clone() };
        let until = Instant::now() + CHANGE_TIMEOUT;
        if leader(&self.raft).is_some() {
            return request_change(self.clone(), change, until).await;
        }
        for (other, _) in self.members().nodes().filter(|(id, _)| **id != own) {
            match request_from_peer(&self.peers, *other, &change, CHANGE_TIMEOUT).await {
                Some(ChangeResponse::Done(done)) => return Ok(done),
                Some(ChangeResponse::Failed(rejection)) => return Err(rejection),
                Some(ChangeResponse::NotLeader) | None => {}
            }
        }
        Err(ChangeError::retryable(code::UNKNOWN, "no other node is the leader"))
    }
}

/// Reports this node's new address to the cluster, if it was started at an address other than its recorded one.
pub(crate) async fn report_address_if_moved(
    changer: MembershipChanger,
    mut stop: watch::Receiver<Option<StopReason>>,
) {
    let reporting = async {
        sleep(FIRST_CHECK_DELAY).await;
        let mut timeouts = 0;
        // A single-node cluster has no peers to inform. The address is recorded when a node joins.
        while changer.members().nodes().count() > 1 {
            let from = match changer.check_recorded_address().await {
                RecordedAddress::Current => return,
                RecordedAddress::TimedOut(_) if timeouts < TIMEOUTS_MAX => {
                    timeouts += 1;
                    sleep(RETRY_DELAY).await;
                    continue;
                }
                RecordedAddress::Outdated(from) | RecordedAddress::TimedOut(from) => from,
            };
            let to = &changer.own_address;
            match changer.report_address().await {
                Ok(_) => {
                    return tracing::info!(
                        from,
                        to,
                        "the cluster has recorded this node's new address"
                    );
                }
                Err(ChangeError { message: why, .. }) => {
                    tracing::warn!(
                        from,
                        to,
                        why,
                        "this node has moved, but the cluster has not recorded its new address"
                    );
                }
            }
            sleep(RETRY_DELAY).await;
        }
    };
    tokio::select! {
        // Avoid random branch selection, which would break the simulation's determinism.
        biased;
        () = reporting => {}
        _ = stop.wait_for(Option::is_some) => {}
    }
}
