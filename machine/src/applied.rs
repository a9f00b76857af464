//! The result of applying a proposal: a reply for the caller, and effects for all nodes.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::effect::Effect;
use crate::ids::{NanoId, PrivateRoomCode, RequestId, RoomId, TokenId};
use crate::records::Player;
use crate::rejection::Rejection;
use crate::seats::Seat;

/// The result of one proposal, which is the same on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The id of the request.
    pub request: RequestId,
    /// The reply or rejection. A repeated request gets its original outcome.
    pub outcome: Result<Reply, Rejection>,
    /// The effects, in order. Empty for a repeated request.
    pub effects: Vec<Effect>,
}

impl fmt::Display for Applied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.outcome {
            Ok(reply) => write!(f, "{} → {reply}", self.request)?,
            Err(rejection) => write!(f, "{} → refused {}", self.request, rejection.code())?,
        }
        self.effects.iter().try_for_each(|effect| write!(f, "\n  {effect}"))
    }
}

/// A successful reply. Cached replies are stored in snapshots, so this enum is append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The command succeeded, with no further data.
    Done(Done),
    /// The account in its current state.
    Player(Player),
    /// The session is open.
    Opened(Opened),
    /// The ticket is queued.
    Queued(Queued),
    /// The battle that was abandoned, if any.
    Abandoned(Abandoned),
    /// The input was appended and numbered.
    Numbered(Numbered),
    /// The tokens to sign.
    Issued(Issued),
    /// The number of sessions that were ended.
    Ended(Ended),
    /// The progress of an incremental clean-up.
    Swept(Swept),
    /// The private room, and its battle.
    InPrivateRoom(InPrivateRoom),
    /// The ticket for a correspondence battle.
    Posted(Posted),
    /// The battle that a backend has asked for.
    Started(Started),
    /// The match of a boardgame.io game.
    InMatch(InMatch),
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done(Done) => f.write_str("done"),
            Self::Player(player) => write!(f, "player {} {:?}", player.id, player.name),
            Self::Opened(Opened { seat: None }) => f.write_str("opened"),
            Self::Opened(Opened { seat: Some((room, seat)) }) => {
                write!(f, "opened, plays {seat} in {room}")
            }
            Self::Queued(Queued { again: false }) => f.write_str("queued"),
            Self::Queued(Queued { again: true }) => f.write_str("queued again"),
            Self::Abandoned(Abandoned { room: None }) => f.write_str("nothing to abandon"),
            Self::Abandoned(Abandoned { room: Some(room) }) => write!(f, "abandoned {room}"),
            Self::Numbered(Numbered { number, .. }) => write!(f, "input #{number}"),
            Self::Ended(Ended { sessions }) => write!(f, "ended {sessions}"),
            Self::Swept(Swept { affected, next: None }) => write!(f, "swept {affected}"),
            Self::Swept(Swept { affected, next: Some(next) }) => {
                write!(f, "swept {affected}, go on at {next}")
            }
            Self::Issued(Issued { player, pair }) => write!(f, "issued {pair} to {}", player.id),
            Self::InPrivateRoom(InPrivateRoom { code, battle: None }) => {
                write!(f, "in private room {code}")
            }
            Self::InPrivateRoom(InPrivateRoom { code, battle: Some(room) }) => {
                write!(f, "in private room {code}, fights in {room}")
            }
            Self::Posted(Posted { room: None, .. }) => f.write_str("posted"),
            Self::Posted(Posted { room: Some(room), .. }) => write!(f, "paired in {room}"),
            Self::Started(Started { room, is_new: true }) => write!(f, "started {room}"),
            Self::Started(Started { room, is_new: false }) => write!(f, "had started {room}"),
            Self::InMatch(InMatch { id, seat: None }) => write!(f, "match {id:?}"),
            Self::InMatch(InMatch { id, seat: Some(seat) }) => write!(f, "seat {seat} in {id:?}"),
        }
    }
}

/// Reply of a command that returns no data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done;

/// Reply to opening a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opened {
    /// The session's seat in a running battle, if it has one.
    pub seat: Option<(RoomId, Seat)>,
}

/// Reply to joining a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queued {
    /// Whether the session already had a ticket.
    pub again: bool,
}

/// Reply to abandoning a battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Abandoned {
    /// The abandoned battle's room, or `None` if there was none.
    pub room: Option<RoomId>,
}

/// Reply to appending an input to a battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Numbered {
    /// The room.
    pub room: RoomId,
    /// The input's number, starting at 1. It is 0 for a surrender that aborted the battle before its start.
    pub number: u32,
}

/// A token pair for the server to sign, with its account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issued {
    /// The account.
    pub player: Player,
    /// The tokens.
    pub pair: TokenPair,
}

/// The claims of an access token and its refresh token. Times are in seconds since the Unix epoch, as in the tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenPair {
    /// `jti` of the access token.
    pub access: TokenId,
    /// `jti` of the refresh token.
    pub refresh: TokenId,
    /// `iat` of both.
    pub issued_s: u64,
    /// `exp` of the access token.
    pub access_expires_s: u64,
    /// `exp` of the refresh token.
    pub refresh_expires_s: u64,
}

impl fmt::Display for TokenPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { access, refresh, issued_s, access_expires_s, refresh_expires_s } = self;
        write!(
            f,
            "access {access} until {access_expires_s}s, refresh {refresh} until \
             {refresh_expires_s}s, from {issued_s}s"
        )
    }
}

/// Reply of a command that ends sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    /// Number of sessions that were ended.
    pub sessions: u32,
}

/// Reply to a command that deletes or closes old data in batches (a *sweep*).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Swept {
    /// Number of reports that were deleted or closed, or of the guests, events or battles that the command concerns.
    pub affected: u32,
    /// The position at which to continue, or `None` if there is nothing left to sweep.
    pub next: Option<u64>,
}

/// Reply to opening, joining or starting a private room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InPrivateRoom {
    /// The private room's code.
    pub code: PrivateRoomCode,
    /// The battle that has just started, if the server runs it.
    pub battle: Option<RoomId>,
}

/// Reply to leaving a ticket for a correspondence battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Posted {
    /// The ticket's id.
    pub ticket: NanoId,
    /// Whether the ticket waits for a friend.
    pub is_invitation: bool,
    /// The battle, if the ticket was paired at once.
    pub room: Option<RoomId>,
}

/// Reply to starting a battle between named players.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Started {
    /// The battle's room.
    pub room: RoomId,
    /// `false` if an earlier request with the same key has started it.
    pub is_new: bool,
}

/// Reply to a command about a match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InMatch {
    /// The match's id, or that of the next match for a request to play again.
    pub id: Arc<str>,
    /// The seat that a join has taken.
    pub seat: Option<u8>,
}

/// Error returned when a reply has another command's type. It means that the Raft log and the caller disagree about a
/// request id, which is a bug.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the reply belongs to another command: {0:?}")]
pub struct UnexpectedReply(pub Box<Reply>);

macro_rules! replies {
    ($($reply:ident,)*) => {$(
        impl From<$reply> for Reply {
            fn from(reply: $reply) -> Self {
                Self::$reply(reply)
            }
        }

        impl TryFrom<Reply> for $reply {
            type Error = UnexpectedReply;

            fn try_from(reply: Reply) -> Result<Self, UnexpectedReply> {
                match reply {
                    Reply::$reply(reply) => Ok(reply),
                    other => Err(UnexpectedReply(Box::new(other))),
                }
            }
        }
    )*};
}

replies! {
    Done,
    Player,
    Opened,
    Queued,
    Abandoned,
    Numbered,
    Issued,
    Ended,
    Swept,
    InPrivateRoom,
    Posted,
    Started,
    InMatch,
}

/// An applied entry, as delivered to subscribers of the effect feed.
#[derive(Clone, Debug)]
pub struct AppliedEntry {
    /// Index in the Raft log.
    pub index: u64,
    /// Term of the leader that appended it.
    pub term: u64,
    /// The result of each proposal, in order.
    pub applied: Arc<[Applied]>,
}
