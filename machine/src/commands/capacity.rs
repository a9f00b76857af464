//! Commands with which a node responds to its load (`state/capacity.rs`).

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use crate::applied::Done;
use crate::ids::{NodeId, RequestId};
use crate::levels::OWNER_LEVEL;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// Sets the number of battles from which the proposing node takes no new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitBattles {
    /// `None` removes the limit.
    pub limit: Option<u32>,
}

impl CommandHandler for LimitBattles {
    const POSITION: u32 = 89;
    const KIND: u8 = 102;
    const LEVEL: u32 = OWNER_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let RequestId { node, incarnation, .. } = ctx.request;
        if let Some(process) = machine.nodes.live_process(node, incarnation) {
            process.battle_limit.0 = self.limit;
        }
        Ok(Done)
    }
}

impl fmt::Display for LimitBattles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.limit {
            Some(limit) => write!(f, "limit-battles {limit}"),
            None => f.write_str("limit-battles none"),
        }
    }
}

/// Gives some of the proposing node's battles to another owner. The shortest go first, because they are rebuilt fastest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveBattles {
    /// The new owner. Nothing moves if it is dead or draining.
    pub to: NodeId,
    /// The maximum number of battles.
    pub count: u8,
}

impl CommandHandler for MoveBattles {
    const POSITION: u32 = 90;
    const KIND: u8 = 103;
    const LEVEL: u32 = OWNER_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let from = ctx.request.node;
        if self.to != from && machine.nodes.is_active(self.to) {
            let rooms = machine.battles_owned_by(from).filter_map(|id| machine.room(id));
            let movable =
                rooms.filter(|it| !it.is_suspended() && !it.setup.clocks.is_correspondence());
            let mut by_length: Vec<_> = movable.map(|it| (it.inputs.len(), it.id)).collect();
            by_length.sort_unstable();
            for (_, id) in by_length.into_iter().take(self.count.into()) {
                machine.set_owner(ctx, id, self.to);
            }
        }
        Ok(Done)
    }
}

impl fmt::Display for MoveBattles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "move-battles {} count={}", self.to, self.count)
    }
}
