//! The owner runs one step of a battle at a time, and proposes it.

use std::sync::Arc;
use std::time::Duration;

use serverv2_base::system::random::wall_ms;
use serverv2_machine::{
    Added, AddedReading, CommitStep, Input, Machine, Reading, Reply, RoomId, TickBattle, WallTime,
};
use serverv2_raft::{Cluster, ProposeError};
use serverv2_rules::form::is_optional;
use tracing::debug;

use super::exchange::{Exchange, Message};
use super::forward::{ForwardedChoice, Verdict};
use crate::engine::owned::{Intent, NoStep, PreparedStep, TranscriptKey};
use crate::engine::{CallContext, ChoiceResult, Selection};
use crate::host::mailbox::Mailbox;
use crate::host::room::HostedRoom;
use crate::host::work::{QUERIES_MAX, RoomWork};
use crate::host::worker::{Worker, propose};
use crate::replica::{Choice, InputResult};

/// Delay before a step whose outcome is unknown is proposed again.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Time for which a node keeps a choice for a battle that it does not own.
const EARLY_CHOICE_AGE_MAX: Duration = Duration::from_secs(9);

/// A prepared step that will never be committed.
pub(in crate::host) struct Uncommitted {
    key: TranscriptKey,
    /// Its choice, if that has to run again on the battle's new state.
    choice: Option<ForwardedChoice>,
}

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

    fn run_choice(&self, room: &mut HostedRoom, choice: ForwardedChoice) {
        let (id, ForwardedChoice { seat, received, reading, .. }) = (room.replica.room(), &choice);
        let answer =
            |verdict| self.exchange.send(choice.id.node, id, &Message::Verdict(choice.id, verdict));
        let refused = || {
            room.owned.refused[*seat]
                .clone()
                .filter(|(id, _)| *id == choice.id)
                .map(|(_, verdict)| verdict)
        };
        if let Some(verdict) =
            self.cluster.read(|machine, _| choice.known_verdict(machine, id)).value.or_else(refused)
        {
            return answer(verdict);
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
                let prepared = self.prepare(room, Intent::Choice(seat, text, received));
                self.mailbox.meter.count_choice(choice.arrived.elapsed());
                match prepared {
                    Ok(step) => return self.propose_step(room, (step, reading), Some(choice)),
                    Err(NoStep::Refused(reason)) => InputResult::Refused(reason.into()),
                    Err(NoStep::NotDue | NoStep::Trouble) => {
                        InputResult::Choice(ChoiceResult::NotLegal)
                    }
                }
            }
            // The player's node proposes a surrender. There, this was a listed choice, which has expired since.
            Ok(_) => InputResult::Choice(ChoiceResult::NotLegal),
            Err(refusal) => refusal,
        };
        if room.replica.trouble().is_some() {
            return room.owned.choices.push_front(choice);
        }
        room.owned.refused[*seat] = Some((choice.id, Verdict::Refused(refusal.clone())));
        answer(Verdict::Refused(refusal.clone()));
        if let InputResult::Refused(reason) = refusal
            && let Ok(failure) =
                self.prepare(room, Intent::Refused(*seat, choice.text.clone(), reason))
        {
            self.propose_step(room, (failure, Added(None)), None);
        }
    }

    fn run_due(&self, room: &mut HostedRoom) {
        if room.ended
            || room.replica.progress().wake_at.is_none_or(|at| at > self.cluster.log_time())
        {
            room.proposed = None;
            return;
        }
        let has_witnesses = self.cluster.read(|machine, _| machine.has_witnesses()).value;
        let reading =
            Added((has_witnesses && !room.replica.owes_step()).then_some(Reading::Exhausted));
        match self.prepare(room, Intent::Due) {
            Ok(step) => self.propose_step(room, (step, reading), None),
            Err(NoStep::NotDue) => self.propose(
                TickBattle { room: room.replica.room(), after: room.replica.last_input(), reading }
                    .into(),
            ),
            Err(_) => room.assess(self.cluster.node()),
        }
    }

    fn prepare(&self, room: &mut HostedRoom, intent: Intent) -> Result<PreparedStep, NoStep> {
        let call = CallContext {
            now: self.cluster.log_time(),
            wall: WallTime(wall_ms()),
            input: room.replica.last_input() + 1,
        };
        let viewers = self.exchange.viewers(&room.replica);
        room.replica.owned_mut().ok_or(NoStep::NotDue)?.prepare(intent, call, &viewers)
    }

    fn propose_step(
        &self,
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
        let committing = commit(
            self.exchange.clone(),
            self.mailbox.clone(),
            command,
            Uncommitted { key, choice },
        );
        let save = || {
            let saving = self
                .exchange
                .checkpoints
                .take(&self.cluster)
                .map(|it| Box::pin(propose(self.cluster.clone(), it)));
            async {
                if let Some(saving) = saving {
                    saving.await;
                }
            }
        };
        let (first, second) = (save(), save());
        self.runtime.spawn(async { _ = tokio::join!(first, second, committing) });
    }
}

/// Proposes a step until its outcome is known. The worker gets it as an input, or else gets `uncommitted`.
async fn commit(
    exchange: Arc<Exchange>,
    mailbox: Arc<Mailbox>,
    command: CommitStep,
    mut uncommitted: Uncommitted,
) {
    let (cluster, room) = (&exchange.cluster, command.room);
    let (request, key) =
        (cluster.next_request(), uncommitted.choice.as_ref().and_then(|it| it.key.clone()));
    let _hold = cluster.hold(request);
    let outcome = loop {
        match cluster.submit(request, command.clone().into(), key.clone()).await {
            Ok(committed) => break committed.outcome,
            Err(ProposeError::Rejected(rejection)) => break Err(rejection),
            Err(ProposeError::Stopped) => return,
            Err(error) => debug!(room.id = %room, %error, "failed to commit a step; will retry"),
        }
        tokio::time::sleep(RETRY_DELAY).await;
    };
    let is_stored = |machine: &Machine, number: u32| {
        let input =
            machine.room(room).and_then(|it| it.inputs.get(number.checked_sub(1)? as usize));
        input.and_then(|it| it.owned_step()) == Some(&command.step)
    };
    match outcome {
        Ok(Reply::Numbered(it))
            if cluster.read(|machine, _| is_stored(machine, it.number)).value =>
        {
            return;
        }
        // The reply is that of an earlier attempt by the client, or a restore has replaced the timeout.
        Ok(_) => {}
        Err(rejection) if rejection.is_stale() => {}
        // The player's node sends the choice again, to whichever node then owns the battle.
        Err(rejection) if rejection.concerns_node() => uncommitted.choice = None,
        Err(rejection) => {
            if let Some(choice) = uncommitted.choice.take() {
                exchange.send(
                    choice.id.node,
                    room,
                    &Message::Verdict(choice.id, Verdict::Rejected(rejection)),
                );
            }
        }
    }
    mailbox.write(room, |work| work.uncommitted.push(uncommitted));
}
