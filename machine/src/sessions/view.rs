//! Views of sessions. A player's sessions can also be found by what they are in, whether or not they are connected.

use std::collections::BTreeSet;

use super::Session;
use crate::clock::WallTime;
use crate::ids::{NodeId, PlayerId, SessionKey, SocketId};
use crate::state::Machine;

/// A connected session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionView<'a> {
    /// The current socket.
    pub socket: &'a SocketId,
    /// The node that holds the socket.
    pub node: NodeId,
    /// The client's IP address.
    pub address: &'a str,
    /// Whether the client chose its session id.
    pub client_chose_id: bool,
    /// Whether the client authenticated as a registered player by token.
    pub authenticated: bool,
    /// Wall time at which the first socket connected, for display.
    pub opened: WallTime,
    /// Number of older sockets besides the current one.
    pub older_sockets: usize,
}

impl Machine {
    /// Returns a session if it is connected.
    pub fn session(&self, key: &SessionKey) -> Option<SessionView<'_>> {
        Some(self.session_view(key, self.sessions.get(key)?))
    }

    /// Returns all connected sessions in key order.
    pub fn sessions(&self) -> impl Iterator<Item = (SessionKey, SessionView<'_>)> {
        self.sessions.iter().map(|(key, session)| {
            let view = self.session_view(&key, session);
            (key, view)
        })
    }

    /// Returns the number of connected sessions.
    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// Returns a player's connected sessions.
    pub fn sessions_of(
        &self,
        player: PlayerId,
    ) -> impl Iterator<Item = (SessionKey, SessionView<'_>)> {
        let keys = self.sessions.of_player(player);
        keys.filter_map(|key| self.session(&key).map(|view| (key, view)))
    }

    /// Returns the sessions whose current socket is on this node.
    pub fn sessions_at(&self, node: NodeId) -> impl Iterator<Item = &SessionKey> {
        self.sessions.at_node(node)
    }

    /// Returns the players with a session in id order, starting after this one. Used for pagination.
    pub fn players_after(&self, after: Option<PlayerId>) -> impl Iterator<Item = PlayerId> {
        self.sessions.players_after(after)
    }

    fn session_view<'a>(&self, key: &SessionKey, session: &'a Session) -> SessionView<'a> {
        SessionView {
            socket: &session.socket,
            node: session.node,
            address: &session.address,
            client_chose_id: session.client_chose_id,
            authenticated: session.authenticated,
            opened: session.opened,
            older_sockets: self.sessions.older.of_session(key).len(),
        }
    }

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
