//! Scripted battles without an owner, below feature level 14. Every replica runs each step, and confirms it through the
//! Raft log before any player sees it.
//!
//! A replica that has computed a step holds its messages back. Unless the state machine has the step's fingerprint, the
//! room leaves its worker as it does for a replay, and returns when its own proposal has been applied. The first
//! fingerprint stays, so whatever a player has seen is on disk, and a replica that differs from it is repaired.

use std::time::Duration;

use serverv2_base::system::random::wall_ms;
use serverv2_machine::{
    ConfirmStep, Fingerprint, Machine, NumberedInput, RoomId, STEPS_LEVEL, Seat, WallTime,
};
use serverv2_raft::{Cluster, ProposeError};
use tracing::{debug, error};

use super::background::ReplayInProgress;
use super::mailbox::Replayed;
use super::repair::count;
use super::work::RoomWork;
use super::worker::{Worker, propose};
use crate::engine::steps::ViewEffort;
use crate::replica::{REPLAY_CPU_FACTOR, Replica};

/// Multiplier for the compute limit of scripted rules on nodes other than the coordinator.
const NON_COORDINATOR_CPU_FACTOR: u32 = 2;

/// Delay before a confirmation that has failed is proposed again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the fingerprint that decides about this step, or `None` if the step's own has to be stored first.
fn deciding(cluster: &Cluster, step: ConfirmStep) -> Option<Fingerprint> {
    let stored = |machine: &Machine| {
        let room = machine.room(step.room).filter(|_| machine.level() >= STEPS_LEVEL)?;
        Some(room.inputs.get(step.number.checked_sub(1)? as usize)?.fingerprint())
    };
    let stored = cluster.read(|machine, _| stored(machine)).value.unwrap_or(step.fingerprint);
    stored.merged(step.fingerprint).is_none_or(|merged| merged == stored).then_some(stored)
}

impl Worker {
    /// Feeds the next input to a replica. `is_live` says that it has just been committed.
    pub(super) fn consume_released(&mut self, id: RoomId, input: &NumberedInput, is_live: bool) {
        let Some(room) = self.rooms.get_mut(&id) else { return };
        let is_coordinator = room.coordinator == self.cluster.node();
        if !is_coordinator
            && !room.rebuilt
            && room.replica.end().is_none()
            && room.replica.error().is_some()
        {
            // The coordinator continued the battle, so the rules were merely too slow on this node.
            return self.rebuild(id);
        }
        // Past inputs have passed the limit once. For new ones, other nodes allow more than the coordinator, but not so much
        // that their other battles stall: its decision reaches them through the Raft log anyway.
        room.replica.set_time_limit_factor(match (is_live, is_coordinator, room.rebuilt) {
            (true, true, _) => 1,
            (true, false, false) => NON_COORDINATOR_CPU_FACTOR,
            _ => REPLAY_CPU_FACTOR,
        });
        // The caller has checked the input's number.
        _ = room.replica.compute(input);
        self.settle(id);
    }

    /// Confirms the view that a socket is about to get.
    pub(super) fn settle_view(&mut self, id: RoomId, seat: Seat) {
        if let Some(room) =
            self.rooms.get_mut(&id).filter(|room| !room.has_owner && !room.is_interrupted())
        {
            room.replica.add_view(seat, ViewEffort::Always);
            self.settle(id);
        }
    }

    /// Has a battle that stores results compute and propose what is due after this input. The rules may be slow, so they
    /// run as a query.
    pub(super) fn propose_deadline(&self, id: RoomId, after: u32) {
        let (cluster, runtime) = (self.cluster.clone(), self.runtime.clone());
        let query = move |replica: Option<&mut Replica>| {
            if let Some(replica) = replica.filter(|it| it.last_input() == after) {
                let command = replica.command_for_deadline(cluster.log_time(), WallTime(wall_ms()));
                runtime.spawn(propose(cluster, command));
            }
        };
        // A rejected query is repeated like a proposal that has failed.
        let _rejected = self.mailbox.write(id, |work| work.add_query(Box::new(query)));
    }

    /// Rebuilds a replica that has not reached what the players saw. If it was already rebuilt, it keeps its error, which
    /// fails the battle.
    fn repair_divergence(&mut self, id: RoomId) {
        let room = self.rooms.get_mut(&id);
        let Some(room) = room.filter(|it| it.replica.has_diverged() && !it.is_given_up) else {
            return;
        };
        count(&self.errors.differed);
        error!(room.id = %id, fault = room.replica.error(), "a replica differs from what the players saw");
        if room.rebuilt {
            room.is_given_up = true;
            count(&self.errors.given_up);
        } else {
            self.rebuild(id);
        }
    }

    /// Publishes what the room's replica has computed, unless that has to be confirmed first. Starts a repair if the
    /// replica has diverged.
    pub(super) fn settle(&mut self, id: RoomId) {
        let Some(room) =
            self.rooms.get_mut(&id).filter(|room| !room.needs_replay && !room.has_owner)
        else {
            return;
        };
        // Only the coordinator can notice that players on two nodes would see different battles.
        if room.coordinator == self.cluster.node() && room.replica.unsettled().is_some() {
            for seat in room.replica.setup().players.seats().filter(|_| room.confirming.is_none()) {
                room.replica.add_view(seat, ViewEffort::IfCheap);
            }
        }
        let step = room.replica.unsettled();
        let step = step.map(|(number, fingerprint)| ConfirmStep { room: id, number, fingerprint });
        let stored = step.and_then(|step| deciding(&self.cluster, step));
        room.confirming = step.filter(|_| stored.is_none());
        if room.confirming.is_none() {
            room.replica.settle(stored);
            self.repair_divergence(id);
        }
    }

    /// Stores the fingerprint that the room waits for, and then continues its work.
    pub(super) fn confirm_in_background(&mut self, id: RoomId, step: ConfirmStep, work: RoomWork) {
        let Some(room) = self.rooms.remove(&id) else { return };
        self.replaying.insert(id, ReplayInProgress::default());
        self.mailbox.hold(id);
        let (cluster, mailbox) = (self.cluster.clone(), self.mailbox.clone());
        self.runtime.spawn(async move {
            loop {
                match cluster.propose(step, None).await {
                    _ if deciding(&cluster, step).is_some() => break,
                    Err(ProposeError::Stopped) => return,
                    Err(error) => {
                        debug!(room.id = %id, %error, "failed to confirm a step; will retry");
                    }
                    Ok(_) => {}
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            mailbox.return_replayed(Replayed { id, room: Ok(Some(room)), work });
        });
    }
}
