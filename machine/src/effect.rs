//! Effects: the consequences of a proposal that must be handled outside the state machine. Every node computes the same
//! effects and delivers those that concern its own sockets.
//!
//! Effects are never persisted or sent to other nodes, so they may change between versions.
//!
//! The `Display` form appears in the expected output of test scripts. There, `counted-out` means marked dead.

use std::fmt;
use std::sync::Arc;

use crate::battles::input::{BattleSetup, Digest, NumberedInput};
use crate::battles::outcome::Outcome;
use crate::ids::{NodeId, PlayerId, RoomId, SessionKey, SocketId, TokenId};
use crate::matches::MatchKey;
use crate::private_rooms::PrivateRoomChanged;
use crate::reports::ReportMessages;
use crate::seats::{Seat, Seats};

/// One consequence of a proposal. Effects are emitted in the order in which they happen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// A socket has become a session's current one. The previous socket receives no more pushes.
    SessionOpened {
        /// The session.
        session: SessionKey,
        /// The session's current socket.
        socket: SocketId,
        /// The node that holds the socket.
        node: NodeId,
    },
    /// A session has disconnected.
    SessionClosed {
        /// The session.
        session: SessionKey,
        /// The socket that it had.
        socket: SocketId,
        /// The node that held the socket.
        node: NodeId,
    },
    /// A session has joined the queue.
    TicketAdded {
        /// The session.
        session: SessionKey,
    },
    /// A ticket was added, and the cluster is too busy for further matches.
    QueueHeld,
    /// A ticket was removed without a match.
    TicketRemoved {
        /// The ticket's session.
        session: SessionKey,
    },
    /// A held ticket was revalidated against the active pack.
    TicketRechecked {
        /// The ticket's session.
        session: SessionKey,
        /// The reason why the ticket was removed, for the player. `None` if it stays, possibly in another queue.
        rejection: Option<Arc<str>>,
    },
    /// A room was created.
    RoomOpened {
        /// The room.
        room: RoomId,
        /// The battle's initial setup.
        setup: Arc<BattleSetup>,
        /// The coordinator: the node with primary responsibility for proposing the battle's ticks and its end.
        coordinator: NodeId,
    },
    /// A session was matched and must be sent `matchSuccess`. Seat A's effect comes first.
    MatchFound {
        /// The session to notify.
        session: SessionKey,
        /// The room.
        room: RoomId,
        /// The session's seat.
        seat: Seat,
        /// The player in the next seat.
        opponent: PlayerId,
        /// The opponent's display name.
        opponent_name: Arc<str>,
    },
    /// Another session of the same player has taken a seat.
    SeatBound {
        /// The room.
        room: RoomId,
        /// The seat.
        seat: Seat,
        /// The session that now has the seat.
        session: SessionKey,
    },
    /// A seat's session has disconnected. It may reconnect until the grace period ends.
    SeatLost {
        /// The room.
        room: RoomId,
        /// The seat.
        seat: Seat,
        /// The player who disconnected.
        player: PlayerId,
        /// The sessions in the other seats, which must be notified.
        others: Vec<SessionKey>,
        /// The grace period, in milliseconds.
        grace_ms: u64,
    },
    /// A seat's session has reconnected.
    SeatReconnected {
        /// The room.
        room: RoomId,
        /// The seat.
        seat: Seat,
        /// The player who reconnected.
        player: PlayerId,
        /// The sessions in the other seats, which must be notified.
        others: Vec<SessionKey>,
    },
    /// A player has left a live battle that may go on without them. Their session is free again.
    SeatLeft {
        /// The room.
        room: RoomId,
        /// The seat.
        seat: Seat,
        /// The session that had it.
        session: SessionKey,
    },
    /// A session has taken or left its seat in a correspondence battle.
    GameSeat {
        /// The room.
        room: RoomId,
        /// The session.
        session: SessionKey,
        /// Whether it has taken the seat.
        is_taken: bool,
    },
    /// A correspondence battle has started or ended, it is another player's turn, or an invitation's players have changed.
    CorrespondenceChanged {
        /// Its players.
        players: Seats<PlayerId>,
    },
    /// An offer of a rematch that names this player was made or removed.
    RematchOffersChanged {
        /// The player.
        player: PlayerId,
    },
    /// A session's ticket was removed, because its offer of a live rematch was declined.
    RematchDeclined {
        /// The session.
        session: SessionKey,
    },
    /// An input was appended to a battle.
    InputAppended {
        /// The room.
        room: RoomId,
        /// The input and its number.
        input: NumberedInput,
    },
    /// A replica has reported its digest of a battle up to an input. A replica with a different digest has diverged.
    DigestReported {
        /// The room.
        room: RoomId,
        /// The node of the reporting replica.
        by: NodeId,
        /// Number of the input.
        number: u32,
        /// Digest of all events up to that input.
        digest: Digest,
        /// Whether the replica was rebuilt because it had diverged.
        rebuilt: bool,
    },
    /// A battle has ended, and its players are free again. This causes `roomClosed`.
    BattleEnded {
        /// The room.
        room: RoomId,
        /// The outcome, or `None` if the battle was aborted.
        outcome: Option<Outcome>,
        /// The recorded digest of the battle's events, or `None` if it was aborted.
        digest: Option<Digest>,
        /// The sessions in the room.
        sessions: Seats<SessionKey>,
        /// The resulting change to the battle's private room, if any. It is delivered before `roomClosed`.
        private_room: Option<PrivateRoomChanged>,
    },
    /// A private room has changed.
    PrivateRoomChanged(PrivateRoomChanged),
    /// A battle's report was closed.
    ReportClosed {
        /// The battle's room.
        room: RoomId,
        /// The node with primary responsibility for rendering the report's messages.
        coordinator: NodeId,
        /// `Pending`, unless the report will have no messages.
        messages: ReportMessages,
    },
    /// A room's coordinator has changed, or an idle room was loaded.
    CoordinatorMoved {
        /// The room.
        room: RoomId,
        /// The new coordinator.
        coordinator: NodeId,
    },
    /// An ended or idle room was removed from memory.
    RoomRemoved {
        /// The room.
        room: RoomId,
    },
    /// A node's process was marked dead. If that process is still running, it must start a new incarnation.
    NodeMarkedDead {
        /// The node.
        node: NodeId,
        /// The incarnation that was marked dead.
        incarnation: crate::ids::Incarnation,
    },
    /// A session was ended by force. Its client must not reconnect automatically.
    SessionEnded {
        /// The session.
        session: SessionKey,
        /// The socket that it had.
        socket: SocketId,
    },
    /// A token and all others of its family were revoked. Sockets that authenticated with them must be disconnected.
    TokensRevoked {
        /// The token that was presented.
        token: TokenId,
        /// The token's owner, if known.
        player: Option<PlayerId>,
    },
    /// A player stored in the external database has just verified their identity and may now be registered. Cached data
    /// about the player is stale.
    PlayerVerified {
        /// The player.
        player: PlayerId,
    },
    /// A player's data was erased.
    PlayerErased {
        /// The player.
        player: PlayerId,
    },
    /// A boardgame.io game's match was created, changed or removed.
    MatchChanged {
        /// The match.
        key: MatchKey,
    },
    /// A player of such a match has sent a message.
    MatchChat {
        /// The match.
        key: MatchKey,
        /// Its id.
        id: Arc<str>,
        /// The message, as JSON.
        message: Arc<str>,
    },
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SessionOpened { session, socket, node } => {
                write!(f, "session-opened {session} {socket} at {node}")
            }
            Self::SessionClosed { session, socket, node } => {
                write!(f, "session-closed {session} {socket} at {node}")
            }
            Self::TicketAdded { session } => write!(f, "ticket-added {session}"),
            Self::QueueHeld => f.write_str("queue-held"),
            Self::TicketRemoved { session } => write!(f, "ticket-removed {session}"),
            Self::TicketRechecked { session, rejection } => {
                write!(f, "ticket-rechecked {session} kept={}", rejection.is_none())
            }
            Self::RoomOpened { room, setup, coordinator } => {
                write!(f, "room-opened {room}")?;
                setup
                    .players
                    .entries()
                    .try_for_each(|(seat, it)| write!(f, " {seat}={}", it.player))?;
                write!(f, " coordinator={coordinator}")
            }
            Self::MatchFound { session, room, seat, opponent, .. } => {
                write!(f, "match-found {session} {room} seat={seat} opponent={opponent}")
            }
            Self::SeatBound { room, seat, session } => {
                write!(f, "seat-bound {room} {seat} to {session}")
            }
            Self::SeatLost { room, seat, .. } => write!(f, "seat-lost {room} {seat}"),
            Self::SeatReconnected { room, seat, .. } => write!(f, "seat-back {room} {seat}"),
            Self::SeatLeft { room, seat, session } => {
                write!(f, "seat-left {room} {seat} {session}")
            }
            Self::GameSeat { room, session, is_taken } => {
                write!(
                    f,
                    "correspondence-{} {room} {session}",
                    if *is_taken { "opened" } else { "left" }
                )
            }
            Self::CorrespondenceChanged { players } => {
                f.write_str("correspondence-changed")?;
                players.iter().try_for_each(|player| write!(f, " {player}"))
            }
            Self::RematchOffersChanged { player } => write!(f, "rematch-offers-changed {player}"),
            Self::RematchDeclined { session } => write!(f, "rematch-declined {session}"),
            Self::InputAppended { room, input } => {
                write!(f, "input {room} #{} {}", input.number, input.input)
            }
            Self::DigestReported { room, by, number, rebuilt, .. } => {
                write!(f, "digest-stated {room} #{number} by {by} rebuilt={rebuilt}")
            }
            Self::BattleEnded { room, outcome, private_room, .. } => {
                match outcome {
                    Some(outcome) => write!(f, "battle-ended {room} {outcome}")?,
                    None => write!(f, "battle-aborted {room}")?,
                }
                private_room.iter().try_for_each(|changed| write!(f, ", {changed}"))
            }
            Self::PrivateRoomChanged(changed) => write!(f, "{changed}"),
            Self::ReportClosed { room, coordinator, messages } => {
                write!(f, "report-closed {room} coordinator={coordinator} messages {messages}")
            }
            Self::CoordinatorMoved { room, coordinator } => {
                write!(f, "coordinator-moved {room} to {coordinator}")
            }
            Self::RoomRemoved { room } => write!(f, "room-removed {room}"),
            Self::NodeMarkedDead { node, incarnation } => {
                write!(f, "node-counted-out {node}.{}", incarnation.0)
            }
            Self::SessionEnded { session, socket } => write!(f, "session-ended {session} {socket}"),
            Self::TokensRevoked { token, .. } => write!(f, "tokens-revoked {token}"),
            Self::PlayerVerified { player } => write!(f, "player-proved {player}"),
            Self::PlayerErased { player } => write!(f, "player-erased {player}"),
            Self::MatchChanged { key } => write!(f, "match-changed {key}"),
            Self::MatchChat { key, .. } => write!(f, "match-chat {key}"),
        }
    }
}
