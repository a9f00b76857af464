//! Address book for peers.
//!
//! **The membership is authoritative** once it has changed since the cluster was formed. Until then it holds the
//! addresses from the forming node's `PEERS`, and each node prefers its own list, because nodes may reach each other at
//! different addresses. After that, `PEERS` is only for first contact: for a node that is not in a cluster yet, and for
//! a cluster that has moved as a whole, so that the membership's addresses are all stale. Between the two come pending
//! addresses, which are not in the membership yet because the change is waiting for the node that moved.
//!
//! A client tries a peer's addresses in order. If one refuses the connection, the next is tried immediately. If one
//! times out, the next attempt starts at the address after it. The handshake verifies the identity of the node that was
//! reached.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::state::SharedState;

/// The addresses of all peers.
pub(crate) struct AddressBook {
    shared_state: SharedState,
    /// Addresses from `PEERS`.
    listed: BTreeMap<u64, String>,
    /// State by peer. Bounded by the number of nodes that were ever members.
    peers: Mutex<BTreeMap<u64, PeerAddresses>>,
}

/// Address state of a peer, in addition to the membership and the settings.
#[derive(Default)]
struct PeerAddresses {
    /// Address from a pending membership change.
    pending: Option<String>,
    /// The address to try first, and the membership's address at the time that it was chosen.
    preferred: Option<(String, Option<String>)>,
}

impl AddressBook {
    pub(crate) fn new(shared_state: SharedState, listed: BTreeMap<u64, String>) -> Self {
        Self { shared_state, listed, peers: Mutex::default() }
    }

    /// Returns the peer's address from the settings.
    pub(crate) fn listed(&self, peer: u64) -> Option<&String> {
        self.listed.get(&peer)
    }

    /// Returns the peer's address in the membership, and whether the membership has changed since the cluster was
    /// formed.
    fn membership_address(&self, peer: u64) -> (Option<String>, bool) {
        let roster = self.shared_state.roster();
        let member = roster.members.membership().get_node(&peer);
        let address = member.map(|member| member.address.clone());
        // The first log entry forms the cluster.
        let changed = roster.members.log_id().is_some_and(|at| at.index > 0);
        (address.filter(|address| !address.is_empty()), changed)
    }

    /// Returns all addresses of a peer, in the order in which to try them.
    pub(crate) fn addresses(&self, peer: u64) -> Vec<String> {
        let (recorded, changed) = self.membership_address(peer);
        let peers = self.peers.lock();
        let entry = peers.get(&peer);
        let pending = entry.and_then(|entry| entry.pending.clone());
        let listed = self.listed.get(&peer).cloned();
        let candidates = if changed {
            [recorded.clone(), pending, listed]
        } else {
            [listed, recorded.clone(), pending]
        };
        let mut all: Vec<String> = Vec::new();
        for address in candidates.into_iter().flatten() {
            if !all.contains(&address) {
                all.push(address);
            }
        }
        // The preference is stale if the membership's address has changed since.
        if let Some((preferred, chosen_under)) = entry.and_then(|entry| entry.preferred.as_ref())
            && *chosen_under == recorded
            && let Some(at) = all.iter().position(|address| address == preferred)
        {
            all.rotate_left(at);
        }
        all
    }

    /// Records an address for a peer that the membership may not have yet.
    pub(crate) fn set_pending(&self, peer: u64, address: &str) {
        // Consensus also calls this, so it must not take the state lock.
        if !address.is_empty() {
            self.peers.lock().entry(peer).or_default().pending = Some(address.to_owned());
        }
    }

    /// Records that the peer was reached at this address, so that the next attempt starts there.
    pub(crate) fn mark_reached(&self, peer: u64, address: &str) {
        self.prefer(peer, address);
    }

    /// Records that this address timed out, so that the next attempt starts at the following one.
    pub(crate) fn mark_unresponsive(&self, peer: u64, address: &str) {
        let all = self.addresses(peer);
        if let Some(at) = all.iter().position(|it| it == address) {
            self.prefer(peer, &all[(at + 1) % all.len()]);
        }
    }

    fn prefer(&self, peer: u64, address: &str) {
        let (recorded, changed) = self.membership_address(peer);
        if !changed {
            return;
        }
        let mut peers = self.peers.lock();
        let entry = peers.entry(peer).or_default();
        if entry.preferred.as_ref().is_none_or(|(preferred, chosen_under)| {
            preferred != address || *chosen_under != recorded
        }) {
            entry.preferred = Some((address.to_owned(), recorded));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use openraft::vote::leader_id_adv::LeaderId;

    use super::*;
    use crate::state::ReplicatedState;
    use crate::types::LogId;
    use crate::types::Member;
    use crate::types::Membership;
    use crate::types::StoredMembership;

    /// Sets a membership at this index in which node 2 has the given address.
    fn set_membership(shared_state: &SharedState, index: u64, address: &str) {
        let member = Member { address: address.to_owned(), ..Member::default() };
        let nodes = BTreeMap::from([(2, member)]);
        let members = Membership::new(vec![BTreeSet::from([2])], nodes).unwrap();
        let at = LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index };
        let members = StoredMembership::new(Some(at), members);
        shared_state.publish_roster(&ReplicatedState { members, ..ReplicatedState::default() });
    }

    fn book(shared_state: &SharedState) -> AddressBook {
        AddressBook::new(shared_state.clone(), BTreeMap::from([(2, "listed:1".to_owned())]))
    }

    #[test]
    fn changed_membership_takes_precedence_over_settings() {
        let shared_state = SharedState::default();
        let book = book(&shared_state);
        assert_eq!(book.addresses(2), ["listed:1"]);
        assert!(book.addresses(3).is_empty());
        set_membership(&shared_state, 0, "formed:1");
        book.mark_reached(2, "formed:1");
        assert_eq!(book.addresses(2), ["listed:1", "formed:1"]);
        set_membership(&shared_state, 9, "agreed:1");
        assert_eq!(book.addresses(2), ["agreed:1", "listed:1"]);
    }

    #[test]
    fn last_working_address_is_preferred_until_membership_changes() {
        let shared_state = SharedState::default();
        let book = book(&shared_state);
        set_membership(&shared_state, 5, "old:1");
        book.mark_reached(2, "listed:1");
        assert_eq!(book.addresses(2), ["listed:1", "old:1"]);
        set_membership(&shared_state, 9, "new:1");
        assert_eq!(book.addresses(2), ["new:1", "listed:1"]);
    }

    #[test]
    fn unresponsive_address_is_tried_last() {
        let shared_state = SharedState::default();
        let book = book(&shared_state);
        set_membership(&shared_state, 5, "silent:1");
        book.mark_unresponsive(2, "silent:1");
        assert_eq!(book.addresses(2), ["listed:1", "silent:1"]);
        book.mark_unresponsive(2, "listed:1");
        assert_eq!(book.addresses(2), ["silent:1", "listed:1"]);
    }

    #[test]
    fn pending_address_is_tried_before_the_change_commits() {
        let shared_state = SharedState::default();
        let book = AddressBook::new(shared_state.clone(), BTreeMap::new());
        set_membership(&shared_state, 5, "old:1");
        book.set_pending(2, "new:1");
        assert_eq!(book.addresses(2), ["old:1", "new:1"]);
    }
}
