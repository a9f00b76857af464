//! Finds a player's sessions by what they are in, whether or not they are connected.

use std::collections::BTreeSet;

use crate::ids::{PlayerId, SessionKey};
use crate::state::Machine;

impl Machine {
    /// Returns the session that holds the player's battle, or else their private room or their ticket. `own` comes
    /// first if it holds any of them, and then the session with the newest battle.
    pub fn engaged_session(&self, own: &SessionKey) -> Option<SessionKey> {
        if self.rooms.live_seat(own).is_some() {
            return Some(own.clone());
        }
        let player = own.player;
        let newest = self.rooms.live_of_player(player).max_by_key(|(_, room)| room.order);
        let seats = newest.into_iter().flat_map(|(_, room)| &room.seats);
        let seated = seats.map(|seat| seat.session.clone()).find(|key| key.player == player);
        let is_waiting =
            self.private_rooms.of_session(own).is_some() || self.queue.get(own).is_some();
        seated
            .or_else(|| is_waiting.then(|| own.clone()))
            .or_else(|| self.private_rooms.sessions_of(player).into_iter().next())
            .or_else(|| {
                self.queue.of_player(player).map(|(key, _)| key).find(|it| !it.is_away()).cloned()
            })
    }

    /// Returns the sessions of bots that are connected, or have a live seat or a place in a private room.
    pub fn bot_sessions(&self) -> BTreeSet<SessionKey> {
        let (first, is_bot) = (PlayerId::bot(0), |key: &SessionKey| key.player.is_bot());
        let members = self.private_rooms.members_from(SessionKey::lower_bound(first)).cloned();
        let seated = self.rooms.sessions_from(first).take_while(is_bot);
        let live = seated.filter(|key| self.rooms.live_seat(key).is_some());
        let connected = self.sessions.keys_from(first).take_while(is_bot);
        connected.chain(members.take_while(is_bot)).chain(live).collect()
    }
}
