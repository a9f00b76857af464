//! The reasons for which the state machine rejects a command.

use serde::{Deserialize, Serialize};

use crate::ids::RoomId;
use crate::matches::MatchRejection;
use crate::private_rooms::PrivateRoomRejection;
use crate::seats::Seat;

/// A rejected command. This is a normal outcome with a stable code, not a failure. The state is unchanged, except after
/// `InputsFull`, `TokenReused` and `CodeInvalid`. Append-only, like [`Reply`](crate::Reply).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// No account has this id.
    #[error("no such player")]
    PlayerUnknown,
    /// The account already exists.
    #[error("this player already exists")]
    PlayerExists,
    /// The limit on stored accounts has been reached.
    #[error("no more players can be stored")]
    PlayersFull,
    /// The name is not 1 to 50 characters long.
    #[error("a name must have 1 to 50 characters")]
    NameInvalid,
    /// The session is not connected, or is now connected through another socket.
    #[error("the session is not connected through this socket")]
    NotConnected,
    /// The session limit has been reached.
    #[error("too many sessions")]
    SessionsFull,
    /// The queue is full.
    #[error("the queue is full")]
    QueueFull,
    /// The team is too large.
    #[error("the team is too large")]
    TeamTooLarge,
    /// No pack is active, or it is not completely stored yet, so no players can be paired.
    #[error("no pack is active")]
    NoPack,
    /// A live node lacks the pack or the feature level.
    #[error("not available on every live node")]
    UnsupportedByNode,
    /// The room does not exist, or has been removed.
    #[error("no such room")]
    RoomUnknown,
    /// The session has no seat in this room, or a different one.
    #[error("not this session's seat")]
    NotSeated,
    /// The battle is over.
    #[error("the battle is over")]
    BattleOver,
    /// The battle exceeded its input limit. This input aborted it.
    #[error("the battle has too many inputs")]
    InputsFull,
    /// The input is too large or not one that a player may send, or a name in the command is too long.
    #[error("not a valid input")]
    InputInvalid,
    /// Another input was appended in the meantime. The caller must recompute.
    #[error("computed from an outdated input")]
    StaleInput,
    /// The requesting process has been superseded or marked dead. It must start a new incarnation.
    #[error("this node process has been superseded or marked dead")]
    StaleIncarnation,
    /// The request was already applied, and its node has allowed the cached reply to be discarded.
    #[error("this request was already applied")]
    StaleRequest,
    /// The node has too many requests in flight.
    #[error("too many requests in flight")]
    WindowFull,
    /// The limit on nodes or packs has been reached.
    #[error("too many nodes or packs")]
    NodesFull,
    /// The requesting process has not registered with `NodeUp`. It can do so and retry.
    #[error("this process is not registered")]
    NodeUnknown,
    /// The client already used this request id for a different command.
    #[error("this request id was used for another command")]
    KeyReused,
    /// The token's family was revoked, or the token belongs to another player.
    #[error("the token is revoked")]
    TokenRevoked,
    /// The refresh token was already exchanged, too long ago for this to be a retry. It must have been copied, so this
    /// revokes all tokens of its family.
    #[error("the refresh token was already used; its family is revoked")]
    TokenReused,
    /// The limit on stored revocations has been reached.
    #[error("too many revocations")]
    RevocationsFull,
    /// The email address belongs to another player.
    #[error("the email address belongs to another player")]
    EmailTaken,
    /// The email address belongs to no player, or the player has no email address.
    #[error("no email address is bound")]
    EmailUnbound,
    /// The code is wrong, or no longer valid. A wrong code counts as an attempt, and the last attempt invalidates the
    /// correct code.
    #[error("invalid code")]
    CodeInvalid,
    /// The previous code for this email address and purpose was created too recently.
    #[error("the previous code was requested too recently")]
    CodeTooSoon,
    /// Too many codes were requested for this email address or from this source.
    #[error("too many codes were requested")]
    CodesLimited,
    /// The player is registered, and no token was provided.
    #[error("the player is registered, so a token is required")]
    TokenRequired,
    /// The limit on stored codes has been reached.
    #[error("too many codes")]
    CodesFull,
    /// The command does not match where this cluster stores its accounts: in its own records, or in an external
    /// database.
    #[error("the cluster stores its accounts elsewhere")]
    WrongAccountStore,
    /// This room has no report, or it has expired.
    #[error("no such report")]
    ReportUnknown,
    /// The limit on stored packs has been reached, and all of them may still be needed.
    #[error("too many packs are stored, and all of them are needed")]
    PacksFull,
    /// The action is not allowed in this private room, or not for this session.
    #[error("{0}")]
    PrivateRoom(PrivateRoomRejection),
    /// The player has reached the limit on blocked players.
    #[error("too many players are blocked")]
    BlocksFull,
    /// The player or their network is banned.
    #[error("the player is banned")]
    Banned,
    /// The limit on stored bans has been reached.
    #[error("too many bans")]
    BansFull,
    /// The player or the cluster has reached the limit on correspondence battles.
    #[error("too many correspondence battles")]
    CorrespondenceFull,
    /// Another step was appended while this seat's choice was computed. Nodes let its next attempt go first.
    #[error("computed from an outdated state")]
    StepOutdated(RoomId, Seat),
    /// The battle is not the player's or ended too long ago, or another of its players has left or is blocked.
    #[error("no rematch of this battle is possible")]
    RematchUnavailable,
    /// The nodes are overloaded or short of disk space, so no battle starts for now.
    #[error("the cluster cannot start another battle now")]
    ClusterBusy,
    /// The cluster has no such game, or it is retired.
    #[error("the cluster does not offer this game")]
    GameUnknown,
    /// The limit on games has been reached.
    #[error("too many games: retire one first")]
    TooManyGames,
    /// The default game would be a retired one.
    #[error("the default game cannot be retired: make another game the default first")]
    DefaultGameRetired,
    /// The match does not allow it.
    #[error("{0}")]
    Match(MatchRejection),
}

impl From<MatchRejection> for Rejection {
    fn from(rejection: MatchRejection) -> Self {
        Self::Match(rejection)
    }
}

impl From<PrivateRoomRejection> for Rejection {
    fn from(rejection: PrivateRoomRejection) -> Self {
        Self::PrivateRoom(rejection)
    }
}

impl Rejection {
    /// Whether the command was computed before another input, so that it may succeed if it is computed again.
    pub fn is_stale(&self) -> bool {
        matches!(self, Self::StaleInput | Self::StepOutdated(..))
    }

    /// Whether the cause is the proposing process, and not its command.
    pub fn concerns_node(&self) -> bool {
        matches!(
            self,
            Self::StaleIncarnation | Self::StaleRequest | Self::WindowFull | Self::NodeUnknown
        )
    }

    /// Returns the stable error code, as used by callers and in logs. Released codes never change, so some differ from
    /// the name of their variant.
    pub fn code(&self) -> &'static str {
        match self {
            Self::PlayerUnknown => "PLAYER_NOT_FOUND",
            Self::PlayerExists => "PLAYER_EXISTS",
            Self::PlayersFull => "PLAYERS_FULL",
            Self::NameInvalid => "NAME_INVALID",
            Self::NotConnected => "SESSION_GONE",
            Self::SessionsFull => "SESSIONS_FULL",
            Self::QueueFull => "QUEUE_FULL",
            Self::TeamTooLarge => "TEAM_TOO_LARGE",
            Self::NoPack => "NO_PACK",
            Self::UnsupportedByNode => "NOT_EVERYWHERE",
            Self::RoomUnknown => "ROOM_NOT_FOUND",
            Self::NotSeated => "NOT_IN_ROOM",
            Self::BattleOver => "BATTLE_ALREADY_ENDED",
            Self::InputsFull => "INPUTS_FULL",
            Self::InputInvalid => "INPUT_INVALID",
            Self::StaleInput | Self::StepOutdated(..) => "OVERTAKEN",
            Self::StaleIncarnation => "STALE_INCARNATION",
            Self::StaleRequest => "STALE_REQUEST",
            Self::WindowFull => "WINDOW_FULL",
            Self::NodesFull => "NODES_FULL",
            Self::NodeUnknown => "NODE_UNKNOWN",
            Self::KeyReused => "KEY_REUSED",
            Self::TokenRevoked => "TOKEN_REVOKED",
            Self::TokenReused => "TOKEN_REUSED",
            Self::RevocationsFull => "REVOCATIONS_FULL",
            Self::EmailTaken => "EMAIL_TAKEN",
            Self::EmailUnbound => "EMAIL_NOT_BOUND",
            Self::CodeInvalid => "CODE_INVALID",
            Self::CodeTooSoon => "CODE_TOO_SOON",
            Self::CodesLimited => "CODES_LIMITED",
            Self::TokenRequired => "TOKEN_REQUIRED_FOR_REGISTERED_USER",
            Self::CodesFull => "CODES_FULL",
            Self::WrongAccountStore => "RECORDS_ELSEWHERE",
            Self::ReportUnknown => "REPORT_NOT_FOUND",
            Self::PacksFull => "PACKS_FULL",
            Self::PrivateRoom(rejection) => rejection.code(),
            Self::BlocksFull => "BLOCKS_FULL",
            Self::Banned => "BANNED",
            Self::BansFull => "BANS_FULL",
            Self::CorrespondenceFull => "GAMES_FULL",
            Self::RematchUnavailable => "REMATCH_UNAVAILABLE",
            Self::ClusterBusy => "CLUSTER_BUSY",
            Self::GameUnknown => "GAME_UNKNOWN",
            Self::TooManyGames => "TOO_MANY_GAMES",
            Self::DefaultGameRetired => "DEFAULT_GAME_RETIRED",
            Self::Match(rejection) => rejection.code(),
        }
    }
}
