//! Player blocks. Two players are never paired if either has blocked the other. Blocks are stored in the cluster's
//! records even if accounts are external.

use crate::ids::PlayerId;
use crate::limits::BLOCKS_MAX;
use crate::records::{Kind, Order, PLAYER_KEY, Records};

fn key(by: PlayerId, whom: PlayerId) -> Vec<u8> {
    Kind::BLOCK.key(&[by.as_str().as_bytes(), whom.as_str().as_bytes()])
}

/// A read-only view of the blocks in the records.
#[derive(Clone, Copy)]
pub struct BlocksView<'a>(&'a dyn Records);

impl<'a> BlocksView<'a> {
    /// Creates a view of these records.
    pub fn of(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns whether either player has blocked the other.
    pub fn are_apart(self, one: PlayerId, other: PlayerId) -> bool {
        self.0.get(&key(one, other)).is_some() || self.0.get(&key(other, one)).is_some()
    }

    /// Returns the players that a player has blocked.
    pub fn list(self, by: PlayerId) -> Vec<PlayerId> {
        let (from, to) = Kind::BLOCK.span(&[by.as_str().as_bytes()]);
        let keys = self.0.range(&from, &to, Order::Up).take(BLOCKS_MAX).map(|(key, _)| key);
        keys.filter_map(|key| std::str::from_utf8(&key[1 + PLAYER_KEY..]).ok()?.parse().ok())
            .collect()
    }
}

/// Removes all of a player's blocks.
pub(crate) fn forget(records: &mut dyn Records, by: PlayerId) {
    let (from, to) = Kind::BLOCK.span(&[by.as_str().as_bytes()]);
    let keys: Vec<_> = records.range(&from, &to, Order::Up).map(|(key, _)| key).collect();
    keys.into_iter().for_each(|key| records.set(key, None));
}

/// Blocks or unblocks a player.
pub(crate) fn set(records: &mut dyn Records, by: PlayerId, whom: PlayerId, blocked: bool) {
    records.set(key(by, whom), blocked.then(|| [1][..].into()));
}
