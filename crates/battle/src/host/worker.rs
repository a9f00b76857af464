//! A battle worker's rooms, and how it processes a work item. `host/thread.rs` decides on which thread that happens.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Instant;

use serverv2_machine::{
    BattleSetup, Command, Digest, Machine, NodeId, NumberedInput, Outcome, Records, RoomId, Seat,
    WallTime,
};
use serverv2_raft::Cluster;
use tracing::{debug, error, info, warn};

use super::background::{Job, ReplayInProgress};
use super::mailbox::Mailbox;
use super::owned::{EndedBattle, Exchange, RebuildQueue, StepQueue};
use super::repair::{ReplicaErrorCounts, build, count};
use super::room::{HostedRoom, abort};
use super::work::{CommittedEnd, PendingSeatSocket, RoomWork, SeatSocket};
use super::{EmitBatcher, repeat_close};
use crate::engines::Engines;
use crate::recording::{LIVE_BYTES_MAX, Recorder, Recordings};
use crate::replica::{BattleSubscriber, Closing, Recipient};

pub(super) struct Worker {
    pub(super) cluster: Cluster,
    pub(super) exchange: Arc<Exchange>,
    pub(super) rebuilds: Arc<RebuildQueue>,
    pub(super) engines: Engines,
    pub(super) recordings: Arc<Recordings>,
    pub(super) runtime: tokio::runtime::Handle,
    pub(super) mailbox: Arc<Mailbox>,
    pub(super) errors: Arc<ReplicaErrorCounts>,
    pub(super) rooms: HashMap<RoomId, HostedRoom>,
    pub(super) steps: StepQueue,
    /// Rooms that are being replayed, and the job queue of the replay thread.
    pub(super) replaying: HashMap<RoomId, ReplayInProgress>,
    pub(super) replays: Option<Sender<Job>>,
    /// The job queue of the current helper thread.
    pub(super) helper: Option<Sender<Job>>,
    pub(super) batcher: EmitBatcher,
    /// Rooms ordered by their next poll time. Entries of rooms that are gone or were replaced are skipped.
    pub(super) poll_schedule: BTreeSet<(Instant, RoomId)>,
    /// Time of the latest periodic poll that is scheduled. Rooms share it, so that one wake-up serves many.
    pub(super) periodic_poll: Instant,
}

impl Worker {
    /// Creates a worker without rooms. It spawns its proposals on the current tokio runtime.
    pub(super) fn new(
        exchange: &Arc<Exchange>,
        engines: &Engines,
        recordings: &Arc<Recordings>,
        mailbox: Arc<Mailbox>,
        errors: Arc<ReplicaErrorCounts>,
        batcher: EmitBatcher,
    ) -> Self {
        Self {
            cluster: exchange.cluster.clone(),
            exchange: exchange.clone(),
            rebuilds: Arc::default(),
            engines: engines.clone(),
            recordings: recordings.clone(),
            runtime: tokio::runtime::Handle::current(),
            mailbox,
            errors,
            rooms: HashMap::new(),
            steps: StepQueue::default(),
            replaying: HashMap::new(),
            replays: None,
            helper: None,
            batcher,
            poll_schedule: BTreeSet::new(),
            periodic_poll: Instant::now(),
        }
    }

    /// Returns a worker that shares everything with this one but its rooms and threads.
    pub(super) fn without_rooms(&self) -> Self {
        let _runtime = self.runtime.enter();
        let Self { exchange, engines, recordings, mailbox, errors, batcher, .. } = self;
        Self::new(exchange, engines, recordings, mailbox.clone(), errors.clone(), batcher.clone())
    }

    fn is_scripted(&self, id: RoomId, work: &RoomWork) -> bool {
        let setup = self.rooms.get(&id).map(|room| room.replica.setup()).or(work.setup.as_ref());
        setup.is_some_and(|setup| setup.pack.is_scripted())
    }

    /// Whether a work item may have to wait for scripted rules.
    pub(super) fn may_call_rules(&self, id: RoomId, work: &RoomWork) -> bool {
        self.is_scripted(id, work)
            && !self.rooms.get(&id).is_some_and(|it| it.needs_no_rules(work, self.cluster.node()))
    }

    /// Processes a work item, unless its room needs a replay first.
    pub(super) fn process(&mut self, id: RoomId, mut work: RoomWork, reconcile: bool) {
        if let (Some(setup), Some(coordinator)) = (work.setup.take(), work.coordinator)
            && !self.rooms.contains_key(&id)
        {
            // A battle starts with its second input at the earliest. The built-in engine replays in microseconds.
            let is_slow = work.history().len() > 1 || !self.engines.is_loaded(&setup.pack);
            if setup.pack.is_scripted() && is_slow {
                return self.recover_in_background(id, work);
            }
            self.open(id, &setup, coordinator, &work.inputs);
        }
        if let Some(room) = self.rooms.get_mut(&id)
            && room.is_scripted()
            && work.calls_rules()
            && !room.is_light(&work, self.cluster.node())
        {
            room.check_process(self.cluster.node());
        }
        self.deliver(id, work, reconcile);
    }

    /// Processes a work item. With `reconcile`, the replica catches up before any callbacks run. If a repair
    /// or a setback interrupts the work, the rest waits for it.
    pub(super) fn deliver(&mut self, id: RoomId, work: RoomWork, reconcile: bool) {
        let takes_step = work.takes_step;
        // A live battle may have been stored as a correspondence battle, and loaded again at once.
        if let Some((setup, room)) = work.setup.as_ref().zip(self.rooms.get(&id))
            && setup.clocks != room.replica.setup().clocks
        {
            self.rooms.remove(&id);
        }
        let rest = if (work.calls_rules() || self.rooms.get(&id).is_some_and(HostedRoom::is_busy))
            && self.is_scripted(id, &work)
            && !self.rooms.get(&id).is_some_and(|it| it.is_light(&work, self.cluster.node()))
            && let Some(room) = self.rooms.remove(&id)
        {
            self.apply_on_helper(id, room, work, reconcile)
        } else {
            Some(self.apply(id, work, reconcile))
        };
        match rest {
            Some(rest) if self.is_interrupted(id) => self.resume_in_background(id, rest),
            Some(rest) if rest.removed => self.remove(id),
            Some(_) if !takes_step => self.queue_step(id),
            _ => {}
        }
    }

    /// Applies a work item to its room, up to an interruption or the room's removal. Returns the rest.
    pub(super) fn apply(&mut self, id: RoomId, mut work: RoomWork, reconcile: bool) -> RoomWork {
        let waiters = std::mem::take(&mut work.waiters);
        match self.rooms.get_mut(&id) {
            Some(room) => {
                room.coordinator = work.coordinator.unwrap_or(room.coordinator);
                for (number, waiter) in waiters {
                    room.replica.on_input(number, waiter);
                }
            }
            None => waiters.into_iter().for_each(|(_, waiter)| waiter(None)),
        }
        if let Some(room) = self.rooms.get_mut(&id).filter(|it| it.is_scripted()) {
            room.take_requests(&mut work, &self.cluster);
            room.assess(self.cluster.node());
        }
        self.attach(id, &mut work);
        if let Some(room) = self.rooms.get_mut(&id) {
            for (seat, left) in work.left.entries() {
                left.iter().for_each(|socket| room.replica.detach(seat, socket));
            }
        }
        self.consume(id, &work.inputs, &work.causes);
        while !work.peer_digests.is_empty() && !self.is_interrupted(id) {
            self.compare_with(id, work.peer_digests.remove(0));
        }
        if reconcile && self.rooms.contains_key(&id) {
            self.catch_up(id);
        }
        // The effect feed may have skipped inputs just before the end. Send their messages before closing the room.
        if work.committed_end.is_some()
            && let Some(state) = self.missed(id)
        {
            self.consume(id, &state.inputs, &[]);
        }
        if self.is_interrupted(id) {
            return work;
        }
        if let Some(committed_end) = work.committed_end {
            self.end(id, committed_end);
        }
        if let Some(room) = self.rooms.get_mut(&id) {
            work.queries = room.admit_queries(work.queries);
        }
        for query in work.queries {
            if !self.rooms.get(&id).is_some_and(|room| room.has_answer(query.kind)) {
                self.flush_before_rules(id);
            }
            (query.run)(self.rooms.get_mut(&id).map(|room| &mut room.replica));
        }
        work.callbacks.into_iter().for_each(|callback| callback());
        RoomWork { removed: work.removed, ..RoomWork::default() }
    }

    /// Sends the messages so far if a room has its rules here. They may be slow, and a player's stopwatch already runs.
    pub(super) fn flush_before_rules(&self, id: RoomId) {
        if self.rooms.get(&id).is_some_and(|it| it.is_scripted() && it.replica.has_rules()) {
            (self.batcher)(&mut || ());
        }
    }

    pub(super) fn is_interrupted(&self, id: RoomId) -> bool {
        self.rooms.get(&id).is_some_and(HostedRoom::is_interrupted)
    }

    /// Starts the recovery or the replay that has interrupted a room's work.
    pub(super) fn resume_in_background(&mut self, id: RoomId, rest: RoomWork) {
        match self.rooms.get(&id).is_some_and(HostedRoom::has_setback) {
            true => self.recover_in_background(id, rest),
            false => self.replay_in_background(id, rest),
        }
    }

    fn open(
        &mut self,
        id: RoomId,
        setup: &Arc<BattleSetup>,
        coordinator: NodeId,
        inputs: &[NumberedInput],
    ) {
        match build(&self.engines, id, setup, self.rule_set(id).as_ref()) {
            Ok(replica) => {
                let mut room = HostedRoom::new(replica, coordinator);
                let is_needed = |machine: &Machine, records: &dyn Records| {
                    machine.reports_enabled()
                        && !setup.clocks.is_correspondence()
                        && !self.recordings.defers(machine, records, &setup.pack)
                };
                if setup.pack.is_scripted()
                    && coordinator == self.cluster.node()
                    && self.cluster.read(is_needed).value
                {
                    let recorder = Recorder::start(&mut room.replica, LIVE_BYTES_MAX);
                    self.recordings.track(id, &recorder);
                    room.recorder = Some(recorder);
                }
                self.rooms.insert(id, room);
            }
            Err(reason) => {
                error!(room.id = %id, %reason, "cannot run a battle on this node");
                self.propose(abort(id, inputs.last().map_or(0, |input| input.number)));
            }
        }
    }

    /// Attaches each joining socket right after the input at which it joined.
    fn attach(&mut self, id: RoomId, work: &mut RoomWork) {
        let RoomWork { joining_sockets, inputs, causes, .. } = work;
        let mut seats = Seat::ALL;
        seats.sort_by_key(|seat| joining_sockets[*seat].as_ref().map(|it| it.after));
        for seat in seats {
            let Some(PendingSeatSocket { after, reattach, seat_socket }) =
                joining_sockets[seat].take()
            else {
                continue;
            };
            if let Some(room) = self.rooms.get_mut(&id).filter(|_| reattach) {
                room.replica.detach(seat, seat_socket.subscriber.id());
            }
            let before = inputs.partition_point(|input| input.number <= after);
            self.consume(id, &inputs[..before], causes);
            if self.is_interrupted(id) {
                joining_sockets[seat] = Some(PendingSeatSocket { after, reattach, seat_socket });
                return;
            }
            let SeatSocket { subscriber, returned } = seat_socket;
            let now =
                || (self.cluster.log_time(), WallTime(serverv2_base::system::random::wall_ms()));
            match self.rooms.get_mut(&id) {
                Some(room) if !room.ended => {
                    room.replica.attach(seat, subscriber, returned.then(now));
                }
                // The end was found in the state machine before it arrived through the effect feed.
                Some(room) if !room.notified.contains(subscriber.id()) => {
                    let closing = self.cluster.read(|it, records| Closing::read(it, records, id));
                    subscriber
                        .room_closed_for(id, &closing.value.or_failure_of(Some(&room.replica)));
                    room.notified.push(subscriber.id().clone());
                }
                _ => {}
            }
        }
    }

    fn end(&mut self, id: RoomId, end: CommittedEnd) {
        let CommittedEnd { outcome, battle, digest, audience, mut before } = end;
        let Some(room) = self.rooms.get_mut(&id) else {
            return self.end_without_replica(
                id,
                battle.filter(|_| outcome.is_some()),
                audience,
                before,
            );
        };
        let closing = self.cluster.read(|it, records| Closing::read(it, records, id)).value;
        room.replica.discard();
        if std::mem::replace(&mut room.ended, true) {
            return before.into_iter().for_each(|callback| callback());
        }
        let mut recipients = Vec::new();
        if outcome.is_some() && room.is_scripted() {
            recipients = room.replica.take_recipients();
        }
        let mut notified: Vec<_> = recipients.iter().map(|it| it.client.id().clone()).collect();
        if let Some(outcome) = outcome.filter(|_| !recipients.is_empty()) {
            match battle.or_else(|| self.exchange.ended_battle(id)) {
                Some(battle) => self.exchange.send_unreached_end(battle, recipients, before.take()),
                // The room was removed before this node learned of its end.
                None => recipients.iter().for_each(|it| {
                    let reason = closing.result.as_ref().map(|it| &*it.reason);
                    it.send_result(room.replica.setup(), outcome, reason);
                    it.client.room_closed_for(id, &closing);
                }),
            }
        }
        before.into_iter().for_each(|callback| callback());
        if let (Some(recorded), Some((_, own))) = (digest, room.replica.end())
            && recorded != own
        {
            count(&self.errors.differed);
            error!(room.id = %id, %recorded, %own, "replica diverged from the committed result, which takes precedence");
        }
        if room.replica.end().is_some() {
            for (seat, client) in room.replica.frozen() {
                let state = room.replica.final_state(seat, self.cluster.log_time());
                repeat_close::schedule_room_closed(
                    &self.cluster,
                    &self.runtime,
                    (id, seat),
                    client,
                    state,
                );
            }
        }
        room.update_recorder(self.cluster.node(), &self.recordings);
        notified.extend(room.replica.close(closing));
        room.notified = notified;
    }

    /// Closes a room for its local players. If they play it live, this node could not build their replica.
    fn end_without_replica(
        &self,
        id: RoomId,
        battle: Option<Arc<EndedBattle>>,
        audience: Vec<(Seat, Arc<dyn BattleSubscriber>)>,
        before: Option<Box<dyn FnOnce() + Send>>,
    ) {
        if let Some(battle) = battle.filter(|it| it.is_followed() && !audience.is_empty()) {
            let recipient = |(seat, client)| Recipient::entering(id, seat, client);
            let recipients = audience.into_iter().map(recipient).collect();
            return self.exchange.send_unreached_end(battle, recipients, before);
        }
        before.into_iter().for_each(|callback| callback());
        if !audience.is_empty() {
            let closing = self.cluster.read(|it, records| Closing::read(it, records, id)).value;
            audience.iter().for_each(|(_, socket)| socket.room_closed_for(id, &closing));
        }
    }

    fn remove(&mut self, id: RoomId) {
        self.exchange.witness.remove(id);
        if let Some(mut room) = self.rooms.remove(&id) {
            room.replica.close(Closing::default());
        }
    }

    /// Proposes a command without waiting. A failed proposal is retried for as long as it is due.
    pub(super) fn propose(&self, command: Command) {
        self.runtime.spawn(propose(self.cluster.clone(), command));
    }

    /// Returns the number of the room's last input in the state machine, or `None` if the room is gone.
    pub(super) fn last_number(&self, id: RoomId) -> Option<u32> {
        self.cluster.read(|machine, _| machine.room(id).map(|room| room.last_number())).value
    }

    /// Brings every replica up to date with the replicated state, and closes those whose rooms are gone.
    pub(super) fn reconcile(&mut self) {
        info!(rooms = self.rooms.len(), "reconciling battles with the replicated state");
        self.replaying.values_mut().for_each(|replaying| replaying.missed_reconcile = true);
        let ids: Vec<RoomId> = self.rooms.keys().copied().collect();
        for id in ids {
            if !self.catch_up(id) {
                warn!(room.id = %id, "missed the removal of a room");
                self.remove(id);
            }
        }
    }

    /// Feeds a replica the inputs it missed, and ends it if the battle is over. Returns `false` if the room is gone.
    pub(super) fn catch_up(&mut self, id: RoomId) -> bool {
        let Some(state) = self.missed(id) else { return false };
        if let Some(room) = self.rooms.get_mut(&id) {
            room.coordinator = state.coordinator;
        }
        self.consume(id, &state.inputs, &[]);
        if self.is_interrupted(id) {
            // Reconcile again after the interruption.
            self.mailbox.request_reconcile();
        } else if !state.live {
            let (outcome, digest) = state.result.unzip();
            self.end(id, CommittedEnd { outcome, digest, ..CommittedEnd::default() });
        }
        true
    }

    /// Returns a room's replicated state with the inputs that its replica has not consumed, or `None` if the room is
    /// gone.
    pub(super) fn missed(&self, id: RoomId) -> Option<CatchUpState> {
        let last = self.rooms.get(&id).map_or(0, |room| room.replica.last_input()) as usize;
        let state = self.cluster.read(|machine, _| {
            machine.room(id).map(|room| CatchUpState {
                inputs: room.inputs.iter().skip(last).cloned().collect(),
                coordinator: room.coordinator,
                live: room.is_live(),
                result: room.end.and_then(|end| end.result),
            })
        });
        state.value
    }
}

/// Proposes a command, and ignores its outcome.
pub(super) async fn propose(cluster: Cluster, command: Command) {
    if let Err(error) = cluster.submit(cluster.next_request(), command, None).await {
        debug!(%error, "failed to propose a battle command");
    }
}

/// The part of a room's replicated state that a replica needs to catch up.
pub(super) struct CatchUpState {
    pub(super) inputs: Vec<NumberedInput>,
    coordinator: NodeId,
    live: bool,
    result: Option<(Outcome, Digest)>,
}
