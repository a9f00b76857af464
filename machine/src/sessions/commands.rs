//! Commands that open and close sessions as their sockets connect and disconnect, and that end sessions by force.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Session;
use super::absences::CloseCause;
use crate::applied::{Done, Ended, Opened};
use crate::bans::BansView;
use crate::battles::input::LeaveReason;
use crate::battles::witnesses::WitnessLoss;
use crate::clock::WallTime;
use crate::codec::Added;
use crate::commands::{AccountRequirement, CommandHandler};
use crate::effect::Effect;
use crate::guests::{has_secret_id, is_protected, visits};
use crate::ids::{PlayerId, SessionId, SessionKey, SocketId};
use crate::levels::{CORRESPONDENCE_LEVEL, DEFAULTS_LEVEL};
use crate::limits::{ADDRESS_LEN_MAX, GRACE_MAX_MS, truncated};
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// Records that the proposing node has admitted a socket for a session. The session's previous socket is replaced but
/// not closed. A seat that was lost in a disconnect is reclaimed as described in `battles/presence.rs`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenSession {
    /// The session.
    pub session: SessionKey,
    /// The admitted socket.
    pub socket: SocketId,
    /// The client's IP address, without a port.
    pub address: Arc<str>,
    /// Whether the client chose its session id, and can therefore reconnect with it.
    pub client_chose_id: bool,
    /// Whether the player authenticated with a token or a secret id.
    pub authenticated: bool,
    /// When the token expires, if that is the player's only proof.
    pub token_expires: Added<Option<WallTime>, DEFAULTS_LEVEL>,
    /// The only socket that this one may replace: the session's as the proposing node knew it, or else this one. The command
    /// of a node that was cut off thus cannot take the session from a later connection.
    pub replaces: Added<Option<SocketId>, DEFAULTS_LEVEL>,
}

impl CommandHandler for OpenSession {
    const POSITION: u32 = 6;
    const KIND: u8 = 6;
    const LEVEL: u32 = 1;
    const ACCOUNTS: AccountRequirement = AccountRequirement::Internal;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Opened, Rejection> {
        if ctx.records.player(self.session.player).is_none() {
            return Err(Rejection::PlayerUnknown);
        }
        self.open(machine, ctx, None)
    }
}

impl OpenSession {
    /// Opens the session once the caller has checked that the player exists. `name` is the display name of a player
    /// stored in the external database.
    pub(crate) fn open(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
        name: Option<Arc<str>>,
    ) -> Result<Opened, Rejection> {
        crate::erasures::state::check_not_erased(ctx, self.session.player)?;
        if self.session.is_away() && machine.level >= CORRESPONDENCE_LEVEL {
            return Err(Rejection::InputInvalid);
        }
        let address = self.address.parse().ok();
        if BansView::new(ctx.records).find(self.session.player, address, ctx.wall).is_some() {
            return Err(Rejection::Banned);
        }
        // The proposing node may not know yet that the guest is protected.
        let player = self.session.player;
        if !self.authenticated
            && (is_protected(ctx.records, player) || has_secret_id(ctx.records, player))
        {
            return Err(Rejection::TokenRequired);
        }
        let before = machine.sessions.get(&self.session).cloned();
        if let Some(newer) = &before
            && machine.sessions.older.find(&self.session, &self.socket).is_some()
        {
            // This is a retry, and a newer socket has connected since.
            return Ok(Opened { seat: machine.take_seat(ctx, &self.session, newer) });
        }
        if let Some((before, known)) = before.as_ref().zip(self.replaces.as_ref())
            && ![known, &self.socket].contains(&&before.socket)
        {
            return Err(Rejection::StaleInput);
        }
        let session = Session {
            socket: self.socket.clone(),
            node: ctx.request.node,
            address: truncated(&self.address, ADDRESS_LEN_MAX),
            client_chose_id: self.client_chose_id,
            authenticated: self.authenticated,
            opened: before.as_ref().map_or(ctx.wall, |before| before.opened),
            name,
            token_expires: self.token_expires,
        };
        machine.sessions.open(&self.session, session.clone())?;
        visits::record(ctx.records, self.session.player, ctx.now);
        if let Some(before) = before.filter(|before| before.socket != self.socket) {
            if before.node != session.node {
                machine.settle_witness(ctx, (&self.session, before.node), WitnessLoss::Replaced);
            }
            machine.track_older_socket(&self.session, before);
        }
        ctx.emit(Effect::SessionOpened {
            session: self.session.clone(),
            socket: self.socket.clone(),
            node: ctx.request.node,
        });
        machine.end_absence(ctx, &self.session);
        Ok(Opened { seat: machine.take_seat(ctx, &self.session, &session) })
    }
}

impl fmt::Display for OpenSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "open-session {} socket={}", self.session, self.socket)
    }
}

/// Records that a socket has disconnected. The session is only affected if this is still its current socket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CloseSession {
    /// The session.
    pub session: SessionKey,
    /// The socket that disconnected.
    pub socket: SocketId,
    /// Grace period for reconnecting to a battle, in milliseconds. With 0, the player loses immediately.
    pub grace_ms: u64,
    /// Whether the node could not commit when the socket closed. That counts as the loss of the node.
    pub was_isolated: Added<bool, DEFAULTS_LEVEL>,
    /// The time by which the stopwatch of the session's seat lagged behind log time, in milliseconds.
    pub lag_ms: Added<u32, DEFAULTS_LEVEL>,
}

impl CommandHandler for CloseSession {
    const POSITION: u32 = 7;
    const KIND: u8 = 7;
    const LEVEL: u32 = 1;

    fn required_level(&self) -> u32 {
        self.was_isolated.layout().max(self.lag_ms.layout()).max(Self::LEVEL)
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let (cause, loss) = match *self.was_isolated {
            true => (CloseCause::NodeLost, WitnessLoss::Failed),
            false => (CloseCause::Disconnected, WitnessLoss::Left(*self.lag_ms)),
        };
        machine.sessions.older.remove(&self.session, &self.socket);
        if machine.sessions.by_socket(&self.session, &self.socket).is_none()
            || machine.promote_older_socket(ctx, &self.session, loss)
        {
            return Ok(Done);
        }
        let siblings = machine.sessions.siblings(&self.session);
        close_session(machine, ctx, (&self.session, siblings), cause, self.grace_ms);
        if cause != CloseCause::NodeLost {
            machine.settle_witness(ctx, (&self.session, ctx.request.node), loss);
        }
        Ok(Done)
    }
}

impl fmt::Display for CloseSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { session, socket, grace_ms, was_isolated, .. } = self;
        let isolated = if **was_isolated { " isolated" } else { "" };
        write!(f, "close-session {session} socket={socket} grace={grace_ms}ms{isolated}")
    }
}

/// Ends a player's sessions by force. The game treats this as if the player had disconnected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndSessions {
    /// The player.
    pub player: PlayerId,
    /// The session to end, or `None` for all sessions.
    pub session: Option<SessionId>,
    /// Grace period for reconnecting to a battle, in milliseconds. With 0, the player loses immediately.
    pub grace_ms: u64,
}

impl CommandHandler for EndSessions {
    const POSITION: u32 = 19;
    const KIND: u8 = 19;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Ended, Rejection> {
        let is_selected =
            |key: &SessionKey| self.session.as_ref().is_none_or(|id| *id == key.session);
        let keys: Vec<_> = machine.sessions.of_player(self.player).filter(is_selected).collect();
        Ok(Ended { sessions: end_all(machine, ctx, keys, self.grace_ms) })
    }
}

impl fmt::Display for EndSessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { player, session, grace_ms } = self;
        match session {
            Some(session) => write!(f, "end-sessions {player}:{session} grace={grace_ms}ms"),
            None => write!(f, "end-sessions {player} grace={grace_ms}ms"),
        }
    }
}

/// Closes the sessions and all their sockets, whose clients must not reconnect automatically. Returns the number of
/// sessions closed.
pub(crate) fn end_all(
    machine: &mut Machine,
    ctx: &mut ApplyContext<'_>,
    keys: Vec<SessionKey>,
    grace_ms: u64,
) -> u32 {
    // Collect each player's other sessions before closing any, so that sessions that end together cannot take over each
    // other's seats.
    let siblings: Vec<_> = keys.iter().map(|key| machine.sessions.siblings(key)).collect();
    let mut sessions = 0;
    for (key, siblings) in keys.into_iter().zip(siblings) {
        let older = machine.sessions.older.take_all(&key);
        if let Some(socket) =
            close_session(machine, ctx, (&key, siblings), CloseCause::Ended, grace_ms)
        {
            let all = older.into_iter().map(|older| older.socket).chain([socket]);
            all.for_each(|socket| {
                ctx.emit(Effect::SessionEnded { session: key.clone(), socket });
            });
            sessions += 1;
        }
    }
    sessions
}

/// Removes a player from all sessions, queues, live battles and private rooms, including places held for their reconnect.
/// Returns the number of sessions closed.
pub(crate) fn expel(machine: &mut Machine, ctx: &mut ApplyContext<'_>, player: PlayerId) -> u32 {
    let keys = machine.sessions.of_player(player).collect();
    let sessions = end_all(machine, ctx, keys, 0);
    let tickets: Vec<_> = machine.queue.of_player(player).map(|(key, _)| key.clone()).collect();
    tickets.iter().for_each(|key| machine.drop_ticket(ctx, key));
    machine.decline_rematches(ctx, player, |_| true);
    let battles: Vec<_> = machine.rooms.live_of_player(player).map(|(id, _)| id).collect();
    for id in battles {
        let room = machine.rooms.get(id);
        if let Some(seat) = room.and_then(|room| room.seats.find(|it| it.session.player == player))
        {
            machine.leave_battle(ctx, id, seat, LeaveReason::Disconnected);
        }
    }
    let members = machine.private_rooms.sessions_of(player);
    leave_private_rooms(machine, ctx, &members);
    sessions
}

/// Removes the sessions from their private rooms.
pub(crate) fn leave_private_rooms(
    machine: &mut Machine,
    ctx: &mut ApplyContext<'_>,
    members: &[SessionKey],
) {
    for key in members {
        // The session may not be in a private room.
        let _ = machine.leave_private_room(ctx, key, None);
    }
}

/// Closes a session, which starts the timeouts for its seat, ticket, private room and watched battle. `siblings` are
/// the player's other sessions. Returns the socket that it had.
pub(crate) fn close_session(
    machine: &mut Machine,
    ctx: &mut ApplyContext<'_>,
    (key, siblings): (&SessionKey, BTreeSet<SessionId>),
    cause: CloseCause,
    grace_ms: u64,
) -> Option<SocketId> {
    let closed = machine.sessions.close(key)?;
    visits::record(ctx.records, key.player, ctx.now);
    let (session, socket) = (key.clone(), closed.socket.clone());
    ctx.emit(Effect::SessionClosed { session, socket, node: closed.node });
    let grace_ms = grace_ms.min(GRACE_MAX_MS);
    if cause == CloseCause::NodeLost {
        machine.excuse_correspondence(ctx, key);
    }
    machine.begin_absence(ctx, (key, &closed), cause, grace_ms);
    machine.lose_seat(ctx, key, &closed, siblings, (cause, grace_ms));
    if cause == CloseCause::NodeLost
        && let Some((room, _)) = machine.seat_of(key)
    {
        // The battle may have ended after the node was lost.
        machine.keep_ended_room(room, ctx.now.plus_ms(grace_ms));
        machine.pause_for(ctx, key, grace_ms);
        machine.settle_witness(ctx, (key, closed.node), WitnessLoss::Failed);
    }
    Some(closed.socket)
}
