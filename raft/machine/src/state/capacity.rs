//! Decides whether another battle may start. Each node derives a *battle limit* from its measured load, and commits it
//! ([`LimitBattles`](crate::LimitBattles)). No limit ends a battle or refuses a move.

use imbl::OrdSet;

use super::Machine;
use crate::ids::NodeId;
use crate::input::PackRef;
use crate::limits::ROOMS_MAX;
use crate::private_rooms::PrivateRoomRejection;
use crate::rejection::Rejection;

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

    /// Returns whether the nodes' limits hold new battles back. A scripted battle needs one node with capacity, which
    /// becomes its owner. Any other runs wherever its players are, so it needs most nodes.
    pub fn is_busy(&self) -> bool {
        let active = || self.nodes.iter().filter(|(id, _)| self.nodes.is_active(*id));
        let full = active().filter(|(id, _)| self.is_at_limit(*id)).count();
        let weight = || if self.active_pack().is_some_and(PackRef::is_scripted) { 1 } else { 2 };
        full > 0 && full * weight() >= active().count()
    }

    /// Checks that another battle may start.
    pub(crate) fn check_capacity(&self) -> Result<(), Rejection> {
        if self.rooms.len() >= ROOMS_MAX {
            Err(PrivateRoomRejection::TooManyRooms.into())
        } else if self.is_busy() {
            Err(Rejection::ClusterBusy)
        } else {
            Ok(())
        }
    }
}
