//! The order of an owner's work. Steps wait in a queue, and between two turns at it the worker does everything else. A prompt
//! or a query thus waits for at most one round and one other step, however long the queue is.
//!
//! Each pack has a lane of its own. The lanes take turns, and slow work holds back only its own lane.

use std::collections::{HashMap, HashSet, VecDeque};

use serverv2_machine::{CommitStep, PackRef, RoomId};

use super::commits::Uncommitted;
use super::rounds::StepRound;
use crate::host::background::Job;
use crate::host::work::RoomWork;
use crate::host::worker::Worker;

/// Number of slow work items and late runners from which none of a pack's steps starts, so that helpers and CPU time are left
/// for the other work.
const SLOW_MAX: usize = 8;
/// Maximum number of busy helpers for one pack, and the number for all packs from which each gets only one.
const HELPERS_MAX: usize = 16;
const ALL_HELPERS_MAX: usize = 64;

/// The work of one pack's rooms.
struct Lane {
    pack: PackRef,
    /// The rooms that wait to take a step.
    order: VecDeque<RoomId>,
    /// The rooms that the worker has left with a helper.
    slow: HashSet<RoomId>,
    /// The rooms that wait for a helper.
    parked: VecDeque<(RoomId, Job)>,
    /// The rooms whose call has outlasted its round, by runner.
    late: HashMap<usize, HashSet<RoomId>>,
}

impl Lane {
    fn slow_count(&self) -> usize {
        self.slow.len() + self.parked.len() + self.late.len()
    }

    fn is_ready(&self) -> bool {
        !self.order.is_empty() && self.slow_count() < SLOW_MAX
    }

    fn has_work(&self) -> bool {
        !self.order.is_empty() || self.slow_count() > 0
    }

    /// `busy` is the number of busy helpers of all lanes.
    fn has_helper(&self, busy: usize) -> bool {
        self.slow.len() < if busy < ALL_HELPERS_MAX { HELPERS_MAX } else { 1 }
    }
}

/// The rooms that wait to take a step, each at most once, and those whose work is slow.
#[derive(Default)]
pub(in crate::host) struct StepQueue {
    /// The lanes that have work, the next one first.
    lanes: VecDeque<Lane>,
    rooms: HashSet<RoomId>,
    /// The steps that have yet to be proposed, at most one for each room.
    pub(super) prepared: Vec<(CommitStep, Uncommitted)>,
}

impl StepQueue {
    pub(in crate::host) fn is_ready(&self) -> bool {
        self.lanes.iter().any(Lane::is_ready)
    }

    pub(in crate::host) fn is_idle(&self) -> bool {
        !self.lanes.iter().any(Lane::has_work)
    }

    fn find(&self, pack: &PackRef) -> Option<&Lane> {
        self.lanes.iter().find(|lane| lane.pack == *pack)
    }

    fn lane(&mut self, pack: &PackRef) -> &mut Lane {
        let at = self.lanes.iter().position(|lane| lane.pack == *pack).unwrap_or_else(|| {
            let (order, slow, parked, late) = Default::default();
            self.lanes.push_back(Lane { pack: pack.clone(), order, slow, parked, late });
            self.lanes.len() - 1
        });
        &mut self.lanes[at]
    }

    fn busy_helpers(&self) -> usize {
        self.lanes.iter().map(|lane| lane.slow.len()).sum()
    }

    /// Whether some work of this pack has kept the worker waiting, and has not ended yet.
    pub(in crate::host) fn is_slow(&self, pack: &PackRef) -> bool {
        self.find(pack).is_some_and(|lane| lane.slow_count() > 0)
    }

    /// Whether this pack may occupy another helper.
    pub(in crate::host) fn has_helper(&self, pack: &PackRef) -> bool {
        self.find(pack).is_none_or(|lane| lane.has_helper(self.busy_helpers()))
    }

    pub(in crate::host) fn note_slow(&mut self, pack: &PackRef, id: RoomId) {
        self.lane(pack).slow.insert(id);
    }

    pub(super) fn note_late(&mut self, pack: &PackRef, id: RoomId, runner: usize) {
        self.lane(pack).late.entry(runner).or_default().insert(id);
    }

    /// Keeps a room's work until one of its pack's helpers has finished.
    pub(in crate::host) fn park(&mut self, pack: &PackRef, id: RoomId, job: Job) {
        self.lane(pack).parked.push_back((id, job));
    }

    /// Notes that a room is back in its worker. Returns the parked work that takes its helper's place.
    pub(in crate::host) fn note_return(&mut self, id: RoomId) -> Option<Job> {
        for lane in &mut self.lanes {
            lane.late.retain(|_, rooms| !(rooms.remove(&id) && rooms.is_empty()));
            if lane.slow.remove(&id) {
                let (next, job) = lane.parked.pop_front()?;
                lane.slow.insert(next);
                return Some(job);
            }
        }
        None
    }

    /// Takes the first room of the first lane that is ready, and moves that lane to the end.
    fn pop(&mut self) -> Option<RoomId> {
        let at = self.lanes.iter().position(Lane::is_ready)?;
        self.lanes.rotate_left(at + 1);
        self.lanes.back_mut()?.order.pop_front()
    }

    /// Undoes the last [`Self::pop`].
    fn unpop(&mut self, id: RoomId) {
        self.lanes.rotate_right(1);
        self.lanes[0].order.push_front(id);
    }
}

impl Worker {
    /// Adds a room to the queue if it has a step to take.
    pub(in crate::host) fn queue_step(&mut self, id: RoomId) {
        if let Some(room) = self.rooms.get(&id)
            && room.coordinator == self.cluster.node()
            && room.has_step()
            && self.steps.rooms.insert(id)
        {
            self.steps.lane(room.pack()).order.push_back(id);
        }
    }

    /// Lets the first rooms take their steps: one round, and then at most one step that has to run alone. Returns those
    /// rooms. If one cannot take its step, its next work item queues it again.
    pub(in crate::host) fn take_next_steps(&mut self) -> Vec<RoomId> {
        self.steps.lanes.retain(Lane::has_work);
        let (mut round, mut alone, mut taken) = (StepRound::default(), None, Vec::new());
        while !round.is_full()
            && let Some(id) = self.steps.pop()
        {
            if !self.join_round(id, &mut round) {
                if alone.is_some() {
                    self.steps.unpop(id);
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
