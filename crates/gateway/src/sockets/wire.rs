//! Socket.IO wire types (docs/protocol §3.3-3.6). The event names are in `events.rs`.
//!
//! All other code uses [`Event`], [`Push`](serverv2_base::events::Push) and typed acks.

use serde::{Deserialize, Serialize};
use serverv2_base::events::Event;
use serverv2_battle::arcadia::view::BattleView;
use serverv2_battle::engine::ClockSnapshot;
use serverv2_battle::engine::view::View;
use serverv2_battle::results::WireResult;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::{PlayerId, RoomId};
use utoipa::ToSchema;

/// Returns the error ack for when there is no quorum in time (docs/protocol §3.3) or the battle's worker is too busy.
/// The event may have taken effect; a retry with the same request ID is safe.
pub(crate) fn unavailable_error(event: Event) -> AckError {
    match event {
        Event::JoinMatchmaking => {
            AckError::new("VALIDATION_ERROR", "Failed to add to matchmaking queue")
        }
        Event::CancelMatchmaking => AckError::new("CANCEL_FAILED", "CLUSTER_UNAVAILABLE"),
        Event::DeclineRematch | Event::SendPostBattleChat => {
            AckError::new(event.error_code(), "CLUSTER_UNAVAILABLE")
        }
        other if other.is_private_room_event() || other.is_correspondence_event() => {
            AckError::new(other.error_code(), "CLUSTER_UNAVAILABLE")
        }
        other => AckError::new(other.error_code(), "BATTLE_OWNER_TEMP_UNAVAILABLE"),
    }
}

/// An ack (docs/protocol §3.3).
#[derive(Debug, Serialize)]
#[serde(tag = "status")]
pub(crate) enum Envelope<T> {
    /// Success. `data` is absent if there is no value.
    #[serde(rename = "SUCCESS")]
    Success {
        /// The result.
        #[serde(skip_serializing_if = "Option::is_none")]
        data: Option<T>,
    },
    /// Success, with the number of the prompt to which the choices in `data` belong, if the player must choose.
    /// `optional` is absent if the rules never offer optional choices.
    #[serde(rename = "SUCCESS")]
    Prompt {
        data: T,
        prompt: Option<u32>,
        #[serde(skip_serializing_if = "Option::is_none")]
        optional: Option<Vec<serde_json::Value>>,
    },
    /// Failure.
    #[serde(rename = "ERROR")]
    Error(AckError),
    /// The status by which newer clients recognise that `leaveSpectateBattle` succeeded.
    #[serde(rename = "LEFT_SPECTATE")]
    LeftSpectate {
        /// The same status again.
        data: Status,
    },
}

/// The time after which to ask again for a battle that could not start.
pub const BUSY_RETRY_SECONDS: u32 = 5;

/// An error ack: a stable code, and details that clients search for known keywords.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct AckError {
    /// A stable error code.
    pub(crate) code: &'static str,
    /// Free text.
    pub(crate) details: String,
    /// Seconds after which the same request may succeed.
    #[serde(rename = "retryAfter", skip_serializing_if = "Option::is_none")]
    retry_after: Option<u32>,
}

impl AckError {
    /// Creates an error.
    pub(crate) fn new(code: &'static str, details: impl Into<String>) -> Self {
        Self { code, details: details.into(), retry_after: None }
    }

    /// The error for a battle that cannot start yet.
    pub(crate) fn busy() -> Self {
        Self {
            retry_after: Some(BUSY_RETRY_SECONDS),
            ..Self::new("CLUSTER_BUSY", "服务器繁忙，请稍后再试")
        }
    }
}

/// `{"status": …}` inside an envelope.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Status {
    status: &'static str,
}

impl Status {
    /// The ticket is in the queue.
    pub(crate) const QUEUED: Self = Self { status: "QUEUED" };
    /// There is no ticket, or it was removed.
    pub(crate) const CANCELED: Self = Self { status: "CANCELED" };
    /// The rematch was declined.
    pub(crate) const DECLINED: Self = Self { status: "DECLINED" };
    /// The player was marked ready.
    pub(crate) const READY: Self = Self { status: "READY" };
    /// The choice was stored.
    pub(crate) const ACTION_ACCEPTED: Self = Self { status: "ACTION_ACCEPTED" };

    /// Creates any other status.
    pub(crate) const fn new(status: &'static str) -> Self {
        Self { status }
    }

    /// Returns the status as a string.
    #[cfg(test)]
    pub(crate) fn text(self) -> &'static str {
        self.status
    }
}

/// Notification of a new match.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MatchSuccess<'a> {
    #[schema(value_type = NanoIdText)]
    pub(crate) room_id: RoomId,
    /// The battle's game, for a client of the extended protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) game: Option<&'a str>,
    /// The player in the next seat.
    pub(crate) opponent: Opponent<'a>,
}

/// A player of a battle.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Opponent<'a> {
    #[schema(value_type = NanoIdText)]
    pub(crate) id: PlayerId,
    pub(crate) name: &'a str,
}

/// Notification that a room was closed.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RoomClosed {
    #[schema(value_type = NanoIdText)]
    pub(crate) room_id: RoomId,
    /// `rules_failed` if an error in the scripted rules aborted the battle. `vacated` if this session has left a
    /// correspondence battle, which goes on. `left` if the player has given up a live battle of more than two.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) reason: Option<&'static str>,
    /// In the extended protocol, once the battle has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) result: Option<WireResult>,
}

/// The current state of the clocks.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TimerSnapshot<'a> {
    /// The recipient's own clock. After a reconnect, and in the extended protocol, all players' in the order of their seats.
    pub(crate) snapshots: &'a [ClockSnapshot],
}

/// A running battle, sent to a player who reconnects to it.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BattleReconnect<'a> {
    #[schema(value_type = NanoIdText)]
    room_id: RoomId,
    /// Always true: the client should open its battle page.
    should_redirect: bool,
    /// Always `active`.
    battle_state: &'static str,
    /// The state as visible to this player. The next `stateDelta` applies to it.
    #[schema(value_type = BattleView)]
    full_battle_state: &'a View,
}

impl<'a> BattleReconnect<'a> {
    /// Creates the message for this room and state.
    pub(crate) fn new(room_id: RoomId, full_battle_state: &'a View) -> Self {
        Self { room_id, should_redirect: true, battle_state: "active", full_battle_state }
    }
}

/// The last message of a reconnect.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ReconnectTest {
    message: &'static str,
    /// Milliseconds since the Unix epoch.
    timestamp: u64,
}

impl ReconnectTest {
    /// Creates the message with this timestamp.
    pub(crate) fn at(timestamp: u64) -> Self {
        Self { message: "Connection test after reconnect", timestamp }
    }
}

/// Notification that a player has disconnected.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OpponentDisconnected {
    #[schema(value_type = NanoIdText)]
    pub(crate) disconnected_player_id: PlayerId,
    /// Milliseconds until the disconnected player loses.
    pub(crate) grace_time_remaining: u64,
}

/// Notification that a player has reconnected.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OpponentReconnected {
    #[schema(value_type = NanoIdText)]
    pub(crate) reconnected_player_id: PlayerId,
}

/// A rate limit that a client has nearly reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RateLimitWarning {
    #[schema(inline)]
    pub limit: Limited,
    /// The event, if it has its own limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) event: Option<&'static str>,
    /// The sustained rate per second.
    pub(crate) per_second: u32,
    /// The maximum burst.
    pub(crate) burst: u32,
}

/// The scope of a rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Limited {
    Socket,
    Player,
    Address,
    Event,
}

impl Limited {
    /// Returns the name used on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Self::Socket => "socket",
            Self::Player => "player",
            Self::Address => "address",
            Self::Event => "event",
        }
    }
}

/// Cluster-wide counts.
// docs/protocol §3.5.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServerState {
    /// Players with at least one live connection.
    pub(crate) online_players: u64,
    /// Number of tickets in the queue.
    pub(crate) matchmaking_queue: u64,
    /// Number of rooms in any status.
    pub(crate) rooms: u64,
    /// Number of seats in running rooms.
    pub(crate) players_in_rooms: u64,
    /// Present while new battles wait because the servers are busy.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_busy: bool,
}

/// The `auth` object that a client may send when it connects (docs/protocol §3.2).
#[derive(Debug, Default, Deserialize)]
pub(crate) struct HandshakeAuth {
    #[serde(default)]
    token: serde_json::Value,
}

impl HandshakeAuth {
    /// Returns the token if it is a non-empty string.
    pub(crate) fn token(&self) -> Option<String> {
        self.token.as_str().filter(|token| !token.is_empty()).map(str::to_owned)
    }
}

/// Handshake errors, sent as the `message` of `CONNECT_ERROR` (docs/protocol §3.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HandshakeError {
    /// The query has no `playerId`.
    PlayerIdRequired,
    /// The player does not exist.
    PlayerNotFound,
    /// A registered player sent no token.
    TokenRequired,
    /// The token was not issued by this server, or has expired.
    InvalidToken,
    /// The token was revoked.
    TokenBlacklisted,
    /// The token belongs to another player.
    TokenMismatch,
    /// This node cannot authenticate the client right now.
    AuthenticationError,
    /// The player or their network is banned.
    Banned,
    /// The player is a guest, and the operator has disabled those.
    GuestsDisabled,
    /// Another client has the session, and this one has asked not to replace it.
    Replaced,
}

impl HandshakeError {
    /// All variants.
    pub(crate) const ALL: [Self; 10] = [
        Self::PlayerIdRequired,
        Self::PlayerNotFound,
        Self::TokenRequired,
        Self::InvalidToken,
        Self::TokenBlacklisted,
        Self::TokenMismatch,
        Self::AuthenticationError,
        Self::Banned,
        Self::GuestsDisabled,
        Self::Replaced,
    ];

    /// Returns the error code sent to the client.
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
            Self::GuestsDisabled => "GUESTS_DISABLED",
            Self::Replaced => "REPLACED",
        }
    }
}

impl std::fmt::Display for HandshakeError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.text())
    }
}
