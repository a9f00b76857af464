//! Older sockets of sessions. A duplicated browser tab has the same session id as the original, so one session can have
//! several connections, possibly to different nodes.
//!
//! Messages go to the newest socket. When it closes or is lost with its node, the next newest replaces it without
//! affecting the game: no ticket is removed and no grace period starts. Below [`SOCKETS_LEVEL`], older sockets are not
//! tracked and a session closes with its newest socket.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::sessions::Session;
use super::{ApplyContext, Machine};
use crate::effect::Effect;
use crate::ids::{NodeId, SessionKey, SocketId};
use crate::levels::SOCKETS_LEVEL;
use crate::limits::OLDER_SOCKETS_MAX;
use crate::ord_map::Retain as _;

/// The sockets of each session other than its newest, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OlderSockets(#[serde(with = "crate::ord_map")] OrdMap<SessionKey, Vec<Session>>);

impl OlderSockets {
    pub(crate) fn find(&self, key: &SessionKey, socket: &SocketId) -> Option<&Session> {
        self.of_session(key).iter().find(|older| older.socket == *socket)
    }

    pub(crate) fn of_session(&self, key: &SessionKey) -> &[Session] {
        self.0.get(key).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn take_all(&mut self, key: &SessionKey) -> Vec<Session> {
        self.0.remove(key).unwrap_or_default()
    }

    pub(crate) fn remove(&mut self, key: &SessionKey, socket: &SocketId) {
        if let Some(sockets) = self.0.get_mut(key) {
            sockets.retain(|older| older.socket != *socket);
            if sockets.is_empty() {
                self.0.remove(key);
            }
        }
    }

    /// Removes all sockets of a lost node.
    pub(crate) fn remove_node(&mut self, node: NodeId) {
        self.0.retain(|_, sockets| {
            sockets.retain(|older| older.node != node);
            !sockets.is_empty()
        });
    }

    /// Keeps only the sessions that match the predicate.
    pub(crate) fn retain(&mut self, keep: impl Fn(&SessionKey) -> bool) {
        self.0.retain(|key, sockets| !sockets.is_empty() && keep(key));
    }

    fn add(&mut self, key: &SessionKey, socket: Session) {
        let sockets = self.0.entry(key.clone()).or_default();
        if sockets.len() >= OLDER_SOCKETS_MAX {
            sockets.remove(0);
        }
        sockets.push(socket);
    }

    fn take_newest(&mut self, key: &SessionKey) -> Option<Session> {
        let sockets = self.0.get_mut(key)?;
        let newest = sockets.pop();
        if sockets.is_empty() {
            self.0.remove(key);
        }
        newest
    }
}

impl Machine {
    /// Tracks a socket that a newer one has replaced.
    pub(crate) fn track_older_socket(&mut self, key: &SessionKey, older: Session) {
        if self.level >= SOCKETS_LEVEL {
            self.sessions.older.add(key, older);
        }
    }

    /// Makes the next newest socket current after the current one has closed. Returns `false` if there is none.
    pub(crate) fn promote_older_socket(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        key: &SessionKey,
    ) -> bool {
        let Some(next) = self.sessions.older.take_newest(key) else { return false };
        let (socket, node) = (next.socket.clone(), next.node);
        // This replaces an existing session's socket, so the session limits do not apply.
        let is_open = self.sessions.open(key, next).is_ok();
        if is_open {
            ctx.emit(Effect::SessionOpened { session: key.clone(), socket, node });
        }
        is_open
    }
}
