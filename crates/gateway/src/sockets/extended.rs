//! The wire types of the extended protocol (docs/protocol §3.13), which a client asks for in its handshake.

use serde::Serialize;
use serverv2_base::text::time::iso_timestamp;
use serverv2_battle::replica::MissedMessage;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::{Ban, BattleSetup, GameId, RoomId, Seats};
use utoipa::ToSchema;

use super::wire::Opponent;

/// The session in which a socket acts.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SessionOpened<'a> {
    /// The id to reconnect with. After a takeover, it differs from the one in the handshake.
    pub(crate) session_id: &'a str,
    /// Whether the session is in the queue.
    pub(crate) is_queued: bool,
    /// The game of that queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) game: Option<&'a str>,
    /// The rule set of that queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) rule_set_id: Option<&'a str>,
    /// The battle whose rematch the session offers.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<NanoIdText>, nullable = false)]
    pub(crate) rematch_of: Option<RoomId>,
    /// With `resume`: changes when the cluster is restored or recovered.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) epoch: Option<String>,
}

/// The reason why a socket loses its session.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct SessionClosing {
    #[schema(inline)]
    reason: ClosingReason,
    /// The operator's text for the player.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    message: Option<String>,
    /// The end of a ban, as an ISO 8601 time. Absent if it lasts until it is lifted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    until: Option<String>,
}

#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum ClosingReason {
    Replaced,
    Kicked,
    Banned,
    Erased,
}

impl SessionClosing {
    /// A newer socket has taken over the session.
    pub(crate) const REPLACED: Self =
        Self { reason: ClosingReason::Replaced, message: None, until: None };

    /// The player's account is being erased.
    pub(crate) const ERASED: Self =
        Self { reason: ClosingReason::Erased, message: None, until: None };

    /// An operator disconnects the player. `message` may be empty.
    pub fn kicked(message: &str) -> Self {
        let message = (!message.is_empty()).then(|| message.to_owned());
        Self { reason: ClosingReason::Kicked, message, until: None }
    }

    pub(crate) fn banned(ban: &Ban) -> Self {
        let until = ban.until.map(iso_timestamp);
        Self { reason: ClosingReason::Banned, until, ..Self::kicked(&ban.reason) }
    }
}

/// The battle that a client plays or watches.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BattleDetails<'a> {
    #[schema(value_type = NanoIdText)]
    room_id: RoomId,
    /// Its game.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    game: Option<&'a str>,
    /// In the order of their seats.
    #[schema(value_type = Vec<Opponent>, min_items = 1, max_items = 8)]
    players: Seats<Opponent<'a>>,
    /// Whether players may leave and come back at any time.
    is_correspondence: bool,
    /// Present if a disconnected player keeps their seat for as long as their clocks allow.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    keeps_seats: bool,
}

impl<'a> BattleDetails<'a> {
    pub(crate) fn new(room_id: RoomId, game: Option<&'a GameId>, setup: &'a BattleSetup) -> Self {
        let players = setup.players.each_ref().map(|it| Opponent { id: it.player, name: &it.name });
        Self {
            room_id,
            game: game.map(GameId::as_str),
            players,
            is_correspondence: setup.clocks.is_correspondence(),
            keeps_seats: setup.keeps_seats(),
        }
    }
}

/// Messages that a player or spectator may not have received.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MissedMessages<'a> {
    #[schema(value_type = NanoIdText)]
    pub(crate) room_id: RoomId,
    /// In order.
    #[schema(value_type = Vec<MissedMessage>)]
    pub(crate) messages: &'a [MissedMessage],
    /// With `resume`: the `sequenceId` of the next `battleEvent`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) next: Option<u64>,
    /// With `resume`: the number of missed messages that the server no longer has.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) lost: Option<u64>,
}
