//! Sessions: the login contexts of connected players.
//!
//! A session exists exactly as long as any of its sockets is open. A duplicated browser tab has the same session id as
//! the original, so one session can have several sockets, possibly on different nodes.
//!
//! Messages go to the newest socket. When it closes or is lost with its node, the next newest replaces it without
//! affecting the game: no ticket is removed and no grace period starts. Below [`SOCKETS_LEVEL`], older sockets are not
//! tracked and a session closes with its newest socket.
//!
//! A lost seat or suspended ticket that outlives its session is stored with the room or the queue.

pub(crate) mod absences;
pub(crate) mod commands;
pub(crate) mod departures;
pub(crate) mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::battles::witnesses::WitnessLoss;
use crate::clock::WallTime;
use crate::codec::Added;
use crate::effect::Effect;
use crate::ids::{NodeId, PlayerId, SessionId, SessionKey, SocketId};
use crate::levels::{DEFAULTS_LEVEL, SOCKETS_LEVEL};
use crate::limits::{OLDER_SOCKETS_MAX, SESSIONS_MAX, SESSIONS_PER_PLAYER_MAX};
use crate::ord_map::Retain as _;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// All connected sessions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sessions {
    /// Boxed, because a map allocates room for eleven values and most players have one session.
    #[serde(with = "crate::ord_map")]
    by_player: OrdMap<PlayerId, BTreeMap<SessionId, Box<Session>>>,
    /// Serialized separately because snapshot version 1 has no field for them.
    #[serde(skip)]
    pub(crate) older: OlderSockets,
    #[serde(skip)]
    by_node: OrdMap<NodeId, OrdSet<SessionKey>>,
    #[serde(skip)]
    count: usize,
}

/// One connected session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(crate) socket: SocketId,
    pub(crate) node: NodeId,
    pub(crate) address: Arc<str>,
    pub(crate) client_chose_id: bool,
    pub(crate) authenticated: bool,
    /// Wall time at which the session's first socket connected, for display.
    pub(crate) opened: WallTime,
    /// The player's display name, if their account is in an external database.
    pub(crate) name: Option<Arc<str>>,
    /// When the token expires, if that is the player's only proof.
    pub(crate) token_expires: Added<Option<WallTime>, DEFAULTS_LEVEL>,
}

impl Sessions {
    pub(crate) fn get(&self, key: &SessionKey) -> Option<&Session> {
        self.by_player.get(&key.player)?.get(&key.session).map(|session| &**session)
    }

    /// Returns the session if this socket is its current one.
    pub(crate) fn by_socket(&self, key: &SessionKey, socket: &SocketId) -> Option<&Session> {
        self.get(key).filter(|session| session.socket == *socket)
    }

    pub(crate) fn len(&self) -> usize {
        self.count
    }

    pub(crate) fn players(&self) -> usize {
        self.by_player.len()
    }

    /// Returns the players with a session, starting after this one.
    pub(crate) fn players_after(&self, after: Option<PlayerId>) -> impl Iterator<Item = PlayerId> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.by_player.range((from, Bound::Unbounded)).map(|(player, _)| *player)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (SessionKey, &Session)> {
        self.by_player.iter().flat_map(|(player, sessions)| {
            sessions.iter().map(|(id, session)| {
                (SessionKey { player: *player, session: id.clone() }, &**session)
            })
        })
    }

    pub(crate) fn of_player(&self, player: PlayerId) -> impl Iterator<Item = SessionKey> {
        let ids = self.by_player.get(&player).into_iter().flat_map(BTreeMap::keys);
        ids.map(move |id| SessionKey { player, session: id.clone() })
    }

    /// Returns the sessions from this player on.
    pub(crate) fn keys_from(&self, from: PlayerId) -> impl Iterator<Item = SessionKey> {
        self.by_player.range(from..).flat_map(|(player, _)| self.of_player(*player))
    }

    pub(crate) fn at_node(&self, node: NodeId) -> impl Iterator<Item = &SessionKey> {
        self.by_node.get(&node).into_iter().flatten()
    }

    /// Returns the player's other connected sessions.
    pub(crate) fn siblings(&self, key: &SessionKey) -> BTreeSet<SessionId> {
        let ids = self.by_player.get(&key.player).into_iter().flat_map(BTreeMap::keys);
        ids.filter(|id| **id != key.session).cloned().collect()
    }

    pub(crate) fn close(&mut self, key: &SessionKey) -> Option<Session> {
        let sessions = self.by_player.get_mut(&key.player)?;
        let session = *sessions.remove(&key.session)?;
        if sessions.is_empty() {
            self.by_player.remove(&key.player);
        }
        self.count -= 1;
        self.unindex_node(session.node, key);
        Some(session)
    }

    /// Opens the session, or replaces its current socket.
    pub(crate) fn open(&mut self, key: &SessionKey, session: Session) -> Result<(), Rejection> {
        let of_player = self.by_player.get(&key.player);
        let replaced = of_player.and_then(|of_player| of_player.get(&key.session)).map(|s| s.node);
        if let Some(node) = replaced {
            self.unindex_node(node, key);
        } else {
            let of_player = of_player.map_or(0, BTreeMap::len);
            if self.count >= SESSIONS_MAX || of_player >= SESSIONS_PER_PLAYER_MAX {
                return Err(Rejection::SessionsFull);
            }
            self.count += 1;
        }
        self.by_node.entry(session.node).or_default().insert(key.clone());
        self.by_player
            .entry(key.player)
            .or_default()
            .insert(key.session.clone(), Box::new(session));
        Ok(())
    }

    fn unindex_node(&mut self, node: NodeId, key: &SessionKey) {
        if let Some(keys) = self.by_node.get_mut(&node) {
            keys.remove(key);
            if keys.is_empty() {
                self.by_node.remove(&node);
            }
        }
    }

    pub(crate) fn reindex(&mut self) {
        self.by_player.retain(|_, sessions| !sessions.is_empty());
        let by_player = &self.by_player;
        self.older.retain(|key| {
            by_player.get(&key.player).is_some_and(|sessions| sessions.contains_key(&key.session))
        });
        let mut by_node: OrdMap<NodeId, OrdSet<SessionKey>> = OrdMap::new();
        let mut count = 0;
        for (key, session) in self.iter() {
            by_node.entry(session.node).or_default().insert(key);
            count += 1;
        }
        self.by_node = by_node;
        self.count = count;
    }
}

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
        loss: WitnessLoss,
    ) -> bool {
        let Some(next) = self.sessions.older.take_newest(key) else { return false };
        let (socket, node) = (next.socket.clone(), next.node);
        if let Some(before) = self.sessions.get(key).map(|it| it.node).filter(|it| *it != node) {
            self.settle_witness(ctx, (key, before), loss);
        }
        // This replaces an existing session's socket, so the session limits do not apply.
        let is_open = self.sessions.open(key, next).is_ok();
        if is_open {
            ctx.emit(Effect::SessionOpened { session: key.clone(), socket, node });
        }
        is_open
    }
}
