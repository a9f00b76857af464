//! Finds a player's sessions by what they are in, whether or not they are connected.

use std::collections::BTreeSet;

use crate::clock::WallTime;
use crate::correspondence::CorrespondenceView;
use crate::ids::{PlayerId, SessionKey};
use crate::records::{Player, Records};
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
        let seated = seats
            .map(|seat| seat.session.clone())
            .find(|key| key.player == player && !key.is_away());
        let is_waiting =
            self.private_rooms.of_session(own).is_some() || self.queue.get(own).is_some();
        seated
            .or_else(|| is_waiting.then(|| own.clone()))
            .or_else(|| self.private_rooms.sessions_of(player).into_iter().next())
            .or_else(|| {
                self.queue.of_player(player).map(|(key, _)| key).find(|it| !it.is_away()).cloned()
            })
    }

    /// Returns what the cluster itself knows of the account of a player who has a running battle: the id and the name. It
    /// stands in while the external database is unreachable, for a client that has proved to be this player.
    pub fn seated_account(&self, records: &dyn Records, id: PlayerId) -> Option<Player> {
        let live = self.rooms.live_of_player(id).flat_map(|(_, room)| &room.setup.players);
        let name = live.filter(|seat| seat.player == id).map(|seat| seat.name.clone()).next();
        let name = name.or_else(|| {
            let view = CorrespondenceView::new(records);
            let battle = view.get(*view.running_of(id).first()?)?;
            Some(battle.names[battle.players.find(|it| *it == id)?].clone())
        })?;
        let at = WallTime::default();
        Some(Player { id, name, created: at, last_login: at, email: None, email_bound: None })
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
