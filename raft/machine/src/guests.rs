//! Protected guests: those who need a token, although the node's settings may let other guests in by id alone. They are
//! stored in the cluster's records even if accounts are external.

use crate::ids::PlayerId;
use crate::records::{KeyKind, Records};

fn key(player: PlayerId) -> Vec<u8> {
    KeyKind::PROTECTED_GUEST.key(&[player.as_str().as_bytes()])
}

/// Returns whether this player needs a token even without an email address.
pub fn is_protected(records: &dyn Records, player: PlayerId) -> bool {
    records.get(&key(player)).is_some()
}

pub(crate) fn set_protected(records: &mut dyn Records, player: PlayerId, is_protected: bool) {
    records.set(key(player), is_protected.then(|| [1][..].into()));
}
