//! Creates links from this node to its peers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::address_book::AddressBook;
use super::handshake::NodeIdentity;
use super::link::{LinkTarget, PeerLink};

/// Factory for links to peers.
#[derive(Clone)]
pub(crate) struct Peers {
    pub(crate) own: Arc<NodeIdentity>,
    /// The peers' addresses.
    pub(crate) address_book: Arc<AddressBook>,
}

impl Peers {
    /// Creates the factory. `listed` holds the addresses for first contact.
    pub(crate) fn new(own: Arc<NodeIdentity>, listed: BTreeMap<u64, String>) -> Self {
        let address_book = Arc::new(AddressBook::new(own.shared_state.clone(), listed));
        Self { own, address_book }
    }

    /// Returns a link that looks up the peer's address when it connects, or `None` if no address is known.
    pub(crate) fn link(&self, target: u64) -> Option<PeerLink> {
        self.address(target)?;
        Some(self.lazy_link(target))
    }

    /// Like [`Self::link`], but does not require an address to be known yet.
    pub(crate) fn lazy_link(&self, target: u64) -> PeerLink {
        PeerLink::new(self.own.clone(), target, LinkTarget::AddressBook(self.address_book.clone()))
    }

    /// Returns a link to the node with this id at a fixed address.
    pub(crate) fn link_to(&self, target: u64, address: String) -> PeerLink {
        PeerLink::new(self.own.clone(), target, LinkTarget::Fixed(address))
    }

    /// Returns the first address that would be tried for a peer, if any is known.
    pub(crate) fn address(&self, target: u64) -> Option<String> {
        self.address_book.addresses(target).into_iter().next()
    }
}
