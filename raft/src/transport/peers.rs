//! Creates clients from this node to its peers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::address_book::AddressBook;
use super::client::{PeerClient, PeerTarget};
use super::handshake::NodeIdentity;

/// Factory for clients to peers.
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

    /// Returns a client that looks up the peer's address when it connects, or `None` if no address is known.
    pub(crate) fn client(&self, target: u64) -> Option<PeerClient> {
        self.address(target)?;
        Some(self.lazy_client(target))
    }

    /// Like [`Self::client`], but does not require an address to be known yet.
    pub(crate) fn lazy_client(&self, target: u64) -> PeerClient {
        PeerClient::new(
            self.own.clone(),
            target,
            PeerTarget::AddressBook(self.address_book.clone()),
        )
    }

    /// Returns a client to the node with this id at a fixed address.
    pub(crate) fn client_to(&self, target: u64, address: String) -> PeerClient {
        PeerClient::new(self.own.clone(), target, PeerTarget::Fixed(address))
    }

    /// Returns the first address that would be tried for a peer, if any is known.
    pub(crate) fn address(&self, target: u64) -> Option<String> {
        self.address_book.addresses(target).into_iter().next()
    }
}
