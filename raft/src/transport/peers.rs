//! Creates links from this node to its peers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::handshake::Identity;
use super::link::{Link, Way};
use super::whereabouts::Whereabouts;

/// Factory for links to peers.
#[derive(Clone)]
pub(crate) struct Peers {
    pub(crate) own: Arc<Identity>,
    /// The peers' addresses.
    pub(crate) places: Arc<Whereabouts>,
}

impl Peers {
    /// Creates the factory. `listed` holds the addresses for first contact.
    pub(crate) fn new(own: Arc<Identity>, listed: BTreeMap<u64, String>) -> Self {
        let places = Arc::new(Whereabouts::new(own.replica.clone(), listed));
        Self { own, places }
    }

    /// Returns a link that looks up the peer's address when it connects, or `None` if no address is known.
    pub(crate) fn link(&self, target: u64) -> Option<Link> {
        self.address(target)?;
        Some(self.link_once_known(target))
    }

    /// Like [`Self::link`], but does not require an address to be known yet.
    pub(crate) fn link_once_known(&self, target: u64) -> Link {
        Link::new(self.own.clone(), target, Way::Known(self.places.clone()))
    }

    /// Returns a link to the node with this id at a fixed address.
    pub(crate) fn link_to(&self, target: u64, address: String) -> Link {
        Link::new(self.own.clone(), target, Way::At(address))
    }

    /// Returns the first address that would be tried for a peer, if any is known.
    pub(crate) fn address(&self, target: u64) -> Option<String> {
        self.places.of(target).into_iter().next()
    }
}
