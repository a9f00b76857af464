//! Shapes on the Socket.IO wire (contract 3.3-3.6); `events.rs` has the names.
//!
//! Everything else speaks of [`Event`]s, [`Push`](serverv2_base::events::Push)es and typed answers.

use serde::{Deserialize, Serialize};
use serverv2_base::events::Event;
use serverv2_battle::engine::ClockSnapshot;
use serverv2_battle::schema::NanoIdText;
use serverv2_battle::view::{BattleView, View};
use serverv2_machine::{PlayerId, RoomId};
use utoipa::ToSchema;

/// What it answers when the cluster has no quorum in time (contract 3.3), or the battle's worker is
/// too busy: it may have happened, and a retry with the same request id is safe.
pub(crate) fn unavailable_error(event: Event) -> Refusal {
    match event {
        Event::JoinMatchmaking => {
            Refusal::new("VALIDATION_ERROR", "Failed to add to matchmaking queue")
        }
        Event::CancelMatchmaking => Refusal::new("CANCEL_FAILED", "CLUSTER_UNAVAILABLE"),
        other if other.is_of_private_rooms() => {
            Refusal::new(other.error_code(), "CLUSTER_UNAVAILABLE")
        }
        other => Refusal::new(other.error_code(), "BATTLE_OWNER_TEMP_UNAVAILABLE"),
    }
}

/// An acknowledgement (contract 3.3).
#[derive(Debug, Serialize)]
#[serde(tag = "status")]
pub(crate) enum Envelope<T> {
    /// It worked; `data` is missing when there is no value.
    #[serde(rename = "SUCCESS")]
    Success {
        /// The answer.
        #[serde(skip_serializing_if = "Option::is_none")]
        data: Option<T>,
    },
    /// It did not.
    #[serde(rename = "ERROR")]
    Error(Refusal),
    /// How newer clients know that `leaveSpectateBattle` has worked.
    #[serde(rename = "LEFT_SPECTATE")]
    LeftSpectate {
        /// The same word once more.
        data: Status,
    },
}

/// Why not: a stable code and details that clients search for known words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Refusal {
    /// Stable.
    pub(crate) code: &'static str,
    /// Free text.
    pub(crate) details: String,
}

impl Refusal {
    /// A refusal.
    pub(crate) fn new(code: &'static str, details: impl Into<String>) -> Self {
        Self { code, details: details.into() }
    }
}

/// `{"status": …}` inside an envelope.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Status {
    status: &'static str,
}

impl Status {
    /// The ticket stands.
    pub(crate) const QUEUED: Self = Self { status: "QUEUED" };
    /// There is no ticket (any more).
    pub(crate) const CANCELED: Self = Self { status: "CANCELED" };
    /// Marked ready.
    pub(crate) const READY: Self = Self { status: "READY" };
    /// The choice is stored.
    pub(crate) const ACTION_ACCEPTED: Self = Self { status: "ACTION_ACCEPTED" };

    /// Any other word.
    pub(crate) const fn of(status: &'static str) -> Self {
        Self { status }
    }

    /// The word.
    pub(crate) fn text(self) -> &'static str {
        self.status
    }
}

/// A match that was made.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MatchSuccess<'a> {
    #[schema(value_type = NanoIdText)]
    pub(crate) room_id: RoomId,
    /// The other player.
    pub(crate) opponent: Opponent<'a>,
}

/// The other player of a match.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Opponent<'a> {
    #[schema(value_type = NanoIdText)]
    pub(crate) id: PlayerId,
    pub(crate) name: &'a str,
}

/// A room that is closed.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RoomClosed {
    #[schema(value_type = NanoIdText)]
    pub(crate) room_id: RoomId,
}

/// Clocks as they are now.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TimerSnapshot<'a> {
    /// The receiver's own; after a reconnect player A's, then player B's.
    pub(crate) snapshots: &'a [ClockSnapshot],
}

/// A running battle, to the player who comes back to it.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BattleReconnect<'a> {
    #[schema(value_type = NanoIdText)]
    room_id: RoomId,
    /// Always true: the client should open its battle page.
    should_redirect: bool,
    /// Always `active`.
    battle_state: &'static str,
    /// The state as this player may see it. The next `stateDelta` changes it.
    #[schema(value_type = BattleView)]
    full_battle_state: &'a View,
}

impl<'a> BattleReconnect<'a> {
    /// Back in this room, where this is the state.
    pub(crate) fn new(room_id: RoomId, full_battle_state: &'a View) -> Self {
        Self { room_id, should_redirect: true, battle_state: "active", full_battle_state }
    }
}

/// The end of a reconnect.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ReconnectTest {
    message: &'static str,
    /// Milliseconds since 1970.
    timestamp: u64,
}

impl ReconnectTest {
    /// Said at this time.
    pub(crate) fn at(timestamp: u64) -> Self {
        Self { message: "Connection test after reconnect", timestamp }
    }
}

/// A player who has lost the connection.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OpponentDisconnected {
    #[schema(value_type = NanoIdText)]
    pub(crate) disconnected_player_id: PlayerId,
    /// Milliseconds until the absent player loses.
    pub(crate) grace_time_remaining: u64,
}

/// A player who is back.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OpponentReconnected {
    #[schema(value_type = NanoIdText)]
    pub(crate) reconnected_player_id: PlayerId,
}

/// A limit that a client has nearly reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RateLimitWarning {
    #[schema(inline)]
    pub limit: Limited,
    /// The event, if it has a limit of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) event: Option<&'static str>,
    /// What may come in a second, in the long run.
    pub(crate) per_second: u32,
    /// What may come at once.
    pub(crate) burst: u32,
}

/// Whose limit it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Limited {
    Socket,
    Player,
    Address,
    Event,
}

impl Limited {
    /// As on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Self::Socket => "socket",
            Self::Player => "player",
            Self::Address => "address",
            Self::Event => "event",
        }
    }
}

/// Counts of the whole cluster.
// Contract 3.5.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServerState {
    /// Players with at least one live connection.
    pub(crate) online_players: u64,
    /// Queue entries.
    pub(crate) matchmaking_queue: u64,
    /// Rooms of any status.
    pub(crate) rooms: u64,
    /// Twice the running rooms.
    pub(crate) players_in_rooms: u64,
}

/// What a client may say when it connects (contract 3.2).
#[derive(Debug, Default, Deserialize)]
pub(crate) struct HandshakeAuth {
    #[serde(default)]
    token: serde_json::Value,
}

impl HandshakeAuth {
    /// Its token; what is no text is none.
    pub(crate) fn token(&self) -> Option<String> {
        self.token.as_str().filter(|token| !token.is_empty()).map(str::to_owned)
    }
}

/// Handshake refusals, the `message` of `CONNECT_ERROR` (contract 3.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HandshakeError {
    /// No `playerId` in the query.
    PlayerIdRequired,
    /// No such player.
    PlayerNotFound,
    /// A registered player without a token.
    TokenRequired,
    /// Not one of ours, or expired.
    InvalidToken,
    /// Revoked.
    TokenBlacklisted,
    /// Somebody else's token.
    TokenMismatch,
    /// This node can't say now.
    AuthenticationError,
    /// The player may not play, or nobody from where he comes.
    Banned,
}

impl HandshakeError {
    /// All of them.
    pub(crate) const ALL: [Self; 8] = [
        Self::PlayerIdRequired,
        Self::PlayerNotFound,
        Self::TokenRequired,
        Self::InvalidToken,
        Self::TokenBlacklisted,
        Self::TokenMismatch,
        Self::AuthenticationError,
        Self::Banned,
    ];

    /// What the client is told.
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::PlayerIdRequired => "PLAYER_ID_REQUIRED",
            Self::PlayerNotFound => "PLAYER_NOT_FOUND",
            Self::TokenRequired => "TOKEN_REQUIRED_FOR_REGISTERED_USER",
            Self::InvalidToken => "INVALID_TOKEN",
            Self::TokenBlacklisted => "TOKEN_BLACKLISTED",
            Self::TokenMismatch => "PLAYER_ID_TOKEN_MISMATCH",
            Self::AuthenticationError => "AUTHENTICATION_ERROR",
            Self::Banned => "BANNED",
        }
    }
}

impl std::fmt::Display for HandshakeError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.text())
    }
}
