//! The order of an owner's work. Steps wait in a queue, and between two turns at it the worker does everything else. A prompt
//! or a query thus waits for at most one round and one other step, however long the queue is.

use std::collections::{HashMap, HashSet, VecDeque};

use serverv2_machine::{CommitStep, RoomId};

use super::commits::Uncommitted;
use super::rounds::StepRound;
use crate::host::work::RoomWork;
use crate::host::worker::Worker;

/// Number of slow work items and late runners from which no step starts, so that helpers and CPU time are left for the other
/// work.
const SLOW_MAX: usize = 8;

/// The rooms that wait to take a step, each at most once.
#[derive(Default)]
pub(in crate::host) struct StepQueue {
    order: VecDeque<RoomId>,
    rooms: HashSet<RoomId>,
    /// The rooms that the worker has left with a helper.
    pub(in crate::host) slow: HashSet<RoomId>,
    /// The rooms whose call has outlasted its round, by runner.
    pub(super) late: HashMap<usize, HashSet<RoomId>>,
    /// The steps that have yet to be proposed, at most one for each room.
    pub(super) prepared: Vec<(CommitStep, Uncommitted)>,
}

impl StepQueue {
    pub(in crate::host) fn is_ready(&self) -> bool {
        !self.order.is_empty() && self.slow.len() + self.late.len() < SLOW_MAX
    }

    pub(in crate::host) fn is_idle(&self) -> bool {
        self.order.is_empty() && self.slow.is_empty() && self.late.is_empty()
    }

    /// Notes that a room is back in its worker.
    pub(in crate::host) fn note_return(&mut self, id: RoomId) {
        self.slow.remove(&id);
        self.late.retain(|_, rooms| !(rooms.remove(&id) && rooms.is_empty()));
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

    /// Lets the first rooms take their steps: one round, and then at most one step that has to run alone. Returns those
    /// rooms. If one cannot take its step, its next work item queues it again.
    pub(in crate::host) fn take_next_steps(&mut self) -> Vec<RoomId> {
        let (mut round, mut alone, mut taken) = (StepRound::default(), None, Vec::new());
        while self.steps.is_ready()
            && !round.is_full()
            && let Some(id) = self.steps.order.pop_front()
        {
            if !self.join_round(id, &mut round) {
                if alone.is_some() {
                    self.steps.order.push_front(id);
                    break;
                }
                alone = Some(id);
            }
            taken.push(id);
        }
        taken.iter().for_each(|id| _ = self.steps.rooms.remove(id));
        self.run_round(round);
        if let Some(id) = alone {
            self.process(id, RoomWork { takes_step: true, ..RoomWork::default() }, false);
        }
        taken
    }
}
