//! The owner runs one step of a battle at a time: a choice in a round (`rounds.rs`) if it can, and otherwise alone.

use std::time::Duration;

use serverv2_base::system::random::wall_ms;
use serverv2_machine::{
    Added, AddedReading, CommitStep, Input, Reading, RoomId, TickBattle, WallTime,
};
use serverv2_raft::Cluster;
use serverv2_rules::form::is_optional;
use serverv2_rules::{PendingCall, Round};

use super::commits::Uncommitted;
use super::exchange::Message;
use super::forward::{ForwardedChoice, Verdict};
use crate::engine::owned::{Intent, NoStep, PreparedStep, TranscriptKey, ValidChoice};
use crate::engine::{CallContext, ChoiceResult, Selection};
use crate::host::room::HostedRoom;
use crate::host::work::{QUERIES_MAX, RoomWork};
use crate::host::worker::Worker;
use crate::replica::{Choice, InputResult};

/// Time for which a node keeps a choice for a battle that it does not own.
const EARLY_CHOICE_AGE_MAX: Duration = Duration::from_secs(9);

/// A choice whose step has begun, and its player's reading.
pub(super) type ChoiceInRound = (ForwardedChoice, AddedReading);

impl HostedRoom {
    /// Takes the choices of a work item, and undoes a step that has not been committed.
    pub(in crate::host) fn take_requests(&mut self, work: &mut RoomWork, cluster: &Cluster) {
        if self.coordinator != cluster.node() {
            // The sender of a recent one may have learnt first that this node is the new owner.
            let age = |it: &ForwardedChoice| {
                Duration::from_millis(cluster.log_time().ms_since(it.received))
            };
            self.owned.choices.retain(|it| age(it) < EARLY_CHOICE_AGE_MAX);
        }
        self.owned.due_after = work.due_after.take().or(self.owned.due_after);
        for Uncommitted { key, choice } in work.uncommitted.drain(..) {
            if self.replica.prepared() == Some(key) {
                self.replica.discard();
            }
            choice.into_iter().for_each(|choice| self.owned.choices.push_front(choice));
        }
        for choice in work.choices.drain(..) {
            let queue = &mut self.owned.choices;
            if queue.len() < QUERIES_MAX && queue.iter().all(|it| it.id != choice.id) {
                queue.push_back(choice);
            }
        }
    }

    /// Puts the choice whose step has begun back, to be run outside a round.
    pub(super) fn repeat_alone(&mut self) {
        if let Some((choice, _)) = self.owned.in_round.take() {
            self.owned.choices.push_front(choice);
            self.owned.runs_alone = true;
        }
    }
}

impl Worker {
    /// On the owner, runs the next choice that waits, or else the step that is due.
    pub(in crate::host) fn take_step(&mut self, id: RoomId) {
        let Some(mut room) = self.rooms.remove(&id) else { return };
        let is_due = room.owned.due_after.take() == Some(room.replica.last_input());
        if room.coordinator == self.cluster.node() && self.can_step(&mut room) {
            // A poll saves no battle whose steps follow each other without a gap.
            if let Some(checkpoint) = self.exchange.checkpoints.save(&mut room) {
                self.propose(checkpoint);
            }
            while !room.owned.choices.is_empty()
                && (room.ended || !room.replica.owes_step())
                && self.can_step(&mut room)
                && let Some(choice) =
                    room.owned.choices.pop_front_if(|it| it.after <= room.replica.last_input())
            {
                self.run_choice(&mut room, choice);
            }
            if is_due && !room.is_busy() && self.can_step(&mut room) {
                self.run_due(&mut room);
            }
        }
        self.rooms.insert(id, room);
        self.commit_steps();
    }

    /// Whether a step would start from the battle's committed state.
    fn can_step(&self, room: &mut HostedRoom) -> bool {
        room.assess(self.cluster.node());
        let (replica, is_over) =
            (&room.replica, room.ended || room.replica.is_over() || room.replica.error().is_some());
        !room.is_interrupted()
            && !replica.is_broken()
            && replica.prepared().is_none()
            && (is_over || !replica.is_suspended() && replica.reached_input_limit().is_none())
            && self.last_number(replica.room()).is_none_or(|last| last == replica.last_input())
    }

    /// Whether a room's next step is a choice that can be run in a round.
    pub(super) fn can_begin_choice(&self, room: &mut HostedRoom) -> bool {
        let can_step = room.coordinator == self.cluster.node() && self.can_step(room);
        let HostedRoom { replica, owned, ended, .. } = room;
        let choice = owned.choices.front().filter(|it| it.after <= replica.last_input());
        can_step
            && !(*ended || owned.runs_alone || owned.due_after.is_some() || replica.owes_step())
            && choice.zip(replica.battle().owned()).is_some_and(|(choice, battle)| {
                battle.can_begin(choice.seat, &Selection::Own(choice.text.clone()))
            })
    }

    /// Checks that choice, and adds its call to the round unless it is refused or has to run alone.
    pub(super) fn begin_choice(
        &mut self,
        room: &mut HostedRoom,
        round: &mut Round,
    ) -> Option<PendingCall> {
        let choice = room.owned.choices.pop_front()?;
        let (valid, in_round) = self.admit(room, choice)?;
        let (call, viewers) = (self.next_call(room), self.exchange.viewers(&room.replica));
        let pending = room.replica.owned_mut()?.begin(valid, call, &viewers, round);
        room.owned.in_round = Some(in_round);
        if pending.is_none() {
            room.repeat_alone();
        }
        pending
    }

    /// Prepares the step that a room has begun, if there is one.
    pub(in crate::host) fn finish_choice(&mut self, room: &mut HostedRoom) {
        if let Some((choice, battle)) = room.owned.in_round.take().zip(room.replica.owned_mut()) {
            let prepared = battle.finish();
            self.conclude_choice(room, choice, prepared);
        }
    }

    fn run_choice(&mut self, room: &mut HostedRoom, choice: ForwardedChoice) {
        room.owned.runs_alone = false;
        if let Some(((seat, text, received), choice)) = self.admit(room, choice) {
            let prepared = self.prepare(room, Intent::Choice(seat, text, received));
            self.conclude_choice(room, choice, prepared);
        }
    }

    /// Answers a choice that needs no step, and returns any other.
    fn admit(
        &mut self,
        room: &mut HostedRoom,
        choice: ForwardedChoice,
    ) -> Option<(ValidChoice, ChoiceInRound)> {
        let (id, ForwardedChoice { seat, received, reading, .. }) = (room.replica.room(), &choice);
        let refused = || {
            room.owned.refused[*seat]
                .clone()
                .filter(|(id, _)| *id == choice.id)
                .map(|(_, verdict)| verdict)
        };
        if let Some(verdict) =
            self.cluster.read(|machine, _| choice.known_verdict(machine, id)).value.or_else(refused)
        {
            self.exchange.send(choice.id.node, id, &Message::Verdict(choice.id, verdict));
            return None;
        }
        let sent = Choice {
            seat: *seat,
            selection: Selection::Own(choice.text.clone()),
            prompt: Some(choice.prompt),
        };
        let refusal = match room.replica.resolve(sent) {
            Ok(Input::Select(seat, text)) => {
                // An optional choice leaves the clock running, and must not win its player the time of its commit.
                let (received, has_turn) =
                    (reading.is_none().then_some(*received), !is_optional(&text));
                let reading = Added(reading.filter(|_| has_turn));
                return Some(((seat, text, received), (choice, reading)));
            }
            // The player's node proposes a surrender. There, this was a listed choice, which has expired since.
            Ok(_) => InputResult::Choice(ChoiceResult::NotLegal),
            Err(refusal) => refusal,
        };
        self.refuse(room, choice, refusal);
        None
    }

    fn conclude_choice(
        &mut self,
        room: &mut HostedRoom,
        (choice, reading): ChoiceInRound,
        prepared: Result<PreparedStep, NoStep>,
    ) {
        self.mailbox.meter.count_choice(choice.arrived.elapsed());
        match prepared {
            Ok(step) => self.propose_step(room, (step, reading), Some(choice)),
            Err(NoStep::Refused(reason)) => {
                self.refuse(room, choice, InputResult::Refused(reason.into()));
            }
            Err(NoStep::NotDue | NoStep::Trouble) => {
                self.refuse(room, choice, InputResult::Choice(ChoiceResult::NotLegal));
            }
        }
    }

    /// Refuses a choice, unless this node's trouble may be the reason.
    fn refuse(&mut self, room: &mut HostedRoom, choice: ForwardedChoice, refusal: InputResult) {
        if room.replica.trouble().is_some() {
            return room.owned.choices.push_front(choice);
        }
        let (ForwardedChoice { id, seat, text, .. }, verdict) =
            (choice, Verdict::Refused(refusal.clone()));
        room.owned.refused[seat] = Some((id, verdict.clone()));
        self.exchange.send(id.node, room.replica.room(), &Message::Verdict(id, verdict));
        if let InputResult::Refused(reason) = refusal
            && let Ok(failure) = self.prepare(room, Intent::Refused(seat, text, reason))
        {
            self.propose_step(room, (failure, Added(None)), None);
        }
    }

    fn run_due(&mut self, room: &mut HostedRoom) {
        if room.ended
            || room.replica.progress().wake_at.is_none_or(|at| at > self.cluster.log_time())
        {
            room.proposed = None;
            return;
        }
        let reading = Added((!room.replica.owes_step()).then_some(Reading::Exhausted));
        match self.prepare(room, Intent::Due) {
            Ok(step) => self.propose_step(room, (step, reading), None),
            Err(NoStep::NotDue) => self.propose(
                TickBattle { room: room.replica.room(), after: room.replica.last_input(), reading }
                    .into(),
            ),
            Err(_) => room.assess(self.cluster.node()),
        }
    }

    fn next_call(&self, room: &HostedRoom) -> CallContext {
        CallContext {
            now: self.cluster.log_time(),
            wall: WallTime(wall_ms()),
            input: room.replica.last_input() + 1,
        }
    }

    fn prepare(&self, room: &mut HostedRoom, intent: Intent) -> Result<PreparedStep, NoStep> {
        let (call, viewers) = (self.next_call(room), self.exchange.viewers(&room.replica));
        room.replica.owned_mut().ok_or(NoStep::NotDue)?.prepare(intent, call, &viewers)
    }

    /// Publishes a step's transcript, and keeps the step for [`Self::commit_steps`].
    fn propose_step(
        &mut self,
        room: &mut HostedRoom,
        (prepared, reading): (PreparedStep, AddedReading),
        choice: Option<ForwardedChoice>,
    ) {
        let PreparedStep { input, mut step, transcript } = prepared;
        let (id, key) = (room.replica.room(), TranscriptKey::of_step(&step));
        self.exchange.publish(id, (key, &transcript), &mut room.owned.player_nodes);
        step.origin = choice.as_ref().map(|it| it.id);
        let session = choice.as_ref().map(|it| it.session.clone());
        let command = CommitStep {
            session,
            room: id,
            after: room.replica.last_input(),
            input,
            step,
            reading,
        };
        self.steps.prepared.push((command, Uncommitted { key, choice }));
    }
}
