//! The battle worker thread. It processes one mailbox delivery at a time, and proposes due commands in between.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use serverv2_machine::{
    BattleSetup, Command, Digest, NodeId, NumberedInput, RoomId, Seat, WallTime,
};
use serverv2_raft::Cluster;
use tracing::{debug, error, info, warn};

use super::background::{Absent, Job};
use super::mailbox::{Ending, Letter, Mailbox, Newcomer, Watcher};
use super::repair::{Faults, build, count};
use super::room::{Room, abort};
use super::{Together, farewell};
use crate::engines::Engines;
use crate::recording::{LIVE_BYTES_MAX, Recorder, Recordings};

/// Nice value of the workers, which gives sockets and Raft priority over battles.
const WORKER_NICENESS: i32 = 5;
/// Maximum sleep of an idle worker.
pub(super) const IDLE: Duration = Duration::from_secs(5);

pub(super) struct Worker {
    pub(super) cluster: Cluster,
    pub(super) engines: Engines,
    pub(super) recordings: Arc<Recordings>,
    pub(super) runtime: tokio::runtime::Handle,
    pub(super) mailbox: Arc<Mailbox>,
    /// Number of rooms, published for other threads.
    replicas: Arc<AtomicUsize>,
    pub(super) faults: Arc<Faults>,
    together: Together,
    pub(super) rooms: HashMap<RoomId, Room>,
    /// Rooms that are being replayed, and the job queue of the replay thread.
    pub(super) absent: HashMap<RoomId, Absent>,
    pub(super) replays: Option<Sender<Job>>,
    /// Rooms ordered by their next poll time. A rescheduled room appears more than once, and its outdated entries are
    /// skipped.
    pub(super) looks: BTreeSet<(Instant, RoomId)>,
}

impl Worker {
    /// Creates a worker without rooms. It spawns its proposals on the current tokio runtime.
    pub(super) fn new(
        cluster: &Cluster,
        engines: &Engines,
        recordings: &Arc<Recordings>,
        mailbox: Arc<Mailbox>,
        replicas: Arc<AtomicUsize>,
        faults: Arc<Faults>,
        together: Together,
    ) -> Self {
        Self {
            cluster: cluster.clone(),
            engines: engines.clone(),
            recordings: recordings.clone(),
            runtime: tokio::runtime::Handle::current(),
            mailbox,
            replicas,
            faults,
            together,
            rooms: HashMap::new(),
            absent: HashMap::new(),
            replays: None,
            looks: BTreeSet::new(),
        }
    }

    /// Runs until the mailbox is closed.
    pub(super) fn run(mut self) {
        // On Linux, this only lowers the priority of the calling thread.
        if let Err(error) = rustix::process::setpriority_process(None, WORKER_NICENESS) {
            debug!(%error, "cannot lower the priority of a battle worker");
        }
        let together = self.together.clone();
        let mut touched: Vec<RoomId> = Vec::new();
        loop {
            self.replicas.store(self.rooms.len() + self.absent.len(), Ordering::Relaxed);
            let mut patience = IDLE;
            together(&mut || patience = self.look_at_rooms(std::mem::take(&mut touched)));
            self.mailbox.wait(patience);
            #[cfg(feature = "failpoints")]
            fail::fail_point!("battles");
            let Some(delivery) = self.mailbox.take() else { return };
            for replayed in delivery.replayed {
                touched.push(replayed.id);
                let mut replayed = Some(replayed);
                together(&mut || replayed.take().into_iter().for_each(|it| self.take_back(it)));
            }
            for (room, letter) in delivery.letters {
                let mut letter = Some(letter);
                together(&mut || {
                    if let Some(letter) = letter.take() {
                        self.follow(room, letter, delivery.compare);
                    }
                });
                touched.push(room);
            }
            if delivery.compare {
                together(&mut || self.compare());
                touched.extend(self.rooms.keys());
            }
        }
    }

    /// Processes a work item, unless its room needs a replay first.
    fn follow(&mut self, id: RoomId, mut letter: Letter, compare: bool) {
        if let (Some(setup), Some(home)) = (letter.setup.take(), letter.home)
            && !self.rooms.contains_key(&id)
        {
            // A battle starts with its second input at the earliest. The built-in engine replays in microseconds.
            let is_slow = letter.history().len() > 1 || !self.engines.is_loaded(&setup.pack);
            if setup.pack.is_stored() && is_slow {
                return self.open_in_background(id, (setup, home), letter);
            }
            self.open(id, &setup, home, &letter.inputs);
        }
        let calls_rules = !(letter.inputs.is_empty() && letter.questions.is_empty())
            || letter.first_heard().is_some();
        if calls_rules && self.rooms.get(&id).is_some_and(|it| it.replica.battle().is_cold()) {
            return self.replay_in_background(id, letter);
        }
        self.deliver(id, letter, compare);
    }

    /// Processes a work item. If `compare` is set, the replica is reconciled before any callbacks run. If a repair
    /// interrupts the work, the rest waits for the replay.
    pub(super) fn deliver(&mut self, id: RoomId, mut letter: Letter, compare: bool) {
        let waiters = std::mem::take(&mut letter.waiters);
        match self.rooms.get_mut(&id) {
            Some(room) => {
                room.home = letter.home.unwrap_or(room.home);
                for (number, waiter) in waiters {
                    room.replica.on_input(number, waiter);
                }
            }
            None => waiters.into_iter().for_each(|(_, waiter)| waiter(None)),
        }
        self.attach(id, &mut letter);
        for (seat, left) in Seat::BOTH.into_iter().zip(&letter.left) {
            if let Some(room) = self.rooms.get_mut(&id) {
                left.iter().for_each(|socket| room.replica.detach(seat, socket));
            }
        }
        self.consume(id, &letter.inputs, &letter.causes);
        while !letter.statements.is_empty() && !self.needs_replay(id) {
            self.compare_with(id, letter.statements.remove(0));
        }
        if compare && self.rooms.contains_key(&id) {
            self.catch_up(id);
        }
        if self.needs_replay(id) {
            return self.replay_in_background(id, letter);
        }
        if let Some(ending) = letter.ending {
            self.end(id, ending);
        }
        for question in letter.questions {
            question(self.rooms.get_mut(&id).map(|room| &mut room.replica));
        }
        letter.sequels.into_iter().for_each(|sequel| sequel());
        if letter.removed {
            self.remove(id);
        }
    }

    fn needs_replay(&self, id: RoomId) -> bool {
        self.rooms.get(&id).is_some_and(|room| room.needs_replay)
    }

    fn open(
        &mut self,
        id: RoomId,
        setup: &Arc<BattleSetup>,
        home: NodeId,
        inputs: &[NumberedInput],
    ) {
        match build(&self.engines, id, setup, self.rule_set(id).as_ref(), None) {
            Ok(replica) => {
                let mut room = Room::new(replica, home);
                if setup.pack.is_stored()
                    && home == self.cluster.node()
                    && self.cluster.read(|machine, _| machine.reports_enabled()).value
                {
                    room.recorder = Some(Recorder::start(&mut room.replica, 0, LIVE_BYTES_MAX));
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
    fn attach(&mut self, id: RoomId, letter: &mut Letter) {
        let Letter { newcomers, inputs, causes, .. } = letter;
        let mut seats = Seat::BOTH;
        seats.sort_by_key(|seat| newcomers[seat.index()].as_ref().map(|it| it.after));
        for seat in seats {
            let Some(Newcomer { after, is_back, watcher }) = newcomers[seat.index()].take() else {
                continue;
            };
            if let Some(room) = self.rooms.get_mut(&id).filter(|_| is_back) {
                room.replica.detach(seat, watcher.audience.id());
            }
            let before = inputs.partition_point(|input| input.number <= after);
            self.consume(id, &inputs[..before], causes);
            if self.needs_replay(id) {
                newcomers[seat.index()] = Some(Newcomer { after, is_back, watcher });
                return;
            }
            let Watcher { audience, returned } = watcher;
            let now =
                || (self.cluster.log_time(), WallTime(serverv2_base::system::random::wall_ms()));
            match self.rooms.get_mut(&id) {
                Some(room) if !room.ended => {
                    room.replica.attach(seat, audience, returned.then(now));
                }
                // The end was found in the state machine before it arrived through the effect feed.
                Some(room) if !room.told.contains(audience.id()) => {
                    audience.room_closed(id);
                    room.told.push(audience.id().clone());
                }
                _ => {}
            }
        }
    }

    fn end(&mut self, id: RoomId, Ending { digest, audience, before }: Ending) {
        let say_before = || before.into_iter().for_each(|say| say());
        let Some(room) = self.rooms.get_mut(&id) else {
            say_before();
            audience.iter().for_each(|socket| socket.room_closed(id));
            return;
        };
        if std::mem::replace(&mut room.ended, true) {
            return say_before();
        }
        // The effect feed may have skipped inputs just before the end. Send their messages before closing the room.
        if let Some(state) = self.missed(id) {
            self.consume(id, &state.inputs, &[]);
        }
        say_before();
        let Some(room) = self.rooms.get_mut(&id) else { return };
        if let (Some(recorded), Some((_, own))) = (digest, room.replica.end())
            && recorded != own
        {
            count(&self.faults.differed);
            error!(room.id = %id, %recorded, %own, "replica diverged from the committed result, which takes precedence");
        }
        if room.replica.end().is_some() {
            let again = |(seat, page)| {
                farewell::close_again(&self.cluster, &self.runtime, (id, seat), page);
            };
            room.replica.frozen().for_each(again);
        }
        room.tend_recorder(self.cluster.node(), &self.recordings);
        room.told = room.replica.close();
    }

    fn remove(&mut self, id: RoomId) {
        if let Some(mut room) = self.rooms.remove(&id) {
            room.replica.close();
        }
    }

    /// Proposes a command without waiting. A failed proposal is retried for as long as it is due.
    pub(super) fn propose(&self, command: Command) {
        let cluster = self.cluster.clone();
        self.runtime.spawn(async move {
            let request = cluster.next_request();
            if let Err(error) = cluster.submit(request, command, None).await {
                debug!(%error, "failed to propose a battle command");
            }
        });
    }

    /// Returns the number of the room's last input in the state machine, or `None` if the room is gone.
    pub(super) fn last_number(&self, id: RoomId) -> Option<u32> {
        self.cluster.read(|machine, _| machine.room(id).map(|room| room.last_number())).value
    }

    /// Brings every replica up to date with the replicated state, and closes those whose rooms are gone.
    fn compare(&mut self) {
        info!(rooms = self.rooms.len(), "reconciling battles with the replicated state");
        self.absent.values_mut().for_each(|absent| absent.missed_comparison = true);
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
            room.home = state.home;
        }
        self.consume(id, &state.inputs, &[]);
        if self.needs_replay(id) {
            // Reconcile again after the replay.
            self.mailbox.compare();
        } else if !state.live {
            self.end(id, Ending { digest: state.digest, audience: Vec::new(), before: None });
        }
        true
    }

    /// Returns a room's replicated state with the inputs that its replica has not consumed, or `None` if the room is
    /// gone.
    pub(super) fn missed(&self, id: RoomId) -> Option<Missed> {
        let last = self.rooms.get(&id).map_or(0, |room| room.replica.last_input()) as usize;
        let state = self.cluster.read(|machine, _| {
            machine.room(id).map(|room| Missed {
                inputs: room.inputs.iter().skip(last).cloned().collect(),
                home: room.home,
                live: room.is_live(),
                digest: room.end.and_then(|end| end.result).map(|(_, digest)| digest),
            })
        });
        state.value
    }
}

/// The part of a room's replicated state that a replica needs to catch up.
pub(super) struct Missed {
    pub(super) inputs: Vec<NumberedInput>,
    home: NodeId,
    live: bool,
    digest: Option<Digest>,
}
