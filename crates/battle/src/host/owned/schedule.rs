//! The order of an owner's work. Steps wait in a queue, and between two of them the worker does everything else. A prompt
//! or a query thus waits for at most one step, however long the queue is.

use std::collections::{HashSet, VecDeque};

use serverv2_machine::RoomId;

use crate::host::work::RoomWork;
use crate::host::worker::Worker;

/// Number of slow work items from which no step starts, so that helpers are left for the other work.
const SLOW_MAX: usize = 8;

/// The rooms that wait to take a step, each at most once.
#[derive(Default)]
pub(in crate::host) struct StepQueue {
    order: VecDeque<RoomId>,
    rooms: HashSet<RoomId>,
    /// The rooms that the worker has left with a helper.
    pub(in crate::host) slow: HashSet<RoomId>,
}

impl StepQueue {
    pub(in crate::host) fn is_ready(&self) -> bool {
        !self.order.is_empty() && self.slow.len() < SLOW_MAX
    }

    pub(in crate::host) fn is_idle(&self) -> bool {
        self.order.is_empty() && self.slow.is_empty()
    }
}

impl Worker {
    /// Adds a room to the queue if it has a step to take.
    pub(in crate::host) fn queue_step(&mut self, id: RoomId) {
        let has_step = self
            .rooms
            .get(&id)
            .is_some_and(|it| it.coordinator == self.cluster.node() && it.has_step());
        if has_step && self.steps.rooms.insert(id) {
            self.steps.order.push_back(id);
        }
    }

    /// Lets the first room take its step, and returns it. If it cannot, its next work item queues it again.
    pub(in crate::host) fn take_next_step(&mut self) -> Option<RoomId> {
        let id = self.steps.is_ready().then(|| self.steps.order.pop_front())??;
        self.steps.rooms.remove(&id);
        if self.rooms.contains_key(&id) {
            self.process(id, RoomWork { takes_step: true, ..RoomWork::default() }, false);
        }
        Some(id)
    }
}
