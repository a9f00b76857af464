//! Runs replays on a second thread, so that they never block a worker's live battles.
//!
//! A room needs a replay when its replica is repaired (`host/repair.rs`). The room is then moved out of the worker, and
//! the mailbox holds its work until it returns. Replays run sequentially. They share rules processes with live battles,
//! one call at a time. A room also returns here from a recovery (`host/owned/recovery.rs`), a helper (`host/offload.rs`)
//! or a late call (`host/owned/rounds.rs`).
//!
//! A replay costs no player time, because it delays their prompts (`host/witness.rs`).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{SendError, Sender, channel};

use serverv2_machine::{NumberedInput, RoomId};
use tokio::sync::oneshot;
use tracing::{debug, error};

use super::mailbox::Replayed;
use super::repair::{ReplicaErrorCounts, count, inject_divergence};
use super::room::abort;
use super::work::RoomWork;
use super::worker::Worker;
use crate::engine::Viewer;
use crate::replica::{REPLAY_CPU_FACTOR, Replica};

/// Nice value of the workers' threads and their replay threads.
const WORKER_NICENESS: i32 = 5;

pub(super) type Job = Box<dyn FnOnce() + Send>;

/// Placeholder for a room that is being replayed or is with a helper.
#[derive(Default)]
pub(super) struct ReplayInProgress {
    /// Whether the worker reconciled its replicas with the replicated state during the replay.
    pub(super) missed_reconcile: bool,
    /// Dropping this tells a recovery's watcher that the room is back.
    _pause: Option<oneshot::Sender<()>>,
}

impl ReplayInProgress {
    pub(super) fn pausing(pause: oneshot::Sender<()>) -> Self {
        Self { missed_reconcile: false, _pause: Some(pause) }
    }
}

impl Worker {
    /// Replays a room's inputs after a repair.
    pub(super) fn replay_in_background(&mut self, id: RoomId, mut pending: RoomWork) {
        let mut inputs = self.missed(id).map(|state| state.inputs).unwrap_or_default();
        let Some(mut room) = self.rooms.remove(&id) else { return };
        // Steps that sockets have yet to see go the usual way, with their transcripts.
        if let Some(until) = room.replay_until.take() {
            let later = inputs.split_off(inputs.partition_point(|input| input.number <= until));
            let queued = std::mem::replace(&mut pending.inputs, later);
            queued.into_iter().for_each(|input| pending.input(input));
        }
        inputs
            .retain(|input| pending.first_input_to_send().is_none_or(|first| input.number < first));
        room.needs_replay = false;
        self.replaying.insert(id, ReplayInProgress::default());
        self.mailbox.hold(id);
        let (mailbox, errors) = (self.mailbox.clone(), self.errors.clone());
        let job = Box::new(move || {
            replay(&mut room.replica, &inputs, &errors);
            mailbox.return_replayed(Replayed { id, room: Ok(Some(room)), work: pending });
        });
        // If the thread could not be started, run the replay inline.
        if let Err(SendError(job)) =
            self.replays.get_or_insert_with(|| start_thread("replays")).send(job)
        {
            self.replays = None;
            job();
        }
    }

    /// Puts a replayed room back into the worker and processes its held work.
    pub(super) fn finish_replay(&mut self, Replayed { id, room, work: pending }: Replayed) {
        // Kept to the end, so that the clocks stay paused until the waiting players have been served.
        let placeholder = self.replaying.remove(&id);
        if let Some(parked) = self.steps.note_return(id) {
            run_in_thread("battles-helper", parked);
        }
        if placeholder.as_ref().is_some_and(|placeholder| placeholder.missed_reconcile) {
            self.mailbox.request_reconcile();
        }
        match room {
            Ok(None) => {}
            Ok(Some(room)) if room.is_in_round() => self.finish_choices(vec![room]),
            Ok(Some(room)) => {
                self.rooms.insert(id, room);
                if !self.is_interrupted(id) {
                    self.recheck_divergence(id);
                }
            }
            Err(reason) => {
                error!(room.id = %id, %reason, "cannot run a battle on this node");
                self.propose(abort(id, self.last_number(id).unwrap_or(0)));
            }
        }
        self.deliver(id, pending, false);
        if !self.replaying.contains_key(&id) {
            self.mailbox.release(id);
        }
    }
}

/// Gives sockets and Raft priority over the calling thread.
pub(super) fn lower_priority() {
    if let Err(error) = serverv2_platform::set_thread_niceness(WORKER_NICENESS) {
        debug!(%error, "cannot lower the priority of a battle worker");
    }
}

/// Starts a thread for jobs, which exits once the sender is dropped.
pub(super) fn start_thread(name: &str) -> Sender<Job> {
    let (jobs, queue) = channel::<Job>();
    let thread = std::thread::Builder::new().name(name.into());
    let run = move || {
        lower_priority();
        queue.into_iter().for_each(|job| job());
    };
    if let Err(error) = thread.spawn(run) {
        debug!(%error, name, "failed to start a thread");
    }
    jobs
}

/// Runs a job in a new thread, or in this one if none can be started.
pub(super) fn run_in_thread(name: &str, job: Job) {
    if let Err(SendError(job)) = start_thread(name).send(job) {
        job();
    }
}

/// Replays inputs. An engine panic permanently breaks the replica, because another rebuild would replay the same
/// inputs.
fn replay(replica: &mut Replica, inputs: &[NumberedInput], errors: &ReplicaErrorCounts) {
    replica.set_time_limit_factor(REPLAY_CPU_FACTOR);
    let replay_all = || {
        inputs.iter().skip(replica.last_input() as usize).for_each(|_| inject_divergence(replica));
        // The inputs begin with the first and have no gap.
        _ = replica.replay(inputs);
        // Fills the view cache here: the players are about to ask, and a view can take as long as a turn.
        for seat in replica.setup().players.seats().filter(|_| !replica.is_broken()) {
            replica.battle().view(Viewer::Player(seat));
        }
    };
    if catch_unwind(AssertUnwindSafe(replay_all)).is_err() {
        let (id, reason) = (replica.room(), "the engine panicked during a replay");
        error!(room.id = %id, reason, "aborting a battle that cannot continue");
        count(&errors.failed);
        count(&errors.given_up);
        replica.mark_broken();
    }
}
