//! Departures: remembers that a session has lost its ticket or its place in a private room, so that any node can notify
//! its client later. Applies from [`PRESENCE_LEVEL`] on.

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::clock::LogTime;
use crate::ids::{PlayerId, PrivateRoomCode, SessionKey};
use crate::levels::PRESENCE_LEVEL;
use crate::limits::{DEPARTURE_MS, DEPARTURES_MAX};
use crate::state::Machine;

/// The queue or private room that a session last left. A session is never in a queue and in a private room at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Departure {
    /// Its ticket was dropped while it was disconnected.
    Queue,
    /// Its membership of a private room has ended.
    PrivateRoom {
        /// The room's code.
        code: PrivateRoomCode,
        /// Whether the session was disconnected, so that its client was not notified.
        was_away: bool,
    },
}

/// Each session's latest departure and its time. It is removed when the session joins a queue or a private room.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Departures {
    #[serde(with = "crate::ord_map")]
    by_session: OrdMap<SessionKey, (LogTime, Departure)>,
    #[serde(skip)]
    by_time: OrdSet<(LogTime, SessionKey)>,
}

impl Departures {
    pub(crate) fn reindex(&mut self) {
        self.by_time = self.by_session.iter().map(|(key, (at, _))| (*at, key.clone())).collect();
    }

    pub(crate) fn remove(&mut self, key: &SessionKey) {
        if let Some((at, _)) = self.by_session.remove(key) {
            self.by_time.remove(&(at, key.clone()));
        }
    }

    pub(crate) fn forget(&mut self, player: PlayerId) {
        let keys = self.by_session.range(SessionKey::lower_bound(player)..).map(|(key, _)| key);
        for key in keys.take_while(|key| key.player == player).cloned().collect::<Vec<_>>() {
            self.remove(&key);
        }
    }

    pub(crate) fn players(&self) -> impl Iterator<Item = PlayerId> {
        self.by_session.keys().map(|key| key.player)
    }

    /// Removes the departures that have expired, and the oldest ones beyond the limit.
    pub(crate) fn evict(&mut self, now: LogTime) {
        while let Some((at, key)) = self.by_time.get_min()
            && (at.plus_ms(DEPARTURE_MS) <= now || self.by_time.len() > DEPARTURES_MAX)
        {
            self.remove(&key.clone());
        }
    }
}

impl Machine {
    /// Returns a session's latest departure, unless it has joined a queue or a private room since.
    pub fn departure_of(&self, key: &SessionKey) -> Option<&Departure> {
        self.departures.by_session.get(key).map(|(_, departure)| departure)
    }

    /// Records the end of a session's membership of a private room.
    pub(crate) fn record_room_departure(&mut self, key: &SessionKey, code: &PrivateRoomCode) {
        let was_away = self.sessions.get(key).is_none();
        self.record_departure(key, Departure::PrivateRoom { code: code.clone(), was_away });
    }

    /// Records the removal of a ticket, if its session cannot know about it.
    pub(crate) fn record_queue_departure(&mut self, key: &SessionKey) {
        if self.sessions.get(key).is_none() && !key.is_away() {
            self.record_departure(key, Departure::Queue);
        }
    }

    fn record_departure(&mut self, key: &SessionKey, departure: Departure) {
        if self.level >= PRESENCE_LEVEL {
            self.departures.remove(key);
            self.departures.by_session.insert(key.clone(), (self.now, departure));
            self.departures.by_time.insert((self.now, key.clone()));
            self.departures.evict(self.now);
        }
    }
}
