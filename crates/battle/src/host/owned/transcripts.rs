//! The recent transcripts on this node, as the messages that carry them.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serverv2_machine::RoomId;
use serverv2_platform::shares;

use crate::engine::owned::TranscriptKey;

/// The size that each transcript counts for besides its message.
const OVERHEAD_BYTES: usize = 192;

/// Time for which a transcript is kept, in addition to the spectators' delay.
const RETENTION: Duration = Duration::from_secs(30);

type Key = (RoomId, TranscriptKey);

/// Beyond their share of the memory, the oldest is evicted, and a replica that still needs it runs the step itself.
#[derive(Default)]
pub(super) struct Transcripts {
    messages: HashMap<Key, Arc<[u8]>>,
    /// Oldest first.
    arrivals: VecDeque<(Instant, Key)>,
    bytes: usize,
    /// The longest delay that a spectator on this node has had.
    pub(super) spectator_delay: Duration,
}

impl Transcripts {
    pub(super) fn get(&self, key: Key) -> Option<Arc<[u8]>> {
        self.messages.get(&key).cloned()
    }

    pub(super) fn insert(&mut self, key: Key, message: Arc<[u8]>, now: Instant) {
        self.bytes += message.len() + OVERHEAD_BYTES;
        match self.messages.insert(key, message) {
            Some(replaced) => self.bytes -= replaced.len() + OVERHEAD_BYTES,
            None => self.arrivals.push_back((now, key)),
        }
        let (bytes_max, age_max) = (shares::TRANSCRIPTS.bytes(), RETENTION + self.spectator_delay);
        while let Some((_, key)) =
            self.arrivals.pop_front_if(|(at, _)| self.bytes > bytes_max || now - *at > age_max)
        {
            self.bytes -= self.messages.remove(&key).map_or(0, |it| it.len() + OVERHEAD_BYTES);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_transcripts_are_evicted_by_size_and_by_age() {
        let key = |number| ("r".repeat(21).parse().unwrap(), TranscriptKey::Step(number));
        let (mut all, now) = (Transcripts::default(), Instant::now());
        let kept = |all: &Transcripts| [1, 2, 3, 4].map(|it| all.get(key(it)).is_some());
        let third: Arc<[u8]> = vec![0; shares::TRANSCRIPTS.bytes() / 3].into();
        for number in [1, 2, 2, 3] {
            all.insert(key(number), third.clone(), now);
        }
        assert_eq!(kept(&all), [false, true, true, false]);
        all.insert(key(4), [].into(), now + 2 * RETENTION);
        assert_eq!((kept(&all), all.bytes), ([false, false, false, true], OVERHEAD_BYTES));
    }
}
