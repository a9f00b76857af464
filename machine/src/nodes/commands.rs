//! Commands for the lifecycle of node processes, and for the active pack and feature level that live nodes share.
//!
//! A process that lacks the active feature level or pack is rejected (`UnsupportedByNode`), because it could not apply
//! the Raft log or serve a battle. If no other node is live, no node could serve that pack. The process's first pack
//! then becomes the active one, so that a changed packs directory does not lock a single node out of its own data.
//! Once the games have ids, only the node can tell which pack replaces which, so it proposes that itself.
//!
//! A node cannot lack a pack that the cluster stores ([`crate::packs`]). Such a pack must instead be complete in the
//! records, from which nodes read it. The node may still lack its [engine](crate::packs::engines).
//!
//! A process that is about to stop first announces it ([`DrainNode`]). It then coordinates no battles, and everything
//! else continues until it is gone.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Node, ProcessStatus};
use crate::applied::Done;
use crate::battles::input::PackRef;
use crate::battles::witnesses::WitnessLoss;
use crate::codec::Added;
use crate::commands::CommandHandler;
use crate::effect::Effect;
use crate::ids::{Incarnation, NodeId, RequestId, SessionId, SessionKey};
use crate::levels::ENGINES_LEVEL;
use crate::limits::{
    GRACE_MAX_MS, NODE_LOSS_GRACE_MIN_MS, PACK_ENGINE_LEN_MAX, PACKS_PER_NODE_MAX,
};
use crate::packs::PacksView;
use crate::rejection::Rejection;
use crate::sessions::absences::CloseCause;
use crate::sessions::commands::close_session;
use crate::state::{ApplyContext, Machine};

/// Registers a newly started process of the proposing node. Sessions of its earlier incarnations are closed and their
/// tickets suspended. Commands from those incarnations are rejected from now on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeUp {
    /// The packs that it has loaded, at most [`crate::limits::PACKS_PER_NODE_MAX`].
    pub packs: Vec<PackRef>,
    /// The highest feature level that it supports.
    pub level: u32,
    /// Grace period for the node's previous players, in milliseconds.
    pub grace_ms: u64,
}

impl CommandHandler for NodeUp {
    const POSITION: u32 = 0;
    const KIND: u8 = 0;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let RequestId { node: id, incarnation, .. } = ctx.request;
        if !machine.nodes.has_capacity_for(id) || self.packs.len() > PACKS_PER_NODE_MAX {
            return Err(Rejection::NodesFull);
        }
        if self.packs.iter().any(|pack| pack.engine.len() > PACK_ENGINE_LEN_MAX) {
            return Err(Rejection::InputInvalid);
        }
        let active = machine.nodes.active_pack.as_ref();
        let packs = PacksView::new(ctx.records);
        let is_stored = |pack: &PackRef| machine.stores_pack(pack) && packs.is_complete(pack);
        let lacks_pack =
            active.is_some_and(|active| !self.packs.contains(active) && !is_stored(active));
        let is_only_live_node = machine.nodes.live().all(|(other, _)| other == id);
        if self.level < machine.level
            || (lacks_pack && !is_only_live_node)
            || machine.has_named_games() && machine.missing_data_pack(id, &self.packs).is_some()
            || machine.missing_engine(ctx.records, &self.packs).is_some()
        {
            return Err(Rejection::UnsupportedByNode);
        }
        if lacks_pack && let Some(first_pack) = self.packs.first() {
            machine.set_active_pack(first_pack);
        }
        let status = ProcessStatus::Live;
        // Without a limit, the process would get every battle that the others are holding back.
        let battle_limit = Added(machine.nodes.live().filter_map(|(_, it)| *it.battle_limit).min());
        let node = Node {
            incarnation,
            status,
            packs: self.packs.clone(),
            level: self.level,
            battle_limit,
            served: machine.nodes.get(id).map(|it| it.served).unwrap_or_default(),
        };
        machine.nodes.put(id, node);
        machine.windows.open(id, incarnation);
        close_sessions_on_node(machine, ctx, id, self.grace_ms);
        Ok(Done)
    }
}

impl fmt::Display for NodeUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { packs, level, grace_ms } = self;
        write!(f, "node-up packs={} level={level} grace={grace_ms}ms", packs.len())
    }
}

/// Replaces the engines that the proposing process has announced, after an executable was removed,
/// changed or restored. A process that withdraws a needed one keeps the runners that it has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetEngines {
    /// From [`PackRef::for_nodejs`]. They count towards [`crate::limits::PACKS_PER_NODE_MAX`].
    pub engines: Vec<PackRef>,
}

impl CommandHandler for SetEngines {
    const POSITION: u32 = 84;
    const KIND: u8 = 97;
    const LEVEL: u32 = ENGINES_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let is_valid = |it: &PackRef| it.needs_nodejs() && it.engine.len() <= PACK_ENGINE_LEN_MAX;
        if !self.engines.iter().all(is_valid) {
            return Err(Rejection::InputInvalid);
        }
        let RequestId { node, incarnation, .. } = ctx.request;
        if let Some(process) = machine.nodes.live_process(node, incarnation) {
            let others = process.packs.iter().filter(|it| !it.needs_nodejs());
            let packs: Vec<_> = others.chain(&self.engines).cloned().collect();
            if packs.len() > PACKS_PER_NODE_MAX {
                return Err(Rejection::NodesFull);
            }
            process.packs = packs;
        }
        Ok(Done)
    }
}

impl fmt::Display for SetEngines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "set-engines count={}", self.engines.len())
    }
}

/// Marks a process dead, because the leader has had no contact with it for too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeGone {
    /// The node.
    pub node: NodeId,
    /// The process. A newer incarnation is not affected.
    pub incarnation: Incarnation,
    /// Grace period for the node's players, in milliseconds.
    pub grace_ms: u64,
}

impl CommandHandler for NodeGone {
    const POSITION: u32 = 1;
    const KIND: u8 = 1;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if let Some(process) = machine.nodes.live_process(self.node, self.incarnation) {
            process.status = ProcessStatus::Gone;
            ctx.emit(Effect::NodeMarkedDead { node: self.node, incarnation: self.incarnation });
            close_sessions_on_node(machine, ctx, self.node, self.grace_ms);
        }
        Ok(Done)
    }
}

impl fmt::Display for NodeGone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node-gone {}.{}", self.node, self.incarnation.0)
    }
}

/// Drains a process that is about to stop. The battles that it coordinates move to other nodes, and it gets no new ones
/// until its node restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainNode {
    /// The node.
    pub node: NodeId,
    /// The process. A newer incarnation is not affected.
    pub incarnation: Incarnation,
}

impl CommandHandler for DrainNode {
    const POSITION: u32 = 33;
    const KIND: u8 = 35;
    const LEVEL: u32 = 2;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if let Some(process) = machine.nodes.live_process(self.node, self.incarnation) {
            process.status = ProcessStatus::Draining;
            machine.move_coordinators_from(ctx, self.node);
        }
        Ok(Done)
    }
}

impl fmt::Display for DrainNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "drain-node {}.{}", self.node, self.incarnation.0)
    }
}

/// Removes a node that has left the cluster permanently, freeing its slot and its cached replies. Does nothing to a
/// live node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForgetNode {
    /// The node.
    pub node: NodeId,
}

impl CommandHandler for ForgetNode {
    const POSITION: u32 = 35;
    const KIND: u8 = 34;
    const LEVEL: u32 = 2;

    /// The node's id belongs to a data directory that is no longer in the membership, so it cannot return.
    fn apply(&self, machine: &mut Machine, _: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if !machine.nodes.is_live(self.node) && machine.nodes.remove(self.node) {
            machine.windows.close(self.node);
        }
        Ok(Done)
    }
}

impl fmt::Display for ForgetNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "forget-node {}", self.node)
    }
}

/// Activates a pack for new battles. Running battles keep theirs, and queued tickets are put on hold until they are
/// validated again. Rejected if a live node has not announced the pack or, for a pack that the cluster stores, if it is
/// incomplete or a live node lacks its engine. [`ChangeGames`](crate::ChangeGames) replaces it once the games have ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivatePack {
    /// The pack to activate.
    pub pack: PackRef,
}

impl CommandHandler for ActivatePack {
    const POSITION: u32 = 2;
    const KIND: u8 = 2;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let is_available = if machine.stores_pack(&self.pack) {
            let runs_everywhere = machine.level < ENGINES_LEVEL
                || machine.nodes.live().all(|(_, node)| self.pack.has_engine_in(&node.packs));
            runs_everywhere && PacksView::new(ctx.records).is_complete(&self.pack)
        } else {
            machine.nodes.live().all(|(_, node)| node.packs.contains(&self.pack))
        };
        if !is_available || machine.has_named_games() {
            return Err(Rejection::UnsupportedByNode);
        }
        machine.set_active_pack(&self.pack);
        Ok(Done)
    }
}

impl fmt::Display for ActivatePack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "activate-pack {}", self.pack)
    }
}

/// Raises the state machine's feature level. Rejected if a live node does not support the level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseLevel {
    /// The new feature level.
    pub level: u32,
}

impl CommandHandler for RaiseLevel {
    const POSITION: u32 = 3;
    const KIND: u8 = 3;
    const LEVEL: u32 = 1;

    /// Never lowers the level. A request for a lower one succeeds without effect.
    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if machine.nodes.live().any(|(_, node)| node.level < self.level) {
            return Err(Rejection::UnsupportedByNode);
        }
        machine.raise_level(self.level, ctx.now);
        Ok(Done)
    }
}

impl fmt::Display for RaiseLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "raise-level {}", self.level)
    }
}

/// Closes all sessions of a process that is gone. The players are not at fault, so their tickets are suspended, and
/// they get at least the minimum grace period to reconnect.
fn close_sessions_on_node(
    machine: &mut Machine,
    ctx: &mut ApplyContext<'_>,
    node: NodeId,
    grace_ms: u64,
) {
    let grace_ms = grace_ms.clamp(NODE_LOSS_GRACE_MIN_MS, GRACE_MAX_MS);
    // Before any other input, which would charge the players for the outage.
    machine.suspend_battles_of(ctx, node);
    machine.sessions.older.remove_node(node);
    let on_node: Vec<SessionKey> = machine.sessions.at_node(node).cloned().collect();
    // A session that also has a socket on another node stays connected.
    let is_lost = |key: &SessionKey| !machine.promote_older_socket(ctx, key, WitnessLoss::Failed);
    let lost: Vec<_> = on_node.into_iter().filter(is_lost).collect();
    // Collect each player's other sessions before closing any, so that tabs that were lost together cannot take over
    // each other's seats.
    let siblings: Vec<BTreeSet<SessionId>> =
        lost.iter().map(|session| machine.sessions.siblings(session)).collect();
    for (session, siblings) in lost.iter().zip(siblings) {
        close_session(machine, ctx, (session, siblings), CloseCause::NodeLost, grace_ms);
    }
    machine.move_coordinators_from(ctx, node);
}
