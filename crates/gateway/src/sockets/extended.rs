//! The wire types of the extended protocol (docs/protocol §3.13), which a client asks for in its handshake.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use serde::Serialize;
use serverv2_base::text::time::iso_timestamp;
use serverv2_battle::replica::MissedMessage;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::{Ban, BattleSetup, Machine, PlayerId, Records, RoomId, Seats};
use serverv2_raft::Cluster;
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

/// Maximum number of offers in the list.
const OFFERS_SHOWN: usize = 100;

/// The rematches that other players offer.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct RematchOffers {
    /// The oldest 100.
    pub(crate) offers: Vec<RematchOffer>,
}

/// The offer of a rematch.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RematchOffer {
    /// The battle that has ended, for `rematchOf` and `declineRematch`.
    #[schema(value_type = NanoIdText)]
    room_id: RoomId,
    /// The rule set of both battles.
    rule_set_id: String,
    /// Whether it is accepted with `requestCorrespondence` instead of `joinMatchmaking`.
    is_correspondence: bool,
    /// The player who offers it.
    #[schema(value_type = NanoIdText)]
    player_id: PlayerId,
    /// That player's name.
    player_name: String,
}

impl RematchOffers {
    /// Correspondence battles need a token.
    pub(crate) fn to(
        machine: &Machine,
        records: &dyn Records,
        player: PlayerId,
        has_token: bool,
    ) -> Self {
        let mut battles = BTreeSet::new();
        let offers = machine.rematch_offers(player).filter(|(author, rematch)| {
            author.player != player
                && (has_token || !rematch.is_correspondence)
                && battles.insert(rematch.of)
        });
        let offers = offers.take(OFFERS_SHOWN).map(|(author, rematch)| RematchOffer {
            room_id: rematch.of,
            rule_set_id: rematch.rule_set.to_string(),
            is_correspondence: rematch.is_correspondence,
            player_id: author.player,
            player_name: machine.display_name(records, author).to_string(),
        });
        Self { offers: offers.collect() }
    }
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
    pub(crate) fn new(room_id: RoomId, setup: &'a BattleSetup) -> Self {
        let players = setup.players.each_ref().map(|it| Opponent { id: it.player, name: &it.name });
        Self {
            room_id,
            players,
            is_correspondence: setup.clocks.is_correspondence(),
            keeps_seats: setup.clocks.keep_seats(),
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

/// The handshake's `resume`: a battle, and the sequence id of its first message that the client lacks. The replica that
/// first sends that battle takes them.
pub(crate) struct Resume(pub(super) Mutex<Option<(RoomId, u64)>>);

impl Resume {
    /// Identifies the cluster's history. After a restore or a recovery, sequence ids are used again.
    pub(crate) fn epoch(cluster: &Cluster) -> String {
        format!("{:08x}", cluster.id().unwrap_or_default() & 0xffff_ffff)
    }

    /// Parses `true` or `<roomId>:<next>[:<epoch>]`. The messages of another epoch do not count.
    pub(crate) fn parse(text: &str, cluster: &Cluster) -> Option<Self> {
        let mut parts = text.splitn(3, ':');
        let (room, next) =
            (parts.next()?.parse().ok(), parts.next().and_then(|it| it.parse().ok()));
        let is_current = parts.next().is_none_or(|it| it == Self::epoch(cluster));
        let cursor = room.zip(next.map(|it| if is_current { it } else { 0 }));
        (cursor.is_some() || text == "true").then(|| Self(Mutex::new(cursor)))
    }
}
