//! The time that prompts have taken from their commit to this node's sockets, which is not charged to their players.
//!
//! A choice is dated back by that delay, and a timeout waits for it. Some clients have to ask for their choices, so the
//! delay includes the wait of a prompt's first such query. No client has a part in the measurement.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_machine::{Input, LogTime, NumberedInput, PerSeat, RoomId, Seat};

use crate::replica::Replica;

/// Time for which a delay shows that this node's sockets may be slow too, in milliseconds.
const PEAK_AGE_MAX_MS: u64 = 10_000;
/// Longest time for which that postpones a timeout.
const PEAK_WAIT_MAX_MS: u64 = 1_200;

/// A replica's last input, and the delay of each open prompt.
type Delays = (u32, PerSeat<Option<Delay>>);

#[derive(Clone, Copy)]
struct Delay {
    ms: u64,
    query: Query,
}

/// The state of a prompt's first query for the choices.
#[derive(Clone, Copy)]
enum Query {
    NotSent,
    WaitsSince(LogTime),
    Answered,
}

/// The delays of each battle with a replica here.
#[derive(Default)]
pub(in crate::host) struct PromptDelays {
    rooms: Mutex<HashMap<RoomId, Delays>>,
    /// The longest recent delay in any battle, and its time.
    peak: Mutex<(u64, LogTime)>,
}

impl PromptDelays {
    /// Notes an input whose messages were sent at this time.
    pub(super) fn note(&self, replica: &Replica, input: &NumberedInput, sent_at: LogTime) {
        let mut rooms = self.rooms.lock();
        let (last, delays) = rooms.entry(replica.room()).or_default();
        *last = input.number;
        let (mut peak, delay) = (self.peak.lock(), sent_at.ms_since(input.at));
        if delay > peak.0 || sent_at.ms_since(peak.1) > PEAK_AGE_MAX_MS {
            *peak = (delay, sent_at);
        }
        // A suspension has given the time back, and the clocks restart.
        let is_resumed = input.input == Input::Resume;
        for seat in replica.setup().players.seats() {
            if !replica.progress().pending.contains(&seat) {
                delays[seat] = None;
            } else if delays[seat].is_none() || is_resumed || replica.prompt(seat) == input.number {
                delays[seat] = Some(Delay { ms: delay, query: Query::NotSent });
            }
        }
    }

    pub(super) fn of(&self, room: RoomId, seat: Seat) -> u64 {
        self.rooms.lock().get(&room).and_then(|(_, delays)| delays[seat]).map_or(0, |it| it.ms)
    }

    /// Notes that a query for the choices has arrived, or has been answered.
    pub(in crate::host) fn note_query(
        &self,
        (room, seat): (RoomId, Seat),
        is_answered: bool,
        now: LogTime,
    ) {
        let mut rooms = self.rooms.lock();
        let Some(delay) = rooms.get_mut(&room).and_then(|(_, it)| it[seat].as_mut()) else {
            return;
        };
        match (delay.query, is_answered) {
            (Query::NotSent, false) => delay.query = Query::WaitsSince(now),
            (Query::WaitsSince(at), true) => {
                *delay = Delay { ms: delay.ms + now.ms_since(at), query: Query::Answered };
            }
            _ => {}
        }
    }

    /// Returns the time for which a timeout has to wait, or `None` if this input's messages or choices are not sent yet.
    pub(super) fn longest(&self, room: RoomId, input: u32, now: LogTime) -> Option<Duration> {
        let (last, delays) =
            self.rooms.lock().get(&room).copied().unwrap_or_else(|| (input, PerSeat::default()));
        let (own, (peak, at)) =
            (delays.iter().flatten().map(|it| it.ms).max().unwrap_or(0), *self.peak.lock());
        let peak = if now.ms_since(at) > PEAK_AGE_MAX_MS { 0 } else { peak };
        let is_asked = delays.iter().flatten().any(|it| matches!(it.query, Query::WaitsSince(_)));
        (last >= input && !is_asked)
            .then(|| Duration::from_millis(own.max((own + peak).min(PEAK_WAIT_MAX_MS))))
    }

    pub(in crate::host) fn remove(&self, room: RoomId) {
        self.rooms.lock().remove(&room);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_query_of_a_prompt_holds_a_timeout_and_is_credited() {
        let (all, room, seat) =
            (PromptDelays::default(), "r".repeat(21).parse().unwrap(), Seat::ALL[0]);
        all.rooms.lock().entry(room).or_default().1[seat] =
            Some(Delay { ms: 5, query: Query::NotSent });
        for (at, wait) in [(1_000, None), (2_000, Some(Duration::from_millis(705)))] {
            all.note_query((room, seat), false, LogTime(at));
            assert_eq!(all.longest(room, 0, LogTime(at)), wait);
            all.note_query((room, seat), true, LogTime(at + 700));
            assert_eq!(all.of(room, seat), 705);
        }
    }
}
