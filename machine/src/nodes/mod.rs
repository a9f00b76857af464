//! The cluster's processes: each node's current incarnation and the packs that it has loaded.
//!
//! A node must propose [`NodeUp`](crate::NodeUp) first. Until then its commands are rejected (`NodeUnknown`), because
//! its sessions could not be distinguished from those of its previous process. Commands from a process that was marked
//! dead or has been superseded are also rejected (`StaleIncarnation`).

pub(crate) mod capacity;
pub(crate) mod commands;
pub(crate) mod view;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::battles::input::PackRef;
use crate::battles::witnesses::Served;
use crate::codec::Added;
use crate::ids::{Incarnation, NodeId, RequestId};
use crate::levels::{DEFAULTS_LEVEL, OWNER_LEVEL};
use crate::limits::NODES_MAX;
use crate::rejection::Rejection;

/// All nodes that have announced themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Nodes {
    by_id: BTreeMap<NodeId, Node>,
    /// The pack of the only game, until that has its id; see `games/mod.rs`.
    pub(crate) active_pack: Option<PackRef>,
}

/// The latest process of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Node {
    pub(crate) incarnation: Incarnation,
    pub(crate) status: ProcessStatus,
    pub(crate) packs: Vec<PackRef>,
    pub(crate) level: u32,
    pub(crate) battle_limit: Added<Option<u32>, OWNER_LEVEL>,
    pub(crate) served: Added<Served, DEFAULTS_LEVEL>,
}

/// Status of a process. Stored as one byte in this order, which keeps the first two variants compatible with a stored
/// `bool`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ProcessStatus {
    /// Marked dead.
    Gone,
    /// Fully active.
    Live,
    /// Active, but about to stop.
    Draining,
}

impl Node {
    pub(crate) fn is_live(&self) -> bool {
        self.status != ProcessStatus::Gone
    }
}

impl Nodes {
    /// Checks whether this process may send commands. `is_node_up` is set if the command is its `NodeUp`.
    pub(crate) fn admit(&self, request: RequestId, is_node_up: bool) -> Result<(), Rejection> {
        match self.by_id.get(&request.node) {
            Some(node) if request.incarnation < node.incarnation => {
                Err(Rejection::StaleIncarnation)
            }
            Some(node) if request.incarnation == node.incarnation => {
                if node.is_live() && !is_node_up {
                    Ok(())
                } else {
                    Err(Rejection::StaleIncarnation)
                }
            }
            _ if is_node_up => Ok(()),
            _ => Err(Rejection::NodeUnknown),
        }
    }

    /// Returns whether the node is known or there is capacity for another.
    pub(crate) fn has_capacity_for(&self, id: NodeId) -> bool {
        self.by_id.contains_key(&id) || self.by_id.len() < NODES_MAX
    }

    /// Records a node's latest process.
    pub(crate) fn put(&mut self, id: NodeId, node: Node) {
        self.by_id.insert(id, node);
    }

    /// Returns this process if it is live and is the node's latest.
    pub(crate) fn live_process(&mut self, id: NodeId, process: Incarnation) -> Option<&mut Node> {
        self.by_id.get_mut(&id).filter(|node| node.is_live() && node.incarnation == process)
    }

    /// Removes a node. Returns whether it was known.
    pub(crate) fn remove(&mut self, id: NodeId) -> bool {
        self.by_id.remove(&id).is_some()
    }

    pub(crate) fn get(&self, id: NodeId) -> Option<&Node> {
        self.by_id.get(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, &Node)> {
        self.by_id.iter().map(|(id, node)| (*id, node))
    }

    pub(crate) fn live(&self) -> impl Iterator<Item = (NodeId, &Node)> {
        self.iter().filter(|(_, node)| node.is_live())
    }

    pub(crate) fn is_live(&self, id: NodeId) -> bool {
        self.by_id.get(&id).is_some_and(Node::is_live)
    }

    /// Returns whether the node is live and not draining. Such nodes are preferred as coordinators.
    pub(crate) fn is_active(&self, id: NodeId) -> bool {
        self.by_id.get(&id).is_some_and(|node| node.status == ProcessStatus::Live)
    }
}
