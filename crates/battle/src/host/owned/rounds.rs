//! Runs the choices of many battles in one [`Round`], and proposes their steps together.
//!
//! A round has the choices that wait when it begins, so a lone one waits for nothing. The worker finishes a step itself if
//! its call was clean. Any other goes on with a helper (`host/offload.rs`), like a step that runs alone. A room whose call
//! outlasts the round leaves the worker until the call has ended.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use serverv2_machine::RoomId;
use serverv2_rules::{CallEnd, PendingCall, Round};
use tracing::error;

use crate::host::mailbox::Replayed;
use crate::host::offload::{SLOW_WAIT_MAX, WAIT_MAX};
use crate::host::repair::count;
use crate::host::room::HostedRoom;
use crate::host::work::RoomWork;
use crate::host::worker::Worker;

/// Maximum number of choices in a round.
const CHOICES_MAX: usize = 128;
/// A round takes no further choice once its battles' last calls add up to this CPU time. Slow rules thus run one step at a
/// time, and do not keep prompts waiting.
const CPU_MAX: Duration = Duration::from_millis(10);

/// A round, and the rooms that have left the worker's table for it.
#[derive(Default)]
pub(super) struct StepRound {
    calls: Round,
    rooms: Vec<(HostedRoom, Option<PendingCall>)>,
    expected_cpu: Duration,
}

impl StepRound {
    pub(super) fn is_full(&self) -> bool {
        self.rooms.len() >= CHOICES_MAX || self.expected_cpu >= CPU_MAX
    }
}

impl Worker {
    /// Begins a room's next step. Returns `false` if that has to run alone.
    pub(super) fn join_round(&mut self, id: RoomId, round: &mut StepRound) -> bool {
        let Some(mut room) = self.rooms.remove(&id) else { return true };
        if !self.can_begin_choice(&mut room) {
            self.rooms.insert(id, room);
            return false;
        }
        let call = self.guarded(&mut room, |it, room| it.begin_choice(room, &mut round.calls));
        round.expected_cpu += room.replica.last_call_cpu();
        round.rooms.push((room, call));
        true
    }

    pub(super) fn run_round(&mut self, round: StepRound) {
        let mut packs: Vec<_> = round.rooms.iter().map(|(room, _)| room.pack()).collect();
        packs.dedup();
        let wait = match packs[..] {
            [pack] => self.wait_for(pack),
            _ if packs.iter().any(|pack| self.steps.is_slow(pack)) => SLOW_WAIT_MAX,
            _ => WAIT_MAX,
        };
        round.calls.run(wait);
        let mut ended = Vec::new();
        for (room, call) in round.rooms {
            match call.filter(|it| !it.has_ended()) {
                Some(call) => self.leave_until_end(room, &call),
                None => ended.push(room),
            }
        }
        self.finish_choices(ended);
        self.commit_steps();
    }

    fn leave_until_end(&mut self, room: HostedRoom, call: &PendingCall) {
        let (id, mailbox) = (room.replica.room(), self.mailbox.clone());
        self.steps.note_late(room.pack(), id, call.runner());
        self.hold(id);
        let returning = Replayed { id, room: Ok(Some(room)), work: RoomWork::default() };
        call.on_end(move || mailbox.return_replayed(returning));
    }

    /// Takes back rooms whose calls have ended. The caller must then [commit](Self::commit_steps) the clean steps.
    pub(in crate::host) fn finish_choices(&mut self, rooms: Vec<HostedRoom>) {
        let mut unclean = Vec::new();
        for mut room in rooms {
            let id = room.replica.room();
            if self.guarded(&mut room, Self::end_call) == Some(CallEnd::Unclean) {
                unclean.push((id, room));
            } else {
                self.rooms.insert(id, room);
                self.queue_step(id);
            }
        }
        for (id, room) in unclean {
            // The helper may take long.
            self.commit_steps();
            self.rooms.insert(id, room);
            self.deliver(id, RoomWork { takes_step: true, ..RoomWork::default() }, false);
        }
    }

    /// Does what follows from the end of a room's call, unless that needs a helper.
    fn end_call(&mut self, room: &mut HostedRoom) -> Option<CallEnd> {
        room.owned.in_round.as_ref()?;
        let end = room.replica.owned_mut()?.end_call();
        match end {
            CallEnd::Clean => self.finish_choice(room),
            CallEnd::Lost => room.repeat_alone(),
            CallEnd::Unclean => {}
        }
        Some(end)
    }

    /// An engine panic affects only that battle, not the worker.
    fn guarded<T>(
        &mut self,
        room: &mut HostedRoom,
        work: impl FnOnce(&mut Self, &mut HostedRoom) -> Option<T>,
    ) -> Option<T> {
        catch_unwind(AssertUnwindSafe(|| work(self, room))).unwrap_or_else(|_panic| {
            let (id, reason) = (room.replica.room(), "the engine panicked during a step");
            error!(room.id = %id, reason, "aborting a battle that cannot continue");
            count(&self.errors.failed);
            count(&self.errors.given_up);
            room.owned.in_round = None;
            room.replica.mark_broken();
            None
        })
    }
}
