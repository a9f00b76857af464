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

use super::leading::{End, Leading, Step, already, done};
use super::{ask, ask_peer};
use crate::consensus::forward::leader;
use crate::transport::handshake;
use crate::types::error::StopReason;
use crate::types::members::{Change, Changed, MembersView, Unchanged, Verdict, code};
use crate::types::{Member, Membership};

/// Delay after startup before a node checks its recorded address.
const FIRST_LOOK: Duration = Duration::from_secs(2);
/// Delay between attempts to report the new address.
const AGAIN: Duration = Duration::from_secs(10);
/// Timeout for a node's connection to its own recorded address.
const SELF_PATIENCE: Duration = Duration::from_secs(1);
/// Timeout for the membership change.
const CHANGE_PATIENCE: Duration = Duration::from_secs(10);
/// Number of timed-out checks after which the recorded address is considered outdated. Fewer may just indicate a
/// network partition.
const SILENT_LOOKS: u32 = 6;

/// Status of this node's address as recorded in the membership.
pub(super) enum Left {
    /// The address reaches this node, or there is nothing to correct.
    No,
    /// The address refuses connections or reaches another process.
    Behind(String),
    /// The check timed out.
    Silent(String),
}

impl Leading {
    /// Changes the leader's own address. Only another node can verify that it is reachable, so leadership is first
    /// transferred to another voter, which then handles it like any other change.
    pub(super) async fn move_leader(
        &self,
        before: &MembersView,
        address: String,
        until: Instant,
    ) -> Step<Changed> {
        let own = self.peers.own.node;
        let is_there = |at: &str| {
            before.members.iter().any(|member| member.node == own && member.address == at)
        };
        if is_there(&address) {
            return Ok(already(&format!("node {own} is a member and the leader")));
        }
        if before.members.iter().any(|member| member.is_voter && member.node != own) {
            self.give_lead(None, until).await?;
            return Err(End::NotLeading);
        }
        let cluster = self.peers.own.cluster().unwrap_or_default();
        let member = Member { address: address.clone(), folder: self.peers.own.folder, cluster };
        self.commit(ChangeMembers::SetNodes(BTreeMap::from([(own, member)]))).await?;
        Ok(done(format!(
            "node {own} is now at {address}. It is the only voter, so the address was not verified: check each \
             learner's /ready to see whether it can connect"
        )))
    }

    /// Records a member's reported address locally, even on a follower. Without the moved node, there may be no quorum
    /// to change the membership.
    pub(super) fn hear_of(&self, change: &Change) {
        if let Change::Add { node, address } = change
            && self.members().get_node(node).is_some()
        {
            self.peers.places.told(*node, address);
        }
    }

    /// Returns the latest membership in the Raft log, which may be ahead of the applied one.
    fn members(&self) -> Membership {
        self.raft.metrics().borrow_watched().membership_config.membership().clone()
    }

    /// Checks whether this node's recorded address still reaches it.
    pub(super) async fn look_back(&self) -> Left {
        let own = &self.peers.own;
        let Some(agreed) = self.members().get_node(&own.node).map(|it| it.address.clone()) else {
            return Left::No;
        };
        if self.own_address.is_empty() || agreed == self.own_address {
            return Left::No;
        }
        let looking = async {
            let mut stream = own.net.connect(&agreed).await?;
            handshake::is_mirror(&mut stream, own).await
        };
        match timeout(SELF_PATIENCE, looking).await {
            Ok(Ok(true)) => Left::No,
            Ok(Ok(false) | Err(_)) => Left::Behind(agreed),
            Err(_) => Left::Silent(agreed),
        }
    }

    /// Reports this node's address to the leader. If no leader can reach this node, it knows of none and tries every
    /// member.
    async fn tell_place(&self) -> Result<Changed, Unchanged> {
        let own = self.peers.own.node;
        let change = Change::Add { node: own, address: self.own_address.clone() };
        let until = Instant::now() + CHANGE_PATIENCE;
        if leader(&self.raft).is_some() {
            return ask(self.clone(), change, until).await;
        }
        for (other, _) in self.members().nodes().filter(|(id, _)| **id != own) {
            match ask_peer(&self.peers, *other, &change, CHANGE_PATIENCE).await {
                Some(Verdict::Done(done)) => return Ok(done),
                Some(Verdict::Not(not)) => return Err(not),
                Some(Verdict::NotLeading) | None => {}
            }
        }
        Err(Unchanged::for_now(code::UNKNOWN, "no other node is the leader"))
    }
}

/// Reports this node's new address to the cluster, if it was started at an address other than its recorded one.
pub(crate) async fn stay_found(leading: Leading, mut stop: watch::Receiver<Option<StopReason>>) {
    let telling = async {
        sleep(FIRST_LOOK).await;
        let mut silent = 0;
        // A single-node cluster has no peers to inform. The address is recorded when a node joins.
        while leading.members().nodes().count() > 1 {
            let from = match leading.look_back().await {
                Left::No => return,
                Left::Silent(_) if silent < SILENT_LOOKS => {
                    silent += 1;
                    sleep(AGAIN).await;
                    continue;
                }
                Left::Behind(from) | Left::Silent(from) => from,
            };
            let to = &leading.own_address;
            match leading.tell_place().await {
                Ok(_) => {
                    return tracing::info!(from, to, "the cluster has recorded this node's new address");
                }
                Err(Unchanged { message: why, .. }) => {
                    tracing::warn!(
                        from,
                        to,
                        why,
                        "this node has moved, but the cluster has not recorded its new address"
                    );
                }
            }
            sleep(AGAIN).await;
        }
    };
    tokio::select! {
        // Avoid random branch selection, which would break the simulation's determinism.
        biased;
        () = telling => {}
        _ = stop.wait_for(Option::is_some) => {}
    }
}
