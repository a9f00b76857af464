//! Tracks this node's sockets, and which one is current for each session.
//!
//! Only the dispatcher changes the current socket, in log order; other code only reads it. The size is bounded by the
//! listener's connection limit.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use serverv2_machine::{PerSeat, RoomId, Seat, SessionKey, SocketId, TokenId};
use tokio_util::sync::CancellationToken;

use crate::sockets::{Client, Socket};

/// This node's sockets. None of this is replicated.
#[derive(Default)]
pub struct LocalSessions {
    tables: RwLock<SocketTables>,
    /// The last room of each current session, so that the room's remaining messages are sent before those of the next
    /// room.
    rooms: Mutex<HashMap<SessionKey, SeatBinding>>,
    pending: Mutex<HashMap<SessionKey, CancellationToken>>,
}

/// Guard for a socket that has been admitted but whose session is not yet open in the Raft log. Dropped when that is
/// decided, or when the client disconnects first.
pub struct PendingSession {
    sessions: Arc<LocalSessions>,
    session: SessionKey,
    decided: CancellationToken,
}

impl Drop for PendingSession {
    fn drop(&mut self) {
        self.decided.cancel();
        let mut pending = self.sessions.pending.lock();
        // The entry may belong to a newer socket of the same session.
        if pending.get(&self.session).is_some_and(CancellationToken::is_cancelled) {
            pending.remove(&self.session);
        }
    }
}

#[derive(Clone)]
struct SeatBinding {
    room: RoomId,
    seat: Seat,
    /// The session's room before this one.
    previous: Option<RoomId>,
    /// The socket that follows the room.
    socket: SocketId,
    /// Whether this node has sent the session the match notification for the room.
    match_notified: bool,
    /// For each other seat, whether the socket was last notified that its player is disconnected.
    disconnected: PerSeat<bool>,
}

#[derive(Default)]
struct SocketTables {
    sockets: HashMap<SocketId, Arc<dyn Socket>>,
    /// The sockets that have been opened in the Raft log, by session and in log order.
    opened: HashMap<SessionKey, Vec<Arc<dyn Socket>>>,
    current: HashMap<SessionKey, Arc<dyn Socket>>,
}

impl LocalSessions {
    /// Registers a client that is being admitted under this session. Must be called before the client gets its
    /// confirmation.
    pub fn register_pending(self: &Arc<Self>, session: &SessionKey) -> PendingSession {
        let decided = CancellationToken::new();
        self.pending.lock().insert(session.clone(), decided.clone());
        PendingSession { sessions: self.clone(), session: session.clone(), decided }
    }

    /// Waits until no newer socket is about to take over this session. The close of an older socket must follow the
    /// takeover in the Raft log, where it then has no effect. A client that closes its old connection after the new one
    /// was confirmed therefore loses nothing.
    pub(crate) async fn wait_for_takeover(&self, session: &SessionKey) {
        let newcomer = self.pending.lock().get(session).cloned();
        if let Some(decided) = newcomer {
            decided.cancelled().await;
        }
    }

    /// Registers a connected socket whose session is not open yet.
    pub(crate) fn connected(&self, socket: Arc<dyn Socket>) {
        self.tables.write().sockets.insert(socket.id.clone(), socket);
    }

    /// Removes a disconnected socket.
    pub(crate) fn disconnected(&self, socket: &Client) {
        let mut tables = self.tables.write();
        tables.sockets.remove(&socket.id);
        if let Some(opened) = tables.opened.get_mut(&socket.session) {
            opened.retain(|local| local.id != socket.id);
            if opened.is_empty() {
                tables.opened.remove(&socket.session);
            }
        }
    }

    /// Makes this socket the session's current one, as the Raft log has decided. If this node does not hold the socket,
    /// forgets the session and returns `None`.
    pub(crate) fn opened(
        &self,
        session: &SessionKey,
        socket: &SocketId,
    ) -> Option<Arc<dyn Socket>> {
        let mut tables = self.tables.write();
        match tables.sockets.get(socket).cloned() {
            Some(local) => {
                let opened = tables.opened.entry(session.clone()).or_default();
                if !opened.iter().any(|known| known.id == *socket) {
                    opened.push(local.clone());
                }
                tables.current.insert(session.clone(), local.clone());
                Some(local)
            }
            None => {
                tables.current.remove(session);
                self.rooms.lock().remove(session);
                None
            }
        }
    }

    /// Handles the session being closed in the Raft log.
    pub(crate) fn closed(&self, session: &SessionKey, socket: &SocketId) {
        let mut tables = self.tables.write();
        if tables.current.get(session).is_some_and(|local| local.id == *socket) {
            tables.current.remove(session);
            self.rooms.lock().remove(session);
        }
    }

    /// Returns the session's current socket, if this node holds it.
    pub fn current(&self, session: &SessionKey) -> Option<Arc<dyn Socket>> {
        self.tables.read().current.get(session).cloned()
    }

    /// Returns the session's sockets on this node that were opened in the Raft log.
    pub(crate) fn of_session(&self, session: &SessionKey) -> Vec<Arc<dyn Socket>> {
        self.tables.read().opened.get(session).cloned().unwrap_or_default()
    }

    /// Returns all current sockets on this node.
    pub fn all_current(&self) -> Vec<Arc<dyn Socket>> {
        self.tables.read().current.values().cloned().collect()
    }

    /// Returns all sockets on this node that were opened in the Raft log, including superseded ones.
    pub(crate) fn all_opened(&self) -> Vec<Arc<dyn Socket>> {
        self.tables.read().opened.values().flatten().cloned().collect()
    }

    /// Returns whether this socket was opened in the Raft log.
    pub(crate) fn is_opened(&self, socket: &Client) -> bool {
        let tables = self.tables.read();
        let opened = tables.opened.get(&socket.session);
        opened.is_some_and(|opened| opened.iter().any(|local| local.id == socket.id))
    }

    /// Returns the session's newest socket on this node that was opened in the Raft log and is still connected.
    pub(crate) fn newest(&self, session: &SessionKey) -> Option<Arc<dyn Socket>> {
        let tables = self.tables.read();
        let opened = tables.opened.get(session)?;
        opened.iter().rev().find(|local| !local.is_closed()).cloned()
    }

    /// Returns all sockets on this node, each with whether it is its session's current one.
    pub fn all(&self) -> Vec<(Arc<dyn Socket>, bool)> {
        let tables = self.tables.read();
        let is_current = |socket: &Client| {
            tables.current.get(&socket.session).is_some_and(|current| current.id == socket.id)
        };
        tables.sockets.values().map(|socket| (socket.clone(), is_current(socket))).collect()
    }

    /// Returns a socket on this node, whether or not it is current.
    pub(crate) fn socket(&self, id: &SocketId) -> Option<Arc<dyn Socket>> {
        self.tables.read().sockets.get(id).cloned()
    }

    /// Returns all sockets on this node that authenticated with a token that matches the predicate.
    pub(crate) fn with_token(&self, matches: impl Fn(TokenId) -> bool) -> Vec<Arc<dyn Socket>> {
        let tables = self.tables.read();
        let has_match =
            |socket: &Client| socket.token.as_ref().is_some_and(|held| matches(held.id));
        tables.sockets.values().filter(|socket| has_match(socket)).cloned().collect()
    }

    /// Returns the number of sockets on this node.
    pub fn count(&self) -> usize {
        self.tables.read().sockets.len()
    }

    /// Returns the number of sessions whose current socket is on this node.
    pub fn sessions(&self) -> usize {
        self.tables.read().current.len()
    }

    /// Returns the session's last room and seat.
    pub fn room(&self, session: &SessionKey) -> Option<(RoomId, Seat)> {
        self.rooms.lock().get(session).map(|seated| (seated.room, seated.seat))
    }

    /// Forgets the session's room and seat, and returns them.
    pub(crate) fn unseat(&self, session: &SessionKey) -> Option<(RoomId, Seat)> {
        self.rooms.lock().remove(session).map(|seated| (seated.room, seated.seat))
    }

    /// Returns whether this node has sent the session the match notification for this room.
    pub(crate) fn is_match_notified(&self, session: &SessionKey, room: RoomId) -> bool {
        self.rooms
            .lock()
            .get(session)
            .is_some_and(|seated| seated.room == room && seated.match_notified)
    }

    /// Records that the session's socket is seated in this room, whether or not it has been notified. Returns `false`
    /// if it already was.
    pub(crate) fn seated(&self, local: &Client, room: RoomId, seat: Seat) -> bool {
        let mut rooms = self.rooms.lock();
        let known = rooms.get(&local.session).filter(|seated| seated.room == room);
        if known.is_some_and(|seated| seated.socket == local.id) {
            return false;
        }
        let match_notified = known.is_some_and(|seated| seated.match_notified);
        let last = || rooms.get(&local.session).map(|seated| seated.room);
        let previous = known.map_or_else(last, |seated| seated.previous);
        let seated = SeatBinding {
            room,
            seat,
            previous,
            socket: local.id.clone(),
            match_notified,
            disconnected: PerSeat::default(),
        };
        rooms.insert(local.session.clone(), seated);
        true
    }

    /// Records that the session was sent the match notification for its room, and returns its previous room.
    pub(crate) fn mark_match_notified(&self, session: &SessionKey) -> Option<RoomId> {
        let mut rooms = self.rooms.lock();
        let seated = rooms.get_mut(session)?;
        seated.match_notified = true;
        seated.previous
    }

    /// Records whether the opponent in this seat is disconnected. Returns the socket to notify if that is a change.
    pub(crate) fn set_opponent_disconnected(
        &self,
        session: &SessionKey,
        (room, seat): (RoomId, Seat),
        is_disconnected: bool,
    ) -> Option<Arc<dyn Socket>> {
        let local = self.current(session)?;
        let mut rooms = self.rooms.lock();
        let seated = rooms.get_mut(session).filter(|seated| seated.room == room)?;
        (std::mem::replace(&mut seated.disconnected[seat], is_disconnected) != is_disconnected)
            .then_some(local)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn close_waits_only_for_newest_pending_socket_of_its_session() {
        let sessions = Arc::<LocalSessions>::default();
        let key = |session: &str| SessionKey {
            player: "AAAAAAAAAAAAAAAAAAAAA".parse().unwrap(),
            session: session.parse().unwrap(),
        };
        let first = sessions.register_pending(&key("a"));
        let second = sessions.register_pending(&key("a"));
        let _other = sessions.register_pending(&key("b"));
        drop(first);
        let close = tokio::spawn({
            let sessions = sessions.clone();
            async move { sessions.wait_for_takeover(&key("a")).await }
        });
        tokio::task::yield_now().await;
        assert!(!close.is_finished(), "the second socket is still pending");
        drop(second);
        close.await.unwrap();
        assert_eq!(sessions.pending.lock().len(), 1, "decided entries are removed");
    }
}
