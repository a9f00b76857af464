//! Runs the work of scripted battles on a helper thread, so that a worker need not wait for slow rules.
//!
//! The worker normally waits for its helper. After [`WAIT_MAX`] it leaves the helper with that room, and continues with a
//! new one. The room then returns like one that was replayed (`host/background.rs`). A pack has only so many helpers,
//! and its further work waits for one of them (`host/owned/schedule.rs`).

use std::sync::mpsc::{SendError, sync_channel};
use std::time::Duration;

use serverv2_machine::{PackRef, RoomId};

use super::background::{ReplayInProgress, start_thread};
use super::mailbox::Replayed;
use super::room::HostedRoom;
use super::work::RoomWork;
use super::worker::Worker;

/// Time for which a worker's other rooms wait for one work item or round.
pub(super) const WAIT_MAX: Duration = Duration::from_millis(100);
/// Time for which the rooms of other packs wait for a pack that is slow already.
pub(super) const SLOW_WAIT_MAX: Duration = Duration::from_millis(2);

impl Worker {
    /// Returns the time for which this worker waits for work of this pack.
    pub(super) fn wait_for(&self, pack: &PackRef) -> Duration {
        let delays_others =
            self.steps.is_slow(pack) && self.rooms.values().any(|room| room.pack() != pack);
        if delays_others { SLOW_WAIT_MAX } else { WAIT_MAX }
    }

    /// Like [`Self::apply`], for a room that has been taken out of this worker. Returns `None` if the work is slow.
    pub(super) fn apply_on_helper(
        &mut self,
        id: RoomId,
        mut room: HostedRoom,
        work: RoomWork,
        reconcile: bool,
    ) -> Option<RoomWork> {
        let (mut helper, pack) = (self.without_rooms(), room.pack().clone());
        // This channel has no buffer, so a result that the worker does not take comes back to the helper.
        let (done, result) = sync_channel(0);
        let job = Box::new(move || {
            helper.finish_choice(&mut room);
            helper.commit_steps();
            helper.rooms.insert(id, room);
            let (batcher, mut work) = (helper.batcher.clone(), work);
            let takes_step = std::mem::take(&mut work.takes_step);
            batcher(&mut || work = helper.apply(id, std::mem::take(&mut work), reconcile));
            if takes_step {
                helper.take_step(id);
            }
            let room = Ok(helper.rooms.remove(&id));
            if let Err(SendError(late)) = done.send(Replayed { id, room, work }) {
                helper.mailbox.return_replayed(late);
            }
        });
        if !self.steps.has_helper(&pack) {
            drop(result);
            self.steps.park(&pack, id, job);
            self.hold(id);
            return None;
        }
        let sent = self.helper.get_or_insert_with(|| start_thread("battles-helper")).send(job);
        let wait = if sent.is_ok() { self.wait_for(&pack) } else { Duration::ZERO };
        if let Ok(Replayed { room, work, .. }) = result.recv_timeout(wait) {
            self.rooms.extend(room.ok().flatten().map(|room| (id, room)));
            return Some(work);
        }
        drop(result);
        self.helper = None;
        self.steps.note_slow(&pack, id);
        self.hold(id);
        // The thread could not be started.
        if let Err(SendError(job)) = sent {
            job();
        }
        None
    }

    /// Holds the work of a room that has left this worker, until it returns.
    pub(super) fn hold(&mut self, id: RoomId) {
        self.replaying.insert(id, ReplayInProgress::default());
        self.mailbox.hold(id);
    }
}
