//! Views of the nodes.

use super::{Node, Nodes, ProcessStatus};
use crate::battles::input::PackRef;
use crate::clock::LogTime;
use crate::ids::{Incarnation, NodeId};
use crate::state::Machine;

/// A node that has announced itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeView<'a> {
    /// The node's id.
    pub id: NodeId,
    /// Incarnation of its latest process.
    pub incarnation: Incarnation,
    /// Whether that process is live, i.e. not marked dead.
    pub live: bool,
    /// Whether the node is draining before it stops.
    pub draining: bool,
    /// The packs that the node has loaded.
    pub packs: &'a [PackRef],
    /// The highest feature level that the node supports.
    pub level: u32,
    /// Log time of its last [`Serving`](crate::Serving), or 0.
    pub served_at: LogTime,
}

/// A copy of the nodes and the feature level, for readers that cannot borrow the state machine.
#[derive(Clone, Debug)]
pub struct NodeTable {
    nodes: Nodes,
    level: u32,
}

impl NodeTable {
    /// Copies the table from a state machine.
    pub fn of(machine: &Machine) -> Self {
        Self { nodes: machine.nodes.clone(), level: machine.level }
    }

    /// Returns whether this is still the table of that state machine.
    pub fn is_current(&self, machine: &Machine) -> bool {
        self.level == machine.level && self.nodes == machine.nodes
    }

    /// Returns all nodes that have announced themselves.
    pub fn iter(&self) -> impl Iterator<Item = NodeView<'_>> {
        self.nodes.iter().map(node_view)
    }

    /// Returns the active feature level.
    pub fn level(&self) -> u32 {
        self.level
    }
}

impl Default for NodeTable {
    fn default() -> Self {
        Self::of(&Machine::new())
    }
}

impl Machine {
    /// Returns all nodes that have announced themselves.
    pub fn nodes(&self) -> impl Iterator<Item = NodeView<'_>> {
        self.nodes.iter().map(node_view)
    }
}

fn node_view((id, node): (NodeId, &Node)) -> NodeView<'_> {
    NodeView {
        id,
        incarnation: node.incarnation,
        live: node.is_live(),
        draining: node.status == ProcessStatus::Draining,
        packs: &node.packs,
        level: node.level,
        served_at: node.served.at,
    }
}
