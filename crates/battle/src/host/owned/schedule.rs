//! The order of an owner's work. Steps wait in a queue, and between two of them the worker does everything else. A prompt
//! or a query thus waits for at most one step, however long the queue is.

use std::collections::{HashSet, VecDeque};
use std::time::{Duration, Instant};

use serverv2_machine::RoomId;

use crate::host::work::RoomWork;
use crate::host::worker::Worker;

/// Interval at which a worker checks whether a slow step has finished, while no other may start.
const HELPER_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The rooms that wait to take a step, each at most once.
#[derive(Default)]
pub(in crate::host) struct StepQueue {
    order: VecDeque<RoomId>,
    rooms: HashSet<RoomId>,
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

    /// Returns the time at which to call [`Self::take_next_step`].
    pub(in crate::host) fn next_step_at(&self) -> Option<Instant> {
        let delay = if self.may_start_step() { Duration::ZERO } else { HELPER_POLL_INTERVAL };
        self.steps.order.front().map(|_| Instant::now() + delay)
    }

    /// Lets the first room take its step, and returns it. If it cannot, its next work item queues it again.
    pub(in crate::host) fn take_next_step(&mut self) -> Option<RoomId> {
        let id = self.may_start_step().then(|| self.steps.order.pop_front())??;
        self.steps.rooms.remove(&id);
        if self.rooms.contains_key(&id) {
            self.process(id, RoomWork { takes_step: true, ..RoomWork::default() }, false);
        }
        Some(id)
    }
}
