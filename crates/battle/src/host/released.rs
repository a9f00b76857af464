//! Confirms the steps of scripted battles through the Raft log, before any player sees them.
//!
//! A replica that has computed a step holds its messages back. Unless the state machine has the step's fingerprint, the
//! room leaves its worker as it does for a replay, and returns when its own proposal has been applied. The first
//! fingerprint stays, so whatever a player has seen is on disk, and a replica that differs from it is repaired.

use std::time::Duration;

use serverv2_machine::{ConfirmStep, Fingerprint, Machine, RoomId, STEPS_LEVEL};
use serverv2_raft::{Cluster, ProposeError};
use tracing::debug;

use super::background::ReplayInProgress;
use super::mailbox::{Replayed, RoomWork};
use super::worker::Worker;
use crate::steps::ViewEffort;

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
    /// Publishes what the room's replica has computed, unless that has to be confirmed first. Starts a repair if the
    /// replica has diverged.
    pub(super) fn settle(&mut self, id: RoomId) {
        let Some(room) = self.rooms.get_mut(&id).filter(|room| !room.needs_replay) else { return };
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
            mailbox.return_replayed(Replayed { id, room: Ok(room), work });
        });
    }
}
