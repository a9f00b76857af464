//! The checkpoints of live battles, which wait for this node's next steps, so that they need no entry of their own.

use std::collections::VecDeque;

use parking_lot::Mutex;
use serverv2_machine::{Command, RoomId};
use serverv2_raft::Cluster;

use crate::host::room::HostedRoom;

/// The waiting checkpoints, oldest first and at most one for each room. A step causes at most one, and takes two.
#[derive(Default)]
pub(in crate::host) struct WaitingCheckpoints(Mutex<VecDeque<(RoomId, Command)>>);

impl WaitingCheckpoints {
    /// Takes a room's checkpoint if one is due. Returns it if it cannot wait: a correspondence battle may be unloaded
    /// before the next step.
    pub(in crate::host) fn save(&self, room: &mut HostedRoom) -> Option<Command> {
        let id = room.replica.room();
        let checkpoint = room.checkpoint(id)?;
        if room.replica.setup().clocks.is_correspondence() {
            return Some(checkpoint);
        }
        let mut waiting = self.0.lock();
        waiting.retain(|(other, _)| *other != id);
        waiting.push_back((id, checkpoint));
        None
    }

    /// Takes the oldest one whose battle this node still runs.
    pub(super) fn take(&self, cluster: &Cluster) -> Option<Command> {
        loop {
            let (id, checkpoint) = self.0.lock().pop_front()?;
            let owner = cluster.read(|machine, _| {
                machine.room(id).filter(|it| it.is_live()).map(|it| it.coordinator)
            });
            if owner.value == Some(cluster.node()) {
                return Some(checkpoint);
            }
        }
    }
}
