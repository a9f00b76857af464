//! Decides whether another battle may start. Each node derives a *battle limit* from its measured load, and commits it
//! ([`LimitBattles`]). No limit ends a battle or refuses a move.

use std::fmt;

use imbl::OrdSet;
use serde::{Deserialize, Serialize};

use crate::applied::Done;
use crate::battles::input::Clocks;
use crate::commands::CommandHandler;
use crate::ids::{NodeId, RequestId};
use crate::levels::OWNER_LEVEL;
use crate::limits::ROOMS_MAX;
use crate::private_rooms::PrivateRoomRejection;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// Direct starts may exceed a limit by one, plus this fraction.
const RESERVE_DIVISOR: usize = 16;

/// Decides how far a start may use the nodes' limits. A limit of 0 stops all of them.
#[derive(Clone, Copy)]
pub(crate) enum StartKind {
    /// Tickets, which wait.
    Queued,
    /// A request that is refused instead. It has a reserve, because waiting tickets take each free place at once.
    Direct,
    /// A request for a battle that is idle most of the time.
    Correspondence,
}

impl StartKind {
    pub(crate) fn direct(clocks: Clocks) -> Self {
        if clocks.is_correspondence() { Self::Correspondence } else { Self::Direct }
    }
}

impl Machine {
    /// Returns the number of live battles that a node coordinates.
    pub fn battles_at(&self, node: NodeId) -> usize {
        self.rooms.coordinators.get(&node).map_or(0, OrdSet::len)
    }

    /// Returns the number of battles from which a node takes no new one, if it has a limit.
    pub fn battle_limit(&self, node: NodeId) -> Option<u32> {
        *self.nodes.get(node)?.battle_limit
    }

    pub(crate) fn is_at_limit(&self, node: NodeId) -> bool {
        self.battle_limit(node).is_some_and(|limit| self.battles_at(node) >= limit as usize)
    }

    /// Returns whether the nodes' limits hold the queue back.
    pub fn is_busy(&self) -> bool {
        self.has_reached_limits(StartKind::Queued)
    }

    /// Any node can own a scripted battle, so the limits add up. Any other battle runs wherever its players are, so
    /// it needs most nodes.
    fn has_reached_limits(&self, kind: StartKind) -> bool {
        let (mut nodes, mut full, mut battles, mut limits) = (0, 0, 0, 0_usize);
        for (id, node) in self.nodes.iter().filter(|(id, _)| self.nodes.is_active(*id)) {
            let limit = match (node.battle_limit.map(|it| it as usize), kind) {
                (Some(limit @ 0), _) | (Some(limit), StartKind::Queued) => limit,
                (Some(limit), StartKind::Direct) => limit + 1 + limit / RESERVE_DIVISOR,
                (None, _) | (_, StartKind::Correspondence) => usize::MAX,
            };
            let own = self.battles_at(id);
            (nodes, full) = (nodes + 1, full + usize::from(own >= limit));
            (battles, limits) = (battles + own, limits.saturating_add(limit));
        }
        if full == 0 {
            return false;
        }
        match self.offers_scripted_rules() {
            // The sums also cover a node that never fills up, because it fails and passes its battles on.
            true => battles >= limits,
            false => 2 * full >= nodes,
        }
    }

    /// Checks that another battle may start.
    pub(crate) fn check_capacity(&self, kind: StartKind) -> Result<(), Rejection> {
        if self.rooms.len() >= ROOMS_MAX {
            Err(PrivateRoomRejection::TooManyRooms.into())
        } else if self.has_reached_limits(kind) {
            Err(Rejection::ClusterBusy)
        } else {
            Ok(())
        }
    }
}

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
