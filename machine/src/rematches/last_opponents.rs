//! Tracks each player's last opponent, to delay an immediate rematch while other players are queued, and to let both
//! agree on one.

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::Rematch;
use crate::clock::LogTime;
use crate::codec::Added;
use crate::ids::{PlayerId, RoomId};
use crate::levels::REMATCH_LEVEL;
use crate::limits::{LAST_OPPONENT_TTL_MS, LAST_OPPONENTS_MAX};
use crate::ord_map::Retain as _;
use crate::seats::Seats;

type LastRematch = Added<Option<Rematch>, REMATCH_LEVEL>;

/// Last opponents. Serialized separately because snapshot version 1 has no field for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastOpponents {
    #[serde(with = "crate::ord_map")]
    last: OrdMap<PlayerId, (PlayerId, LogTime, LastRematch)>,
    #[serde(skip)]
    by_time: OrdSet<(LogTime, PlayerId)>,
}

/// Returns the players that an entry names.
fn named(
    player: PlayerId,
    other: PlayerId,
    rematch: &LastRematch,
) -> impl Iterator<Item = PlayerId> {
    [player, other].into_iter().chain(rematch.iter().flat_map(|it| &it.players).copied())
}

impl LastOpponents {
    /// Records that these players' battle has ended, with each player's next seat as the opponent, and
    /// evicts entries older than [`LAST_OPPONENT_TTL_MS`].
    pub(crate) fn record(
        &mut self,
        players: &Seats<PlayerId>,
        now: LogTime,
        rematch: Option<&Rematch>,
    ) {
        for (seat, &player) in players.entries() {
            let entry = (players[players.after(seat)], now, Added(rematch.cloned()));
            if let Some((_, before, _)) = self.last.insert(player, entry) {
                self.by_time.remove(&(before, player));
            }
            self.by_time.insert((now, player));
        }
        while let Some((at, player)) = self.by_time.get_min().copied()
            && (now.ms_since(at) > LAST_OPPONENT_TTL_MS || self.last.len() > LAST_OPPONENTS_MAX)
        {
            self.by_time.remove_min();
            self.last.remove(&player);
        }
    }

    /// Returns the time until which either player is tracked as the other's last opponent.
    pub(crate) fn until(&self, one: PlayerId, other: PlayerId) -> Option<LogTime> {
        let expiry = |player: PlayerId, opponent: PlayerId| {
            let last = self.last.get(&player).filter(|(last, ..)| *last == opponent);
            last.map(|(_, at, _)| at.plus_ms(LAST_OPPONENT_TTL_MS))
        };
        expiry(one, other).max(expiry(other, one))
    }

    /// Returns the rematch of a player's last battle, unless that has ended more than [`LAST_OPPONENT_TTL_MS`] ago.
    pub(crate) fn rematch(&self, player: PlayerId, now: LogTime) -> Option<&Rematch> {
        let (_, at, rematch) = self.last.get(&player)?;
        rematch.as_ref().filter(|_| now.ms_since(*at) <= LAST_OPPONENT_TTL_MS)
    }

    /// Stops this player from offering the rematch of this battle.
    pub(crate) fn close_rematch(&mut self, player: PlayerId, of: RoomId) {
        if let Some((.., rematch)) = self.last.get_mut(&player) {
            rematch.take_if(|it| it.of == of);
        }
    }

    pub(crate) fn players(&self) -> impl Iterator<Item = PlayerId> {
        self.last.iter().flat_map(|(player, (other, _, rematch))| named(*player, *other, rematch))
    }

    /// Removes the entries that name an erased player, and returns the players whose entries these were.
    pub(crate) fn forget(&mut self, erased: PlayerId) -> Vec<PlayerId> {
        let mut removed = Vec::new();
        self.last.retain(|player, (other, at, rematch)| {
            let is_kept = named(*player, *other, rematch).all(|it| it != erased);
            if !is_kept {
                self.by_time.remove(&(*at, *player));
                removed.push(*player);
            }
            is_kept
        });
        removed
    }

    pub(crate) fn reindex(&mut self) {
        self.by_time = self.last.iter().map(|(player, (_, at, _))| (*at, *player)).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(number: usize) -> [PlayerId; 2] {
        ["a", "b"].map(|side| format!("{side}{number:_<20}").parse().expect("21 characters"))
    }

    #[test]
    fn oldest_last_opponent_is_evicted_first() {
        let mut opponents = LastOpponents::default();
        let is_tracked =
            |opponents: &LastOpponents, [a, b]: [PlayerId; 2]| opponents.until(a, b).is_some();
        let pairs = LAST_OPPONENTS_MAX / 2;
        (0..pairs).for_each(|number| {
            opponents.record(&pair(number).into(), LogTime(number as u64), None);
        });
        assert!(is_tracked(&opponents, pair(0)) && opponents.last.len() == LAST_OPPONENTS_MAX);
        let now = LogTime(pairs as u64);
        opponents.record(&pair(0).into(), now, None);
        opponents.record(&pair(pairs).into(), now, None);
        assert!(
            is_tracked(&opponents, pair(0))
                && is_tracked(&opponents, pair(pairs))
                && !is_tracked(&opponents, pair(1))
        );
        assert_eq!(
            (opponents.last.len(), opponents.by_time.len()),
            (LAST_OPPONENTS_MAX, LAST_OPPONENTS_MAX)
        );

        // After the TTL, only players with a newer battle remain.
        opponents.record(&pair(1).into(), now.plus_ms(LAST_OPPONENT_TTL_MS + 1), None);
        assert!(is_tracked(&opponents, pair(1)) && opponents.last.len() == 2);
    }
}
