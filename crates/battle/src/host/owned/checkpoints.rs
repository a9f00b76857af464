//! The checkpoints of live battles, which wait for this node's next steps, so that they need no entry of their own.

use std::collections::VecDeque;

use parking_lot::Mutex;
use serverv2_machine::{Command, RoomId};
use serverv2_raft::Cluster;

/// The waiting checkpoints, oldest first and at most one for each room. A step causes at most one, and takes two.
#[derive(Default)]
pub(in crate::host) struct WaitingCheckpoints(Mutex<VecDeque<(RoomId, Command)>>);

impl WaitingCheckpoints {
    pub(in crate::host) fn add(&self, room: RoomId, checkpoint: Command) {
        let mut waiting = self.0.lock();
        waiting.retain(|(other, _)| *other != room);
        waiting.push_back((room, checkpoint));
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
