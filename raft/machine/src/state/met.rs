//! Tracks each player's last opponent, to delay an immediate rematch while other players are queued.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::clock::LogTime;
use crate::ids::PlayerId;
use crate::limits::{MET_MAX, MET_MS};

/// Last opponents. Serialized separately because snapshot version 1 has no field for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Met {
    last: BTreeMap<PlayerId, (PlayerId, LogTime)>,
    #[serde(skip)]
    by_time: BTreeSet<(LogTime, PlayerId)>,
}

impl Met {
    pub(crate) fn is_empty(&self) -> bool {
        self.last.is_empty()
    }

    /// Records that two players' battle has ended, and evicts entries older than [`MET_MS`].
    pub(crate) fn note(&mut self, players: [PlayerId; 2], now: LogTime) {
        let [a, b] = players;
        for (player, other) in [(a, b), (b, a)] {
            if let Some((_, before)) = self.last.insert(player, (other, now)) {
                self.by_time.remove(&(before, player));
            }
            self.by_time.insert((now, player));
        }
        while let Some((at, player)) = self.by_time.first().copied()
            && (now.ms_since(at) > MET_MS || self.last.len() > MET_MAX)
        {
            self.by_time.pop_first();
            self.last.remove(&player);
        }
    }

    /// Returns the time until which either player is tracked as the other's last opponent.
    pub(crate) fn until(&self, one: PlayerId, other: PlayerId) -> Option<LogTime> {
        let met = |player: PlayerId, whom: PlayerId| {
            let last = self.last.get(&player).filter(|(last, _)| *last == whom);
            last.map(|(_, at)| at.plus_ms(MET_MS))
        };
        met(one, other).max(met(other, one))
    }

    pub(crate) fn reindex(&mut self) {
        self.by_time = self.last.iter().map(|(player, (_, at))| (*at, *player)).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(number: usize) -> [PlayerId; 2] {
        ["a", "b"].map(|side| format!("{side}{number:_<20}").parse().expect("21 characters"))
    }

    #[test]
    fn who_met_his_opponent_longest_ago_is_forgotten_first() {
        let mut met = Met::default();
        let knows = |met: &Met, [a, b]: [PlayerId; 2]| met.until(a, b).is_some();
        let pairs = MET_MAX / 2;
        (0..pairs).for_each(|number| met.note(pair(number), LogTime(number as u64)));
        assert!(knows(&met, pair(0)) && met.last.len() == MET_MAX);
        let now = LogTime(pairs as u64);
        met.note(pair(0), now);
        met.note(pair(pairs), now);
        assert!(knows(&met, pair(0)) && knows(&met, pair(pairs)) && !knows(&met, pair(1)));
        assert_eq!((met.last.len(), met.by_time.len()), (MET_MAX, MET_MAX));

        // After the TTL, only players with a newer battle remain.
        met.note(pair(1), now.plus_ms(MET_MS + 1));
        assert!(knows(&met, pair(1)) && met.last.len() == 2);
    }
}
