//! Nodes: their processes come, drain and go, and the live ones agree on a pack and a behaviour level.
//!
//! A process that lacks the behaviour level or the active pack in force is not let in
//! (`NotEverywhere`): it could neither follow the log nor show a battle. Where no other node is live
//! nobody could show it; then the first pack that the process brings becomes the active one, so that
//! a changed pack folder does not lock a lone node out of its own data.
//!
//! A pack that the cluster keeps itself ([`crate::packs`]) is nothing a node can lack: it has to be whole in the
//! records instead, and whoever needs it reads it there.
//!
//! A process that is going to stop says so first ([`DrainNode`]): it is no home of battles any more,
//! and everything else goes on until it is gone.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::Rule;
use crate::applied::{Done, Rejection};
use crate::effect::Effect;
use crate::ids::{Incarnation, NodeId, RequestId, SessionId, SessionKey};
use crate::input::PackRef;
use crate::limits::{
    GRACE_MAX_MS, NODE_LOSS_GRACE_MIN_MS, PACK_ENGINE_LEN_MAX, PACKS_PER_NODE_MAX,
};
use crate::packs::PacksView;
use crate::state::nodes::{Node, Standing};
use crate::state::{Machine, Turn};

/// A process of the proposal's node has started: sessions of its earlier incarnations are lost,
/// their tickets suspended, and commands of those incarnations are refused from here on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeUp {
    /// Packs it has loaded, at most [`crate::limits::PACKS_PER_NODE_MAX`].
    pub packs: Vec<PackRef>,
    /// Highest behaviour level it can apply.
    pub level: u32,
    /// Grace for the players it had, milliseconds.
    pub grace_ms: u64,
}

impl Rule for NodeUp {
    const POSITION: u32 = 0;
    const KIND: u8 = 0;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        let RequestId { node: id, incarnation, .. } = turn.request;
        if !machine.nodes.has_place(id) || self.packs.len() > PACKS_PER_NODE_MAX {
            return Err(Rejection::NodesFull);
        }
        if self.packs.iter().any(|pack| pack.engine.len() > PACK_ENGINE_LEN_MAX) {
            return Err(Rejection::InputInvalid);
        }
        let active = machine.nodes.active_pack.as_ref();
        let packs = PacksView::of(turn.records);
        let is_here = |pack: &PackRef| machine.keeps_pack(pack) && packs.is_whole(pack);
        let lacks_pack =
            active.is_some_and(|active| !self.packs.contains(active) && !is_here(active));
        let alone = machine.nodes.live().all(|(other, _)| other == id);
        if self.level < machine.level || (lacks_pack && !alone) {
            return Err(Rejection::NotEverywhere);
        }
        if lacks_pack && let Some(brought) = self.packs.first() {
            machine.set_active_pack(brought);
        }
        let standing = Standing::Live;
        let node = Node { incarnation, standing, packs: self.packs.clone(), level: self.level };
        machine.nodes.put(id, node);
        machine.windows.open(id, incarnation);
        lose_sessions_at(machine, turn, id, self.grace_ms);
        Ok(Done)
    }
}

impl fmt::Display for NodeUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { packs, level, grace_ms } = self;
        write!(f, "node-up packs={} level={level} grace={grace_ms}ms", packs.len())
    }
}

/// The leader has not heard of this process for too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeGone {
    /// Which node.
    pub node: NodeId,
    /// Which of its processes; a newer one is not touched.
    pub incarnation: Incarnation,
    /// Grace for the players it had, milliseconds.
    pub grace_ms: u64,
}

impl Rule for NodeGone {
    const POSITION: u32 = 1;
    const KIND: u8 = 1;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        if let Some(process) = machine.nodes.live_process(self.node, self.incarnation) {
            process.standing = Standing::Gone;
            turn.emit(Effect::NodeCountedOut { node: self.node, incarnation: self.incarnation });
            lose_sessions_at(machine, turn, self.node, self.grace_ms);
        }
        Ok(Done)
    }
}

impl fmt::Display for NodeGone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node-gone {}.{}", self.node, self.incarnation.0)
    }
}

/// A process is about to stop: its homes go to others, and it gets no new ones. It stays so until its
/// node starts again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainNode {
    /// Which node.
    pub node: NodeId,
    /// Which of its processes; a newer one is not touched.
    pub incarnation: Incarnation,
}

impl Rule for DrainNode {
    const POSITION: u32 = 33;
    const KIND: u8 = 35;
    const LEVEL: u32 = 2;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        if let Some(process) = machine.nodes.live_process(self.node, self.incarnation) {
            process.standing = Standing::Draining;
            machine.move_homes_from(turn, self.node);
        }
        Ok(Done)
    }
}

impl fmt::Display for DrainNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "drain-node {}.{}", self.node, self.incarnation.0)
    }
}

/// A node that has left the cluster for ever makes room for another: its place, and the answers that were
/// kept for it, go. A live one stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForgetNode {
    /// Which.
    pub node: NodeId,
}

impl Rule for ForgetNode {
    const POSITION: u32 = 35;
    const KIND: u8 = 34;
    const LEVEL: u32 = 2;

    /// Its id belongs to a data folder that no membership names any more, so it can't come back.
    fn apply(&self, machine: &mut Machine, _turn: &mut Turn<'_>) -> Result<Done, Rejection> {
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

/// From here on new battles are played with this pack; running ones keep theirs, and waiting tickets are held
/// until they are checked again. Refused while a live node has not announced it, or, if the cluster keeps it
/// itself, while it is not whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivatePack {
    /// Which.
    pub pack: PackRef,
}

impl Rule for ActivatePack {
    const POSITION: u32 = 2;
    const KIND: u8 = 2;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        let is_everywhere = if machine.keeps_pack(&self.pack) {
            PacksView::of(turn.records).is_whole(&self.pack)
        } else {
            machine.nodes.live().all(|(_, node)| node.packs.contains(&self.pack))
        };
        if !is_everywhere {
            return Err(Rejection::NotEverywhere);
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

/// From here on the machine behaves as of this level. Refused while a live node can't.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseLevel {
    /// Which.
    pub level: u32,
}

impl Rule for RaiseLevel {
    const POSITION: u32 = 3;
    const KIND: u8 = 3;
    const LEVEL: u32 = 1;

    /// Never lowers it: asking for a lower one is asking for what is there.
    fn apply(&self, machine: &mut Machine, _turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        if machine.nodes.live().any(|(_, node)| node.level < self.level) {
            return Err(Rejection::NotEverywhere);
        }
        let had_lines = machine.has_lines();
        machine.level = machine.level.max(self.level);
        if machine.has_lines() && !had_lines {
            machine.form_lines();
        }
        Ok(Done)
    }
}

impl fmt::Display for RaiseLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "raise-level {}", self.level)
    }
}

/// A process is gone with all its connections. That is not the players' doing: their tickets
/// are kept aside, and they have at least the minimal grace to come back.
fn lose_sessions_at(machine: &mut Machine, turn: &mut Turn<'_>, node: NodeId, grace_ms: u64) {
    let grace_ms = grace_ms.clamp(NODE_LOSS_GRACE_MIN_MS, GRACE_MAX_MS);
    machine.sessions.older.lose(node);
    let held: Vec<SessionKey> = machine.sessions.at_node(node).cloned().collect();
    // Whoever has a socket at another node is still here.
    let lost: Vec<_> = held.into_iter().filter(|key| !machine.pass_on(turn, key)).collect();
    // Taken before any is closed: tabs lost together are not each other's successors.
    let siblings: Vec<BTreeSet<SessionId>> =
        lost.iter().map(|session| machine.sessions.siblings(session)).collect();
    for (session, siblings) in lost.iter().zip(siblings) {
        let Some(was) = machine.sessions.close(session) else { continue };
        turn.emit(Effect::SessionClosed {
            session: session.clone(),
            socket: was.socket.clone(),
            node: was.node,
        });
        machine.suspend_ticket(turn.now.plus_ms(grace_ms), session);
        machine.note_in_party(turn, session, Some(std::sync::Arc::clone(&was.address)));
        machine.lose_seat(turn, session, &was, siblings, grace_ms);
    }
    machine.move_homes_from(turn, node);
}
