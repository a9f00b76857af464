//! The time that prompts have taken from their commit to this node's sockets, which is not charged to their players.
//!
//! A choice is dated back by that delay, and a timeout waits for it. No client has a part in the measurement.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_machine::{LogTime, NumberedInput, PerSeat, RoomId, Seat};

use crate::replica::Replica;

/// A replica's last input, and the delay of each open prompt in milliseconds.
type Delays = (u32, PerSeat<Option<u64>>);

/// The delays of each battle with a replica here.
#[derive(Default)]
pub(in crate::host) struct PromptDelays(Mutex<HashMap<RoomId, Delays>>);

impl PromptDelays {
    /// Notes an input whose messages were sent at this time.
    pub(super) fn note(&self, replica: &Replica, input: &NumberedInput, sent_at: LogTime) {
        let mut rooms = self.0.lock();
        let (last, delays) = rooms.entry(replica.room()).or_default();
        *last = input.number;
        for seat in replica.setup().players.seats() {
            if !replica.progress().pending.contains(&seat) {
                delays[seat] = None;
            } else if delays[seat].is_none() || replica.prompt(seat) == input.number {
                delays[seat] = Some(sent_at.ms_since(input.at));
            }
        }
    }

    pub(super) fn of(&self, room: RoomId, seat: Seat) -> u64 {
        self.0.lock().get(&room).and_then(|(_, delays)| delays[seat]).unwrap_or(0)
    }

    /// Returns the longest delay, or `None` if the messages of this input have not been sent yet.
    pub(super) fn longest(&self, room: RoomId, input: u32) -> Option<Duration> {
        let rooms = self.0.lock();
        let Some((last, delays)) = rooms.get(&room) else { return Some(Duration::ZERO) };
        (*last >= input)
            .then(|| Duration::from_millis(delays.iter().flatten().copied().max().unwrap_or(0)))
    }

    pub(in crate::host) fn remove(&self, room: RoomId) {
        self.0.lock().remove(&room);
    }
}
