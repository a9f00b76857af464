//! Player blocks. Two players are never paired if either has blocked the other. Blocks are stored in the cluster's
//! records even if accounts are external.

use crate::ids::PlayerId;
use crate::limits::BLOCKS_MAX;
use crate::records::{KeyKind, Order, PLAYER_KEY, Records};

fn key(blocker: PlayerId, target: PlayerId) -> Vec<u8> {
    KeyKind::BLOCK.key(&[blocker.as_str().as_bytes(), target.as_str().as_bytes()])
}

/// A read-only view of the blocks in the records.
#[derive(Clone, Copy)]
pub struct BlocksView<'a>(&'a dyn Records);

impl<'a> BlocksView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns whether either player has blocked the other.
    pub fn is_either_blocked(self, player: PlayerId, other: PlayerId) -> bool {
        self.has_blocked(player, other) || self.has_blocked(other, player)
    }

    pub(crate) fn has_blocked(self, blocker: PlayerId, target: PlayerId) -> bool {
        self.0.get(&key(blocker, target)).is_some()
    }

    /// Returns the players that a player has blocked.
    pub fn list(self, blocker: PlayerId) -> Vec<PlayerId> {
        let (from, to) = KeyKind::BLOCK.span(&[blocker.as_str().as_bytes()]);
        let keys = self.0.range(&from, &to, Order::Ascending).take(BLOCKS_MAX).map(|(key, _)| key);
        keys.filter_map(|key| std::str::from_utf8(&key[1 + PLAYER_KEY..]).ok()?.parse().ok())
            .collect()
    }
}

/// Removes all of a player's blocks.
pub(crate) fn remove_all(records: &mut dyn Records, blocker: PlayerId) {
    let (from, to) = KeyKind::BLOCK.span(&[blocker.as_str().as_bytes()]);
    let keys: Vec<_> = records.range(&from, &to, Order::Ascending).map(|(key, _)| key).collect();
    keys.into_iter().for_each(|key| records.set(key, None));
}

/// Blocks or unblocks a player.
pub(crate) fn set(records: &mut dyn Records, blocker: PlayerId, target: PlayerId, blocked: bool) {
    records.set(key(blocker, target), blocked.then(|| [1][..].into()));
}
