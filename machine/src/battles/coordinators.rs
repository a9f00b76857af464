//! Assigns each live room to a node, its *coordinator*, which is first to propose the battle's ticks and its end.
//!
//! The coordinator of a scripted battle is its *owner*: no other node may append a step. While a battle moves to another
//! owner, it is *suspended*, and its clocks are stopped.

use std::collections::BTreeSet;

use super::input::{BattleSetup, Input, NumberedInput};
use super::rooms::Room;
use crate::effect::Effect;
use crate::ids::{NodeId, RoomId, SessionKey};
use crate::levels::{OWNER_LEVEL, SPREAD_LEVEL};
use crate::limits::OWNERS_PER_STEP_MAX;
use crate::seats::Seats;
use crate::state::{ApplyContext, Machine};

/// A player's node is passed over as the owner once it has more battles than the least busy node by one, plus this
/// fraction.
const IMBALANCE_DIVISOR: usize = 8;

pub(crate) fn is_suspended(inputs: &[NumberedInput]) -> bool {
    let last = inputs.iter().rfind(|it| matches!(it.input, Input::Suspend { .. } | Input::Resume));
    last.is_some_and(|it| it.input != Input::Resume)
}

fn failures(inputs: &[NumberedInput]) -> impl Iterator<Item = NodeId> {
    let recent = inputs.iter().rev().take_while(|it| it.owned_step().is_none());
    recent.filter_map(|it| match it.input {
        Input::Suspend { failed_on, .. } => failed_on,
        _ => None,
    })
}

impl Room {
    pub(crate) fn is_suspended(&self) -> bool {
        is_suspended(&self.inputs)
    }
}

impl Machine {
    /// Returns whether the coordinator of a battle with this setup is its owner.
    pub fn has_owner(&self, setup: &BattleSetup) -> bool {
        self.level >= OWNER_LEVEL && setup.pack.is_scripted()
    }

    /// Returns the live battles that a node owns.
    pub fn battles_owned_by(&self, node: NodeId) -> impl Iterator<Item = RoomId> {
        let ids = self.rooms.coordinators.get(&node).into_iter().flatten().copied();
        ids.filter(|id| self.rooms.get(*id).is_some_and(|room| self.has_owner(&room.setup)))
    }

    /// Suspends a battle whose owner cannot run it, and gives it to a node that has not failed at this step. If there is none,
    /// or [`OWNERS_PER_STEP_MAX`] have failed, those take turns.
    pub(crate) fn hand_over(&mut self, ctx: &mut ApplyContext<'_>, id: RoomId, credit_ms: u32) {
        let Some(room) = self.rooms.get(id) else { return };
        let (from, is_forfeited) = (room.coordinator, room.is_forfeited());
        let mut failed: BTreeSet<NodeId> = failures(&room.inputs).collect();
        if (failed.insert(from) || !room.is_suspended()) && !is_forfeited {
            let credit_ms = self.credit(credit_ms);
            let _ = self.append(ctx, id, Input::Suspend { credit_ms, failed_on: Some(from) });
        }
        let active =
            || self.nodes.iter().map(|(node, _)| node).filter(|it| self.nodes.is_active(*it));
        // No input can follow a forfeit, so its failures are not recorded.
        let tried: Vec<_> = active().filter(|it| is_forfeited || failed.contains(it)).collect();
        let mut excluded = Vec::from_iter(failed);
        if tried.len() >= OWNERS_PER_STEP_MAX.min(active().count()) {
            let next = tried.iter().find(|it| **it > from).or_else(|| tried.first());
            excluded = active().filter(|it| Some(it) != next).collect();
        }
        self.move_coordinator(ctx, id, &excluded);
    }

    /// Suspends a battle for a rebuild, if it has an owner and clocks for which that matters.
    pub(crate) fn suspend(&mut self, ctx: &mut ApplyContext<'_>, id: RoomId, credit_ms: u32) {
        let is_needed = self.rooms.get(id).is_some_and(|room| {
            self.has_owner(&room.setup)
                && !room.is_correspondence()
                && !room.is_forfeited()
                && !room.is_suspended()
        });
        if is_needed {
            let credit_ms = self.credit(credit_ms);
            // A battle at its input limit is aborted, as its next step would do.
            let _ = self.append(ctx, id, Input::Suspend { credit_ms, failed_on: None });
        }
    }

    /// Reassigns the rooms of this node, and of any dead or draining node, if a better coordinator is available.
    pub(crate) fn move_coordinators_from(&mut self, ctx: &mut ApplyContext<'_>, node: NodeId) {
        let all = self.rooms.coordinators.iter();
        let moving = all.filter(|(from, _)| **from == node || !self.nodes.is_active(**from));
        for id in moving.flat_map(|(_, ids)| ids).copied().collect::<Vec<_>>() {
            self.move_coordinator(ctx, id, &[]);
        }
    }

    /// Gives a live room to the best node besides these, unless that is its coordinator or no better.
    fn move_coordinator(&mut self, ctx: &mut ApplyContext<'_>, id: RoomId, excluded: &[NodeId]) {
        let Some(room) = self.rooms.get(id).filter(|room| room.is_live()) else { return };
        let from = room.coordinator;
        if let Some(coordinator) = self.choose_coordinator(&room.sessions(), &room.setup, excluded)
            && coordinator != from
            && (self.nodes.is_active(coordinator) || !self.nodes.is_live(from))
        {
            self.set_owner(ctx, id, coordinator);
        }
    }

    pub(crate) fn set_owner(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        coordinator: NodeId,
    ) {
        self.rooms.set_coordinator(id, coordinator);
        ctx.emit(Effect::CoordinatorMoved { room: id, coordinator });
        self.suspend(ctx, id, 0);
    }

    /// Chooses the coordinator of a live room that has just been loaded.
    pub(crate) fn assign_coordinator(&mut self, id: RoomId) -> Option<NodeId> {
        let room = self.rooms.get(id).filter(|room| room.is_live())?;
        let chosen =
            self.choose_coordinator(&room.sessions(), &room.setup, &[]).unwrap_or(room.coordinator);
        self.rooms.set_coordinator(id, chosen);
        Some(chosen)
    }

    /// Chooses a coordinator. Prefers a player's node, which has a replica anyway, and otherwise the node that
    /// coordinates the fewest rooms. Draining nodes are a last resort.
    ///
    /// A scripted battle costs its coordinator most, so it gets the least busy of its players' nodes, and not the first.
    pub(crate) fn choose_coordinator(
        &self,
        keys: &Seats<SessionKey>,
        setup: &BattleSetup,
        excluded: &[NodeId],
    ) -> Option<NodeId> {
        let socket_nodes = keys.iter().filter_map(|key| self.sessions.get(key)).map(|it| it.node);
        let load = |id: NodeId| self.battles_at(id);
        let mut socket_nodes: Vec<NodeId> = socket_nodes.collect();
        if self.level >= SPREAD_LEVEL && setup.pack.is_scripted() {
            socket_nodes.sort_by_key(|id| load(*id));
        }
        let best = |is_up: &dyn Fn(NodeId) -> bool| {
            let is_eligible = |id: &NodeId| is_up(*id) && !excluded.contains(id);
            let all = self.nodes.iter().map(|(id, _)| id).filter(is_eligible);
            let idlest = all.min_by_key(|id| (load(*id), *id))?;
            let load_max = load(idlest) + 1 + load(idlest) / IMBALANCE_DIVISOR;
            let preferred = socket_nodes.iter().copied().find(is_eligible);
            Some(
                preferred
                    .filter(|id| !self.has_owner(setup) || load(*id) <= load_max)
                    .unwrap_or(idlest),
            )
        };
        best(&|id| self.nodes.is_active(id) && !(self.has_owner(setup) && self.is_at_limit(id)))
            .or_else(|| best(&|id| self.nodes.is_active(id)))
            .or_else(|| best(&|id| self.nodes.is_live(id)))
    }
}
