//! Records a battle for its report: all messages and the final state, with nothing hidden.
//!
//! The report of a scripted battle is normally deferred: the battle is replayed only if someone reads it. If the report
//! is needed at once, the coordinator records the battle as it is played, which costs less than a replay.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use serverv2_machine::{Digest, Machine, PackRef, Records, RoomId};
use serverv2_rules::ViewChange;

use super::engine::Viewer;
use super::engine::view::View;
use super::replica::Replica;

/// Key in a scripted battle's final state that holds everything needed to replay it.
pub const RECORD_KEY: &str = "$record";
/// Maximum bytes of messages recorded for a live battle. A longer battle is rendered by a replay.
pub(super) const LIVE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum total bytes of finished recordings waiting for the renderer. The oldest are dropped first.
const WAITING_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Collects a replica's messages as a JSON array.
pub struct Recorder {
    messages: Arc<Mutex<Vec<u8>>>,
    bytes_max: usize,
}

/// A recorded battle, as JSON.
pub struct Recording {
    /// JSON array of the messages.
    pub messages: Vec<u8>,
    /// The final state.
    pub state: Vec<u8>,
}

impl Recorder {
    /// Starts recording a replica that has not started, from message number `from` and up to `bytes_max` bytes.
    pub fn start(replica: &mut Replica, from: u64, bytes_max: usize) -> Self {
        let messages = Arc::new(Mutex::new(vec![b'[']));
        let (shared, mut number) = (messages.clone(), 0);
        replica.observe(Box::new(move |message| {
            let mut text = shared.lock();
            number += 1;
            if number <= from || text.len() > bytes_max {
                return;
            }
            if text.len() > 1 {
                text.push(b',');
            }
            // Writing JSON values to memory cannot fail.
            let _ = serde_json::to_writer(&mut *text, message);
        }));
        Self { messages, bytes_max }
    }

    /// Whether the recorder has exceeded its limit and is dropping messages.
    pub fn is_full(&self) -> bool {
        self.messages.lock().len() > self.bytes_max
    }

    /// Stops recording. Returns `None` if the limit was exceeded.
    pub fn finish(self, replica: &mut Replica) -> Option<Recording> {
        replica.stop_observing();
        if self.is_full() {
            return None;
        }
        let mut messages = std::mem::take(&mut *self.messages.lock());
        messages.push(b']');
        let mut view = replica.battle().view(Viewer::Unrestricted);
        if let (View::Own(view), Some(record)) = (&mut view, replica.battle().record()) {
            let value = Some(serde_json::from_str(&record).ok()?);
            ViewChange { path: vec![RECORD_KEY.into()], value }.apply(&mut view.state);
        }
        Some(Recording { messages, state: serde_json::to_vec(&view).ok()? })
    }
}

/// Queue of finished recordings from the battle workers to the renderer, oldest first.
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
        let size = |(_, _, it): &(RoomId, Digest, Recording)| it.messages.len() + it.state.len();
        let mut bytes: usize = queue.iter().map(size).sum();
        while bytes > WAITING_BYTES_MAX {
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

    #[test]
    fn unneeded_recordings_expire() {
        let (recordings, digest) = (Recordings::default(), Digest([0; 32]));
        let rooms: [RoomId; 3] = ["a", "b", "c"].map(|it| it.repeat(21).parse().unwrap());
        for room in rooms {
            recordings.put(room, digest, Recording { messages: Vec::new(), state: Vec::new() });
        }
        recordings.expire(|room| room == rooms[2]);
        assert_eq!(rooms.map(|room| recordings.take(room, digest).is_some()), [false, false, true]);
    }
}
