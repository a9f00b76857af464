//! Player blocks. Two players are never paired if either has blocked the other. Blocks are stored in the cluster's
//! records even if accounts are external.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::applied::Done;
use crate::commands::CommandHandler;
use crate::ids::PlayerId;
use crate::levels::QUEUES_LEVEL;
use crate::limits::BLOCKS_MAX;
use crate::records::{KeyKind, Order, PLAYER_KEY, Records};
use crate::rejection::Rejection;
use crate::restores::protections::Protection;
use crate::state::{ApplyContext, Machine};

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

/// Blocks or unblocks a player. Two players are never paired while one blocks the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockPlayer {
    /// The player who blocks.
    pub by: PlayerId,
    /// The blocked player, who is not notified.
    #[serde(rename = "whom")]
    pub target: PlayerId,
    /// `true` to block, `false` to unblock.
    pub blocked: bool,
}

impl CommandHandler for BlockPlayer {
    const POSITION: u32 = 39;
    const KIND: u8 = 40;
    const LEVEL: u32 = QUEUES_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let Self { by, target, blocked } = *self;
        let block_list = BlocksView::new(ctx.records).list(by);
        if by == target {
            return Err(Rejection::InputInvalid);
        }
        if blocked && !block_list.contains(&target) && block_list.len() >= BLOCKS_MAX {
            return Err(Rejection::BlocksFull);
        }
        if blocked {
            crate::erasures::state::check_not_erased(ctx, by)?;
            crate::erasures::state::check_not_erased(ctx, target)?;
        }
        set(ctx.records, by, target, blocked);
        if blocked != block_list.contains(&target) {
            machine.archive(ctx, &Protection::Block(by, target, blocked));
        }
        if blocked {
            machine.decline_rematches(ctx, by, |it| it.players.iter().any(|it| *it == target));
            for player in [target, by] {
                machine.withdraw_acceptances(ctx, player);
            }
        } else {
            machine.search_again(by);
        }
        Ok(Done)
    }
}

impl fmt::Display for BlockPlayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "block-player {} by {} blocked={}", self.target, self.by, self.blocked)
    }
}
