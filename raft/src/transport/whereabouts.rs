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

use crate::state::Replica;

/// The addresses of all peers.
pub(crate) struct Whereabouts {
    replica: Replica,
    /// Addresses from `PEERS`.
    listed: BTreeMap<u64, String>,
    /// State by peer. Bounded by the number of nodes that were ever members.
    places: Mutex<BTreeMap<u64, Place>>,
}

/// Address state of a peer, in addition to the membership and the settings.
#[derive(Default)]
struct Place {
    /// Address from a pending membership change.
    told: Option<String>,
    /// The address to try first, and the membership's address at the time that it was chosen.
    first: Option<(String, Option<String>)>,
}

impl Whereabouts {
    pub(crate) fn new(replica: Replica, listed: BTreeMap<u64, String>) -> Self {
        Self { replica, listed, places: Mutex::default() }
    }

    /// Returns the peer's address from the settings.
    pub(crate) fn listed(&self, peer: u64) -> Option<&String> {
        self.listed.get(&peer)
    }

    /// Returns the peer's address in the membership, and whether the membership has changed since the cluster was
    /// formed.
    fn agreed(&self, peer: u64) -> (Option<String>, bool) {
        let state = self.replica.read();
        let member = state.members.membership().get_node(&peer);
        let address = member.map(|member| member.address.clone());
        // The first log entry forms the cluster.
        let changed = state.members.log_id().is_some_and(|at| at.index > 0);
        (address.filter(|address| !address.is_empty()), changed)
    }

    /// Returns all addresses of a peer, in the order in which to try them.
    pub(crate) fn of(&self, peer: u64) -> Vec<String> {
        let (agreed, changed) = self.agreed(peer);
        let places = self.places.lock();
        let place = places.get(&peer);
        let told = place.and_then(|place| place.told.clone());
        let listed = self.listed.get(&peer).cloned();
        let ways =
            if changed { [agreed.clone(), told, listed] } else { [listed, agreed.clone(), told] };
        let mut all: Vec<String> = Vec::new();
        for address in ways.into_iter().flatten() {
            if !all.contains(&address) {
                all.push(address);
            }
        }
        // The preference is stale if the membership's address has changed since.
        if let Some((first, under)) = place.and_then(|place| place.first.as_ref())
            && *under == agreed
            && let Some(at) = all.iter().position(|address| address == first)
        {
            all.rotate_left(at);
        }
        all
    }

    /// Records an address for a peer that the membership may not have yet.
    pub(crate) fn told(&self, peer: u64, address: &str) {
        // Consensus also calls this, so it must not take the state lock.
        if !address.is_empty() {
            self.places.lock().entry(peer).or_default().told = Some(address.to_owned());
        }
    }

    /// Records that the peer was reached at this address, so that the next attempt starts there.
    pub(crate) fn reached(&self, peer: u64, address: &str) {
        self.begin_at(peer, address);
    }

    /// Records that this address timed out, so that the next attempt starts at the following one.
    pub(crate) fn silent(&self, peer: u64, address: &str) {
        let all = self.of(peer);
        if let Some(at) = all.iter().position(|it| it == address) {
            self.begin_at(peer, &all[(at + 1) % all.len()]);
        }
    }

    fn begin_at(&self, peer: u64, address: &str) {
        let (agreed, changed) = self.agreed(peer);
        if !changed {
            return;
        }
        let mut places = self.places.lock();
        let place = places.entry(peer).or_default();
        if place.first.as_ref().is_none_or(|(first, under)| first != address || *under != agreed) {
            place.first = Some((address.to_owned(), agreed));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use openraft::vote::leader_id_adv::LeaderId;

    use super::*;
    use crate::types::LogId;
    use crate::types::Member;
    use crate::types::Membership;
    use crate::types::StoredMembership;

    /// Sets a membership at this index in which node 2 has the given address.
    fn is_at(replica: &Replica, index: u64, address: &str) {
        let member = Member { address: address.to_owned(), ..Member::default() };
        let nodes = BTreeMap::from([(2, member)]);
        let members = Membership::new(vec![BTreeSet::from([2])], nodes).unwrap();
        let at = LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index };
        replica.write().members = StoredMembership::new(Some(at), members);
    }

    fn places(replica: &Replica) -> Whereabouts {
        Whereabouts::new(replica.clone(), BTreeMap::from([(2, "listed:1".to_owned())]))
    }

    #[test]
    fn the_settings_are_for_first_contact_and_a_changed_membership_counts() {
        let replica = Replica::default();
        let places = places(&replica);
        assert_eq!(places.of(2), ["listed:1"]);
        assert!(places.of(3).is_empty());
        is_at(&replica, 0, "formed:1");
        places.reached(2, "formed:1");
        assert_eq!(places.of(2), ["listed:1", "formed:1"]);
        is_at(&replica, 9, "agreed:1");
        assert_eq!(places.of(2), ["agreed:1", "listed:1"]);
    }

    #[test]
    fn a_call_begins_where_the_last_one_came_through_until_the_membership_says_something_new() {
        let replica = Replica::default();
        let places = places(&replica);
        is_at(&replica, 5, "old:1");
        places.reached(2, "listed:1");
        assert_eq!(places.of(2), ["listed:1", "old:1"]);
        is_at(&replica, 9, "new:1");
        assert_eq!(places.of(2), ["new:1", "listed:1"]);
    }

    #[test]
    fn an_address_that_is_silent_does_not_keep_callers_from_the_next_one() {
        let replica = Replica::default();
        let places = places(&replica);
        is_at(&replica, 5, "silent:1");
        places.silent(2, "silent:1");
        assert_eq!(places.of(2), ["listed:1", "silent:1"]);
        places.silent(2, "listed:1");
        assert_eq!(places.of(2), ["silent:1", "listed:1"]);
    }

    #[test]
    fn what_a_change_is_about_is_tried_before_the_change_is_made() {
        let replica = Replica::default();
        let places = Whereabouts::new(replica.clone(), BTreeMap::new());
        is_at(&replica, 5, "old:1");
        places.told(2, "new:1");
        assert_eq!(places.of(2), ["old:1", "new:1"]);
    }
}
