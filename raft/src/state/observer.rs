//! Simulation hook that observes each entry that a node applies, before any reply is sent.

use std::cell::RefCell;

use serverv2_machine::{Applied, Entry, Machine, NodeId, Records};

use super::ReplicatedState;

/// An entry that a node has just applied.
pub struct ObservedEntry<'a> {
    /// The node that applied it.
    pub node: NodeId,
    /// Index of the entry.
    pub index: u64,
    /// Term of the entry.
    pub term: u64,
    /// The leader that appended it.
    pub leader: NodeId,
    /// The payload. `None` for Raft's own blank and membership entries.
    pub entry: Option<&'a Entry>,
    /// The results of its proposals.
    pub applied: &'a [Applied],
    /// The state machine after the entry.
    pub machine: &'a Machine,
    /// The records after the entry.
    pub records: &'a dyn Records,
}

type Observer = Box<dyn FnMut(&ObservedEntry<'_>)>;

thread_local! {
    static OBSERVER: RefCell<Option<Observer>> = const { RefCell::new(None) };
}

/// Installs an observer for every entry that nodes on this thread apply from now on.
pub fn observe(observer: impl FnMut(&ObservedEntry<'_>) + 'static) {
    OBSERVER.set(Some(Box::new(observer)));
}

/// Called by the applier after each entry.
pub(super) fn applied(
    node: NodeId,
    entry: Option<&Entry>,
    applied: &[Applied],
    state: &ReplicatedState,
) {
    let Some(id) = state.applied else { return };
    OBSERVER.with_borrow_mut(|observer| {
        if let Some(observer) = observer {
            let (term, leader) = (id.leader_id.term, NodeId(id.leader_id.node_id));
            let (machine, records) = (&state.machine, &state.records);
            observer(&ObservedEntry {
                node,
                index: id.index,
                term,
                leader,
                entry,
                applied,
                machine,
                records,
            });
        }
    });
}
