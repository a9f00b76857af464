//! Records a battle for its report: all messages and the final state, with nothing hidden, and what each viewer of a
//! scripted battle has seen of them (`audiences.rs`).
//!
//! The report of a scripted battle is normally deferred: the battle is replayed only if someone reads it. If the report
//! is needed at once, the coordinator records the battle as it is played, which costs less than a replay.

mod audiences;
mod difference;

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use serverv2_machine::{Digest, Machine, PackRef, Records, RoomId};
use serverv2_platform::shares::{self, Charge};
use serverv2_rules::ViewChange;

use self::audiences::AudienceWriter;
pub use self::audiences::Reader;
use super::engine::Viewer;
use super::engine::owned::OwnedBattle;
use super::engine::view::View;
use super::replica::Replica;

/// Key in a scripted battle's final state that holds everything needed to replay it.
pub const RECORD_KEY: &str = "$record";
/// Maximum bytes of messages recorded for a live battle. A longer battle is rendered by a replay.
pub(super) const LIVE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// A recorder counts towards the memory for all of them in steps of this size, so that most moves change nothing shared.
const COUNTED_BYTES: usize = 4 * 1024;

/// Collects a replica's messages as a JSON array.
pub struct Recorder {
    messages: Arc<Mutex<Vec<u8>>>,
    /// Set for a report whose readers get different parts.
    audiences: Option<Arc<Mutex<AudienceWriter>>>,
    bytes_max: usize,
    charge: Charge,
}

/// A recorded battle, as JSON.
#[derive(Default)]
pub struct Recording {
    /// JSON array of the messages.
    pub messages: Vec<u8>,
    /// The final state.
    pub state: String,
    /// Set if the battle has scripted rules.
    audiences: Option<String>,
}

impl Recording {
    /// Returns the final state to store, from which [`Reader::read`] takes each reader's part.
    pub fn stored_state(&self) -> String {
        let attach = |it: &String| audiences::attach(&self.state, it);
        self.audiences.as_ref().map_or_else(|| self.state.clone(), attach)
    }

    /// Drops what each viewer has seen, to save space. Only [`Reader::Studio`] can then read the report.
    pub fn drop_viewers(&mut self) {
        self.audiences.iter_mut().for_each(|it| *it = audiences::nobody());
    }

    fn bytes(&self) -> usize {
        self.messages.len() + self.state.len() + self.audiences.as_ref().map_or(0, String::len)
    }
}

/// Returns the viewers that the audiences list.
fn viewers(replica: &Replica) -> Vec<Viewer> {
    let seats = replica.setup().players.seats().map(Viewer::Player);
    std::iter::once(Viewer::Spectator).chain(seats).collect()
}

/// Returns a battle's state with nothing hidden, and with its [record](RECORD_KEY).
pub fn whole_state(replica: &Replica) -> Option<String> {
    let mut view = replica.battle().view(Viewer::Unrestricted);
    if let (View::Own(view), Some(record)) = (&mut view, replica.battle().record()) {
        let value = Some(serde_json::from_str(&record).ok()?);
        ViewChange { path: vec![RECORD_KEY.into()], value }.apply(&mut view.state);
    }
    serde_json::to_string(&view).ok()
}

impl Recorder {
    /// Starts recording the report of a replica that has not started, up to `bytes_max` bytes of messages.
    pub fn start(replica: &mut Replica, bytes_max: usize) -> Self {
        if replica.has_battle_wire() {
            return Self::observe(replica, bytes_max, None);
        }
        let players = replica.setup().players.iter().map(|it| it.player).collect();
        let writer = Arc::new(Mutex::new(AudienceWriter::new(players, bytes_max)));
        let recorder = Self::observe(replica, bytes_max, Some(writer.clone()));
        for (at, viewer) in viewers(replica).into_iter().enumerate() {
            let writer = writer.clone();
            replica.observe_as(viewer, Box::new(move |message| writer.lock().add(at, message)));
        }
        recorder
    }

    fn observe(
        replica: &mut Replica,
        bytes_max: usize,
        audiences: Option<Arc<Mutex<AudienceWriter>>>,
    ) -> Self {
        let messages = Arc::new(Mutex::new(vec![b'[']));
        let (shared, writer) = (messages.clone(), audiences.clone());
        replica.observe(Box::new(move |message| {
            let mut text = shared.lock();
            if text.len() > bytes_max {
                return;
            }
            if text.len() > 1 {
                text.push(b',');
            }
            // Writing JSON values to memory cannot fail.
            let _ = serde_json::to_writer(&mut *text, message);
            writer.iter().for_each(|it| it.lock().begin(message));
        }));
        Self { messages, audiences, bytes_max, charge: shares::RECORDERS.charge(0) }
    }

    /// Whether a live battle is better left to a replay: the recorder has exceeded its limit or the memory for all recorders,
    /// or the players would have to wait for a spectator's view.
    pub fn should_stop(&mut self, replica: &Replica) -> bool {
        let rows = self.audiences.as_ref().map_or(0, |it| it.lock().bytes());
        let bytes = self.messages.lock().len() + rows;
        let is_costly = |it: &Arc<Mutex<AudienceWriter>>| {
            it.lock().is_full()
                || replica.battle().owned().is_some_and(OwnedBattle::skips_spectators)
        };
        self.is_full()
            || self.audiences.as_ref().is_some_and(is_costly)
            || !self.charge.try_grow(bytes - bytes % COUNTED_BYTES)
    }

    fn is_full(&self) -> bool {
        self.messages.lock().len() > self.bytes_max
    }

    /// Stops recording. Returns `None` if the messages have exceeded the limit, or the replica lacks the record.
    pub fn finish(self, replica: &mut Replica) -> Option<Recording> {
        replica.stop_observing();
        if self.is_full() || !replica.has_history() {
            return None;
        }
        let mut messages = std::mem::take(&mut *self.messages.lock());
        messages.push(b']');
        let state = whole_state(replica)?;
        let audiences = match &self.audiences {
            Some(writer) => {
                let state_of = |it| serde_json::to_string(&replica.battle().view(it)).ok();
                let states: Option<Vec<_>> = viewers(replica).into_iter().map(state_of).collect();
                Some(writer.lock().finish(&state, &states?))
            }
            None if !replica.setup().pack.is_scripted() => None,
            None if replica.has_battle_wire() => Some(audiences::everybody()),
            None => Some(audiences::nobody()),
        };
        Some(Recording { messages, state, audiences })
    }
}

/// Queue of finished recordings from the battle workers to the renderer. Beyond their share of the memory, the oldest
/// are dropped.
#[derive(Default)]
pub struct Recordings {
    defers_reports: bool,
    finished: Mutex<VecDeque<(RoomId, Digest, Recording)>>,
    /// The rooms that are being recorded, with their recorders' buffers.
    running: Mutex<Vec<(RoomId, WeakBuffer)>>,
}

type WeakBuffer = Weak<Mutex<Vec<u8>>>;

impl Recordings {
    /// `defers_reports` is the value of the setting `DEFER_BATTLE_REPORTS`.
    pub fn new(defers_reports: bool) -> Self {
        Self { defers_reports, ..Self::default() }
    }

    /// Returns whether the report of a battle with this pack would be deferred now, and so needs no recording.
    pub fn defers(&self, machine: &Machine, records: &dyn Records, pack: &PackRef) -> bool {
        self.defers_reports && machine.can_defer_report(records, pack)
    }

    /// Notes that a room is being recorded, for as long as its recorder exists.
    pub fn track(&self, room: RoomId, recorder: &Recorder) {
        let mut running = self.running.lock();
        running.retain(|(_, buffer)| buffer.strong_count() > 0);
        running.push((room, Arc::downgrade(&recorder.messages)));
    }

    /// Returns whether a room is still being recorded. A busy worker may be behind the battle's committed end.
    pub fn is_running(&self, room: RoomId) -> bool {
        self.running.lock().iter().any(|(id, buffer)| *id == room && buffer.strong_count() > 0)
    }

    /// Adds the recording of a battle whose messages have this digest.
    pub fn put(&self, room: RoomId, digest: Digest, recording: Recording) {
        let mut queue = self.finished.lock();
        queue.push_back((room, digest, recording));
        let size = |(_, _, it): &(RoomId, Digest, Recording)| it.bytes();
        let mut bytes: usize = queue.iter().map(size).sum();
        while bytes > shares::RECORDINGS.bytes() {
            bytes -= queue.pop_front().as_ref().map_or(bytes, size);
        }
    }

    /// Drops the oldest recordings, up to the first that is still needed.
    pub fn expire(&self, is_needed: impl Fn(RoomId) -> bool) {
        // `is_needed` may read from disk, so it runs without the lock.
        let oldest = || self.finished.lock().front().map(|(room, digest, _)| (*room, *digest));
        while let Some((room, digest)) = oldest().filter(|(room, _)| !is_needed(*room)) {
            self.take(room, digest);
        }
    }

    /// Removes a room's recording, and returns it if its digest matches the committed one.
    pub fn take(&self, room: RoomId, digest: Digest) -> Option<Recording> {
        let mut queue = self.finished.lock();
        let at = queue.iter().position(|(id, ..)| *id == room)?;
        let (_, recorded_digest, recording) = queue.remove(at)?;
        (recorded_digest == digest).then_some(recording)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builtin::testing::sample_setup;
    use crate::engines::Engines;

    #[test]
    fn recorder_stops_when_the_others_have_taken_the_memory() {
        let (room, setup) = ("r".repeat(21).parse().unwrap(), sample_setup());
        let engine = Engines::load(None).unwrap().get(&setup.pack).unwrap();
        let mut replica = Replica::new(room, Arc::new(setup), None, engine.as_ref()).unwrap();
        let mut recorder = Recorder::start(&mut replica, LIVE_BYTES_MAX);
        let _others = shares::RECORDERS.charge(shares::RECORDERS.bytes() - COUNTED_BYTES);
        let stops = [(); 2].map(|()| {
            recorder.messages.lock().extend([b' '; COUNTED_BYTES]);
            recorder.should_stop(&replica)
        });
        assert_eq!(stops, [false, true]);
    }

    #[test]
    fn unneeded_recordings_expire() {
        let (recordings, digest) = (Recordings::default(), Digest([0; 32]));
        let rooms: [RoomId; 3] = ["a", "b", "c"].map(|it| it.repeat(21).parse().unwrap());
        for room in rooms {
            recordings.put(room, digest, Recording::default());
        }
        recordings.expire(|room| room == rooms[2]);
        assert_eq!(rooms.map(|room| recordings.take(room, digest).is_some()), [false, false, true]);
    }
}
