//! Matches of boardgame.io games, whose seats belong to credentials and not to accounts.
//!
//! A match has no room and no owner, and exists only in the records (`store.rs`). Any node may run a move on the stored
//! state. Its command names the [`MatchPosition`] that it has started from, so of two such moves only the first applies.
//! `budget.rs` bounds what anonymous clients store.

pub(crate) mod budget;
pub(crate) mod commands;
pub(crate) mod store;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use self::budget::Usage;
use crate::battles::input::PackRef;
use crate::clock::{LogTime, WallTime};
use crate::codec::Added;
use crate::ids::{GameId, Incarnation, NodeId};
use crate::levels::SAFEGUARDS_LEVEL;
use crate::limits::UNUSED_MATCH_MS;
use crate::state::Machine;

/// The hash of a game and a match's id, which can be any text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MatchKey(pub [u8; 16]);

impl MatchKey {
    /// Returns the key of a game's match.
    pub fn new(game: &GameId, id: &str) -> Self {
        let hash = Sha256::new_with_prefix(game.as_str()).chain_update("/").chain_update(id);
        let hash = hash.finalize();
        Self(std::array::from_fn(|at| hash[at]))
    }
}

impl fmt::Display for MatchKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..4].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// The hash of a seat's credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential(pub [u8; 32]);

impl Credential {
    /// Hashes credentials. They are random, and so need no salt.
    pub fn of(credentials: &str) -> Self {
        Self(Sha256::digest(credentials).into())
    }
}

/// The seat that a request acts for, and its proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeatProof {
    /// The seat, from 0.
    pub seat: u8,
    /// The credentials that the client has sent.
    pub credential: Option<Credential>,
}

/// How far a match has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatchPosition {
    /// Distinguishes the match from an earlier one with its id.
    pub serial: u64,
    /// Number of moves.
    pub moves: u32,
    /// Length of the log.
    pub log_bytes: u32,
}

/// Who may act for the seats of a match. Append-only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MatchKind {
    /// The feature level at its creation did not record this.
    #[default]
    Unknown,
    /// Only the holder of a seat, and nobody for a free one.
    Lobby,
    /// Any client without credentials, because its site has no lobby.
    Open,
}

/// A seat of a match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatchSeat {
    /// The player's name. A seat without one is free.
    pub name: Option<Arc<str>>,
    /// The site's own data about the player, as JSON.
    pub data: Option<Arc<str>>,
    /// The credentials of the player who has joined.
    pub credential: Option<Credential>,
    was_connected: bool,
}

/// The seats that have a socket on one process, as bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Presence {
    node: NodeId,
    incarnation: Incarnation,
    seats: u128,
}

impl Presence {
    fn is_live(self, machine: &Machine) -> bool {
        let node = machine.nodes.get(self.node);
        node.is_some_and(|it| it.is_live() && it.incarnation == self.incarnation)
    }
}

/// A match without its states, log and `setupData`. Fields never change once released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Match {
    /// Its game.
    pub game: GameId,
    /// Its id.
    pub id: Arc<str>,
    /// The rules, which are stored for as long as the match exists.
    pub pack: PackRef,
    /// Its seats.
    pub seats: Vec<MatchSeat>,
    /// Whether the lobby leaves it out.
    pub is_unlisted: bool,
    /// Wall time of its creation.
    pub created: WallTime,
    /// Wall time of its last move, or else of its creation.
    pub updated: WallTime,
    /// The result as JSON, once it has ended.
    pub gameover: Option<Arc<str>>,
    /// The id of the match in which its players play again.
    pub next: Option<Arc<str>>,
    /// Number of moves.
    pub moves: u32,
    /// Number of changes to the seats' names and data.
    pub revision: u32,
    serial: u64,
    log_bytes: u32,
    presence: Vec<Presence>,
    keep_ms: u64,
    /// Log time at which it expires.
    expires: LogTime,
    /// Its times in the two indexes. They trail `expires` and `updated`, so that most moves write neither index.
    indexed: (LogTime, WallTime),
    kind: Added<MatchKind, SAFEGUARDS_LEVEL>,
    usage: Added<Option<Usage>, SAFEGUARDS_LEVEL>,
}

impl Match {
    /// Returns its key.
    pub fn key(&self) -> MatchKey {
        MatchKey::new(&self.game, &self.id)
    }

    /// Returns how far it has got.
    pub fn position(&self) -> MatchPosition {
        MatchPosition { serial: self.serial, moves: self.moves, log_bytes: self.log_bytes }
    }

    /// Checks that a request may act for its seat. Credentials are never those of an open match: they belong to one that
    /// is gone, whose player must not be dealt a hand that everybody can read.
    pub fn authorise(&self, proof: SeatProof) -> Result<(), MatchRejection> {
        let seat = self.seats.get(usize::from(proof.seat)).ok_or(MatchRejection::SeatUnknown)?;
        let is_allowed = match seat.credential {
            Some(_) => seat.credential == proof.credential,
            None => {
                self.is_open() && (proof.credential.is_none() || self.kind.0 != MatchKind::Open)
            }
        };
        is_allowed.then_some(()).ok_or(MatchRejection::Credentials)
    }

    /// Returns whether it has no lobby, so that anybody may act for any seat. Only a lobby creates a listed match.
    pub fn is_open(&self) -> bool {
        match *self.kind {
            MatchKind::Unknown => self.is_unlisted && !self.has_holder(),
            kind => kind == MatchKind::Open,
        }
    }

    fn has_holder(&self) -> bool {
        self.seats.iter().any(|seat| seat.credential.is_some())
    }

    /// Returns the log time since its last join or move, or else since its creation.
    pub fn idle_ms(&self, now: LogTime) -> u64 {
        let kept_ms = self.kept_ms(self.moves > 0 || self.has_holder());
        now.0.saturating_sub(self.expires.0.saturating_sub(kept_ms))
    }

    /// Returns whether each seat has a socket on a live process, or `None` if it has never had one.
    pub fn connected(&self, machine: &Machine) -> Vec<Option<bool>> {
        let live = self.presence.iter().filter(|it| it.is_live(machine));
        let bits = live.fold(0, |bits, it| bits | it.seats);
        let seats = self.seats.iter().enumerate();
        seats.map(|(at, seat)| seat.was_connected.then_some(bits >> at & 1 == 1)).collect()
    }

    /// Returns the seats that a node's live process has announced sockets for, as bits.
    pub fn connected_on(&self, machine: &Machine, node: NodeId) -> u128 {
        let own = self.presence.iter().find(|it| it.node == node && it.is_live(machine));
        own.map_or(0, |it| it.seats)
    }

    /// Starts the time until its expiry again.
    fn postpone_expiry(&mut self, now: LogTime, is_used: bool) {
        self.expires = now.plus_ms(self.kept_ms(is_used));
    }

    /// Returns the time for which it may be idle. A match that nobody has used has less.
    fn kept_ms(&self, is_used: bool) -> u64 {
        if is_used { self.keep_ms } else { self.keep_ms.min(UNUSED_MATCH_MS) }
    }
}

/// The reason why a command about a match is rejected. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum MatchRejection {
    /// The match does not exist.
    #[error("no such match")]
    Unknown,
    /// Another match has this id.
    #[error("another match has this id")]
    IdTaken,
    /// The match has fewer seats.
    #[error("no such seat")]
    SeatUnknown,
    /// Another player has the seat.
    #[error("the seat is taken")]
    SeatTaken,
    /// No seat is free.
    #[error("all seats are taken")]
    SeatsFull,
    /// The credentials are not those of the seat.
    #[error("invalid credentials")]
    Credentials,
    /// The number of seats or a size is out of its range.
    #[error("the request exceeds a limit")]
    TooLarge,
    /// The limit on a match's moves or log has been reached.
    #[error("the match has too many moves")]
    LogFull,
    /// The limit on stored matches has been reached.
    #[error("the server has too many matches")]
    MatchesFull,
    /// The client's address has reached this limit, in bytes.
    #[error("this address has reached its limit of {0} bytes in matches (MATCH_BYTES_PER_ADDRESS)")]
    AddressFull(u64),
    /// The game's matches are at or near this limit, in bytes.
    #[error("this game's matches are near their limit of {0} bytes (half of MATCH_BYTES_MAX)")]
    GameFull(u64),
    /// The cluster's matches are at or near this limit, in bytes.
    #[error(
        "the server's matches are near their limit of {0} bytes (MATCH_BYTES_MAX, or a full disk)"
    )]
    ClusterFull(u64),
    /// Nobody can join the match, because it is being played without a lobby.
    #[error("the match has begun without a lobby")]
    NoLobby,
}

impl MatchRejection {
    pub(crate) fn code(self) -> &'static str {
        match self {
            Self::Unknown => "MATCH_NOT_FOUND",
            Self::IdTaken => "MATCH_ID_TAKEN",
            Self::SeatUnknown => "MATCH_SEAT_NOT_FOUND",
            Self::SeatTaken => "MATCH_SEAT_TAKEN",
            Self::SeatsFull => "MATCH_SEATS_FULL",
            Self::Credentials => "MATCH_CREDENTIALS",
            Self::TooLarge => "MATCH_TOO_LARGE",
            Self::LogFull => "MATCH_LOG_FULL",
            Self::MatchesFull => "MATCHES_FULL",
            Self::AddressFull(_) => "MATCH_ADDRESS_FULL",
            Self::GameFull(_) => "MATCH_GAME_FULL",
            Self::ClusterFull(_) => "MATCH_CLUSTER_FULL",
            Self::NoLobby => "MATCH_NO_LOBBY",
        }
    }
}

/// An event about a match, for the studio's backend. It has no player's name. Fields never change once released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatchWebhook {
    /// The match's game.
    pub game: GameId,
    /// The match's id.
    pub id: Arc<str>,
    /// Its number of seats.
    pub seats: u8,
    /// Whether it has ended. Otherwise it was created.
    pub is_end: bool,
    /// The result as JSON, unless that is longer than [`RESULT_BYTES_MAX`](crate::limits::RESULT_BYTES_MAX).
    pub gameover: Option<Arc<str>>,
    /// Log time of the event.
    pub at: LogTime,
    /// Wall time of the event.
    pub wall: WallTime,
}
