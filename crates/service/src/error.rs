//! The reasons why a player's request fails. A transport words them.

use serverv2_battle::engine::TeamRejection;
use serverv2_battle::replica::InputResult;
use serverv2_machine::{PrivateRoomRejection, Rejection, UnknownGame};
use serverv2_raft::ProposeError;

/// What the waiting players of a retired game are told.
pub const GAME_RETIRED: &str = "This game is no longer offered.";

/// The error of a player's request.
#[derive(Debug)]
pub enum Error {
    /// There was no quorum in time, or the battle's worker or the rules are too busy. The request may have taken effect, and a retry
    /// with the same key is safe.
    Unavailable,
    /// The state machine has rejected the command, or would reject it. Nothing changed.
    Rejected(Rejection),
    /// The command's reply has an unexpected type.
    Internal,
    /// This node has no pack for new battles.
    NoPack,
    /// The cluster does not offer the game.
    UnknownGame(UnknownGame),
    /// The game has no rule set with the id, but has these.
    UnknownRuleSet(Vec<String>),
    /// The rule set's id is empty.
    NoRuleSet,
    /// The rule set is played by correspondence.
    IsCorrespondence,
    /// No rule set with the id is played by correspondence.
    NotCorrespondence,
    /// The rematch is of a correspondence battle and was asked for as a live one, or the other way round.
    WrongKindOfRematch,
    /// The configuration, seats or options are invalid, for this reason.
    Config(String),
    /// The team is refused.
    Team(TeamRejection),
    /// The team is missing.
    NoTeam,
    /// The team of a private room's host is missing.
    NoHostTeam,
    /// The client cannot show a battle with so many players. The text is for its player.
    CannotShow(String),
    /// The client has tried too many unknown room codes. The error is the same whether or not the room exists.
    TooManyGuesses,
    /// The client has a secret id, which it would send to its peer.
    NoPeers,
    /// Bots are disabled, or all of them are busy.
    NoBot,
    /// The session's private room has a running battle.
    RoomIsPlaying,
    /// The session has no seat.
    NoBattle,
    /// The choice is refused, with this result.
    Choice(InputResult),
    /// The session may not watch the battle.
    CannotWatch,
}

impl From<ProposeError> for Error {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Rejected(rejection) => Self::Rejected(rejection),
            _ => Self::Unavailable,
        }
    }
}

impl From<PrivateRoomRejection> for Error {
    fn from(rejection: PrivateRoomRejection) -> Self {
        Self::Rejected(rejection.into())
    }
}
