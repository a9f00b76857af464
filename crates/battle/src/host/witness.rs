//! This node as the witness of players' time. It keeps a [`Stopwatch`] for each seat of its replicas.
//!
//! The stopwatches run on a monotonic clock that skips the time in which this process was paused, starved, stopping or
//! without a majority.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_machine::{LogTime, Reading, RoomId, Seat};
use serverv2_raft::Cluster;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::clocks::Stopwatch;
use crate::replica::Replica;

/// Interval at which the clock is advanced while this node has a replica.
const TICK_INTERVAL: Duration = Duration::from_millis(50);
/// The most that it advances between two ticks.
const TICK_ADVANCE_MAX: Duration = Duration::from_millis(100);
/// Interval at which a question about a deadline checks a replica that is behind, or a player who is waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The stopwatches of one battle.
struct WatchedRoom {
    /// The log time up to which the log's charge holds, because another node may have served the players.
    opened_at: LogTime,
    /// Number of the last input whose messages have been sent.
    last: u32,
    /// Such a battle is often in no node's memory, so log time decides.
    is_correspondence: bool,
    /// Empty until the replica has been built.
    seats: Vec<Stopwatch>,
}

impl WatchedRoom {
    fn new(opened_at: LogTime) -> Self {
        Self { opened_at, last: 0, is_correspondence: false, seats: Vec::new() }
    }
}

struct State {
    rooms: HashMap<RoomId, WatchedRoom>,
    /// The clock at its last tick, and the time of that tick. `None` while it stands.
    elapsed: Duration,
    ticked: Option<Instant>,
    is_stopping: bool,
}

impl State {
    fn elapsed_at(&self, now: Instant) -> Duration {
        self.elapsed + self.ticked.map_or(Duration::ZERO, |it| (now - it).min(TICK_ADVANCE_MAX))
    }

    fn now(&self) -> u64 {
        u64::try_from(self.elapsed_at(Instant::now()).as_millis()).unwrap_or(u64::MAX)
    }

    fn tick(&mut self, is_serving: bool) {
        let now = Instant::now();
        self.elapsed = self.elapsed_at(now);
        self.ticked = (is_serving && !self.is_stopping).then_some(now);
    }

    fn stopwatch(&mut self, (room, seat): (RoomId, Seat)) -> Option<&mut Stopwatch> {
        self.rooms.get_mut(&room)?.seats.get_mut(seat.index())
    }
}

/// The stopwatches of this node.
pub struct Witness {
    cluster: Cluster,
    state: Mutex<State>,
    has_rooms: Arc<Notify>,
}

/// A player's wait for the server. Their stopwatch stands until it is dropped.
#[must_use]
pub struct Wait {
    witness: Arc<Witness>,
    seat: (RoomId, Seat),
    is_free: bool,
    /// The stopwatch when it began.
    pub(super) reading: Reading,
}

impl Wait {
    /// Returns the reading for the choice that waits.
    pub fn reading(&self) -> Reading {
        self.reading
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        let mut state = self.witness.state.lock();
        // No player can stop the clock.
        let (now, is_free) = (state.now(), self.is_free || state.ticked.is_none());
        state.stopwatch(self.seat).into_iter().for_each(|it| it.end_wait(is_free, now));
    }
}

impl Witness {
    pub(super) fn start(cluster: &Cluster) -> Arc<Self> {
        let (rooms, ticked) = (HashMap::new(), Some(Instant::now()));
        let state =
            Mutex::new(State { rooms, elapsed: Duration::ZERO, ticked, is_stopping: false });
        let witness = Arc::new(Self { cluster: cluster.clone(), state, has_rooms: Arc::default() });
        tokio::spawn(run_clock(Arc::downgrade(&witness), witness.has_rooms.clone()));
        witness
    }

    /// Stops the stopwatches for good, because this node is about to disconnect its players.
    pub fn stop(&self) {
        let mut state = self.state.lock();
        state.is_stopping = true;
        state.tick(false);
    }

    /// Notes that this node serves a battle from this log time on, unless it does already.
    pub(super) fn open(&self, room: RoomId, at: LogTime) {
        self.state.lock().rooms.entry(room).or_insert_with(|| WatchedRoom::new(at));
        self.has_rooms.notify_one();
    }

    /// Forgets a battle. A stopping node keeps it, for the lag of the players whom it has disconnected.
    pub(super) fn remove(&self, room: RoomId) {
        let mut state = self.state.lock();
        if !state.is_stopping {
            state.rooms.remove(&room);
        }
    }

    /// Notes that the players have been sent a replica's current state.
    pub(super) fn follow(&self, replica: &Replica) {
        let (charges, mut state) = (replica.charges(), self.state.lock());
        let now = state.now();
        let room = state.rooms.entry(replica.room()).or_insert_with(|| {
            self.has_rooms.notify_one();
            WatchedRoom::new(self.cluster.log_time())
        });
        if room.seats.is_empty() {
            room.is_correspondence = replica.setup().clocks.is_correspondence();
            room.seats =
                charges.iter().map(|it| Stopwatch::new(*it, room.opened_at, now)).collect();
        } else if replica.last_input() >= room.last {
            room.seats.iter_mut().zip(charges).for_each(|(it, charge)| it.follow(charge, now));
        }
        room.last = room.last.max(replica.last_input());
    }

    /// Stops a player's stopwatch for a request of theirs. Returns `None` if this node has not built their replica.
    pub fn wait(self: &Arc<Self>, seat: (RoomId, Seat)) -> Option<Wait> {
        self.begin_wait(seat, |_| false)
    }

    /// Like [`Self::wait`], for a query for the choices. The first of each turn is no part of the allowance.
    pub fn wait_for_choices(self: &Arc<Self>, seat: (RoomId, Seat)) -> Option<Wait> {
        self.begin_wait(seat, Stopwatch::note_query)
    }

    fn begin_wait(
        self: &Arc<Self>,
        seat: (RoomId, Seat),
        is_free: impl FnOnce(&mut Stopwatch) -> bool,
    ) -> Option<Wait> {
        let (log_time, me) = (self.cluster.log_time(), self.cluster.node());
        let read = self.cluster.read(|it, _| {
            Some((it.room(seat.0)?.last_number(), it.unvouched_ms(seat, me, log_time)))
        });
        let ((after, unvouched_ms), mut state) = (read.value?, self.state.lock());
        let (now, uses_log) = (state.now(), state.rooms.get(&seat.0)?.is_correspondence);
        let stopwatch = state.stopwatch(seat)?;
        stopwatch.begin_wait(now);
        let mut reading = match uses_log {
            true => stopwatch.read_log(after, log_time),
            false => stopwatch.read(after, now),
        };
        // A player may fall back on an older connection when their node fails. The excuse would come too late for this choice.
        if let Reading::Choice { used_ms, .. } = &mut reading {
            *used_ms = used_ms.saturating_sub(unvouched_ms.unwrap_or(0));
        }
        Some(Wait { witness: self.clone(), seat, is_free: is_free(stopwatch), reading })
    }

    /// Completes once the players whose deadline follows this input have used up their time.
    pub(super) async fn confirm_deadline(&self, room: RoomId, after: u32) {
        loop {
            let left = self.time_left(room, after);
            if left == Some(Duration::ZERO) {
                return;
            }
            sleep(left.unwrap_or(POLL_INTERVAL)).await;
        }
    }

    fn time_left(&self, room: RoomId, after: u32) -> Option<Duration> {
        let state = self.state.lock();
        let room = state.rooms.get(&room).filter(|it| it.last >= after && !it.seats.is_empty())?;
        let now = state.now();
        let left_ms = |it: &Stopwatch| match it.left_ms(now)? {
            0 => None,
            ms if it.is_waiting() => Some(ms.min(POLL_INTERVAL.as_millis().try_into().ok()?)),
            ms => (!room.is_correspondence).then_some(ms),
        };
        Some(Duration::from_millis(room.seats.iter().filter_map(left_ms).max().unwrap_or(0)))
    }

    /// Returns the time by which a player lags behind the log, in milliseconds. That includes the wait of inputs that have not
    /// reached their replica.
    pub fn lag_ms(&self, (id, seat): (RoomId, Seat)) -> u32 {
        let log_time = self.cluster.log_time();
        let own = {
            let state = self.state.lock();
            let room = state.rooms.get(&id).filter(|it| !it.is_correspondence);
            let lag_ms = |it: &Stopwatch| it.lag_ms(log_time, state.now());
            room.map(|room| (room.last, room.seats.get(seat.index()).map_or(0, lag_ms)))
        };
        let Some((last, lag_ms)) = own else { return 0 };
        let unsent = self.cluster.read(|it, _| Some(it.room(id)?.inputs.get(last as usize)?.at));
        u32::try_from(lag_ms + unsent.value.map_or(0, |at| log_time.ms_since(at)))
            .unwrap_or(u32::MAX)
    }

    /// Returns the longest lag of one of this node's players, in milliseconds.
    pub fn behind_ms(&self) -> u32 {
        let rooms: Vec<RoomId> = self.state.lock().rooms.keys().copied().collect();
        let seats = self.cluster.read(|machine, _| {
            let live = rooms.iter().filter_map(|id| machine.room(*id).filter(|it| it.is_live()));
            let all = live.flat_map(|room| room.seats.seats().map(move |seat| (room.id, seat)));
            all.filter(|(id, seat)| machine.witness(*id, *seat) == Some(self.cluster.node()))
                .collect::<Vec<_>>()
        });
        seats.value.into_iter().map(|seat| self.lag_ms(seat)).max().unwrap_or(0)
    }
}

/// Advances the clock on the sockets' runtime, so that it stands whenever they are not served.
async fn run_clock(witness: Weak<Witness>, has_rooms: Arc<Notify>) {
    while let Some(witness) = witness.upgrade() {
        let is_idle = {
            let has_quorum = witness.cluster.has_quorum();
            let mut state = witness.state.lock();
            state.tick(has_quorum);
            state.rooms.is_empty()
        };
        drop(witness);
        match is_idle {
            true => has_rooms.notified().await,
            false => sleep(TICK_INTERVAL).await,
        }
    }
}
