//! The Socket.IO wire types of private rooms. A plain "room" holds one battle.

mod events;

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_base::language::Language;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::{
    GameId, Member, NanoId, PlayerId, PrivateRoom, PrivateRoomConfig, PrivateRoomStage, RoomId,
    Seat, SeatRange, SessionKey,
};
use utoipa::ToSchema;

pub(crate) use self::events::events_for;
use super::private_results::ResultInfo;

/// A private room. If it has a password, only its members are told who is in it.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PrivateRoom)]
pub(crate) struct PrivateRoomInfo<'a> {
    #[schema(value_type = NanoIdText)]
    id: NanoId,
    config: ConfigInfo<'a>,
    /// The players, in the order in which they joined.
    players: Vec<MemberInfo<'a>>,
    spectators: Vec<MemberInfo<'a>>,
    /// `waiting`, or `started` while a battle is running.
    status: &'static str,
    /// Milliseconds since the Unix epoch.
    created_at: u64,
    /// Time of the last change. Reads do not count.
    last_activity: u64,
    /// The battle's room, if the server runs the battle.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<NanoIdText>, nullable = false)]
    battle_room_id: Option<RoomId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    battle_host: Option<SessionInfo<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    last_battle_result: Option<ResultInfo>,
}

/// The configuration of a private room.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PrivateRoomConfig)]
pub(crate) struct ConfigInfo<'a> {
    /// The code used to join: six upper-case letters and digits.
    room_code: &'a str,
    /// Absent if the room has a password and the recipient is not a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<NanoIdText>, nullable = false)]
    host_player_id: Option<PlayerId>,
    /// The room's game, for a client of the extended protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    game: Option<GameId>,
    rule_set_id: &'a str,
    max_players: usize,
    /// Absent if the rule set is for exactly two.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    min_players: Option<usize>,
    /// The value of each of the rule set's options. Absent if all have their defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>, nullable = false)]
    options: Option<&'a RawValue>,
    /// The seats that play together, if the rule set has sides.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    sides: Vec<Vec<usize>>,
    /// Present if the server starts each battle.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    auto_start: bool,
    is_private: bool,
    /// `server`, or `p2p` if a client requested it.
    battle_mode: &'static str,
    p2p_transport: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>, nullable = false)]
    required_pack_lock: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>, nullable = false)]
    required_asset_lock: Option<&'a RawValue>,
}

/// A member of a private room.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PrivateRoomMember)]
pub(crate) struct MemberInfo<'a> {
    #[schema(value_type = NanoIdText)]
    player_id: PlayerId,
    player_name: &'a str,
    /// The recipient's own session id, or an alias for another member's.
    #[schema(value_type = String)]
    session_id: Cow<'a, str>,
    /// Absent for spectators.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    is_ready: Option<bool>,
    /// A player's seat in the next battle, from 0. Present with `autoStart` or sides, or once a player has chosen a seat.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    seat: Option<usize>,
    /// Milliseconds since the Unix epoch.
    joined_at: u64,
    /// `online` or `offline`.
    connection_status: &'static str,
    /// Visible only to its owner, or to all members during a peer-to-peer battle.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Object>>, nullable = false)]
    team: Option<&'a RawValue>,
}

/// A player's session.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PrivateRoomSession)]
pub(crate) struct SessionInfo<'a> {
    #[schema(value_type = NanoIdText)]
    pub(crate) player_id: PlayerId,
    /// The recipient's own session id, or an alias for another member's.
    #[schema(value_type = String)]
    pub(crate) session_id: Cow<'a, str>,
}

impl<'a> SessionInfo<'a> {
    /// Describes a session to `viewer`. A session id is a secret: with a guest's id, it gives access to their seat.
    pub(crate) fn new(session: &'a SessionKey, viewer: Option<&SessionKey>) -> Self {
        let session_id = match viewer == Some(session) {
            true => session.session.as_str().into(),
            false => alias(session).into(),
        };
        Self { player_id: session.player, session_id }
    }
}

/// Returns the name under which other members know a session. It is unique, because a player is in a room only once.
pub(crate) fn alias(session: &SessionKey) -> String {
    format!("member-{}", session.player)
}

/// An event sent to a private room's members (`privateRoomEvent`).
#[derive(Debug, Serialize, ToSchema)]
// Each variant renames its own fields, because the schema would ignore `rename_all_fields`.
#[serde(tag = "type", content = "data", rename_all = "camelCase")]
#[schema(as = PrivateRoomNews)]
pub(crate) enum PrivateRoomEvent<'a> {
    /// The whole room, sent after each change.
    RoomUpdate(PrivateRoomInfo<'a>),
    PlayerJoined(MemberInfo<'a>),
    SpectatorJoined(MemberInfo<'a>),
    #[serde(rename_all = "camelCase")]
    PlayerLeft {
        #[schema(value_type = NanoIdText)]
        player_id: PlayerId,
    },
    /// Also sent to the player who was kicked.
    #[serde(rename_all = "camelCase")]
    PlayerKicked {
        #[schema(value_type = NanoIdText)]
        player_id: PlayerId,
        #[schema(value_type = NanoIdText)]
        kicked_by: PlayerId,
    },
    #[serde(rename_all = "camelCase")]
    PlayerReady {
        #[schema(value_type = NanoIdText)]
        player_id: PlayerId,
        is_ready: bool,
    },
    #[serde(rename_all = "camelCase")]
    PlayerSwitchedToSpectator {
        #[schema(value_type = NanoIdText)]
        player_id: PlayerId,
    },
    #[serde(rename_all = "camelCase")]
    SpectatorSwitchedToPlayer {
        #[schema(value_type = NanoIdText)]
        player_id: PlayerId,
    },
    #[serde(rename_all = "camelCase")]
    RoomConfigChanged {
        old_config: ConfigInfo<'a>,
        new_config: ConfigInfo<'a>,
        #[schema(value_type = NanoIdText)]
        changed_by: PlayerId,
    },
    #[serde(rename_all = "camelCase")]
    RuleSetChanged {
        rule_set_id: &'a str,
        #[schema(value_type = NanoIdText)]
        changed_by: PlayerId,
    },
    #[serde(rename_all = "camelCase")]
    HostTransferred {
        #[schema(value_type = NanoIdText)]
        old_host_id: PlayerId,
        #[schema(value_type = NanoIdText)]
        new_host_id: PlayerId,
        /// The previous host, or `system` if they left.
        transferred_by: &'a str,
    },
    #[serde(rename_all = "camelCase")]
    BattleFinished {
        battle_result: ResultInfo,
    },
    RoomClosed {
        reason: &'static str,
    },
    /// A signalling message from another browser, for this player only.
    #[serde(rename_all = "camelCase")]
    PeerSignal {
        room_code: &'a str,
        from: SessionInfo<'a>,
        to: SessionInfo<'a>,
        #[schema(value_type = Object)]
        signal: &'a serde_json::Value,
        /// Milliseconds since the Unix epoch.
        timestamp: u64,
    },
}

impl PrivateRoomEvent<'_> {
    /// Translates the event's text, if it has one.
    pub(crate) fn translated(self, language: Language) -> Self {
        match self {
            Self::RoomClosed { reason } => Self::RoomClosed { reason: language.text(reason) },
            other => other,
        }
    }
}

impl<'a> PrivateRoomInfo<'a> {
    /// Builds the view for this session, or for a non-member if `viewer` is `None`.
    pub(crate) fn new(
        private_room: &'a PrivateRoom,
        viewer: Option<&SessionKey>,
        game: Option<GameId>,
    ) -> Self {
        let shows_teams =
            viewer.is_some() && private_room.stage == PrivateRoomStage::FightsAmongPeers;
        let shows_seats = private_room.shows_seats();
        let player = |(member, seat): (&'a Member, Seat)| {
            let seat = shows_seats.then(|| seat.index());
            let is_own = viewer == Some(&member.session);
            let team = member.team.as_deref().filter(|_| is_own || shows_teams).and_then(pets);
            MemberInfo {
                is_ready: Some(member.is_ready),
                seat,
                team,
                ..MemberInfo::new(member, viewer)
            }
        };
        let info = Self {
            id: private_room.id,
            config: ConfigInfo::new(private_room, &private_room.config, game),
            players: private_room.players.iter().zip(private_room.seats()).map(player).collect(),
            spectators: private_room
                .spectators
                .iter()
                .map(|it| MemberInfo::new(it, viewer))
                .collect(),
            status: if private_room.is_waiting() { "waiting" } else { "started" },
            created_at: private_room.created.0,
            last_activity: private_room.changed.0,
            battle_room_id: match private_room.stage {
                PrivateRoomStage::Fights(room) => Some(room),
                PrivateRoomStage::Waiting | PrivateRoomStage::FightsAmongPeers => None,
            },
            battle_host: private_room
                .battle_host()
                .filter(|_| !private_room.is_waiting())
                .map(|host| SessionInfo::new(host, viewer)),
            last_battle_result: private_room.last_result.as_ref().map(Into::into),
        };
        if viewer.is_none() && private_room.config.password.is_some() {
            info.locked()
        } else {
            info
        }
    }

    /// Removes all that a client does not need in order to ask for the password.
    fn locked(self) -> Self {
        Self {
            config: ConfigInfo { host_player_id: None, ..self.config },
            players: Vec::new(),
            spectators: Vec::new(),
            last_activity: self.created_at,
            battle_room_id: None,
            battle_host: None,
            last_battle_result: None,
            ..self
        }
    }
}

impl<'a> ConfigInfo<'a> {
    fn new(
        private_room: &'a PrivateRoom,
        config: &'a PrivateRoomConfig,
        game: Option<GameId>,
    ) -> Self {
        let raw = |text: &'a Option<std::sync::Arc<str>>| {
            text.as_deref().and_then(|text| serde_json::from_str(text).ok())
        };
        Self {
            room_code: private_room.code.as_str(),
            host_player_id: Some(private_room.host),
            game,
            rule_set_id: config.rule_set.name(),
            max_players: config.terms.seats.max(),
            min_players: (config.terms.seats != SeatRange::default())
                .then(|| config.terms.seats.min()),
            options: raw(&config.terms.options),
            sides: config
                .terms
                .sides
                .0
                .0
                .iter()
                .map(|side| side.iter().map(|it| it.index()).collect())
                .collect(),
            auto_start: *config.auto_start,
            is_private: config.is_private,
            battle_mode: battle_mode(config.is_among_peers),
            p2p_transport: &config.transport,
            required_pack_lock: raw(&config.pack_lock),
            required_asset_lock: raw(&config.asset_lock),
        }
    }
}

/// Returns the clients' name for the battle mode.
pub(crate) fn battle_mode(is_among_peers: bool) -> &'static str {
    if is_among_peers { "p2p" } else { "server" }
}

impl<'a> MemberInfo<'a> {
    fn new(member: &'a Member, viewer: Option<&SessionKey>) -> Self {
        Self {
            player_id: member.session.player,
            player_name: &member.name,
            session_id: SessionInfo::new(&member.session, viewer).session_id,
            is_ready: None,
            seat: None,
            joined_at: member.joined.0,
            connection_status: if member.is_connected() { "online" } else { "offline" },
            team: None,
        }
    }
}

/// Extracts the pets from a team as the state machine stores it. Any other kind of team is returned unchanged.
fn pets(team: &str) -> Option<&RawValue> {
    #[derive(Deserialize)]
    struct StoredTeam<'a> {
        #[serde(borrow)]
        team: &'a RawValue,
    }
    if team == "null" {
        return None;
    }
    // Serde would also deserialise a list of one pet as this struct.
    let stored = serde_json::from_str(team).ok().filter(|_| team.starts_with('{'));
    stored.map(|StoredTeam { team }| team).or_else(|| serde_json::from_str(team).ok())
}
